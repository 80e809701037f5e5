/**
 * Bounds *garbage*: the memory of dropped values, flushed tables and dropped index partitions that is freed in steps
 * (rule "garbage has a bound").
 *
 * While any arena has garbage, the arenas of the process together have a *ceiling*: the least that they have used since
 * then, plus THRESHOLDS.garbageLimitBytes. What they use beyond it is the *excess*, which the operations that drop or
 * allocate memory must free. Dropping a value does not increase the memory in use, so deletions alone never cause an
 * excess, and nobody needs to know the size of a dropped value.
 *
 *   words (Float64)   | the ceiling as this arena last saw it, 0 without garbage | its used bytes at the last payment |
 *
 * Invariant 1: an arena's words are written only under its shard's latch. Other threads read them without it, and an
 *              outdated value only makes them free a little earlier or later.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CopyOnWriteStore } from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { THRESHOLDS } from '../../thresholds.ts';

const CEILING = 0;
const PAID = 1;
export const GARBAGE_WORDS_BYTES = 16;

/** One thread's view of one arena's part in the bound. The methods that free or update need the shard's latch. */
export class GarbageLimit {
  /** The limits of all arenas that share the ceiling, including this one. */
  all: readonly GarbageLimit[] = [this];
  /** The store that retains the arena's old blocks for snapshots, if there is one. */
  snapshot: CopyOnWriteStore | null = null;
  private readonly arena: Arena;
  private readonly words: Float64Array;

  /** The words are at byte `at` of `memory`. */
  constructor(arena: Arena, memory: SharedArrayBuffer, at: number) {
    this.arena = arena;
    this.words = new Float64Array(memory, at, GARBAGE_WORDS_BYTES / 8);
  }

  /** True if this arena has garbage. */
  get hasGarbage(): boolean {
    return this.words[CEILING] !== 0;
  }

  /**
   * True if `payForGrowth` is due. It does not depend on garbage: V8 would otherwise optimize the path of writes
   * without that call, and compile it again at the first large deletion.
   */
  get hasGrown(): boolean {
    return this.usedBytes() - this.words[PAID] >= THRESHOLDS.garbageCheckBytes;
  }

  /** True if this arena has garbage, and the process is above its ceiling. */
  get isExceeded(): boolean {
    return this.hasGarbage && this.excessBytes() > 0;
  }

  /**
   * Returns true if background work should leave the garbage with this root alone. A snapshot to a file would retain
   * the blocks of a value that is older than itself, so freeing them would only use up snapshot-memory.
   */
  postpones(root: Handle): boolean {
    return this.snapshot?.retains(root) === true && !this.isExceeded;
  }

  /** Records whether the arena has garbage, and lowers the ceiling if memory has been freed. */
  update(hasGarbage: boolean): void {
    const { words } = this;
    words[PAID] = this.hasGarbage ? Math.min(words[PAID], this.usedBytes()) : this.usedBytes();
    words[CEILING] = hasGarbage ? Math.min(this.ceiling(), this.allUsedBytes() + THRESHOLDS.garbageLimitBytes) : 0;
  }

  /**
   * Calls `freeStep` until it has freed the excess, or `maxBytes`, or returns false because nothing is left. Returns
   * false in that last case.
   */
  freeExcess(freeStep: () => boolean, maxBytes: number = Number.POSITIVE_INFINITY): boolean {
    const { arena } = this;
    // A block that a snapshot or an undo log retains counts as freed, because they have limits of their own.
    const target = arena.liveBytes() - arena.deferredBytes - Math.min(this.excessBytes(), maxBytes);
    while (arena.liveBytes() - arena.deferredBytes > target) if (!freeStep()) return false;
    return true;
  }

  /**
   * Works like `freeExcess`, but frees at most as much as this arena has grown since the last call. So a write never
   * pays for the writes to other shards.
   */
  payForGrowth(freeStep: () => boolean): void {
    const hasGarbage = this.hasGarbage && this.freeExcess(freeStep, this.usedBytes() - this.words[PAID]);
    this.words[PAID] = this.usedBytes();
    this.update(hasGarbage);
  }

  /** Returns the bytes by which the process is above its ceiling. The result is negative if it is below. */
  private excessBytes(): number {
    return this.allUsedBytes() - this.ceiling();
  }

  /** Returns the ceiling of the process, which is infinite without garbage. */
  private ceiling(): number {
    let ceiling = Number.POSITIVE_INFINITY;
    for (const { words } of this.all) ceiling = Math.min(ceiling, words[CEILING] || ceiling);
    return ceiling;
  }

  private usedBytes(): number {
    return this.arena.liveBytes() - (this.snapshot?.heldBytes() ?? 0);
  }

  private allUsedBytes(): number {
    let bytes = 0;
    for (const limit of this.all) bytes += limit.usedBytes();
    return bytes;
  }
}
