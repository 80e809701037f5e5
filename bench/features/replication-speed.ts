/**
 * Replication beside stock Redis. The servers take turns, and all figures are medians of the rounds. The parts are in replication-parts.ts.
 *
 *   npm run bench -- replication [--parts master,apply,sync,resync,sentinel] [--rounds 5] [--requests 2000000] [--keys 5000000] [--workers 2]
 *     [--diskless yes|no]
 *
 * A run without options writes results/replication.md; others only print.
 */
import { writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { parseArgs } from 'node:util';
import { ServerGroup } from '../../test/support/server-process.ts';
import { PARTS, type Plan } from './replication-parts.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    parts: { ...text, default: [...PARTS.keys()].join(',') },
    rounds: { ...text, default: '5' },
    requests: { ...text, default: '2000000' },
    keys: { ...text, default: '5000000' },
    workers: { ...text, default: '2' },
    diskless: { ...text, default: 'yes' },
  },
});
const plan: Plan = {
  rounds: Number(values.rounds),
  requests: Number(values.requests),
  keys: Number(values.keys),
  workers: Number(values.workers),
  diskless: values.diskless,
  servers: new ServerGroup(),
};
const parts = values.parts.split(',').map((name) => {
  const part = PARTS.get(name);
  if (part === undefined) throw new Error(`unknown part ${name}: ${[...PARTS.keys()].join(', ')}`);
  return part;
});

const sections = [
  '# Replication\n',
  `${cpus().length} CPUs shared by masters, replicas and load; Node ${process.version}; ${plan.workers} workers; medians of ${plan.rounds} rounds.\n`,
];
for (const part of parts) {
  const section = await part(plan).finally(() => plan.servers.removeAll());
  console.log(section);
  sections.push(section);
}
if (process.argv.length === 2)
  writeFileSync(new URL('../results/replication.md', import.meta.url), sections.join('\n'));
