/** The measurements of the compression benchmark. Each starts its own servers, as caches without persistence. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { type PreparedLoad, sharePipelines } from '../../../src/tools/tune/prepared-load.ts';
import { ask, withLink } from '../../../src/tools/tune/server-questions.ts';
import { type Command, frame } from '../../../test/support/resp-client.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../../test/support/server-process.ts';
import { defaultStart, type ServerSpec, withServers } from '../../support/lineup.ts';
import { cpuMs, peakResidentMb } from '../../support/process-use.ts';
import { sendAll } from '../../support/server-data.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';
import { type DataSet, meanBytes } from './data-sets.ts';
import { checkKeys, infoOf, keyOf, valueAt, writeKeys, writeUntil } from './fill.ts';

const MB = 2 ** 20;
const CACHE: Options = { appendonly: 'no' };
const USED_MEMORY = ['memory', 'used_memory'] as const;

const keyCount = (server: ServerProcess): Promise<number> =>
  withLink(server, async (link) => Number((await ask(link, 'DBSIZE')).text));

export interface Capacity {
  readonly keys: number;
  readonly peakMb: number;
}

/** Fills a new server until it evicts its first key. */
export function capacityOf(spec: ServerSpec, set: DataSet, maxmemoryMb: number): Promise<Capacity> {
  const options = { ...CACHE, maxmemory: maxmemoryMb * MB, 'maxmemory-policy': 'allkeys-lru' };
  return withServers([spec], options, async ([{ process: server }]) => {
    const written = await writeUntil(server, set, 0, ['stats', 'evicted_keys'], 1).catch((error: Error) => {
      // Redis 8.8 may refuse a write instead of evicting if it becomes full just after its table has doubled.
      if (spec.command.kind === 'skein' || !error.message.includes('OOM')) throw error;
      return keyCount(server);
    });
    const capacity = { keys: await keyCount(server), peakMb: peakResidentMb(server.pid) };
    await checkKeys(server, set, 0, written);
    return capacity;
  });
}

/** The size of the plain values in a measurement of rates. It exceeds the caches of a CPU. */
export const RATE_DATA_MB = 40;
export const RATE_CLIENTS = 50;
/** A prime that scatters consecutive requests over the keys. */
const STRIDE = 1_000_003;
const WARM_UP_MS = 1500;
/** The share of each run in which the server moves the new connections to their workers. It is not measured. */
const SETTLING_SHARE = 0.25;

export interface RatePlan {
  readonly generator: LoadGenerator;
  readonly rounds: number;
  readonly roundMs: number;
}

/** Returns a load that visits each key twice. Each SET replaces a value with another one, usually of another size. */
function loadOf(command: 'GET' | 'SET', pipeline: number, set: DataSet, keys: number): PreparedLoad {
  const request = (i: number): string => {
    const index = (i * STRIDE) % keys;
    const value = command === 'SET' ? [valueAt(set, index + 1 + Math.floor(i / keys))] : [];
    return frame([command, keyOf(index), ...value]).toString('latin1');
  };
  const pipelines = Array.from({ length: Math.floor((2 * keys) / pipeline) }, (_, p) =>
    Array.from({ length: pipeline }, (_, i) => request(p * pipeline + i)).join(''),
  );
  return { clients: RATE_CLIENTS, pipeline, groups: sharePipelines([pipelines]) };
}

/** Returns, for each load, the median `perSecond` and `cpuMicros` of each server. */
export function ratesOf(specs: readonly ServerSpec[], set: DataSet, plan: RatePlan): Promise<Map<string, Stats[]>> {
  const { generator, rounds, roundMs } = plan;
  const keys = Math.round((RATE_DATA_MB * MB) / meanBytes(set));
  return withServers(specs, CACHE, async (servers) => {
    for (const { process: server } of servers) await writeKeys(server, set, 0, (index) => index < keys);
    const rates = new Map<string, Stats[]>();
    for (const command of ['GET', 'SET'] as const)
      for (const pipeline of [1, 16]) {
        const load = loadOf(command, pipeline, set, keys);
        for (const { process: server, command: program } of servers)
          if (program.kind === 'skein') await generator.measure({ port: server.port }, load, WARM_UP_MS, 0);
        const medians = await alternate(servers, rounds, async ({ process: { port } }) => {
          const { perSecond, cpuMicros } = await generator.measure({ port }, load, roundMs, SETTLING_SHARE * roundMs);
          return { perSecond, cpuMicros };
        });
        rates.set(
          `${command} -P ${pipeline}`,
          medians.map(([, stats]) => stats),
        );
      }
    return rates;
  });
}

