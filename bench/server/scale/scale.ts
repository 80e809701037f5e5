/**
 * How throughput grows with the workers, on random keys and without sockets. It measures up to all cores of the
 * machine, and needs about 500 MB per core.
 *
 *   npm run bench -- scale [--shards 4,16,64] [--rounds 15] [--ms 100]
 */
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { wantedWorkers } from '../../../src/server/threads/worker-count.ts';
import { inTurns, median } from '../../../src/tools/tune/rounds.ts';
import { print, tableHead, tableLine } from '../../support/run-options.ts';
import { CONNECTIONS, KEYS, PIPELINE, type Plan } from './load-plan.ts';
import { LoadedServer } from './loaded-server.ts';

const CORES = wantedWorkers(0, 60);
const LOADS = [
  { title: 'GET', task: 'get', appendonly: 'no' },
  { title: 'SET', task: 'set', appendonly: 'no' },
  { title: 'SET with journal', task: 'set', appendonly: 'yes' },
] as const;

const { values } = parseArgs({
  options: {
    shards: { type: 'string', default: [4, 16, 64, Math.min(availableParallelism(), 256)].join() },
    rounds: { type: 'string', default: '15' },
    ms: { type: 'string', default: '100' },
  },
});
if (availableParallelism() < 2) throw new Error('This needs two cores or more.');
const [rounds, ms] = [Number(values.rounds), Number(values.ms)];
const shardCounts = [...new Set(values.shards.split(',').map(Number))].sort((a, b) => a - b);
const workerCounts = [...[1, 2, 4, 8, 16, 32].filter((count) => count < CORES), CORES];

interface Measured {
  readonly shards: number;
  /** The times of a command with one worker. */
  readonly freeNs: number;
  readonly heldNs: number;
  /** The rate of each of `workerCounts`, as a multiple of one worker in the same round. */
  readonly factors: readonly number[];
}

/** Measures a load on a server for each of `shardCounts`. They take turns, so that their times can be compared. */
async function measure(servers: readonly LoadedServer[], plan: Plan): Promise<Measured[]> {
  // Each worker compiles its own code, and the compilers need a core.
  for (const server of servers)
    for (let i = 0; i < 4; i++)
      await server.perSecond(i % 2 === 0 ? CORES : 1, { ...plan, ms: 400 * Math.log2(CORES) });
  const found = await inTurns(servers, rounds, async (server) => {
    const rates: number[] = [];
    for (const workers of workerCounts) rates.push(await server.perSecond(workers, plan));
    return { rates, heldShare: await server.heldShare({ ...plan, ms: ms / 4 }) };
  });
  return found.map((runs, i) => {
    const commandNs = 1e9 / median(runs.map(({ rates }) => rates[0]));
    const heldNs = commandNs * median(runs.map(({ heldShare }) => heldShare));
    const factors = workerCounts.map((_, at) => median(runs.map(({ rates }) => rates[at] / rates[0])));
    return { shards: shardCounts[i], freeNs: commandNs - heldNs, heldNs, factors };
  });
}

const METHOD = `Each worker sends itself ${CONNECTIONS} pipelines of ${PIPELINE} commands per turn, for ${KEYS.toLocaleString('en')} random keys. The journal is synced every second.`;

const factorNames = workerCounts.slice(1).map((count) => `${count} workers × one`);
print(METHOD, `Medians of ${rounds} alternating runs.`, '');
print(tableHead(['load', 'shards', 'one worker: ns per command', 'of them under a latch', ...factorNames]));
for (const [appendonly, loads] of Map.groupBy(LOADS, (load) => load.appendonly)) {
  const servers: LoadedServer[] = [];
  for (const shards of shardCounts) servers.push(await LoadedServer.start(CORES, { shards, appendonly }));
  for (const { title, task } of loads) {
    for (const { shards, freeNs, heldNs, factors } of await measure(servers, { task, ms })) {
      const times = [freeNs + heldNs, heldNs].map(Math.round);
      print(tableLine([title, shards, ...times, ...factors.slice(1).map((factor) => factor.toFixed(2))]));
    }
  }
  for (const server of servers) await server.process.remove();
}
process.exit(0);
