/**
 * Runs a RENAME or COPY that takes a large value to another shard, in short steps under the latches of both shards.
 *
 *   lock the source key ─► build a copy without a key ─► journal the copy in parts ─► unlock, and run the handler
 *
 * Only the last step changes a key, so the command is atomic, and can be cancelled until then. The destination needs no
 * lock, because only the handler looks at it.
 *
 * Invariant 1: each step first verifies the source, because the key lock stops only clients. Expiry and eviction remove
 *              the key or lower its element count, a load or a new role renews the state generation, and
 *              defragmentation skips the shard. A write that cannot wait sets a flag (key-locks.ts). If the source has
 *              changed, the copy starts over.
 */

import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import {
  type CleanupSteps,
  type DeferredCleanup,
  latchFor,
} from '../../../../native-free-shm/sync/deferred-cleanup.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Journal } from '../../../storage/journal/journal.ts';
import { dataTypeOf } from '../../../storage/keyspace/data-type-table.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { isHistoryKey } from '../../../storage/keyspace/own-keys.ts';
import { PayloadBuild } from '../../../storage/keyspace/rdb/payload-build.ts';
import type { Parts } from '../../../storage/keyspace/rdb/value-parts.ts';
import type { InterestTable } from '../../../storage/shard/interest-table.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { GENERATION_BITS, OPEN_PARTS, PROCESS, SHARD, STATE } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { SteppedCopy } from '../../api/command-steps.ts';
import { ERR } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { SEQUENCE, writePart } from '../../api/records/part-records.ts';
import { BUSY, DONE, type ExecutionResult, GATE } from '../../api/session/verdict.ts';
import { type Attempt, type RoutedCall, waitingAttempt } from '../acquire/attempt.ts';
import type { Executor } from '../run/executor.ts';
import { SLICE_MS } from './stepped-commands.ts';

const SOURCE = 1;
const DESTINATION = 2;
const SIZE_SAMPLES = 8192;
/** The result of a step after which the next step can follow at once. */
const MORE = -1;

export interface SteppedCopyDeps {
  executor: Executor;
  access: ShardAccess;
  interests: readonly InterestTable[];
  journals: readonly Journal[];
  reply: ReplyWriter;
  uptimeMs: () => number;
}

function findKey(ctx: OperationContext, db: number, { buf, starts, ends }: Args, arg: number): Handle {
  return ctx.spaces[ctx.shardOfArg[arg]].find(db, ctx.hashes[arg], buf, starts[arg], ends[arg]);
}

/** Returns the destination's database. For an invalid number, which the handler rejects, returns the source's. */
function destinationDb(ctx: OperationContext, { command, args, db }: RoutedCall): number {
  const other = command.spec.otherDatabase?.number(args) ?? -1;
  return other >= 0 && other < ctx.ks.databases ? other : db;
}

/** Returns true if the call would copy a large value that a key lock can protect. Its latches must be held. */
function needsSteps(ctx: OperationContext, call: RoutedCall): boolean {
  const { command, args, db } = call;
  const ks = ctx.spaces[ctx.shardOfArg[SOURCE]];
  const h = findKey(ctx, db, args, SOURCE);
  if (h === 0) return false;
  const isString = ks.typeOf(h) === TYPE_STRING;
  if (!isString && dataTypeOf(ks.typeOf(h)).copy(ks.encodingOf(h)) === 'block') return false;
  if ((isString ? ks.valueBytes(h) : ks.uncompressedMemoryOf(h, SIZE_SAMPLES)) < THRESHOLDS.steppedCopyBytes)
    return false;
  // Key locks stop neither the master of a writable replica, nor the server's own writes to a history.
  if ((ctx.process[PROCESS.state] & STATE.replica) !== 0 && !ctx.isRecord) return false;
  if (isHistoryKey(args.buf, args.starts[SOURCE], args.ends[SOURCE])) return false;
  return command.spec.copiesValue!.replaces(args) || findKey(ctx, destinationDb(ctx, call), args, DESTINATION) === 0;
}

/** One command's copy. Call `advance` until it returns DONE or the command is cancelled, and then run `cleanUp`. */
export class CopyRun {
  private readonly deps: SteppedCopyDeps;
  private readonly ctx: OperationContext;
  private readonly call: RoutedCall;
  private readonly from: Keyspace;
  private readonly to: Keyspace;
  /** The handle of the source's key lock, or 0. */
  private lock: Handle = 0;
  /** The result of `describeSource` when `build` began, or '' if the source is known to have changed. */
  private source = '';
  private build: PayloadBuild | null = null;
  /** The memory of the copy, as long as `maxmemory` does not count it. */
  private exemptBytes = 0;
  /** How much more memory the copy would use without compression. */
  private savedBytes = 0;
  private parts: JournalledParts | null = null;
  private restarts: number;

