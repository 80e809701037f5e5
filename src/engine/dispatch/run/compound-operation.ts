/**
 * A compound operation runs several commands as one operation, for EXEC and scripts. It acquires the latches of all its
 * shards, runs the commands, and then publishes one transaction to the journal.
 *
 *   fill `collected` ──► latchCollected ──► runNested … (tryLatchMore) ──► end, or releaseLatches if nothing was changed
 *
 * There is one instance per thread.
 *
 * Invariant 1: no latch is held until latchCollected returns DONE. After BUSY or GATE the caller collects the shards
 *              again (rule "wait without latches", rule "decide under the latch").
 * Invariant 2: nested commands use only latched shards. They all see the same time (rule "time per shard"), and never
 *              wait (rule "scripts can be undone").
 * Invariant 3: the records of nested commands stay staged until `end`, which publishes them for all shards together
 *              (rule "closed records").
 */

import { UndoLog } from '../../../../native-free-shm/snapshots/undo-log.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { LatchSet } from '../../../storage/shard/latch-set.ts';
import { type ReadonlyShardList, ShardList } from '../../../storage/shard/shard-list.ts';
import { ShardSet } from '../../../storage/shard/shard-set.ts';
import { INTEREST, SHARD, SHARD_F64 } from '../../../storage/shard/shared-memory.ts';
import type { Command } from '../../api/command.ts';
import { NOTHING_PREPARED } from '../../api/command-steps.ts';
import { ERR, exceptionError } from '../../api/errors.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { BUSY, DONE, type ExecutionResult, NEEDS_LATCHES } from '../../api/session/verdict.ts';
import { REACH } from '../../api/spec/command-info.ts';
import type { TransactionMessages } from '../../pubsub/transaction-messages.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { Attempt } from '../acquire/attempt.ts';
import { KEY_IS_MOVING } from '../acquire/key-locks.ts';
import { routeError, SEVERAL_SHARDS } from '../admit/shard-router.ts';
import type { Executor } from './executor.ts';

const LOCKS = INTEREST.locks;
const NEWEST_MS = SHARD_F64.newestMs;

/**
 * Holds the latches of several shards for the duration of an EXEC or a script, and publishes the records of its
 * commands as one transaction.
 */
export class CompoundOperation {
  readonly latched: LatchSet;
  /** The shards that the next operation starts with. */
  readonly collected = new ShardSet();
  /** True if `runNested` rejected a write to a locked key. A script that can be undone then rolls back and waits. */
  hitLockedKey = false;
  /** The pub/sub messages that a transaction defers until its commit, or null if commits cannot fail. */
  messages: TransactionMessages | null = null;
  /** The value of this thread's COUNTER.changes when the operation began. */
  private changesBefore = 0;
  /** The server state in which the running operation was admitted. */
  private gateBits = 0;
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly wanted: ShardList;

