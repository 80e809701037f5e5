/**
 * Sends pipelines to a server without sockets, as a connection does, and reports how its batches got their latches.
 * `OtherThread` uses the same latches from the test's own thread, at the moments at which the worker waits.
 */

import { performance } from 'node:perf_hooks';
import { expect, vi } from 'vitest';
import type { Latch } from '../../../../../native-free-shm/sync/latch.ts';
import type { Session } from '../../../../../src/engine/api/session/session.ts';
import type { Dispatcher } from '../../../../../src/engine/dispatch/dispatcher.ts';
import { PipelineReader } from '../../../../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import type { Executor } from '../../../../../src/engine/dispatch/run/executor.ts';
import { eventBitsOf } from '../../../../../src/engine/pubsub/key-event-records.ts';
import { systemPlatform } from '../../../../../src/env/process-host.ts';
import { RequestReader } from '../../../../../src/resp/request-reader.ts';
import { ShardAccess } from '../../../../../src/storage/shard/shard-access.ts';
import { ACCEPTOR, FIRST_WORKER, NOTIFY, PROCESS } from '../../../../../src/storage/shard/shared-memory.ts';
import { frame } from '../../../../support/resp-client.ts';
import { InProcess, type InProcessOptions } from '../../../commands/in-process.ts';

export type Command = readonly string[];
const NO_LIMIT = Number.POSITIVE_INFINITY;

/** A thread number that neither the worker nor `Pipelines.other` has. */
export const THIRD_THREAD = FIRST_WORKER + 1;
/** With two shards, LEFT is in shard 0 and RIGHT is in shard 1. */
export const [LEFT, RIGHT] = ['b', 'a'];

export const repeat = (count: number, ...command: Command): Command[] => Array.from({ length: count }, () => command);

/** Returns `count` commands that use LEFT and RIGHT in turn. */
export const zigzag = (count: number, name: string, ...rest: Command): Command[] =>
  Array.from({ length: count }, (_, i) => [name, i % 2 === 0 ? LEFT : RIGHT, ...rest]);

const readers = new WeakMap<Executor, PipelineReader>();

/** Returns the same reader for all pipelines of a worker, so that they find what earlier pipelines have left in it. */
function readerOf(executor: Executor): PipelineReader {
  if (!readers.has(executor)) readers.set(executor, new PipelineReader(executor));
  return readers.get(executor)!;
}

/**
 * Runs the commands as one pipeline, and leaves their replies in the reply buffer. Returns the number of commands that
 * ran in batches.
 */
export function runPipeline(
  { dispatcher, executor }: { dispatcher: Dispatcher; executor: Executor },
  session: Session,
  commands: readonly Command[],
): number {
  const input = Buffer.concat(commands.map(frame));
  const pipeline = readerOf(executor);
  const reader = Object.assign(new RequestReader(), { authenticated: true });
  let batched = 0;
  for (let pos = 0; pos < input.length; pos = pipeline.ends[pipeline.count - 1]) {
    pipeline.read(reader, input, pos, input.length, session.db);
    for (let i = 0; i < pipeline.count;) {
      const ran = dispatcher.dispatchBatch(session, pipeline, i, NO_LIMIT);
      if (ran === 0) dispatcher.dispatchCommand(session, pipeline.commands[i], pipeline.args[i]);
      if (session.parked) return batched;
      batched += ran;
      i += Math.max(ran, 1);
    }
  }
  return batched;
}

/** One acquisition of latches or tickets. `commands` is the total number of commands at its last release. */
interface Acquisition {
  mode: string;
  shards: number[];
  commands: number;
}

export class Pipelines {
  readonly server: InProcess;
  readonly other: OtherThread;
  /** The clock that measures commands. It stands still unless a test moves it, so no command is slow by chance. */
  uptimeMs = 1000;
  /** The number of commands of the last `send` that ran in batches. */
  batched = 0;
  /** The result of the last `send`. */
  replies = '';

  constructor(options: InProcessOptions = {}) {
    this.server = new InProcess(options);
    this.server.uptimeMs = () => this.uptimeMs;
    this.other = new OtherThread(this.server, ACCEPTOR);
  }

  /** Sends the commands as one pipeline and returns their concatenated replies. */
  send(commands: readonly Command[], session: Session = this.server.session): string {
    const parts = this.server.parts();
    parts.reply.resp = session.resp;
    this.batched = runPipeline(parts, session, commands);
    this.replies = parts.reply.buf.toString('latin1', 0, parts.reply.pos);
    parts.reply.rewind(0);
    parts.executor.dependencies.clear();
    return this.replies;
  }

  /**
   * Offers the commands to the pipeline batches once, and returns how many have run. The others are not dispatched. The
   * replies stay in the reply buffer.
   */
  offer(commands: readonly Command[], stopAt = NO_LIMIT): number {
    const { dispatcher, executor, session } = this.server.parts();
    const input = Buffer.concat(commands.map(frame));
    const pipeline = readerOf(executor);
    pipeline.read(Object.assign(new RequestReader(), { authenticated: true }), input, 0, input.length, session.db);
    return dispatcher.dispatchBatch(session, pipeline, 0, stopAt);
  }