export interface Fit {
  readonly usedMb: number;
  readonly peakMb: number;
}

export interface Fits {
  readonly keys: number;
  readonly master: Fit;
  readonly replica: Fit;
  readonly restarted: Fit;
}

const SYNC_POLL_MS = 100;
const SYNC_TIMEOUT_MS = 300_000;

/**
 * Writes the sets one after another, each into an equal share of `megabytes`. Then measures the same keys on a new
 * replica, and after a restart from a snapshot. Both receive the kinds mixed, in the order of the hash tables. No
 * server has a `maxmemory`, so that evictions cannot hide an excess.
 */
export async function fitsOf(spec: ServerSpec, sets: readonly DataSet[], megabytes: number): Promise<Fits> {
  const group = new ServerGroup();
  const start = defaultStart(spec, { ...CACHE, 'repl-diskless-sync-delay': 0 });
  try {
    const first = await group.start(start);
    const starts = [0];
    for (const [i, set] of sets.entries())
      starts.push(await writeUntil(first, set, starts[i], USED_MEMORY, ((i + 1) * megabytes * MB) / sets.length));
    const keys = starts[sets.length];
    const fitOf = async (server: ServerProcess): Promise<Fit> => {
      const fit = { usedMb: (await infoOf(server, ...USED_MEMORY)) / MB, peakMb: peakResidentMb(server.pid) };
      if ((await keyCount(server)) !== keys) throw new Error(`a server does not have all ${keys} keys`);
      for (const [i, set] of sets.entries()) await checkKeys(server, set, starts[i], starts[i + 1]);
      return fit;
    };
    const master = await fitOf(first);
    const second = await group.start(start);
    await sendAll(second, [['REPLICAOF', '127.0.0.1', first.port]]);
    const deadline = performance.now() + SYNC_TIMEOUT_MS;
    while (!(await isSynchronized(second))) {
      if (performance.now() > deadline) throw new Error(`the replica did not synchronize:\n${second.log()}`);
      await sleep(SYNC_POLL_MS);
    }
    const replica = await fitOf(second);
    await second.remove();
    await sendAll(first, [['SAVE']]);
    await first.kill();
    return { keys, master, replica, restarted: await fitOf(group.add(await first.restart())) };
  } finally {
    await group.removeAll();
  }
}

function isSynchronized(replica: ServerProcess): Promise<boolean> {
  return withLink(replica, async (link) => (await ask(link, 'INFO', 'replication')).text.includes('link_status:up'));
}

export interface Backlog {
  readonly bytesPerJob: number;
  readonly pushMicros: number;
  readonly popMicros: number;
}

/** Pushes `jobs` values onto one list, as a queue without consumers grows, and then pops them from its other end. */
export function backlogOf(spec: ServerSpec, set: DataSet, jobs: number, depth: number): Promise<Backlog> {
  return withServers([spec], { ...CACHE, 'list-compress-depth': depth }, async ([{ process: server }]) => {
    const microsOf = async (commandOf: (job: number) => Command): Promise<number> => {
      const before = cpuMs(server.pid);
      await sendAll(
        server,
        Array.from({ length: jobs }, (_, job) => job)
          .values()
          .map(commandOf),
      );
      return (1000 * (cpuMs(server.pid) - before)) / jobs;
    };
    const push = (job: number): Command => ['LPUSH', 'queue', valueAt(set, job)];
    const pop = (): Command => ['RPOP', 'queue'];
    // The first pass only lets V8 compile the code.
    for (const commandOf of [push, pop]) await microsOf(commandOf);
    const empty = await infoOf(server, ...USED_MEMORY);
    const pushMicros = await microsOf(push);
    const bytesPerJob = ((await infoOf(server, ...USED_MEMORY)) - empty) / jobs;
    const popMicros = await microsOf(pop);
    if ((await keyCount(server)) !== 0) throw new Error('the list is not empty after all pops');
    return { bytesPerJob, pushMicros, popMicros };
  });
}
