/**
 * Decides when replies are sent. All connections of a worker write into one reply buffer.
 *
 *   reply buffer:  | quantum of connection a | quantum of connection b | … | pos
 *
 *   endQuantum ──► staged range ──► flush: drain journals ──► socket
 *                                              │              ▲
 *                                              ▼              │
 *                                   held copy, until its journal positions are durable ──► release
 *
 * An *output* is the reply bytes of one quantum of one connection. It is *staged* while it waits as a range of the
 * reply buffer, and *held* once it has been copied out to wait for a commit. To *drain* a journal is to write its
 * published bytes to its file. A range stays staged until the event loop has served all clients with pending input, and
 * until the journal records that the quantum created or observed are written to their files (rule "written before the
 * reply"). Sending all ranges together wakes a client process with many connections once, not once per write.
 *
 * Replies do not wait for a failed disk: see `mayLeave` and `answerUnsaved`.
 *
 * Invariant 1: the outputs of one connection are sent in the order in which they were produced.
 * Invariant 2: while ranges are staged, the reply buffer is neither rewound below them nor handed over to a socket.
 */

import { canAllocateBuffers, tryAllocate } from '../../../native-free-shm/available-memory.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { OperationContext } from '../../engine/api/operation-context.ts';
import type { Session } from '../../engine/api/session/session.ts';
import { type ReplyDependencies, withErrors } from '../../engine/dispatch/reply/reply-dependencies.ts';
import type { SharedPushes } from '../../engine/pubsub/push-listener.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Journal } from '../../storage/journal/journal.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { type CommitWait, JournalWait } from './commit-wait.ts';
import type { SyncPacing } from './sync-pacing.ts';
import type { Transport } from './transport.ts';

/** The outbox's interface to a connection, through which it sends the connection's output. */
export interface OutputSink {
  readonly session: Session;
  /** Writes buf[start, end) to the socket. Returns true if the buffer may be reused. */
  send(buf: Buffer, start: number, end: number): boolean;
  /** The total size of the connection's staged and held outputs. */
  owedBytes: number;
  /** The outputs that wait for a commit, oldest first. */
  readonly heldOutputs: HeldOutput[];
  readonly closed: boolean;
  /** Closes the connection now, without sending the rest of its output. */
  close(): void;
  /**
   * Called after staged or held outputs have been sent, or staged ones have become held. Must not write into the reply
   * buffer.
   */
  released(): void;
}

export interface HeldOutput {
  bytes: Buffer;
  /** Pairs of shard and journal position that must be durable before the bytes are sent. */
  positions: number[];
  /** True if the quantum changed data. */
  wrote: boolean;
  /**
   * `start` is the offset that the bytes had in the reply buffer. `written` identifies the replies that acknowledge a
   * change (see WrittenReplies).
   */
  start: number;
  written: Int32Array;
  /** The quantum's entries in the ReplyLedger, or none if there is no ledger. */
  ledgerEntries: readonly number[];
}

/** Pushes to other connections that have not been staged. */
export interface WaitingPushes {
  /** Stages the pushes by ending a quantum on each of these connections. */
  flush(): void;
}

/** The journal operations and state that the outbox depends on. */
export interface Durability {
  diskBroken(): boolean;
  /**
   * Returns true if an fsync has failed. Durable positions then never advance again (rule "a failed fsync is final").
   */
  syncFailed(): boolean;
  /** Returns true if the shard has `appendfsync always`. */
  isAlways(shard: number): boolean;
  /**
   * Registers this worker for one wake-up when the durable positions of the shards in `positions` have advanced
   * (rule "register, then check again").
   */
  awaitDurable(positions: readonly number[]): void;
  /** Runs a group commit on this thread, if the disk is fast and no other thread is running one. */
  syncHere(): void;
  /** Writes all published records. Sleeps at most `maxNaps` times for 50 µs while other threads are in the way. */
  drainAllBlocking(maxNaps: number): void;
}

