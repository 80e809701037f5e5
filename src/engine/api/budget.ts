/**
 * Resource limits for one command or one step of background work (rule "one budget"). Only the engine creates budgets.
 * Handlers charge `ctx.budget` wherever their arguments can multiply work or memory, and the budget throws a
 * CommandError before a limit is exceeded.
 *
 *   work     per step; a command without steps is one step. One unit is the time to scan one byte, a few nanoseconds
 *   heap     per command. The stepped commands of a thread share one limit, because they run concurrently
 *   reply    the space remaining under the client's output buffer limit
 *   shards   maxmemory, the memory rules, and the container's memory limit
 */

import { canAllocateBuffers } from '../../../native-free-shm/available-memory.ts';
import { HEAP_SHARE, HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { FIRST_RULE } from '../../storage/keyspace/key-accounts.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { CommandError } from './command-error.ts';
import { ERR } from './errors.ts';

/** The base work allowance of each step. The allowance grows with the number of bytes that the step has to read. */
export const FREE_WORK = 2 ** 25;
const WORK_PER_BYTE = 32;
/**
 * The first FIRST_BYTES bytes read earn a higher work allowance, so that a filter with a few conditions can visit a
 * million single-digit values.
 */
const FIRST_BYTES = 2 ** 21;
const WORK_PER_FIRST_BYTE = 160;
/** Values up to this size are accepted under any memory limit, as in Redis, because they cause little eviction. */
export const MIN_REFUSED_VALUE_BYTES = 1 << 20;

export const TOO_MUCH_WORK = 'ERR the command needs too much work for its arguments and data';
export const TOO_MUCH_HEAP = 'OOM the command needs more memory than the heap limit allows';
export const RECORD_EXCEEDS_HEAP = 'OOM the write needs a larger JavaScript heap: raise --max-old-space-size';
export const NEVER_FITS = 'OOM the value is too large for the memory limit';

/**
 * Whether memory is available for data that the server derives from keys: immediately, after the evictions in progress,
 * or not at all.
 */
export type MemoryAvailability = 'now' | 'soon' | 'none';

/** The memory limits of the shards. `rule` is the index of a memory rule, or negative for keys that match no rule. */
export interface ShardLimits {
  /** Returns the size in bytes of the largest value that fits under all applicable limits, or Infinity. */
  maxBytesOf(rule: number): number;
  roomFor(rule: number): MemoryAvailability;
  /** Returns the OOM error for a write to a key of this rule if the rule is full, and otherwise null. */
  refusalOf(rule: number): string | null;
}

export const NO_SHARD_LIMITS: ShardLimits = {
  maxBytesOf: () => Number.POSITIVE_INFINITY,
  roomFor: () => 'now',
  refusalOf: () => null,
};

/** Thrown when the work or heap limit of a budget is exceeded. */
export class BudgetError extends CommandError {}

/**
 * Thrown when a reply would exceed the client's output limit. The connection is then closed, as for any oversized reply
 * (rule "a reply stops at its limit").
 */
class ReplyLimitError extends CommandError {
  private readonly bytes: number;

  constructor(bytes: number) {
    super('ERR the reply is too long');
    this.bytes = bytes;
  }

  override writeTo(reply: ReplyWriter): void {
    reply.truncate(this.bytes);
  }
}

/** The combined heap usage of this thread's stepped commands. */
const steppedHeap = new HeapBudget(HEAP_SHARE.request);
/** The fraction of `steppedHeap` that a single command may use, so that some remains for other commands. */
const MAX_OWN_SHARE = 0.75;
/** A command checks the available system memory each time its heap usage has grown by this many bytes. */
const GRANT_BYTES = 16 * 2 ** 20;

/**
 * `onePiece` is for a command that runs to completion, and `steps` for a stepped command. `record` is for replaying a
 * record: the command has already succeeded once, and must not fail because its data is laid out differently here. Its
 * only limit is the heap, which can be smaller than that of the server that wrote the record.
 */
export type BudgetKind = 'onePiece' | 'steps' | 'record';

/** Tracks the resource usage of one command or step. A budget of kind `record` has no shard memory or reply limits. */
export class Budget {
  /** The work units spent in the current step. */
  work = 0;
  heapBytes = 0;
  readonly maxReplyBytes: number;
  /**
   * Optional callback, invoked about once per THRESHOLDS.workPerStep units during a long step. It may throw to abort
   * the command.
   */
  watch: (() => void) | null = null;
  private readonly kind: BudgetKind;
  private readonly limits: ShardLimits;
  /** `hold` checks the available system memory when `heapBytes` exceeds this threshold. */
  private grantedBytes = GRANT_BYTES;
  private maxWork = FREE_WORK;
  /** `spend` checks the work limit and calls `watch` when `work` exceeds this threshold. */
  private nextCheckAt = THRESHOLDS.workPerStep;
  /** The portion of `work` that was charged to separate budgets (`runWithOwnBudget`) and is exempt from `maxWork`. */
  private exemptWork = 0;
  private readBytes = 0;
  /**
   * The ids already passed to `allowFor` in this step. Most steps read a single value, so the first id is stored
   * without allocating a Set.
   */
  private firstId = Number.NaN;
  private otherIds: Set<number> | null = null;

  /** `argumentBytes`, the size of the command's arguments, increases the work allowance of the first step. */
  constructor(kind: BudgetKind, limits: ShardLimits, argumentBytes = 0, maxReplyBytes = Number.POSITIVE_INFINITY) {
    this.kind = kind;
    this.limits = kind === 'record' ? NO_SHARD_LIMITS : limits;
    this.maxReplyBytes = kind === 'record' ? Number.POSITIVE_INFINITY : maxReplyBytes;
    this.allowForBytes(argumentBytes);
  }

  // ---- work

  /**
   * Charges `work` units, before or immediately after the work is done. Throws BudgetError if the step exceeds its
   * allowance.
   */
  spend(work: number): void {
    this.work += work;
    if (this.work > this.nextCheckAt) this.checkWorkLimit();
  }

  /** Returns true if `work` more units are within the step's allowance. */
  allows(work: number): boolean {
    return this.kind === 'record' || this.work + work - this.exemptWork <= this.maxWork;
  }

  private checkWorkLimit(): void {
    this.nextCheckAt = this.work + THRESHOLDS.workPerStep;
    if (this.kind !== 'record' && this.work - this.exemptWork > this.maxWork) throw new BudgetError(TOO_MUCH_WORK);
    this.watch?.();
  }

  /**
   * Increases the step's work allowance for reading a value of `bytes` bytes. `id` identifies the value (for example
   * the hash of its key); repeated calls with the same id have no effect.
   */
  allowFor(id: number, bytes: number): void {
    if (id === this.firstId || this.otherIds?.has(id) === true) return;
    if (Number.isNaN(this.firstId)) this.firstId = id;
    else (this.otherIds ??= new Set()).add(id);
    this.allowForBytes(bytes);
  }

  private allowForBytes(bytes: number): void {
    const firstBytes = Math.max(Math.min(bytes, FIRST_BYTES - this.readBytes), 0);
    this.maxWork += bytes * WORK_PER_BYTE + firstBytes * WORK_PER_FIRST_BYTE;
    this.readBytes += bytes;
  }

  /** Charges `work` units and returns true if the step should now yield. Never throws. */
  needsPause(work = 0): boolean {
    this.work += work;
    return this.work >= THRESHOLDS.workPerStep;
  }

  /**
   * Runs work that benefits all clients, such as indexing a key, under a separate budget. The result persists, so it
   * must not depend on which command happens to trigger the work. The work still counts towards the length of this
   * step. Throws BudgetError without calling `run` if the step has already done more than FREE_WORK of such work.
   */
  runWithOwnBudget<Result>(run: (budget: Budget) => Result): Result {
    if (this.kind !== 'record' && this.exemptWork > FREE_WORK) throw new BudgetError(TOO_MUCH_WORK);
    const budget = new Budget('onePiece', this.limits);
    // Disable the system memory check: a temporary shortage must not affect a persistent result either.
    budget.grantedBytes = Number.POSITIVE_INFINITY;
    try {
      return run(budget);
    } finally {
      this.work += budget.work;
      this.exemptWork += budget.work;
    }
  }

  /** Resets the work accounting. The code that runs the steps calls this after each step. */
  endStep(): void {
    this.work = this.exemptWork = this.readBytes = 0;
    this.maxWork = FREE_WORK;
    this.nextCheckAt = THRESHOLDS.workPerStep;
    this.firstId = Number.NaN;
    this.otherIds = null;
  }

  // ---- memory

  /**
   * Reserves `bytes` of heap before the command allocates them (rule "reserve before the heap grows"). Throws
   * BudgetError if the heap limit would be exceeded or the system is short of memory.
   */
  hold(bytes: number): void {
    const ownBytes = this.heapBytes + bytes;
    if (this.kind === 'record') {
      if (ownBytes > HEAP_SHARE.record) throw new BudgetError(RECORD_EXCEEDS_HEAP);
    } else {
      const usedBytes = this.kind === 'steps' ? steppedHeap.usedBytes + bytes : ownBytes;
      const isGreedy = this.kind === 'steps' && ownBytes > steppedHeap.maxBytes * MAX_OWN_SHARE;
      if (isGreedy || usedBytes > steppedHeap.maxBytes) throw new BudgetError(TOO_MUCH_HEAP);
    }
    if (ownBytes > this.grantedBytes) {
      if (!canAllocateBuffers(bytes + GRANT_BYTES)) throw new BudgetError(ERR.NO_BUFFER);
      this.grantedBytes = ownBytes + GRANT_BYTES;
    }
    this.release(-bytes);
  }

  /**
   * Releases bytes reserved with `hold` once the memory is no longer referenced. The engine releases the remainder when
   * the command finishes.
   */
  release(bytes: number): void {
    this.heapBytes -= bytes;
    if (this.kind === 'steps') steppedHeap.usedBytes -= bytes;
  }

  /** Releases everything reserved since `this.heapBytes` had the given value. */
  releaseTo(heapBytes: number): void {
    this.release(this.heapBytes - heapBytes);
  }

  /**
   * Throws a CommandError if a reply of `bytes` bytes would exceed the client's output limit. Call it before building
   * that much of a reply outside the reply buffer.
   */
  checkReply(bytes: number): void {
    if (bytes > this.maxReplyBytes) throw new ReplyLimitError(bytes);
  }

  /**
   * Throws a CommandError if a value of `bytes` bytes can never fit under the memory limits, in which case the server
   * would evict all other keys and then this key. Call it before the key last looked up in `ks` grows by more than the
   * size of the command's arguments.
   */
  checkValue(ks: Keyspace, bytes: number): void {
    if (bytes > MIN_REFUSED_VALUE_BYTES && bytes > this.maxValueBytes(ks)) throw new CommandError(NEVER_FITS);
  }

  /** Throws a CommandError if memory rule `rule` is full. The engine checks only the keys among the arguments. */
  checkRule(rule: number): void {
    const refusal = this.limits.refusalOf(rule);
    if (refusal !== null) throw new CommandError(refusal);
  }

  /** Returns the size beyond which `checkValue` throws, or Infinity. */
  maxValueBytes(ks: Keyspace): number {
    return Math.max(this.limits.maxBytesOf(ks.arena.account - FIRST_RULE), MIN_REFUSED_VALUE_BYTES);
  }

  /**
   * Returns whether memory is available for data derived from the keys of memory rule `rule` (negative for keys that
   * match no rule).
   */
  roomFor(rule: number): MemoryAvailability {
    return this.limits.roomFor(rule);
  }
}
