/**
 * Gathers the input of all connections that are ready, so that their commands run together.
 *
 *   reads ──► `add`: copied into one buffer ──► `run`: parse, and prefetch the keys of all clients
 *                                                      pipelines: by shard, across clients (shard-scheduler.ts)
 *                                                      each connection: the rest of its batch, and its replies
 *
 * Clients are served in the order of their reads, except that all pipelines run with the first of them.
 *
 * Invariant 1: a connection has at most one batch here. Its later bytes, its end and its move come after `run`.
 * Invariant 2: when `run` returns, each connection has got its batch back, with the replies of all that has run.
 */
import { copyByView, LastView, MAX_VIEW_COPY } from '../../../native-free-shm/bytes.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { MAX_COMMANDS, PipelineReader } from '../../engine/dispatch/pipeline-reader.ts';
import { MAX_LANES } from '../../engine/dispatch/turns/shard-scheduler.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { Args } from '../../resp/args.ts';
import type { RequestReader } from '../../resp/request-reader.ts';
import { Prefetcher } from '../../storage/keyspace/prefetcher.ts';
import { BATCH_MS, Batch } from './batch.ts';
import type { ConnectionThread } from './connection-thread.ts';
import type { UnparsedInput } from './unparsed-input.ts';

/** One buffer for all, because the users of arguments keep views of only a few (LastView). */
const INPUT_BYTES = 256 * 1024;
/** Longer input runs alone. */
export const MAX_TURN_READ_BYTES = 64 * 1024;
const NO_ARGS = new Args(0);

/** What a turn needs of a connection. */
export interface TurnClient {
  readonly session: Session;
  readonly outputCapacity: number;
  /** False if no command of the client may run now. */
  readonly isReady: boolean;
  /** Brings the limits of its parser up to date. */
  prepareReader(): void;
  /** Runs the rest of the batch that `add` has returned, and passes on its replies. */
  finishTurn(): void;
}

/** One worker's turn. It also lends out the batches for input that runs at once. */
export class Turn {
  private readonly thread: ConnectionThread;
  private readonly prefetcher = new Prefetcher(MAX_COMMANDS);
  private readonly input = Buffer.allocUnsafeSlow(INPUT_BYTES);
  private readonly inputView = new DataView(this.input.buffer);
  private readonly views = new LastView();
  private inputEnd = 0;
  private readonly batches: Batch[] = [];
  /** The client of each batch, until it has got it back. */
  private readonly clients: (TurnClient | null)[] = new Array(MAX_LANES).fill(null);
  private count = 0;
  /** The batch for input that runs at once, or null while it is in use. */
  private spare: Batch | null = null;

  /** `thread` is not used before the first call. */
  constructor(thread: ConnectionThread) {
    this.thread = thread;
  }

  private newBatch(): Batch {
    const { thread } = this;
    const { executor } = thread;
    return new Batch(thread, new PipelineReader(executor, executor.commands, MAX_COMMANDS, this.prefetcher));
  }

  /** Returns a batch for input that runs at once. A command may have another client continue, which needs its own. */
  takeBatch(): Batch {
    const batch = this.spare ?? this.newBatch();
    this.spare = null;
    return batch;
  }

  giveBack(batch: Batch): void {
    batch.close();
    this.spare = batch;
  }

  /** Lets go of the long buffers of commands that have run. See Args.dropLongBuffer. */
  dropLongBuffers(): void {
    this.spare?.pipeline.dropLongBuffers();
  }

  /** Returns true if `add` can take this many bytes now. */
  hasCapacity(bytes: number): boolean {
    return this.count < MAX_LANES && this.inputEnd + bytes <= INPUT_BYTES;
  }