export interface OutboxDeps {
  reply: ReplyWriter;
  dependencies: ReplyDependencies;
  /** The source of the durability rules currently in effect. */
  ctx: Pick<OperationContext, 'rules' | 'refreshRules'>;
  journals: readonly Journal[];
  durability: Durability;
  /** Creates the error reply that replaces the acknowledgement of a change that could not be written to disk. */
  unsaved: () => Buffer;
  transport: Pick<Transport, 'afterTurn' | 'flush'>;
  pacing: SyncPacing;
  scheduler: Pick<Scheduler, 'waitAsync'>;
}

interface Staged {
  sink: OutputSink;
  start: number;
  end: number;
  positions: number[];
  wrote: boolean;
  /** The quantum's entries in WrittenReplies are [writtenFrom, writtenTo). */
  writtenFrom: number;
  writtenTo: number;
  ledgerEntries: readonly number[];
}

const NO_POSITIONS: number[] = [];
const NO_LEDGER_ENTRIES: readonly number[] = [];
/** The reply to a single command waits this long at most for the pipelines of other clients in the same turn. */
const MAX_DELAY_MS = 1;
/**
 * After this many postponed flushes, the next one blocks the thread. Otherwise a client that keeps sending could add
 * records to the next epoch before each flush, and no output would leave.
 */
const MAX_POSTPONED_FLUSHES = 4;
const MAX_NAPS = 20;

/** Replaces the bytes of a held output, which then waits for no commit. The next `Outbox.release` sends it. */
export function replaceHeld(sink: OutputSink, output: HeldOutput, bytes: Buffer): void {
  sink.owedBytes += bytes.length - output.bytes.length;
  output.bytes = bytes;
  output.positions = NO_POSITIONS;
  output.ledgerEntries = NO_LEDGER_ENTRIES;
}

/**
 * Collects the output of a worker's connections, and sends it once the changes that it reflects are written or durable,
 * as the sync policies require.
 */
export class Outbox {
  private readonly deps: OutboxDeps;
  private readonly reply: ReplyWriter;
  private readonly dependencies: ReplyDependencies;
  private readonly journals: readonly Journal[];
  private readonly durability: Durability;
  /** Decides when an output counts as committed. A feature may replace it before the first command. */
  commitWait: CommitWait;
  private readonly staged: Staged[] = [];
  private stagedCount = 0;
  /** The staged ranges that are sent before those in `staged`. Their connections had no other output in the outbox. */
  private readonly firsts: Staged[] = [];
  private firstCount = 0;
  private scheduled = false;
  /** The number of flushes that have had to wait for another thread since the last blocking one. */
  private postponedFlushes = 0;
  /** The uptime at which the oldest staged reply to a single command is due, or Infinity if there is none. */
  private dueMs = Number.POSITIVE_INFINITY;
  /** The shared pushes that were last copied into the reply buffer, their version, and the offset of the copy. */
  private shared: SharedPushes | null = null;
  private sharedVersion = 0;
  private sharedAt = 0;
  /** A flag per shard: 1 if its journal must be drained before the staged ranges are sent. */
  private readonly drainNeeded: Uint8Array;
  private drainsNeeded = 0;
  /** True if some staged range must be durable before it is sent. */
  private waitingStaged = false;
  /**
   * Per shard, the journal position that must be written before the staged ranges are sent, or -1 if it has not been
   * determined yet.
   */
  private readonly drainTo: Float64Array;
  /** Connections with held outputs. */
  private readonly holders = new Set<OutputSink>();
  private releaseScheduled = false;
  /**
   * True while `stageInFront` stages pushes that must precede the last staged range. That range must not be sent
   * meanwhile.
   */
  private isOvertaken = false;

  constructor(deps: OutboxDeps) {
    this.deps = deps;
    this.reply = deps.reply;
    this.dependencies = deps.dependencies;
    this.journals = deps.journals;
    this.durability = deps.durability;
    this.commitWait = new JournalWait(deps.journals, (shard) => this.hasAlwaysRules || this.durability.isAlways(shard));
    this.drainNeeded = new Uint8Array(deps.journals.length);
    this.drainTo = new Float64Array(deps.journals.length);
  }