  /** The call must own its arguments. `restarts` is the number of its earlier, cancelled copies. */
  constructor(deps: SteppedCopyDeps, call: RoutedCall, restarts: number) {
    const { ctx } = deps.executor;
    this.deps = deps;
    this.ctx = ctx;
    this.call = call;
    this.restarts = restarts;
    this.from = ctx.spaces[ctx.shardOfArg[SOURCE]];
    this.to = ctx.spaces[ctx.shardOfArg[DESTINATION]];
  }

  /**
   * Runs steps for one time slice. The call must have been routed again. Returns DONE with the reply written, BUSY
   * (this thread will be woken), or GATE: call again in the next event loop iteration.
   */
  advance(gateBits: number, first: Attempt): ExecutionResult {
    const { executor, journals, uptimeMs } = this.deps;
    const endMs = uptimeMs() + SLICE_MS;
    const later = waitingAttempt(false);
    let outcome: ExecutionResult | typeof MORE = MORE;
    for (let attempt = first; outcome === MORE && !this.parts?.isBehind; attempt = later) {
      outcome = executor.latching.acquire(this.ctx.commandShards, true, gateBits, attempt);
      if (outcome === DONE) outcome = this.step();
      if (uptimeMs() >= endMs) break;
    }
    if (outcome !== MORE) return outcome;
    if (first.priority) executor.latching.leavePriority();
    if (this.parts !== null) journals[this.to.shard].drain();
    if (this.parts?.isBehind) executor.latching.awaitJournal();
    // Check again after registering, because the journal may have caught up in between.
    return this.parts?.isBehind ? BUSY : GATE;
  }

  /** Runs one step under the latches, and releases them. */
  private step(): ExecutionResult | typeof MORE {
    const { executor, reply } = this.deps;
    const { command, args, db, noTouch } = this.call;
    let outcome: ExecutionResult | typeof MORE;
    try {
      // Release the own key lock during each step, so that `beginCommand` sees only the locks of other commands.
      this.unlock();
      outcome = executor.beginCommand(command, args, reply, db, noTouch, false) as ExecutionResult;
      if (outcome === DONE && !this.plan()) return this.runHandler();
      const error = outcome === DONE ? this.work() : null;
      if (error !== null || (this.build !== null && !this.relock())) {
        reply.error(error ?? ERR.OOM);
        outcome = DONE;
      } else if (outcome === DONE) outcome = MORE;
    } catch (error) {
      return executor.poison(error);
    }
    executor.latched.release();
    return outcome;
  }

  /** Discards work that has become invalid, and starts the next phase. Returns false if only the handler remains. */
  private plan(): boolean {
    const { ctx, call } = this;
    const h = findKey(ctx, call.db, call.args, SOURCE);
    if (this.build !== null && this.source !== this.describeSource(h)) {
      this.dropCopy();
      this.restarts++;
    }
    if (this.build === null) {
      if (this.restarts > THRESHOLDS.copyRestarts || !needsSteps(ctx, call)) return false;
      this.source = this.describeSource(h);
      this.build = PayloadBuild.copying(this.from, h, this.to);
    }
    if (!this.build.isDone) return true;
    if (this.parts?.isLost) {
      this.parts = null;
      this.restarts++;
    }
    if (!this.needsParts()) this.parts = null;
    else this.parts ??= new JournalledParts(this.deps.journals[this.to.shard], this.build.parts());
    return this.parts?.isComplete === false;
  }

  /** Returns a text that differs after each change that a locked key can undergo (invariant 1). */
  private describeSource(h: Handle): string {
    const { from } = this;
    const isStructure = h !== 0 && from.typeOf(h) !== TYPE_STRING;
    const count = isStructure ? from.values.kind(from.typeOf(h)).count(from.structure(h), from.encodingOf(h)) : 0;
    return `${h} ${count} ${this.deps.access.stateBits() & GENERATION_BITS}`;
  }

  private needsParts(): boolean {
    const { ctx, call } = this;
    const { buf, starts, ends } = call.args;
    if (
      !this.build!.hasValue ||
      this.exemptBytes + this.savedBytes < THRESHOLDS.copyInPartsBytes ||
      this.restarts > THRESHOLDS.copyRestarts
    )
      return false;
    if (ctx.rules?.isNone(destinationDb(ctx, call), buf, starts[DESTINATION], ends[DESTINATION])) return false;
    return this.deps.journals[this.to.shard].enabled;
  }