  constructor(executor: Executor) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.wanted = new ShardList(this.ctx.shards);
    this.latched = executor.latched;
  }

  /**
   * Adds the shards that a command will use to `marks`, or all shards if they are unknown until the command runs. For a
   * single-key command, also caches the key's hash and shard in `args`. Needs no latches.
   */
  markShards(command: Command, args: Args, marks: ShardSet): void {
    if (command.run === null && !command.isScript) return;
    const { executor, ctx } = this;
    if (command.oneKey && command.wide === null) {
      if (args.located === command.firstKey || executor.router.locateAhead(args, command.firstKey) >= 0)
        marks.add(args.keyShard);
      return;
    }
    // Mark all shards: a script can use any key, and EXEC cannot roll back in order to acquire more latches.
    if (command.reach !== REACH.keys || command.isScript || command.wide !== null) {
      executor.router.reserveFor(args);
      for (let shard = 0; shard < ctx.shards; shard++) marks.add(shard);
      return;
    }
    if (executor.router.route(command, args, 0) < SEVERAL_SHARDS) return;
    for (let i = 0; i < ctx.commandShards.count; i++) marks.add(ctx.commandShards.ids[i]);
  }

  /**
   * Acquires the latches of all collected shards, all or none, and begins the operation. After BUSY or GATE nothing has
   * changed, and the caller must collect the shards again. For the other parameters, see `CommandLatches.acquire`.
   */
  latchCollected(reply: ReplyWriter, writes: boolean, gateBits: number, attempt: Attempt): ExecutionResult {
    const { executor, ctx, wanted } = this;
    wanted.copySet(this.collected);
    // Route the request first, because `attempt.confirm` runs under the latches and uses its route.
    executor.router.selectShards(wanted);
    const result = executor.latching.acquire(wanted, writes, gateBits, attempt);
    if (result !== DONE) return result;
    this.gateBits = gateBits;
    const begun = executor.begin(wanted, false, writes, ctx.args, reply, 0, false) as ExecutionResult;
    if (begun !== DONE) this.latched.release();
    else {
      for (let i = 0; i < wanted.count; i++) executor.shown.touch(wanted.ids[i]);
      this.enter(reply);
    }
    return begun;
  }

  /** Begins the operation under latches that are already held. `publish` or `releaseLatches` must follow. */
  enter(reply: ReplyWriter): void {
    const { ctx } = this;
    this.changesBefore = ctx.counters[COUNTER.changes];
    reply.mustFinish = this.executor.mustFinish;
    ctx.isCompound = true;
    ctx.mayBlock = false;
  }

  /**
   * Runs one command of the operation. Returns DONE, or NEEDS_LATCHES if the command uses a shard that is not latched.
   * If the command fails before its first change, its reply is the error, and the changes of earlier commands are kept.
   * Scripts can undo the whole operation (rule "scripts can be undone"): they capture the latched arenas after
   * latchCollected, and restore them before releaseLatches. They pass `canWait`, and wait after `hitLockedKey`.
   */
  runNested(
    command: Command,
    args: Args,
    reply: ReplyWriter,
    db: number,
    noTouch: boolean,
    canWait = false,
  ): typeof DONE | typeof NEEDS_LATCHES {
    const { executor, ctx } = this;
    const error = this.route(command, args, db);
    if (error !== null) {
      reply.error(error);
      return DONE;
    }
    if (ctx.hasRegions && ctx.session?.isExecuting === true && !this.staysInRegion(command)) {
      reply.error(ERR.CROSS_REGION);
      return DONE;
    }
    for (let i = 0; i < ctx.commandShards.count; i++)
      if (!this.latched.has(ctx.commandShards.ids[i])) return NEEDS_LATCHES;
    ctx.beginNextCommand(args, db, noTouch);
    if (executor.needsAllShards(command, args)) return this.runNested(command.wide!, args, reply, db, noTouch, canWait);
    // Switch to the caller's reply buffer: a script has its own, and the command's budget uses that buffer's limit.
    ctx.reply = reply;
    const { locks } = executor;
    this.hitLockedKey =
      this.hasLocks && locks.blocksCommand(command, args) && (canWait || !locks.overridesCopy(command, args));
    if (this.hitLockedKey) reply.error(KEY_IS_MOVING);
    else executor.runCommand(command, args, reply, NOTHING_PREPARED);
    return DONE;
  }

  /** Finds the shards of a command. Returns null, or the error reply. */
  private route(command: Command, args: Args, db: number): string | null {
    try {
      const shard = this.executor.router.route(command, args, db);
      return shard < SEVERAL_SHARDS ? routeError(shard) : null;
    } catch (error) {
      // Some commands parse their arguments to find their shards, which can throw. No data has changed, so the
      // operation continues.
      return exceptionError(command.fullName, error);
    }
  }

  /** True if MIGRATE or a stepped copy has locked a key in a latched shard. */
  get hasLocks(): boolean {
    return (this.ctx.listening & LOCKS) !== 0;
  }

  /** Releases the latches of an operation that has changed nothing and must wait for a locked key. Returns BUSY. */
  waitForLocks(): ExecutionResult {
    this.releaseLatches();
    return BUSY;
  }

  /**
   * Returns true if the routed command stays within the operation's region. This is checked here because the gate saw
   * only the keys that the operation declared.
   */
  private staysInRegion(command: Command): boolean {
    const { ctx } = this;
    for (let i = 0; i < ctx.commandShards.count; i++) if (!ctx.mayUse(ctx.commandShards.ids[i])) return false;
    return command.reach === REACH.keys || command.spec.keys.length > 0;
  }

  /**
   * Tries to latch more shards for the running operation, without waiting (rule "scripts can be undone"). On failure,
   * returns false and holds the same latches as before. Besides a busy latch, it fails if the operation's time is
   * earlier than the shard's time or ahead of the clock (rule "time per shard").
   */
  tryLatchMore(wanted: ReadonlyShardList): boolean {
    const { latched } = this;
    const before = latched.shards.count;
    for (let i = 0; i < wanted.count; i++) {
      const shard = wanted.ids[i];
      if (latched.has(shard)) continue;
      if (!latched.tryAcquire(shard)) return this.releaseFrom(before);
      if (!this.executor.time.canJoin(shard, this.ctx.nowMs) || this.ctx.isSettling(shard))
        return this.releaseFrom(before);
    }
    // A script without keys has held no latch so far, so a replica may have connected or a pause may have started
    // (rule "decide under the latch").
    if (before === 0 && !(this.executor.latching.isStateUnchanged(this.gateBits) && this.ctx.isCurrent()))
      return this.releaseFrom(0);
    // Recheck the state even though latches are held, because the slot table changes without latches.
    if (this.ctx.splitsBySlot && !this.executor.latching.isStateUnchanged(this.gateBits))
      return this.releaseFrom(before);
    if (before === 0) this.ctx.counters[COUNTER.latchHolds]++;
    const clock = this.executor.time.usageBits();
    for (let i = before; i < latched.shards.count; i++) {
      const shard = latched.shards.ids[i];
      this.executor.ctx.headerTimes[shard][NEWEST_MS] = this.ctx.nowMs;
      this.ctx.spaces[shard].clock = clock;
      this.ctx.listening |= this.ctx.headerWords[shard][SHARD.interest];
      this.executor.shown.touch(shard);
    }
    return true;
  }

  private releaseFrom(before: number): false {
    this.latched.release(before);
    return false;
  }

  /**
   * Publishes the records of the operation together, and notifies clients of changed keys. `mark` is where the reply of
   * `command`, the EXEC or script, begins. Returns false if there were no records.
   */
  publish(reply: ReplyWriter, command: Command, mark: number): boolean {
    const { executor } = this;
    executor.router.selectShards(this.latched.shards);
    const journalled = executor.publishRequest(command, reply, mark);
    if (journalled) executor.dependencies.wrote = true;
    this.messages?.release();
    this.leave();
    return journalled;
  }

  /** Works like `publish`, and then releases the latches and copies long values. */
  end(reply: ReplyWriter, command: Command, mark: number): boolean {
    const { executor } = this;
    const journalled = this.publish(reply, command, mark);
    this.latched.release();
    if (executor.large.active) executor.finishLarge(reply, mark, command, this.hasChanged);
    return journalled;
  }

  get hasChanged(): boolean {
    return this.ctx.counters[COUNTER.changes] !== this.changesBefore;
  }

  /** Ends an operation whose changes were undone and that will not be retried. */
  abandon(): void {
    const { ctx } = this;
    this.executor.router.selectShards(this.latched.shards);
    // An undone FLUSHALL or SWAPDB may have marked blocked clients as ready. Recheck their keys before releasing the
    // latches.
    if (ctx.listening !== 0) ctx.listeners!.touched(ctx);
    this.releaseLatches();
  }

  /** Releases the latches of an operation that changed nothing, or undid its changes. */
  releaseLatches(): void {
    this.leave();
    this.latched.release();
  }

  private leave(): void {
    this.ctx.isCompound = false;
    this.ctx.mayBlock = true;
    this.executor.versioned.readView = null;
  }
}

