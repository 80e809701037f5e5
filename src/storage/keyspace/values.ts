/**
 * The structures (non-string values) of one shard: one ValueKind object per type, and the list of dropped values. A
 * dropped value is a large value that no longer belongs to a key and is freed incrementally.
 *
 *   list node (16 bytes):  | next node | root | bits 0..7 type, 8..31 account of its key | encoding |
 *   root words:            [ first list node | objects to be freed | objects freed in steps | one for each type id |
 *                            the doubles of `compressedNodes`, aligned ]
 *
 * Invariant 1: the list is read and modified only under the shard's latch.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { COMPRESSION_COUNTS, CompressionCounts } from '../types/compression/compression-counts.ts';
import type { Hashes } from '../types/hashes/hash-value.ts';
import type { Lists } from '../types/lists/list-value.ts';
import type { Sets } from '../types/sets/set-value.ts';
import type { SizeLimits } from '../types/size-limits.ts';
import type { SortedSets } from '../types/sorted-sets/sorted-set-value.ts';
import type { Streams } from '../types/streams/stream-value.ts';
import type { ValueKind } from '../types/value-kind.ts';
import { DATA_TYPES } from './data-type-table.ts';
import { TYPE_HASH, TYPE_LIST, TYPE_MASK, TYPE_SET, TYPE_SORTED_SET, TYPE_STREAM } from './entry.ts';
import type { GarbageLimit } from './garbage-limit.ts';
import { NO_KEY } from './key-accounts.ts';

const NODE_BYTES = 16;
const TYPE_BITS = 255;
const ACCOUNT_SHIFT = 8;
const PENDING = 1;
const FREED = 2;
const FIRST_SHARED = 3;
const FIRST_COUNT = FIRST_SHARED + TYPE_MASK + 1;
/** The number of root words of a shard that this file uses. */
export const VALUES_WORDS = FIRST_COUNT + 1 + 2 * COMPRESSION_COUNTS;

/** One thread's ValueKind objects for a shard. `kind` throws for strings and for unregistered types. */
export class Values {
  readonly lists: Lists;
  readonly hashes: Hashes;
  readonly sets: Sets;
  readonly sortedSets: SortedSets;
  readonly streams: Streams;
  /** Size limits of the compact encodings. */
  readonly limits: SizeLimits;
  /** The totals of the compressed list nodes. */
  readonly compressedNodes: CompressionCounts;
  private readonly garbage: GarbageLimit;
  private readonly arena: Arena;
  private readonly roots: Int32Array;
  private readonly firstDropped: number;
  private readonly kinds: readonly (ValueKind | null)[];

  /** `hasher` hashes members. `firstDropped` is the index of the first root word. */
  constructor(
    arena: Arena,
    hasher: HalfSipHash,
    limits: SizeLimits,
    roots: Int32Array,
    firstDropped: number,
    garbage: GarbageLimit,
  ) {
    this.limits = limits;
    this.garbage = garbage;
    this.arena = arena;
    this.roots = roots;
    this.firstDropped = firstDropped;
    const countsAt = Math.ceil((firstDropped + FIRST_COUNT) / 2) * 8;
    this.compressedNodes = new CompressionCounts(new Float64Array(roots.buffer, countsAt, COMPRESSION_COUNTS));
    this.kinds = Array.from({ length: TYPE_MASK + 1 }, (_, id) => {
      const at = firstDropped + FIRST_SHARED + id;
      return DATA_TYPES[id]?.open(arena, hasher, limits, roots.subarray(at, at + 1), this.compressedNodes) ?? null;
    });
    this.lists = this.kind(TYPE_LIST) as Lists;
    this.hashes = this.kind(TYPE_HASH) as Hashes;
    this.sets = this.kind(TYPE_SET) as Sets;
    this.sortedSets = this.kind(TYPE_SORTED_SET) as SortedSets;
    this.streams = this.kind(TYPE_STREAM) as Streams;
  }

