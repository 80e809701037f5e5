/**
 * Runs unchanged Celery and Sidekiq workers through restarts of one server, and through a Raft group without a
 * majority. Start it with `npm run test:long -- worker-outages [PATTERN]`; the pattern selects outages by name.
 *
 * A run fails if a worker exits or stops consuming, or if an acknowledged job does not run. Connection errors are
 * expected.
 */
import { execFileSync } from 'node:child_process';
import { referenceServer, type ServerCommand, SKEIN_PROGRAM } from '../../../support/server-command.ts';
import { type Options, ServerGroup } from '../../../support/server-process.ts';
import { pauseFor } from '../../../support/wait-until.ts';
import type { Repair } from '../fault-runs/switched-network.ts';
import { BridgedGroup } from './bridged-group.ts';
import { jobWorkers } from './client-list.ts';
import { ClientRun, type Outcome } from './client-run.ts';
import { HOME, measure, OTHERS } from './scenarios.ts';

const RESTARTS = 20;
/** Enough keys that commands arrive during the final snapshot and during the load. */
const KEYS = 200_000;
const OUTAGE_MS = 30_000;

const clients = jobWorkers();

async function restarts(command: ServerCommand, settings: Options): Promise<Outcome[]> {
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  const servers = new ServerGroup();
  const options = { save: '3600 1', 'enable-debug-command': 'yes', ...settings };
  let server = await servers.start({ command, options, hasDefaults: true });
  await (await server.connect()).must('DEBUG', 'POPULATE', KEYS, 'key', 100);
  const runs = clients.map((client) => new ClientRun(client, `127.0.0.1:${server.port}`));
  const progress = () => Promise.all(runs.map((run) => run.untilProgress()));
  try {
    await progress();
    for (const run of runs) run.startMeasuring();
    for (let i = 0; i < RESTARTS; i++) {
      server.signal('SIGTERM');
      await server.exit();
      server = servers.add(await server.restart());
      await progress();
    }
    return await Promise.all(runs.map((run) => run.finish(async (key) => (await server.connect()).call('GET', key))));
  } finally {
    await Promise.all(runs.map((run) => run.kill()));
    await servers.removeAll();
  }
}

const group = new BridgedGroup();
let groupStarted: Promise<void> | undefined;

/** Applies `fault` for OUTAGE_MS, once while the clients' member follows and once while it leads. */
async function withoutMajority(fault: () => Promise<Repair[]>): Promise<Outcome[]> {
  await (groupStarted ??= group.start({ workers: 2 }));
  const run = async (_: BridgedGroup, progress: () => Promise<unknown>): Promise<void> => {
    for (const leader of [OTHERS[0], HOME]) {
      await group.moveLeaderTo(leader);
      await progress();
      const repairs = await fault();
      await pauseFor(OUTAGE_MS);
      await Promise.all(repairs.map((repair) => repair()));
      await progress();
    }
  };
  return measure(group, { name: 'no majority', run }, clients);
}

// The group comes first, because its network must be the first one in this namespace.
const OUTAGES: Record<string, () => Promise<Outcome[]>> = {
  'Raft, two members killed': () => withoutMajority(() => Promise.all(OTHERS.map((one) => group.stop(one, 'SIGKILL')))),
  'Raft, own member partitioned': () => withoutMajority(async () => [await group.partition(HOME)]),
  'Skein, restarts with snapshots': () => restarts(SKEIN_PROGRAM, { appendonly: 'no' }),
  'Skein, restarts with the AOF': () => restarts(SKEIN_PROGRAM, { appendonly: 'yes' }),
  'Redis 8.8, restarts with snapshots': () => restarts(referenceServer('redis-8.8')!, { appendonly: 'no' }),
};

const chosen = Object.keys(OUTAGES).filter((name) => name.match(process.argv[2] ?? ''));
if (chosen.length === 0) throw new Error('No outage matches the pattern.');
// The first process of a PID namespace ignores the signals that it does not handle.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));
try {
  for (const name of chosen)
    for (const [i, { operations, surplus, pauseMs, failures, log }] of (await OUTAGES[name]()).entries()) {
      const figures = `${operations} jobs, ${surplus} repeated, longest pause ${(pauseMs / 1000).toFixed(1)} s`;
      console.log(`${name}: ${clients[i].name}: ${failures.join(', ') || 'passed'} (${figures})`);
      if (failures.length === 0) continue;
      console.error(log.slice(-4000));
      process.exitCode = 1;
    }
} finally {
  await group.remove();
}