// ---- undo
//
// Rolls back a compound operation while it still holds its latches: restores the shards and discards the staged
// records.

/**
 * Keeps an undo log for each latched shard of a CompoundOperation. After `begin`, the caller must call `keep` or `undo`
 * before it releases the latches.
 */
export class CompoundUndo {
  private readonly ctx: OperationContext;
  private readonly latched: ReadonlyShardList;
  private readonly logs: readonly UndoLog[];
  /**
   * The counters at `begin`, to which `undo` resets them. An undo also restores expired keys and fields, which are
   * counted when they are deleted again.
   */
  private changes = 0;
  private expiredKeys = 0;
  private expiredFields = 0;

  constructor(ctx: OperationContext, { shards }: Pick<LatchSet, 'shards'>) {
    this.ctx = ctx;
    this.latched = shards;
    this.logs = ctx.spaces.map((ks) => new UndoLog(ks.arena));
  }

  /** The private memory that the undo logs of the latched shards use. */
  get bytes(): number {
    let bytes = 0;
    for (let i = 0; i < this.latched.count; i++) bytes += this.logs[this.latched.ids[i]].bytes;
    return bytes;
  }

  /** Starts undo logging for all latched shards. `keep` or `undo` must follow before the latches are released. */
  begin(): void {
    this.changes = this.ctx.counters[COUNTER.changes];
    this.expiredKeys = this.ctx.counters[COUNTER.expiredKeys];
    this.expiredFields = this.ctx.counters[COUNTER.expiredFields];
    this.ctx.scripting?.store.beginUndoable();
    for (let i = 0; i < this.latched.count; i++) this.capture(this.latched.ids[i]);
  }

  /** Starts undo logging for one shard. Call it for each shard that the operation latches after `begin`. */
  capture(shard: number): void {
    this.logs[shard].begin();
    this.ctx.spaces[shard].beginUndoable();
  }

  /** Makes the changes permanent. */
  keep(): void {
    this.ctx.scripting?.store.keepDefinitions();
    for (let i = 0; i < this.latched.count; i++) {
      const shard = this.latched.ids[i];
      this.logs[shard].keep();
      this.ctx.spaces[shard].keep();
    }
  }

  /** Restores the latched shards to their state at the start of undo logging, and discards the staged records. */
  undo(): void {
    const { latched, ctx } = this;
    for (let i = 0; i < latched.count; i++) {
      const shard = latched.ids[i];
      this.logs[shard].undo();
      ctx.spaces[shard].undo();
    }
    ctx.scripting?.store.undoDefinitions();
    ctx.counters[COUNTER.changes] = this.changes;
    ctx.counters[COUNTER.expiredKeys] = this.expiredKeys;
    ctx.counters[COUNTER.expiredFields] = this.expiredFields;
    ctx.discardEffects();
  }
}