  // ---- staging

  /**
   * Ends a connection's quantum, whose output begins at offset `start` of the reply buffer, and stages or sends the
   * output.
   *
   * `isLate` means that the client has been waiting since an earlier event loop iteration, so its output is sent first.
   * Otherwise a BLPOP client would receive its element after the pushing client received its reply. Any `pushes` are
   * sent before this output.
   */
  endQuantum(sink: OutputSink, start: number, isLate = false, pushes: WaitingPushes | null = null): void {
    const { dependencies } = this;
    const reply = this.reply;
    const wrote = dependencies.wrote;
    const writtenFrom = dependencies.written.endQuantum();
    const positions = dependencies.touchedCount === 0 ? NO_POSITIONS : this.checkTouched(sink);
    const mayWait = positions !== NO_POSITIONS || sink.owedBytes > 0;
    const ledgerEntries =
      dependencies.ledger?.endQuantum(sink.session, reply.buf, start, reply.pos, mayWait) ?? NO_LEDGER_ENTRIES;
    if (reply.pos === start) return pushes?.flush();
    const mayLeave = pushes === null && !this.isOvertaken;
    const free = mayLeave && this.drainsNeeded === 0 && positions === NO_POSITIONS && sink.heldOutputs.length === 0;
    if (free && this.stagedCount + this.firstCount === 0 && reply.pos - start >= THRESHOLDS.longOutputBytes) {
      if (sink.send(reply.buf, start, reply.pos)) reply.rewind(start);
      else reply.takeOver();
      dependencies.written.clear();
      return;
    }
    this.stage(sink, start, reply.pos, positions, wrote, writtenFrom, isLate && sink.owedBytes === 0, ledgerEntries);
    if (free && reply.ownBytes > THRESHOLDS.stagedOutputBytes) this.sendStaged();
    if (pushes !== null) this.stageInFront(pushes);
  }

  /**
   * Sends the staged outputs before the turn ends, if they are large, or if a client without pipelining has been
   * waiting for a bulk load. Call it after each quantum, once the replies of the blocked clients that it has
   * served are staged. Returns true if it may have written to files or sockets.
   */
  limitDelay(isPipeline: boolean, uptimeMs: number): boolean {
    if (!isPipeline && this.stagedCount > 0) this.dueMs = Math.min(this.dueMs, uptimeMs + MAX_DELAY_MS);
    const isLarge = this.stagedCount > 0 && this.reply.ownBytes > THRESHOLDS.undrainedOutputBytes;
    if (!(isLarge || (isPipeline && uptimeMs >= this.dueMs)) || this.waitingStaged) return false;
    if (this.drain() < 0) {
      this.sendStaged();
      this.deps.transport.flush();
    }
    return true;
  }

  /** Stages pushes before the output that was staged last. */
  private stageInFront(pushes: WaitingPushes): void {
    const { staged } = this;
    const at = this.stagedCount - 1;
    const last = staged[at];
    this.isOvertaken = true;
    pushes.flush();
    this.isOvertaken = false;
    staged.copyWithin(at, at + 1, this.stagedCount);
    staged[this.stagedCount - 1] = last;
  }

  /**
   * Copies pushes that several connections receive into the reply buffer, unless they are there. Returns false if there
   * is no memory for them. The previous quantum must have ended.
   */
  share(pushes: SharedPushes): boolean {
    const { reply } = this;
    if (this.shared === pushes && this.sharedVersion === pushes.version) return true;
    const at = reply.pos;
    if (!tryAllocate(() => reply.raw(pushes.buf, 0, pushes.pos))) return false;
    this.shared = pushes;
    this.sharedVersion = pushes.version;
    this.sharedAt = at;
    return true;
  }

  /** Stages a range of the pushes that were last shared. They reflect no change, so they wait for no journal. */
  endShared(sink: OutputSink, start: number, end: number): void {
    this.stage(sink, this.sharedAt + start, this.sharedAt + end, NO_POSITIONS, false, 0, false, NO_LEDGER_ENTRIES);
  }