  /** Takes the input of a client: all of `earlier`, and then buf[start, end). Returns its batch. */
  add(
    client: TurnClient,
    reader: RequestReader,
    earlier: UnparsedInput,
    buf: Buffer,
    start: number,
    end: number,
  ): Batch {
    const { input, inputEnd: from, batches } = this;
    const at = from + earlier.bytes;
    if (earlier.buf !== null) earlier.moveInFrontOf(input, at);
    if (end - start > MAX_VIEW_COPY) buf.copy(input, at, start, end);
    else copyByView(this.inputView, at, this.views.of(buf), start, end - start);
    this.inputEnd = at + end - start;
    if (this.count === batches.length) batches.push(this.newBatch());
    const batch = batches[this.count];
    this.clients[this.count++] = client;
    batch.open(client.session, reader, input, from, this.inputEnd);
    return batch;
  }

  /** Runs the input so far. No command may be running. */
  run(): void {
    const { count, batches } = this;
    if (count === 0) return;
    const { batchClock } = this.thread;
    batchClock.beginTurn();
    let pipelines = count > 1 ? this.parseAll() : 0;
    for (let i = 0; i < count; i++) {
      if (pipelines > 1 && batches[i].pipeline.count > 1) {
        pipelines = 0;
        this.runPipelines(i);
      }
      this.finish(i);
    }
    batchClock.endTurn();
    this.count = this.inputEnd = 0;
  }

  private finish(i: number): void {
    const client = this.clients[i];
    if (client === null) return;
    this.clients[i] = null;
    client.finishTurn();
    this.batches[i].close();
    this.batches[i].pipeline.dropLongArgs();
  }

  /** Parses the first commands of each batch. Returns the number of batches with several. */
  private parseAll(): number {
    let pipelines = 0;
    this.thread.batchClock.beginBatch();
    for (let i = 0; i < this.count; i++) {
      const batch = this.batches[i];
      this.clients[i]!.prepareReader();
      if (batch.parse() < 0) continue;
      if (batch.pipeline.count > 1) pipelines++;
      else batch.pipeline.locate(0, batch.session!.db);
    }
    this.prefetcher.run();
    return pipelines;
  }

  /**
   * Runs the pipelines from batch `first` on together. Single commands stay out: each would save one latch, and pay for
   * it with a copy of its reply.
   */
  private runPipelines(first: number): void {
    const { batches, clients, count } = this;
    const { dispatcher, batchClock } = this.thread;
    batchClock.beginBatch();
    dispatcher.scheduler.begin();
    let added = 0;
    for (let i = first; i < count; i++) {
      const batch = batches[i];
      const client = clients[i]!;
      if (batch.pipeline.count < 2 || !batch.mayRunAhead || !client.isReady || !dispatcher.scheduler.add(batch))
        continue;
      batch.runAhead(client.outputCapacity);
      added++;
    }
    if (added < 2) return;
    const msPerCommand = this.runByShard(clients[first]!.session);
    for (let i = first; i < count; i++) batches[i].spentMs += batches[i].keptCount * msPerCommand;
    dispatcher.publish();
    // During a slow script, a client whose replies are still kept here gets no answer. So these finish first.
    for (let i = first; i < count; i++) if (batches[i].keptCount > 0 && !batches[i].awaitsScript) this.finish(i);
  }

  /** Lets the scheduler run, for no longer than one batch may. Returns the mean time of its commands. */
  private runByShard(anyClient: Session): number {
    const { dispatcher, batchClock, timing, counters } = this.thread;
    const beganMs = batchClock.uptimeMs;
    const before = counters[COUNTER.commandsProcessed];
    let continues: boolean;
    do {
      batchClock.beginBatch();
      timing.openSegment(counters[COUNTER.commandsProcessed], batchClock.uptimeMs);
      continues = dispatcher.scheduler.runSome();
      batchClock.uptimeMs = timing.closeSegment(counters[COUNTER.commandsProcessed], -1, NO_ARGS, anyClient);
    } while (continues && batchClock.uptimeMs - beganMs <= BATCH_MS);
    return (batchClock.uptimeMs - beganMs) / Math.max(counters[COUNTER.commandsProcessed] - before, 1);
  }
}