  /** Builds or journals the next piece of the copy. Returns the error with which the command fails, or null. */
  private work(): string | null {
    const { ctx, parts } = this;
    if (parts !== null)
      return ctx.placement?.refuseGrowth() ?? (parts.addNext(ctx, ctx.hashes[DESTINATION]) ? null : ERR.OOM);
    const { arena, values } = this.to;
    const before = arena.liveBytes();
    const savedBefore = values.compressedNodes.savedBytes;
    this.build!.step();
    this.exempt(arena.liveBytes() - before);
    this.savedBytes += values.compressedNodes.savedBytes - savedBefore;
    return null;
  }

  /** Excludes `bytes` more from `maxmemory`, so that RENAME evicts no key for its temporary copy. */
  private exempt(bytes: number): void {
    this.exemptBytes += bytes;
    this.deps.access.snapshots[this.to.shard].countHeldByOthers(bytes);
  }

  /** Runs the command with the copy, if there is one, and releases the latches. */
  private runHandler(): typeof DONE {
    const { executor, reply } = this.deps;
    const { build } = this;
    const { command, args } = this.call;
    const copy: SteppedCopy = { bytes: this.exemptBytes + this.savedBytes, parts: this.parts?.count ?? 0 };
    this.exempt(-this.exemptBytes);
    executor.runAlone(command, args, reply, { build, stepsResult: build === null ? undefined : copy }, false);
    this.closeDestination(copy.parts > 0 && this.ctx.dirty > 0);
    executor.latched.release();
    return DONE;
  }

  /** Locks the source key. Returns false if there is no memory for the lock. */
  private relock(): boolean {
    const { buf, starts, ends } = this.call.args;
    const interest = this.deps.interests[this.from.shard];
    this.lock = interest.header[SHARD.copySourceLock] = interest.lock(buf.subarray(starts[SOURCE], ends[SOURCE]));
    return this.lock !== 0;
  }

  private unlock(): void {
    const interest = this.deps.interests[this.from.shard];
    if (this.lock !== 0) interest.unlock(this.lock);
    if (interest.header[SHARD.hasCopySourceChanged] !== 0) this.source = '';
    this.lock = interest.header[SHARD.copySourceLock] = interest.header[SHARD.hasCopySourceChanged] = 0;
  }

  private dropCopy(): void {
    if (this.build?.hasValue) this.build.drop();
    this.exempt(-this.exemptBytes);
    this.savedBytes = 0;
    this.build = this.parts = null;
  }

  /** Frees a copy that no key has taken. Parts without an end record are left to the shard's maintenance. */
  private closeDestination(hasEndRecord: boolean): void {
    const header = this.ctx.headerWords[this.to.shard];
    this.dropCopy();
    if (header[SHARD.openParts] === OPEN_PARTS.writing)
      header[SHARD.openParts] = hasEndRecord ? OPEN_PARTS.none : OPEN_PARTS.unowned;
  }

  /** Releases the key lock and the copy of a command that has ended before its handler. */
  *cleanUp(): Generator<boolean, void> {
    if (this.build === null) return;
    const { latches } = this.deps.access;
    while (!latchFor(latches[this.from.shard])) yield false;
    this.unlock();
    latches[this.from.shard].release();
    while (!latchFor(latches[this.to.shard])) yield false;
    this.closeDestination(false);
    latches[this.to.shard].release();
  }
}

// ---- the copy in the journal
//
// Writes the value of a stepped copy to the destination's journal (rule "parts count only with their end").

/** The parts of one value in one journal file. */
export class JournalledParts {
  count = 0;
  isComplete = false;
  private readonly journal: Journal;
  private readonly parts: Parts;
  private readonly fileSalt: number;
  /** The journal position after the last part. */
  private endPosition = 0;

  /** The shard's latch must be held. */
  constructor(journal: Journal, parts: Parts) {
    this.journal = journal;
    this.parts = parts;
    this.fileSalt = journal.fileSalt;
  }

  /** True if the journal has moved to a new file. A rewrite deletes the old file, with the parts written so far. */
  get isLost(): boolean {
    return this.journal.fileSalt !== this.fileSalt;
  }

  get isBehind(): boolean {
    return this.endPosition - this.journal.written() > THRESHOLDS.unwrittenPartBytes;
  }