  /**
   * Sends the commands, and describes each acquisition as `<mode> <shards>: <number of commands>`. The mode is
   * `shared`, `exclusive`, `sorted`, or `queued` for tickets with program order.
   */
  acquisitions(commands: readonly Command[]): string[] {
    const { counters } = this.server.server;
    const seen = new Map<number, Acquisition>();
    let sorted = counters.sum('sortedBatches');
    let before = counters.sum('latchCommands');
    const modeOf = (latch: Latch): string => {
      if (!latch.hasTicket) return latch.isShared ? 'shared' : 'exclusive';
      const wasSorted = sorted;
      sorted = counters.sum('sortedBatches');
      return sorted > wasSorted ? 'sorted' : 'queued';
    };
    const spies = this.server.access.latches.map((latch, shard) => {
      const release = latch.release.bind(latch);
      return vi.spyOn(latch, 'release').mockImplementation(() => {
        const acquisition = seen.get(counters.sum('latchHolds')) ?? { mode: modeOf(latch), shards: [], commands: 0 };
        seen.set(counters.sum('latchHolds'), acquisition);
        acquisition.shards.push(shard);
        acquisition.commands = counters.sum('latchCommands');
        release();
      });
    });
    this.send(commands);
    for (const spy of spies) spy.mockRestore();
    return [...seen.values()].map(({ mode, shards, commands: total }) => {
      const count = total - before;
      before = total;
      return `${mode} ${shards.sort((a, b) => a - b).join(',')}: ${count}`;
    });
  }

  /** Calls `listener` under the latch whenever a command is recorded verbatim, with the command's number from 1. */
  onRecord(listener: (count: number, shard: number) => void): void {
    let count = 0;
    for (const journal of this.server.server.journals) {
      const verbatim = journal.verbatim.bind(journal);
      journal.verbatim = (...record) => {
        verbatim(...record);
        listener(++count, journal.shard);
      };
    }
  }

  /** Opens the stream of a server that `replicates`. Returns a function that takes the stream's new bytes. */
  readStream(): () => string {
    const log = this.server.server.replication;
    log.backlogBytes = Number.POSITIVE_INFINITY;
    let position = log.cut([]);
    this.server.access.process[PROCESS.notify] |= NOTIFY.stream;
    return () => {
      const bytes = Buffer.alloc(log.headNow() - position);
      expect(log.read(position, bytes)).toBe(bytes.length);
      position += bytes.length;
      return bytes.toString('latin1');
    };
  }

  /** Enables keyspace events of all classes but misses, and subscribes to them. */
  subscribeToEvents(): void {
    const { server } = this;
    server.server.pushes.changes.eventBits = eventBitsOf('KEAnoc');
    server.access.process[PROCESS.notify] |= NOTIFY.keyspaceEvents;
    server.parts().executor.ctx.signalNewKeys(true);
    server.runAs(server.connect(), 'PSUBSCRIBE', '__key*');
  }

  /** Returns a list that receives each record of the event log: its fields, and then its key. */
  recordPushes(): string[] {
    const { log } = this.server.server.pushes;
    const pushes: string[] = [];
    const append = log.append.bind(log);
    log.append = (...record) => {
      const [kind, shard, , extra, key, start, end] = record;
      pushes.push(`${kind} ${shard} ${extra} ${key.toString('latin1', start, end)}`);
      return append(...record);
    };
    return pushes;
  }

  /** Returns the `batches_…` fields of INFO that are not 0. */
  batchCounts(): Record<string, number> {
    const fields = this.server.run('INFO', 'stats').matchAll(/^batches_(\w+):([1-9]\d*)/gm);
    return Object.fromEntries([...fields].map(([, name, count]) => [name, Number(count)]));
  }

  /** Returns the shards whose latch is not free. */
  busyShards(): number[] {
    return this.other.latches.flatMap((latch, shard) => (latch.holder() !== 0 || latch.isQueued ? [shard] : []));
  }
}

/** The latches and the tickets of a thread other than the worker. */
export class OtherThread {
  readonly latches: readonly Latch[];
  private readonly access: ShardAccess;

  constructor({ shared }: InProcess, thread: number) {
    this.access = new ShardAccess(shared, thread, THIRD_THREAD, systemPlatform);
    this.latches = this.access.latches;
  }

  takeTickets(...shards: number[]): void {
    expect(this.access.latchQueue.take(Int32Array.from(shards), shards.length, () => true)).toBe(true);
  }

  /** Uses all tickets as a batch with a last stage does, and passes the latches on. `endLastStage` must follow. */
  passLatchesOn(): void {
    const { latchQueue } = this.access;
    expect(latchQueue.awaitFirst(true)).toBe(true);
    while (latchQueue.hasTickets) this.latches[latchQueue.next()].release();
  }

  endLastStage(): void {
    this.access.latchQueue.awaitLastStage();
    this.access.latchQueue.end();
  }

  /** Uses and ends all tickets, which must be served. */
  endTickets(): void {
    const { latchQueue } = this.access;
    const held = this.latches.filter((latch) => latch.hasTicket);
    expect(latchQueue.awaitAll()).toBe(true);
    for (const latch of held) latch.release();
    latchQueue.end();
  }
}

/** Runs `work`, and calls `act` when it first reads the clock while spinning. Fails if `work` does not spin. */
export function whenSpinning<T>(act: () => void, work: () => T): T {
  using clock = vi.spyOn(performance, 'now');
  let hasActed = false;
  clock.mockImplementationOnce(() => {
    hasActed = true;
    act();
    return performance.now();
  });
  const result = work();
  expect(hasActed).toBe(true);
  return result;
}

/** Runs `work`, and calls `act` in place of its sleep on a futex. Fails unless `work` sleeps exactly once. */
export function whenSleeping<T>(act: () => void, work: () => T): T {
  using wait = vi.spyOn(Atomics, 'wait').mockImplementation(() => {
    if (wait.mock.calls.length > 1) throw new Error('the worker sleeps again, and nothing would wake it');
    act();
    return 'ok';
  });
  const result = work();
  expect(wait).toHaveBeenCalledOnce();
  return result;
}
