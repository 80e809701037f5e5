/** Starts the servers of cores.ts, and measures them under a load in alternating rounds. */

import { execFileSync } from 'node:child_process';
import { connect } from 'node:net';
import { availableParallelism } from 'node:os';
import { allowedWorkers, evidenceBetween } from '../../../src/diagnosis/evidence.ts';
import type { ServerSample } from '../../../src/diagnosis/interval.ts';
import { frameText } from '../../../src/resp/request-frame.ts';
import { SLOTS } from '../../../src/storage/keyspace/slot.ts';
import type { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import type { PreparedLoad } from '../../../src/tools/tune/prepared-load.ts';
import { runInterleaved } from '../../../src/tools/tune/rounds.ts';
import { askInfo, withLink } from '../../../src/tools/tune/server-questions.ts';
import { sumOf } from '../../../src/tools/tune/workload.ts';
import { createKeys } from '../../../src/tools/tune/workload-data.ts';
import { freePorts } from '../../../test/support/free-port.ts';
import type { ServerCommand } from '../../../test/support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../../test/support/server-process.ts';
import { defaultStart } from '../../support/lineup.ts';
import { fillByMemtier, measureByMemtier } from '../../support/memtier.ts';
import { warmUp } from '../../support/operation-costs.ts';
import { compilerCpuMs, cpuMs } from '../../support/process-use.ts';
import { compactJournal } from '../../support/server-data.ts';
import { type CoreLoad, GUIDE_WORKLOAD, prepare, prepareByNode, slotOfCommand } from './core-loads.ts';
import type { Measured, Role, Round } from './core-results.ts';

export const CORES = availableParallelism();
/**
 * Each run opens new connections. Skein gets this much time to distribute them and start workers before the measurement
 * begins.
 */
const SETTLING_MS = 1000;
/** The same for servers whose connections stay where they are. */
const SHORT_SETTLING_MS = 100;
const MOVES_CONNECTIONS: readonly Role[] = ['default', '16 shards', 'other', 'ring'];
/**
 * The duration of each warm-up run. They are repeated until V8 has optimized the code of every worker, which takes
 * three times as long for two workers as for one, because no core is left for the compiler.
 */
const WARM_MS = 1500;
/** memtier_benchmark has no settling time, so its runs are this many times as long as the others. */
const MEMTIER_RUN_FACTOR = 4;
const MEMTIER_THREADS = 2;
/** The size of one read of an observer. */
const DISCARDED_BYTES = 4 * 2 ** 20;
/** While the other servers warm up, an idle worker would exit and lose its optimized code. */
const KEEP_WORKERS = { 'worker-idle-time': 3600 };

export interface Contender {
  readonly title: string;
  readonly role: Role;
  readonly command: ServerCommand;
  readonly options?: Options;
  readonly skeinOptions?: Options;
}

/** The processes of a contender, with their data. `run` measures them for about `ms`. */
interface Started {
  readonly servers: readonly ServerProcess[];
  readonly run: (ms: number) => Promise<Round>;
}

/** Waits until the replica has all writes, so that it takes no CPU time from the next server. */
async function awaitReplica(server: ServerProcess): Promise<void> {
  const client = await server.connect();
  await client.must('SET', 'last', 'write');
  if ((await client.must('WAIT', 1, 60_000)) !== 1) throw new Error('the replica has not caught up');
  client.close();
}

/** Sends the commands on a connection that lasts as long as the server, and discards all that the server sends. */
function observe({ port }: ServerProcess, commands: readonly string[][]): void {
  const socket = connect({ port, onread: { buffer: Buffer.alloc(DISCARDED_BYTES), callback: () => true } });
  // The connection is reset when the server is killed.
  socket.on('error', () => socket.destroy());
  socket.write(commands.map((words) => frameText(words)).join(''));
}

/** Reads CLUSTER SLOTS. Returns the ports of the nodes that have slots, and the index of each slot's port. */
async function readSlots(server: ServerProcess): Promise<{ ports: number[]; nodeOfSlot: number[] }> {
  const client = await server.connect();
  const ranges = (await client.must('CLUSTER', 'SLOTS')) as [first: number, last: number, [string, port: number]][];
  client.close();
  const ports = [...new Set(ranges.map(([, , [, port]]) => port))];
  const nodeOfSlot = Array<number>(SLOTS);
  for (const [first, last, [, port]] of ranges) nodeOfSlot.fill(ports.indexOf(port), first, last + 1);
  return { ports, nodeOfSlot };
}

/** Returns null for Redis, Valkey and builds of Skein that do not report the utilization of latches. */
async function sampleLatches({ role }: Contender, server: ServerProcess): Promise<ServerSample | null> {
  if (role === 'peer') return null;
  const info = await withLink(server, (link) => askInfo(link, 'all'));
  return info.get('shard0')?.includes('latch_held_usec') ? { info, hotKeys: null, clients: 0 } : null;
}

/** Performs a run. Returns the share of the servers' CPU time that V8's background threads have used meanwhile. */
async function withCompilerShare(servers: readonly ServerProcess[], run: () => Promise<Round>) {
  const total = (read: (pid: number) => number): number => sumOf(servers.map(({ pid }) => read(pid)));
  const [compilerBefore, allBefore] = [total(compilerCpuMs), total(cpuMs)];
  const { cpuMicros } = await run();
  return { cpuMicros, compilerShare: (total(compilerCpuMs) - compilerBefore) / (total(cpuMs) - allBefore) };
}

/** Measures loads with one load generator, number of clients, and number and length of rounds. */
export class CoreRuns {
  private readonly generator: LoadGenerator;
  private readonly clients: number;
  private readonly rounds: number;
  private readonly seconds: number;

  constructor(generator: LoadGenerator, clients: number, rounds: number, seconds: number) {
    this.generator = generator;
    this.clients = clients;
    this.rounds = rounds;
    this.seconds = seconds;
  }

  /** Returns a result for each contender. */
  measure(contenders: readonly Contender[], load: CoreLoad): Promise<Measured[]> {
    const requests = load.isSlotAware ? null : prepare(load, this.clients);
    return this.alternate(contenders, (group, contender) => this.start(group, contender, load, requests));
  }

  /** Works like `measure` for the workload of the tuning guide, sent by the load generator of `skein tune`. */
  measureGuide(contenders: readonly Contender[]): Promise<Measured[]> {
    return this.alternate(contenders, async (group, contender) => {
      const server = await group.start(defaultStart(contender, contender.options));
      const target = { port: server.port };
      await createKeys(target, GUIDE_WORKLOAD);
      const run = (ms: number) => this.generator.measure(target, GUIDE_WORKLOAD, SETTLING_MS + ms, SETTLING_MS);
      return { servers: [server], run };
    });
  }

  /** Works like `measureGuide` with the guide's memtier_benchmark commands. */
  measureByMemtier(contenders: readonly Contender[]): Promise<Measured[]> {
    return this.alternate(contenders, async (group, contender) => {
      const server = await group.start(defaultStart(contender, contender.options));
      await fillByMemtier(server, GUIDE_WORKLOAD);
      const run = async (ms: number): Promise<Round> => {
        const seconds = Math.max(1, Math.ceil((MEMTIER_RUN_FACTOR * ms) / 1000));
        const totals = await measureByMemtier(server, GUIDE_WORKLOAD, seconds, MEMTIER_THREADS);
        return { ...totals, cpuMicros: Number.NaN, generatorBusy: Number.NaN };
      };
      return { servers: [server], run };
    });
  }

  /** Starts one process of a contender with these data, and with its replica if the load has one. */
  async startProcess(group: ServerGroup, contender: Contender, load: CoreLoad, data = load.data(this.clients)) {
    // Disable the replica output buffer limit, because a master that disconnected its replica would appear faster.
    const options = { ...contender.options, ...load.options, 'client-output-buffer-limit': ['replica', 0, 0, 0] };
    const port = contender.role === 'cluster-ports' ? await freePorts(1 + CORES) : undefined;
    const server = await group.start({ ...defaultStart(contender, options), port });
    const input = Array.from(data, (words) => frameText(words)).join('');
    execFileSync('redis-cli', ['-p', String(server.port), '--pipe'], { input });
    if (load.observer !== undefined) observe(server, load.observer);
    if (load.hasReplica) {
      await group.start(defaultStart({ command: contender.command }, { replicaof: ['127.0.0.1', server.port] }));
      await awaitReplica(server);
    }
    return server;
  }

  /**
   * `shared` are the requests of a load that is not slot-aware. With a slot-aware load, separate processes divide the
   * slots evenly, and each stores only its own keys.
   */
  private async start(group: ServerGroup, contender: Contender, load: CoreLoad, shared: PreparedLoad | null) {
    const count = contender.role === 'processes' ? CORES : 1;
    const processOfSlot = Array.from({ length: SLOTS }, (_, slot) => Math.floor((slot * count) / SLOTS));
    const servers: ServerProcess[] = [];
    for (let n = 0; n < count; n++) {
      const data = [...load.data(this.clients)].filter((words) => shared || processOfSlot[slotOfCommand(words)] === n);
      servers.push(await this.startProcess(group, contender, load, data));
    }
    const { ports, nodeOfSlot } =
      contender.role === 'cluster-ports'
        ? await readSlots(servers[0])
        : { ports: servers.map(({ port }) => port), nodeOfSlot: processOfSlot };
    const targets = ports.map((port) => ({ port }));
    const requests = shared ?? prepareByNode(load, this.clients, nodeOfSlot);
    const settlingMs = MOVES_CONNECTIONS.includes(contender.role) ? SETTLING_MS : SHORT_SETTLING_MS;
    const run = async (ms: number): Promise<Round> => {
      const result = await this.generator.measure(targets, requests, settlingMs + ms, settlingMs);
      if (load.hasReplica) await Promise.all(servers.map(awaitReplica));
      // The generator adds up the CPU time of all targets, but the nodes of `cluster-ports` are one process.
      return { ...result, cpuMicros: (result.cpuMicros * count) / targets.length };
    };
    return { servers, run };
  }

  /** Starts and warms up each contender, and then runs the rounds. */
  private async alternate(
    contenders: readonly Contender[],
    start: (group: ServerGroup, contender: Contender) => Promise<Started>,
  ): Promise<Measured[]> {
    const group = new ServerGroup();
    try {
      const started: (Started & { before: ServerSample | null })[] = [];
      for (const contender of contenders) {
        const skeinOptions = { ...KEEP_WORKERS, ...contender.skeinOptions };
        const { servers, run } = await start(group, { ...contender, skeinOptions });
        const isPeer = contender.role === 'peer';
        const runAlone = async (ms: number): Promise<Round> => {
          if (isPeer) servers[0].signal('SIGCONT');
          const result = await run(ms);
          await Promise.all(servers.map(compactJournal));
          // Suspend Redis and Valkey between runs, because their `io-threads` can keep spinning and take a core from
          // the next server.
          if (isPeer) servers[0].signal('SIGSTOP');
          return result;
        };
        await (isPeer ? runAlone(0) : warmUp(() => withCompilerShare(servers, () => runAlone(WARM_MS)), 1));
        started.push({ servers, run: runAlone, before: await sampleLatches(contender, servers[0]) });
      }
      const all = await runInterleaved(started, this.rounds, ({ run }) => run(1000 * this.seconds));
      // One interval covers all rounds. The held times are extrapolated from samples, so in a short interval the
      // highest of many estimates would be too high. The pauses between the rounds add neither busy nor held time.
      const results = contenders.map(async (contender, i): Promise<Measured> => {
        const [{ before }, after] = [started[i], await sampleLatches(contender, started[i].servers[0])];
        const evidence = before && after && evidenceBetween(before, after);
        const latchShare = evidence === null ? Number.NaN : 1 / allowedWorkers(evidence);
        return { title: contender.title, role: contender.role, rounds: all[i], latchShare };
      });
      return await Promise.all(results);
    } finally {
      await group.removeAll();
    }
  }
}