  /**
   * Marks the journals that must be drained for the quantum, and clears `dependencies`. Returns the positions that must
   * be durable before its replies are sent.
   */
  private checkTouched(sink: OutputSink): number[] {
    const { dependencies } = this;
    this.deps.ctx.refreshRules();
    let positions = NO_POSITIONS;
    let mayWait = false;
    for (let i = 0; i < dependencies.touchedCount; i++) {
      const shard = dependencies.touched[i];
      const journal = this.journals[shard];
      if (!journal.enabled) continue;
      if (journal.undrained()) this.needDrain(shard);
      if (!this.mustWait(shard)) continue;
      mayWait = true;
      const position = Math.min(dependencies.shown[shard], journal.head());
      if (journal.durable() >= position) continue;
      if (positions === NO_POSITIONS) positions = [shard, position];
      else positions.push(shard, position);
    }
    positions = this.commitWait.withTickets(positions);
    if (positions !== NO_POSITIONS) this.deps.pacing.recordWaiter(sink);
    else if (mayWait && !dependencies.wrote) this.deps.pacing.markReader(sink);
    dependencies.clear();
    if (this.drainsNeeded > 0) this.scheduleFlush();
    return positions;
  }

  /** Returns true if the data that the quantum accessed in this shard must be durable before the replies are sent. */
  private mustWait(shard: number): boolean {
    const { rules } = this.deps.ctx;
    if (rules === null) return this.durability.isAlways(shard);
    return this.dependencies.waits[shard] !== 0 && (rules.hasAlways || this.durability.isAlways(shard));
  }

  private needDrain(shard: number): void {
    this.drainTo[shard] = -1;
    if (this.drainNeeded[shard] !== 0) return;
    this.drainNeeded[shard] = 1;
    this.drainsNeeded++;
  }

  private stage(
    sink: OutputSink,
    start: number,
    end: number,
    positions: number[],
    wrote: boolean,
    writtenFrom: number,
    isFirst: boolean,
    ledgerEntries: readonly number[],
  ): void {
    const writtenTo = this.dependencies.written.ended;
    const list = isFirst ? this.firsts : this.staged;
    const slot = isFirst ? this.firstCount++ : this.stagedCount++;
    sink.owedBytes += end - start;
    if (positions !== NO_POSITIONS) this.waitingStaged = true;
    if (slot === list.length) list.push({ sink, start, end, positions, wrote, writtenFrom, writtenTo, ledgerEntries });
    else {
      const staged = list[slot];
      staged.sink = sink;
      staged.start = start;
      staged.end = end;
      staged.positions = positions;
      staged.wrote = wrote;
      staged.writtenFrom = writtenFrom;
      staged.writtenTo = writtenTo;
      staged.ledgerEntries = ledgerEntries;
    }
    this.scheduleFlush();
  }

  // ---- flushing

  private scheduleFlush(): void {
    if (this.scheduled) return;
    this.scheduled = true;
    this.deps.transport.afterTurn(this.flush);
  }

  /** Drains the journals that staged outputs depend on, then sends or holds the outputs. */
  readonly flush = (): void => {
    this.scheduled = false;
    if (this.waitingStaged && !this.hasAlwaysRules && !this.deps.pacing.delegatesSync()) {
      if (this.deps.pacing.gathersMore(this.stagedCount + this.firstCount, this.commitWait.quietMs))
        return this.scheduleFlush();
      this.durability.syncHere();
    }
    this.waitingStaged = false;
    this.commitWait.announceTickets();
    if (this.postponedFlushes >= MAX_POSTPONED_FLUSHES) this.durability.drainAllBlocking(MAX_NAPS);
    const busy = this.drain();
    if (busy >= 0) this.flushAfter(busy);
    else this.sendStaged();
  };

  /** Flushes without waiting for more outputs to share a sync. */
  flushNow(): void {
    this.waitingStaged = false;
    this.flush();
  }

