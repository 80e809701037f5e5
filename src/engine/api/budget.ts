/**
 * What one command, or one step of background work, may use (rule "one budget"). Only the engine makes budgets.
 * Handlers draw from `ctx.budget` wherever their arguments can multiply work or memory, and a method throws a
 * CommandError before a limit is passed.
 *
 *   work     for each step; a command without steps is one step. A unit is the time to skip one byte, a few nanoseconds
 *   heap     for the whole command. The commands in steps of a thread share theirs, because they run side by side
 *   reply    what the output limit of the client leaves
 *   shards   maxmemory, the memory rules, and the limit of the container
 */
import { HEAP_SHARE, HeapBudget } from '../../../native-free-shm/heap-budget.ts';
import { hasRoomForBuffers } from '../../../native-free-shm/system-room.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { FIRST_RULE } from '../../storage/keyspace/key-accounts.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { CommandError } from './command-error.ts';
import { ERR } from './errors.ts';

/** Each step may do this much work, and more for the bytes that it has to read. */
export const FREE_WORK = 2 ** 25;
const WORK_PER_BYTE = 32;
/** The first bytes allow more, so that a filter with a few conditions can visit a million values of one digit. */
const FIRST_BYTES = 2 ** 21;
const WORK_PER_FIRST_BYTE = 160;
/** A step that can end should do so after this much work, which takes some tenths of a millisecond. */
export const WORK_PER_STEP = 2 ** 17;
/** A smaller value evicts little, so it is taken under any limit, as in Redis. */
export const MIN_REFUSED_VALUE_BYTES = 2 ** 20;

export const TOO_MUCH_WORK = 'ERR the command needs too much work for its arguments and data';
export const TOO_MUCH_HEAP = 'OOM the command needs more memory than the heap limit allows';
export const RECORD_EXCEEDS_HEAP = 'OOM the write needs a larger JavaScript heap: raise --max-old-space-size';
export const NEVER_FITS = 'OOM the value is too large for the limit of memory';

/** Whether data that the server derives from keys can grow: yes, after evictions that are under way, or not at all. */
export type Room = 'now' | 'soon' | 'none';

/** The limits of the memory of the shards. `rule` is the index of a memory rule, or negative for keys without one. */
export interface ShardLimits {
  /** Returns the size of the largest value that can stay under all limits that apply, or Infinity. */
  maxBytesOf(rule: number): number;
  roomFor(rule: number): Room;
}

export const NO_SHARD_LIMITS: ShardLimits = { maxBytesOf: () => Number.POSITIVE_INFINITY, roomFor: () => 'now' };

/** The work or the heap of a budget is used up. */
export class BudgetError extends CommandError {}

/** The client's connection is closed, as it is after any reply beyond its limit (rule "a reply stops at its limit"). */
class ReplyLimitError extends CommandError {
  private readonly bytes: number;

  constructor(bytes: number) {
    super('ERR the reply is too long');
    this.bytes = bytes;
  }

  override writeTo(reply: ReplyWriter): void {
    reply.cut(this.bytes);
  }
}

/** What the commands in steps of this thread keep in its heap. */
const steppedHeap = new HeapBudget(HEAP_SHARE.request);
/** One of them leaves the rest to the others. */
const MAX_OWN_SHARE = 0.75;
/** A command asks the system for memory each time that its part of the heap has grown by this much. */
const GRANT_BYTES = 16 * 2 ** 20;

/**
 * `record` has succeeded before, and must not fail because the pieces of its data lie differently here. Its only limit
 * is the heap, which can be smaller than the heap of its writer.
 */
export type BudgetKind = 'onePiece' | 'steps' | 'record';

/** The account of one command or step. A budget of kind `record` has no limits for the shards and the reply. */
export class Budget {
  /** The work of the present step. */
  work = 0;
  heapBytes = 0;
  readonly maxReplyBytes: number;
  /** It is called about once for each WORK_PER_STEP of a long step, and may throw to end the command. */
  watch: (() => void) | null = null;
  private readonly kind: BudgetKind;
  private readonly limits: ShardLimits;
  /** `hold` asks the system when `heapBytes` passes this. */
  private grantedBytes = GRANT_BYTES;
  private maxWork = FREE_WORK;
  /** `spend` looks at the limit and calls `watch` when the work passes this. */
  private nextLook = WORK_PER_STEP;
  /** The part of `work` that other budgets have paid (`apart`). */
  private workApart = 0;
  private readBytes = 0;
  /** What this step has read. Most read one value, and need no set. */
  private firstId = Number.NaN;
  private otherIds: Set<number> | null = null;

