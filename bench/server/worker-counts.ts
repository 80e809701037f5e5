/**
 * CPU per command as the workers grow, for both routings. The goal is a flat line, also with more workers than cores. A run without
 * options writes results/workers.md.
 *
 *   npm run bench -- workers [--workers 1,2,3,4,6,8] [--routing slot,even] [--pipeline 1,16] [--rounds 5] [--ms 800] [--set name=value ...]
 */
import { parseArgs } from 'node:util';
import { LoadGenerator } from '../../src/tools/tune/load-generator.ts';
import { inTurns, mediansOf } from '../../src/tools/tune/rounds.ts';
import { USUAL_WORKLOAD, workloadText } from '../../src/tools/tune/workload.ts';
import { createKeys } from '../../src/tools/tune/workload-data.ts';
import { STOCK } from '../../test/support/server-command.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { bundledSkein, conditions, Printout, settingsOf, tableHead, tableLine } from '../support/run-options.ts';

const text = { type: 'string' } as const;
const { values } = parseArgs({
  options: {
    workers: { ...text, default: '1,2,3,4,6,8' },
    routing: { ...text, default: 'slot,even' },
    pipeline: { ...text, default: '1,16' },
    rounds: { ...text, default: '5' },
    ms: { ...text, default: '800' },
    set: { ...text, multiple: true },
  },
});
const [rounds, ms] = [Number(values.rounds), Number(values.ms)];
const command = await bundledSkein();
const generator = new LoadGenerator();
const group = new ServerGroup();
const out = new Printout();
try {
  const servers = [{ name: 'redis', workers: 1, port: (await group.start({ command: STOCK })).port }];
  for (const routing of values.routing.split(','))
    for (const workers of values.workers.split(',').map(Number)) {
      const threads = { workers, 'min-workers': workers };
      const skeinOptions = { ...threads, shards: workers, 'connection-routing': routing, ...settingsOf(values.set) };
      servers.push({ name: `skein, ${routing}`, workers, port: (await group.start({ command, skeinOptions })).port });
    }
  for (const server of servers) await createKeys(server, USUAL_WORKLOAD);
  out.add('# CPU per command by number of workers', '', conditions(rounds));
  for (const pipeline of values.pipeline.split(',').map(Number)) {
    const workload = { ...USUAL_WORKLOAD, pipeline };
    // each worker compiles its own code
    await inTurns(servers, 1, (server) => generator.measure(server, workload, ms * Math.max(2, server.workers / 2)));
    const runs = (await inTurns(servers, rounds, (server) => generator.measure(server, workload, ms))).map(mediansOf);
    out.add('', `${workloadText(workload)}.`, '');
    out.add(tableHead(['server', 'workers', 'CPU µs', '× fewest workers', '× redis', 'per second', 'p99 ms']));
    for (const [i, { name, workers }] of servers.entries()) {
      const { cpuMicros, perSecond, p99Ms } = runs[i];
      const fewest = runs[servers.findIndex((server) => server.name === name)];
      const cpu = [cpuMicros, cpuMicros / fewest.cpuMicros, cpuMicros / runs[0].cpuMicros].map((n) => n.toFixed(2));
      out.add(tableLine([name, workers, ...cpu, `${(perSecond / 1000).toFixed(1)} k`, p99Ms.toFixed(2)]));
    }
  }
  out.keepAs('workers');
} finally {
  await generator.close();
  await group.removeAll();
}