  /** Sends copies of the staged outputs while a slow script blocks the event loop. Does not modify the reply buffer. */
  sendInScript(): void {
    if (this.stagedCount + this.firstCount === 0 || this.drain() >= 0) return;
    for (let i = 0; i < this.firstCount; i++) if (!this.sendCopy(this.firsts[i])) return;
    for (let i = 0; i < this.stagedCount; i++) if (!this.sendCopy(this.staged[i])) return;
  }

  /**
   * Sends a copy of a staged output and empties its range. Returns false if the output must wait, in which case all
   * later outputs must also wait.
   */
  private sendCopy(one: Staged): boolean {
    const { sink, start, end, positions, wrote } = one;
    if (start === end) return true;
    if (sink.heldOutputs.length > 0 || !this.mayLeave(wrote, positions)) return false;
    one.end = start;
    sink.owedBytes -= end - start;
    if (!canAllocateBuffers(end - start)) sink.close();
    if (!sink.closed) sink.send(Buffer.from(this.reply.buf.subarray(start, end)), 0, end - start);
    return true;
  }

  /** Sends or holds the staged outputs. Their journals must have been drained. */
  private sendStaged(): void {
    const firsts = this.firstCount;
    const count = this.stagedCount;
    let reusable = firsts === 0 || this.sendAll(this.firsts, firsts);
    if (!this.sendAll(this.staged, count)) reusable = false;
    this.firstCount = this.stagedCount = this.postponedFlushes = 0;
    this.dueMs = Number.POSITIVE_INFINITY;
    this.dependencies.written.clear();
    this.shared = null;
    if (reusable) this.reply.rewind(0);
    else this.reply.takeOver();
    for (let i = 0; i < firsts; i++) this.firsts[i].sink.released();
    for (let i = 0; i < count; i++) this.staged[i].sink.released();
  }

  /** Sends or holds the first `count` outputs of `list`. Returns false if a socket still needs the reply buffer. */
  private sendAll(list: readonly Staged[], count: number): boolean {
    const reply = this.reply;
    let reusable = true;
    for (let i = 0; i < count; i++) {
      const { sink, start, end, positions, wrote } = list[i];
      // An empty range has already been sent by `sendInScript`.
      if (start === end) continue;
      sink.owedBytes -= end - start;
      if (sink.closed) continue;
      if (sink.heldOutputs.length > 0 || !this.mayLeave(wrote, positions)) this.hold(list[i]);
      else if (!sink.send(reply.buf, start, end)) reusable = false;
    }
    return reusable;
  }

  /**
   * Drains the journals that the staged outputs depend on. Returns the number of a shard whose records wait for another
   * thread. Returns -1 if all journals are written, or if the disk has failed, which `mayLeave` handles.
   */
  private drain(): number {
    if (this.drainsNeeded === 0) return -1;
    const { drainNeeded, drainTo, journals } = this;
    // All positions are fixed before the first write. Otherwise each shard could need another flush, for records that
    // other workers have published meanwhile.
    for (let shard = 0; shard < drainNeeded.length; shard++)
      if (drainNeeded[shard] !== 0 && drainTo[shard] < 0) drainTo[shard] = journals[shard].head();
    for (let shard = 0; shard < drainNeeded.length; shard++) {
      if (drainNeeded[shard] === 0) continue;
      const journal = journals[shard];
      if (!journal.drain(drainTo[shard]) && !(journal.isRefused() && this.durability.diskBroken())) return shard;
      drainNeeded[shard] = 0;
      this.drainsNeeded--;
    }
    return -1;
  }

  /** Schedules a flush for when the thread that this shard's records wait for has finished. */
  private flushAfter(shard: number): void {
    this.postponedFlushes = (this.postponedFlushes % MAX_POSTPONED_FLUSHES) + 1;
    const free = this.journals[shard].whenDrainFree(this.deps.scheduler);
    if (free === null) return this.scheduleFlush();
    this.scheduled = true;
    free.then(this.flush);
  }

  // ---- durability

  /**
   * Returns true if an output may be sent unchanged. While the disk has failed, replies to reads are sent under every
   * policy, and replies to writes only if the files contain all records of all shards
   * (rule "written before the reply").
   */
  private mayLeave(wrote: boolean, positions: number[]): boolean {
    if (!this.durability.diskBroken()) return this.commitWait.areMet(positions);
    return !wrote || (this.commitWait.areMet(positions) && !this.journals.some((journal) => journal.isRefused()));
  }