  /** Returns the ValueKind that DataType.open created for this type and shard. */
  kind(type: number): ValueKind {
    const kind = this.kinds[type];
    if (kind === null) throw new Error(`no structures of type ${type}`);
    return kind;
  }

  /** Adds to the number of objects to be freed. */
  countDropped(objects: number): void {
    this.roots[this.firstDropped + PENDING] += objects;
  }

  countFreed(): void {
    this.roots[this.firstDropped + PENDING]--;
    this.roots[this.firstDropped + FREED]++;
  }

  /**
   * The number of keys of flushed databases and of large values that are still to be freed. Like `objectsFreed`, it may
   * be read without the latch.
   */
  get objectsPending(): number {
    return this.roots[this.firstDropped + PENDING];
  }

  /** The number of objects that have been freed incrementally, modulo 2^32. */
  get objectsFreed(): number {
    return this.roots[this.firstDropped + FREED] >>> 0;
  }

  /**
   * Frees a structure that has no key any more: a small one at once, and a large one in steps by `freeStep`, except for
   * as much of it as the process has in excess (rule "garbage has a bound").
   */
  drop(type: number, root: Handle, encoding: number): void {
    const kind = this.kind(type);
    if (kind.freeEffort(root, encoding) > THRESHOLDS.blocksFreedAtOnce) this.dropLarge(type, root, encoding);
    else while (kind.releaseStep(root, encoding, THRESHOLDS.blocksFreedAtOnce));
  }

  private dropLarge(type: number, root: Handle, encoding: number): void {
    const releaseStep = (): boolean => this.kind(type).releaseStep(root, encoding, THRESHOLDS.blocksFreedAtOnce);
    if (!this.garbage.freeExcess(releaseStep)) return;
    // In a full shard, freeing the first blocks makes space for the node that lists the rest.
    while (!this.arena.reserve(NODE_BYTES)) if (!releaseStep()) return;
    const { account } = this.arena;
    this.arena.account = NO_KEY;
    const node = this.arena.allocate(NODE_BYTES);
    this.arena.account = account;
    const i32 = this.arena.i32[segmentOf(node)];
    const w = wordIndex(node);
    i32[w] = this.roots[this.firstDropped];
    i32[w + 1] = root;
    i32[w + 2] = type | (account << ACCOUNT_SHIFT);
    i32[w + 3] = encoding;
    this.roots[this.firstDropped] = node;
    this.countDropped(1);
    this.garbage.update(true);
  }

  /** The root of the value that `freeStep` frees next, or 0. */
  get nextDropped(): Handle {
    const node = this.roots[this.firstDropped] as Handle;
    return node === 0 ? 0 : (this.arena.word(node, 1) as Handle);
  }

  /** Frees up to about `budget` blocks of dropped values. Returns true while there is more. */
  freeStep(budget: number): boolean {
    const node = this.roots[this.firstDropped] as Handle;
    if (node === 0) return false;
    const i32 = this.arena.i32[segmentOf(node)];
    const w = wordIndex(node);
    const type = i32[w + 2] & TYPE_BITS;
    this.arena.account = i32[w + 2] >>> ACCOUNT_SHIFT;
    const isLarger = this.kind(type).releaseStep(i32[w + 1] as Handle, i32[w + 3], budget);
    this.arena.account = NO_KEY;
    if (isLarger) return true;
    this.countFreed();
    this.roots[this.firstDropped] = i32[w];
    this.arena.release(node);
    return this.roots[this.firstDropped] !== 0;
  }

  /**
   * Marks the dropped values as charged to no account (key-accounts.ts). Called after the memory rules have changed.
   */
  detachFromAccounts(): void {
    for (let node = this.roots[this.firstDropped] as Handle; node !== 0;) {
      const i32 = this.arena.i32[segmentOf(node)];
      const w = wordIndex(node);
      i32[w + 2] &= TYPE_BITS;
      node = i32[w] as Handle;
    }
  }
}