  /**
   * Publishes the next part, in an operation that holds the shard's latch. `keyHash` is the hash of the destination,
   * the only key whose readers have to wait for the part. Returns false if there is not enough memory.
   */
  addNext(ctx: OperationContext, keyHash: number): boolean {
    const { shard } = this.journal;
    const { journals } = ctx.records;
    let next!: IteratorResult<Buffer, void>;
    if (
      !journals.hasCapacity(shard, 2 * THRESHOLDS.maxPartBytes, false) ||
      !tryAllocate(() => (next = this.parts.next()))
    )
      return false;
    this.isComplete = next.done === true;
    if (next.done) return true;
    ctx.headerWords[shard][SHARD.openParts] = OPEN_PARTS.writing;
    writePart((argc) => journals.start(ctx, ctx.spaces[shard], 0, argc), SEQUENCE.stepped, this.count++, next.value);
    ctx.changes?.addKey(shard, keyHash);
    journals.publish(ctx);
    ctx.changes?.clear();
    this.endPosition = this.journal.latchedHead();
    return true;
  }
}

// ---- one copy at a time
//
// Decides which cross-shard RENAME and COPY commands run in steps, and queues them.
//
// Invariant 1: one stepped copy runs at a time in the process. This bounds the memory that `maxmemory` does not count,
//              and gives each journal a single stepped sequence of parts.

/** Runs the cross-shard commands with CommandSpec.copiesValue of one worker. */
export class SteppedCopies {
  private readonly deps: SteppedCopyDeps;
  private readonly cleanup: DeferredCleanup;
  /** The copy that is running or being cleaned up. */
  private current: CopyRun | null = null;
  /** The client whose command `current` runs, or null. */
  private client: object | null = null;

  constructor(deps: SteppedCopyDeps, cleanup: DeferredCleanup) {
    this.deps = deps;
    this.cleanup = cleanup;
  }

  get isIdle(): boolean {
    return !this.deps.access.copyLock.requested();
  }

  isRunning(client: object | null): boolean {
    return client !== null && client === this.client;
  }

  /**
   * Works like `Executor.execute`. For a large value, a waiting attempt runs one time slice of the copy. The caller
   * must then call again with the same `client` and `progress` until the result is DONE, or call `cancel`.
   * `copyStarts` counts the copies that the call has started, and is -1 until its value has turned out to be large.
   */
  execute(
    client: object,
    call: RoutedCall,
    gateBits: number,
    attempt: Attempt,
    progress: { copyStarts: number } | null,
  ): ExecutionResult {
    const { executor, reply } = this.deps;
    if (!this.isRunning(client)) {
      const { command, args, db, noTouch } = call;
      // A queued call is retried after each slice of the running copy, so it must not measure its value again.
      if (progress !== null && progress.copyStarts >= 0 && !this.requestTurn()) {
        if (attempt.priority) executor.latching.leavePriority();
        return BUSY;
      }
      const acquired = executor.latching.acquire(executor.ctx.commandShards, true, gateBits, attempt);
      if (acquired !== DONE) return acquired;
      executor.ctx.db = db;
      if (!needsSteps(executor.ctx, call) || executor.needsAllShards(command, args))
        return executor.runExclusive(command, args, reply, db, noTouch, gateBits, attempt);
      executor.latched.release();
      if (progress === null) return GATE;
      const restarts = Math.max(progress.copyStarts, 0);
      const hasTurn = this.requestTurn();
      progress.copyStarts = restarts + Number(hasTurn);
      if (!hasTurn) return BUSY;
      let own = args;
      if (!tryAllocate(() => (own = args.copyOwned()))) {
        this.releaseUnusedLock();
        reply.error(ERR.NO_BUFFER);
        return DONE;
      }
      this.current = new CopyRun(this.deps, { command, args: own, db, noTouch }, restarts);
      this.client = client;
    }
    const outcome = this.current!.advance(gateBits, attempt);
    if (outcome === DONE) this.cancel(client);
    return outcome;
  }

  /** Returns true if a copy may start now. Otherwise this thread is woken when the running copy has ended. */
  private requestTurn(): boolean {
    return this.current === null && this.deps.access.copyLock.request();
  }

  /** Ends the client's copy, if it has one. Another call of `execute` starts over. */
  cancel(client: object | null): void {
    if (!this.isRunning(client)) return;
    this.client = null;
    const steps = this.finish(this.current!);
    if (steps.next().done !== true) this.cleanup.addDuringOperation(steps);
  }

  private *finish(copy: CopyRun): CleanupSteps {
    yield* copy.cleanUp();
    this.current = null;
    // Retry the commands that wait for the key lock, or for their own copy.
    this.deps.access.wakeWorkers();
    this.releaseUnusedLock();
  }

  /** Passes the copy lock on if no command has taken it. Call it after retrying the waiting commands. */
  releaseUnusedLock(): void {
    const { copyLock } = this.deps.access;
    if (this.current === null && copyLock.mine()) copyLock.end();
  }
}