  /** True if durability rules require `always` for some keys, even in shards with another policy. */
  private get hasAlwaysRules(): boolean {
    return this.deps.ctx.rules?.hasAlways === true;
  }

  // ---- held outputs

  private hold({ sink, start, end, positions, wrote, writtenFrom, writtenTo, ledgerEntries }: Staged): void {
    // If there is no memory for the copy, close the connection. The commands have already run, so an error reply would
    // be wrong.
    if (!canAllocateBuffers(end - start)) return sink.close();
    const bytes = Buffer.from(this.reply.buf.subarray(start, end));
    const written = this.dependencies.written.between(writtenFrom, writtenTo);
    sink.heldOutputs.push({ bytes, positions, wrote, start, written, ledgerEntries });
    sink.owedBytes += end - start;
    this.holders.add(sink);
    this.durability.awaitDurable(this.hasAlwaysRules ? positions : NO_POSITIONS);
    // Check again, because the positions may have advanced before the registration (rule "register, then check again").
    if (this.commitWait.areMet(positions) || this.durability.diskBroken()) this.scheduleRelease();
    else if (this.commitWait.areLost(positions)) this.scheduleRelease();
  }

  private scheduleRelease(): void {
    if (this.releaseScheduled) return;
    this.releaseScheduled = true;
    this.deps.transport.afterTurn(this.release);
  }

  /** Sends the held outputs that are durable now. Called when the journal thread wakes this worker. */
  readonly release = (): void => {
    this.releaseScheduled = false;
    if (this.holders.size === 0) return;
    this.releaseDurable();
    if (this.holders.size > 0 && !this.hasAlwaysRules && !this.deps.pacing.hasReaders) {
      this.deps.transport.flush();
      this.durability.syncHere();
      this.releaseDurable();
    }
    if (this.holders.size === 0) return;
    const positions = this.hasAlwaysRules
      ? [...this.holders].flatMap(({ heldOutputs }) => heldOutputs[0].positions)
      : NO_POSITIONS;
    this.durability.awaitDurable(positions);
    this.releaseDurable();
    if (this.durability.diskBroken()) this.answerUnsaved();
    if (this.commitWait.mayLose) this.answerLost(this.commitWait);
  };

  /** Passes the outputs whose commit has failed to `commitWait`. */
  private answerLost(commitWait: CommitWait): void {
    for (const sink of this.holders) {
      for (const output of sink.heldOutputs) if (commitWait.areLost(output.positions)) commitWait.onLost(sink, output);
    }
    this.releaseDurable();
  }

  /**
   * Handles a disk failure: replaces each reply that acknowledges a change with an error, because its record exists
   * only in memory. After a failed fsync it is unknowable whether the records are on disk, so the connection is closed
   * instead.
   */
  private answerUnsaved(): void {
    for (const sink of this.holders) {
      for (const output of sink.heldOutputs) {
        if (sink.closed || this.mayLeave(output.wrote, output.positions)) continue;
        if (this.durability.syncFailed() && !this.commitWait.areMet(output.positions)) {
          sink.close();
          continue;
        }
        replaceHeld(sink, output, withErrors(output.bytes, output.start, output.written, this.deps.unsaved));
        output.wrote = false;
      }
    }
    this.releaseDurable();
  }

  private releaseDurable(): void {
    for (const sink of this.holders) {
      const queue = sink.heldOutputs;
      let sent = 0;
      while (sent < queue.length && (sink.closed || this.mayLeave(queue[sent].wrote, queue[sent].positions))) {
        const { bytes } = queue[sent++];
        sink.owedBytes -= bytes.length;
        if (!sink.closed) sink.send(bytes, 0, bytes.length);
      }
      if (sent === 0) continue;
      queue.splice(0, sent);
      if (queue.length === 0) this.holders.delete(sink);
      sink.released();
    }
  }
}