  /** The first step may do more work for `argumentBytes`. */
  constructor(kind: BudgetKind, limits: ShardLimits, argumentBytes = 0, maxReplyBytes = Number.POSITIVE_INFINITY) {
    this.kind = kind;
    this.limits = kind === 'record' ? NO_SHARD_LIMITS : limits;
    this.maxReplyBytes = kind === 'record' ? Number.POSITIVE_INFINITY : maxReplyBytes;
    this.allowForBytes(argumentBytes);
  }

  // ---- work

  /** Counts work, before or right after it is done. Throws BudgetError if the step has done too much. */
  spend(work: number): void {
    this.work += work;
    if (this.work > this.nextLook) this.look();
  }

  private look(): void {
    this.nextLook = this.work + WORK_PER_STEP;
    if (this.kind !== 'record' && this.work - this.workApart > this.maxWork) throw new BudgetError(TOO_MUCH_WORK);
    this.watch?.();
  }

  /**
   * Allows more work for a value of this length. `id` stands for the value, such as the hash of its key: naming it
   * again allows no more.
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

  /** Counts more work, and returns true if the step should end now. It does not throw. */
  needsPause(work = 0): boolean {
    this.work += work;
    return this.work >= WORK_PER_STEP;
  }

  /**
   * Runs work that is done for everybody, such as indexing a key, with a budget of its own. Its outcome lasts, so it
   * must not depend on the command that happens to do it. It counts for the length of this step, and a step that has
   * done FREE_WORK of it gets a BudgetError instead.
   */
  apart<Result>(run: (budget: Budget) => Result): Result {
    if (this.kind !== 'record' && this.workApart > FREE_WORK) throw new BudgetError(TOO_MUCH_WORK);
    const budget = new Budget('onePiece', this.limits);
    // A temporary shortage of the system must not decide a lasting outcome either.
    budget.grantedBytes = Number.POSITIVE_INFINITY;
    try {
      return run(budget);
    } finally {
      this.work += budget.work;
      this.workApart += budget.work;
    }
  }

  /** Whoever runs the steps calls this after each. */
  endStep(): void {
    this.work = this.workApart = this.readBytes = 0;
    this.maxWork = FREE_WORK;
    this.nextLook = WORK_PER_STEP;
    this.firstId = Number.NaN;
    this.otherIds = null;
  }

  // ---- memory

  /**
   * Counts bytes of the heap before the command keeps them (rule "reserve before the heap grows"). Throws BudgetError
   * if the heap or the system has too few.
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
      if (!hasRoomForBuffers(bytes + GRANT_BYTES)) throw new BudgetError(ERR.NO_BUFFER);
      this.grantedBytes = ownBytes + GRANT_BYTES;
    }
    this.release(-bytes);
  }

  /** Takes back a `hold` whose memory is garbage now. The engine releases the rest when the command ends. */
  release(bytes: number): void {
    this.heapBytes -= bytes;
    if (this.kind === 'steps') steppedHeap.usedBytes -= bytes;
  }

  /** Releases all that was held since `heapBytes` had this value. */
  releaseTo(heapBytes: number): void {
    this.release(this.heapBytes - heapBytes);
  }

  /**
   * Call it before building this many bytes of the reply outside the reply buffer. Throws a CommandError if the client
   * cannot get them.
   */
  checkReply(bytes: number): void {
    if (bytes > this.maxReplyBytes) throw new ReplyLimitError(bytes);
  }

  /**
   * Call it before the key of the last look-up, in `ks`, grows to `bytes` by more than its arguments. Throws a
   * CommandError if that can never fit: the server would evict all other keys, and then this one.
   */
  checkValue(ks: Keyspace, bytes: number): void {
    if (bytes > MIN_REFUSED_VALUE_BYTES && bytes > this.maxValueBytes(ks)) throw new CommandError(NEVER_FITS);
  }

  /** Returns the size beyond which `checkValue` throws, or Infinity. */
  maxValueBytes(ks: Keyspace): number {
    return Math.max(this.limits.maxBytesOf(ks.arena.account - FIRST_RULE), MIN_REFUSED_VALUE_BYTES);
  }

  /**
   * Returns whether data that is derived from the keys of a memory rule can grow. A negative `rule` stands for none.
   */
  roomFor(rule: number): Room {
    return this.limits.roomFor(rule);
  }
}
