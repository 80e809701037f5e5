/**
 * A hash table of arena entries, looked up by their key bytes. Used for the keyspace, hashes, sets and sorted sets.
 *
 *   root (32 bytes)    count, level mask, split, directory, …                              ROOT_FIELDS
 *   directory          handles of bucket pages; absent for up to 1024 buckets, when the root points to the only page
 *   bucket page        up to 1024 buckets; the first page grows from 1 bucket, the others are 64 KiB
 *   bucket (64 bytes)  | 12 tags of 1 byte | 12 entry handles | overflow bucket handle |   words 0..2, 3..14, 15
 *   entry              word 0 hash; word 1 bits 0..23 key length, bit 28: the key starts at the later of two offsets
 *   short entry        word 1 bit 31 set; word 2 bits 24..31 key length; the key starts at byte 12, or 20 with bit 28
 *
 * The table grows one bucket at a time by linear hashing (Litwin, 1980). With n = mask + 1, buckets 0 … split-1 have
 * been split: `hash & n` decides whether an entry of bucket b is now in b or in b + n. Buckets split … n-1 have not
 * been split yet. A split or merge touches only two buckets, so there is no rehash pause, and memory use is
 * proportional to the number of entries.
 *
 * A table is identified by its root handle; all state is in the arena and protected by the shard's latch.
 *
 * Invariant 1: there are mask + 1 + split buckets, with split <= mask, or none (mask 0, page 0) before the first
 *              insert. A directory exists if and only if there are more than 1024 buckets.
 * Invariant 2: home(hash) = hash & mask if that is >= split, else hash & (2 mask + 1). An entry occurs exactly once, in
 *              its home bucket or in that bucket's overflow chain.
 * Invariant 3: a slot is free if and only if its tag and its handle are 0. The tag is the top byte of the hash, with 0
 *              mapped to 1.
 * Invariant 4: in a chain only the last bucket has free slots, and no overflow bucket is empty.
 * Invariant 5: a split needs no more overflow buckets than the chain already has; a merge that would need another is
 *              postponed. So only insert allocates, at most growthBytes(root, n) for n inserts.
 */

import { LastView } from '../bytes.ts';
import type { Arena } from '../memory/arena.ts';
import type { LayoutField } from '../memory/arena-layout.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../memory/handle.ts';
import { guessWords } from '../memory/segment-views.ts';
import { blockBytesFor } from '../memory/size-classes.ts';
import { SHM_THRESHOLDS } from '../thresholds.ts';
import type { BlockMover } from './block-mover.ts';
import { BUCKET_BYTES, BucketChains, HANDLES, OVERFLOW, SLOTS } from './bucket-chains.ts';

export const COUNT = 0;
export const MASK = 1;
export const SPLIT = 2;
export const DIRECTORY = 3;
export const DIRECTORY_PAGES = 4;
const FIRST_PAGE_BUCKETS = 5;
const OVERFLOWS = 6;
const RELEASED = 7;
const ROOT_BYTES = 32;

const PAGE_BUCKETS = 1024;
export const PAGE_BUCKETS_SHIFT = 10;
const PAGE_BYTES = PAGE_BUCKETS * BUCKET_BYTES;
const FIRST_DIRECTORY_PAGES = 16;

const LOW_BITS = 0x01010101;
const HIGH_BITS = 0x80808080 | 0;

const KEY_BYTES_MASK = 0xffffff;
const HAS_EXPIRY = 1 << 28;
const SHORT_KEY_WORD = 3;
const LATER_SHORT_KEY_WORD = 5;
/** Longer keys are compared by Buffer.compare. */
const COMPARE_LOOP_LIMIT = 192;

/** The table shrinks below this many entries per bucket. It grows above SHM_THRESHOLDS.entriesPerBucket. */
const SHRINK_AT = 2;
/** The maximum number of buckets that one insert or removal splits or merges. */
const STEPS = 2;
/** The chain length up to which the rejection sampling in randomEntry is uniform. */
const FAIR_CHAIN = 28;
const RANDOM_TRIES = 64;

export const ROOT_FIELDS: readonly LayoutField[] = [
  { at: COUNT, name: 'count', text: 'entries' },
  {
    at: MASK,
    name: 'mask',
    text: 'n - 1, where n, a power of two, is the number of buckets of the level that is being split',
  },
  { at: SPLIT, name: 'split', text: 'number of buckets of this level that have been split' },
  { at: DIRECTORY, name: 'directory', text: 'handle of the directory, or of the only page; 0 before the first insert' },
  { at: DIRECTORY_PAGES, name: 'directory pages', text: 'capacity of the directory in pages, 0 = no directory' },
  { at: FIRST_PAGE_BUCKETS, name: 'first page buckets', text: 'capacity of the first page in buckets, 1 … 1024' },
  { at: OVERFLOWS, name: 'overflows', text: 'overflow buckets' },
  { at: RELEASED, name: 'released', text: 'buckets that releaseStep has freed' },
];
export const BUCKET_FIELDS: readonly LayoutField[] = [
  { at: 0, name: 'tags', text: '12 bytes: top byte of the hash (1 instead of 0), 0 = free slot' },
  { at: HANDLES, name: 'handles', text: '12 entry handles, 0 = free slot' },
  { at: OVERFLOW, name: 'overflow', text: 'handle of the next bucket of the chain, 0 = none' },
];

/**
 * Operates on the hash tables of one arena. Each table is identified by its root handle; the caller allocates and frees
 * the entries.
 */
export class HashTable {
  private readonly arena: Arena;
  private readonly segments: readonly Int32Array[];
  private readonly chains: BucketChains;
  private readonly views = new LastView();
  private readonly keyWord: number;
  private readonly laterKeyWord: number;

  /**
   * `keyAt` is the byte offset of the key in an entry whose bit 28 (word 1) is clear, and `laterKeyAt` is the offset if
   * the bit is set. Both must be multiples of 4. Short entries use fixed offsets instead.
   */
  constructor(arena: Arena, keyAt: number, laterKeyAt: number) {
    this.arena = arena;
    this.keyWord = keyAt >> 2;
    this.laterKeyWord = laterKeyAt >> 2;
    this.segments = arena.i32;
    this.chains = new BucketChains(arena);
  }

  /**
   * Returns an upper bound of the bytes that `inserts` inserts allocate, not counting entries. `root` 0 means a new
   * table.
   */
  growthBytes(root: Handle, inserts: number): number {
    const pages = root === 0 ? 0 : this.segments[segmentOf(root)][wordIndex(root) + DIRECTORY_PAGES];
    // Allow one overflow bucket and a quarter of a home bucket per insert. Count the growth of the first page (3 pages
    // in total), the next page and the next directories only once.
    return (
      inserts * (BUCKET_BYTES + BUCKET_BYTES / 4) + PAGE_BYTES * 4 + pages * 16 + FIRST_DIRECTORY_PAGES * 8 + ROOT_BYTES
    );
  }

  /** Creates an empty table; returns its root. */
  create(): Handle {
    return this.arena.allocateZeroed(ROOT_BYTES);
  }

  /** Returns the entry with the key bytes[start … end), or 0. `hash` is the hash of these bytes. */
  find(root: Handle, hash: number, bytes: Uint8Array, start: number, end: number): Handle {
    const segments = this.segments;
    const r = segments[segmentOf(root)];
    const rootAt = wordIndex(root);
    let page = r[rootAt + DIRECTORY] as Handle;
    if (page === 0) return 0;
    const mask = r[rootAt + MASK];
    let home = hash & mask;
    if (home < r[rootAt + SPLIT]) home = hash & ((mask << 1) | 1);
    if (r[rootAt + DIRECTORY_PAGES] !== 0)
      page = segments[segmentOf(page)][wordIndex(page) + (home >>> PAGE_BUCKETS_SHIFT)] as Handle;
    let words = segments[segmentOf(page)];
    let at = wordIndex(page) + ((home & (PAGE_BUCKETS - 1)) << 4);
    const top = hash >>> 24;
    const tags = Math.imul(top === 0 ? 1 : top, LOW_BITS);
    for (;;) {
      for (let group = 0; group < 3; group++) {
        const differing = words[at + group] ^ tags;
        // SWAR zero-byte test: sets the high bit of each byte of `differing` that is 0. A byte of 1 above a zero byte
        // may be a false positive, which the comparison of the full hash below rejects.
        let hits = (differing - LOW_BITS) & ~differing & HIGH_BITS;
        while (hits !== 0) {
          const slot = (31 - Math.clz32(hits & -hits)) >> 3;
          const entry = words[at + HANDLES + (group << 2) + slot] as Handle;
          const e = segments[segmentOf(entry)];
          const entryAt = wordIndex(entry);
          if (e[entryAt] === hash && entry !== 0 && this.hasKey(e, entryAt, entry, bytes, start, end)) return entry;
          hits &= hits - 1;
        }
      }
      const next = words[at + OVERFLOW] as Handle;
      if (next === 0) return 0;
      words = segments[segmentOf(next)];
      at = wordIndex(next);
    }
  }

  /**
   * Returns a handle that points at the home bucket of `hash`, or 0, without reading the bucket. May be called without
   * the latch, but the result may then be stale or invalid.
   */
  bucketOf(root: Handle, hash: number): Handle {
    const r = guessWords(this.segments, root);
    if (r === undefined) return 0;
    const rootAt = wordIndex(root);
    const mask = r[rootAt + MASK];
    let home = hash & mask;
    if (home < r[rootAt + SPLIT]) home = hash & ((mask << 1) | 1);
    let page = r[rootAt + DIRECTORY] as Handle;
    if (r[rootAt + DIRECTORY_PAGES] !== 0) {
      const directory = guessWords(this.segments, page);
      if (directory === undefined) return 0;
      page = directory[wordIndex(page) + (home >>> PAGE_BUCKETS_SHIFT)] as Handle;
    }
    return (page + ((home & (PAGE_BUCKETS - 1)) << 2)) as Handle;
  }

  /**
   * Returns the first entry in `bucket` whose tag matches `hash`, or 0, without comparing keys. May be called without
   * the latch, but the result may then be stale or invalid.
   */
  likelyIn(bucket: Handle, hash: number): Handle {
    const words = guessWords(this.segments, bucket);
    if (words === undefined) return 0;
    const at = wordIndex(bucket);
    const top = hash >>> 24;
    const tags = Math.imul(top === 0 ? 1 : top, LOW_BITS);
    for (let group = 0; group < 3; group++) {
      const differing = words[at + group] ^ tags;
      const hits = (differing - LOW_BITS) & ~differing & HIGH_BITS;
      if (hits !== 0) return words[at + HANDLES + (group << 2) + ((31 - Math.clz32(hits & -hits)) >> 3)] as Handle;
    }
    return 0;
  }

  /** Returns true if the entry, at word `entryAt` of its segment `e`, has the key bytes[start … end). */
  private hasKey(
    e: Int32Array,
    entryAt: number,
    entry: Handle,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): boolean {
    const meta = e[entryAt + 1];
    const length = end - start;
    let word = entryAt;
    if (meta < 0) {
      if (e[entryAt + 2] >>> 24 !== length) return false;
      word += (meta & HAS_EXPIRY) !== 0 ? LATER_SHORT_KEY_WORD : SHORT_KEY_WORD;
    } else {
      if ((meta & KEY_BYTES_MASK) !== length) return false;
      word += (meta & HAS_EXPIRY) !== 0 ? this.laterKeyWord : this.keyWord;
    }
    if (length > COMPARE_LOOP_LIMIT) {
      const keyStart = word << 2;
      return this.arena.buf[segmentOf(entry)].compare(bytes, start, end, keyStart, keyStart + length) === 0;
    }
    const whole = end - (length & 3);
    let i = start;
    const view = this.views.of(bytes);
    for (; i < whole; i += 4, word++) if (e[word] !== view.getInt32(i, true)) return false;
    if (i === end) return true;
    let last = bytes[i];
    let kept = 0xff;
    if (i + 1 < end) {
      last |= bytes[i + 1] << 8;
      kept = 0xffff;
    }
    if (i + 2 < end) {
      last |= bytes[i + 2] << 16;
      kept = 0xffffff;
    }
    return (e[word] & kept) === last;
  }

  /**
   * Inserts an entry. The caller must already have written its header and key, and the key must not be in the table.
   */
  insert(root: Handle, hash: number, entry: Handle): void {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    this.arena.willChange(root);
    if (r[at + DIRECTORY] === 0) this.openFirstPage(r, at);
    const count = ++r[at + COUNT];
    for (let i = 0; i < STEPS && count > SHM_THRESHOLDS.entriesPerBucket * this.buckets(r, at); i++)
      this.splitBucket(r, at);
    const chains = this.chains;
    this.goHome(r, at, hash);
    r[at + OVERFLOWS] += chains.add(hash, entry);
  }

  /** Replaces `oldEntry` by `newEntry`, which has the same key. */
  replace(root: Handle, hash: number, oldEntry: Handle, newEntry: Handle): void {
    const at = wordIndex(root);
    this.goHome(this.segments[segmentOf(root)], at, hash);
    this.chains.exchange(hash, oldEntry, newEntry);
  }

  /** Removes an entry, but does not free its block. Throws if it is absent. */
  remove(root: Handle, hash: number, entry: Handle): void {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    this.arena.willChange(root);
    this.goHome(r, at, hash);
    r[at + OVERFLOWS] -= this.chains.remove(hash, entry);
    const count = --r[at + COUNT];
    for (let i = 0; i < STEPS && this.isSparse(r, at, count); i++) if (!this.merge(r, at)) break;
  }

  count(root: Handle): number {
    return this.segments[segmentOf(root)][wordIndex(root) + COUNT];
  }

  /** Returns the number of buckets, not counting overflow buckets. */
  bucketCount(root: Handle): number {
    return this.buckets(this.segments[segmentOf(root)], wordIndex(root));
  }

  /** Returns true if rehashStep has something to do. */
  rehashing(root: Handle): boolean {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    return this.isCrowded(r, at) || this.isSparse(r, at, r[at + COUNT]) || this.hasSpareCapacity(r, at);
  }

  /**
   * Maintenance: splits or merges up to `steps` buckets if the load factor is out of range. Returns true if more work
   * remains.
   */
  rehashStep(root: Handle, steps: number): boolean {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    this.arena.willChange(root);
    for (let i = 0; i < steps; i++) {
      if (this.isCrowded(r, at)) {
        if (!this.arena.reserve(PAGE_BYTES * 3, PAGE_BYTES * 2)) return false;
        this.splitBucket(r, at);
      } else if (!this.isSparse(r, at, r[at + COUNT])) {
        break;
      } else if (!this.merge(r, at)) {
        return false;
      }
    }
    if (this.isCrowded(r, at) || this.isSparse(r, at, r[at + COUNT])) return true;
    if (this.hasSpareCapacity(r, at) && this.arena.reserve(PAGE_BYTES))
      this.resizeFirstPage(r, at, this.buckets(r, at));
    return false;
  }

  /**
   * Presizes the table for `entries` entries, adding up to `steps` buckets per call. Returns true if more work remains.
   * This is cheaper than growing later, because splitting an empty bucket moves no entries.
   */
  prepareStep(root: Handle, entries: number, steps: number): boolean {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    this.arena.willChange(root);
    for (let i = 0; i < steps; i++) {
      if (
        entries <= SHM_THRESHOLDS.entriesPerBucket * this.buckets(r, at) ||
        !this.arena.reserve(this.growthBytes(root, 1))
      )
        return false;
      if (r[at + DIRECTORY] === 0) this.openFirstPage(r, at);
      else this.splitBucket(r, at);
    }
    return true;
  }

  /**
   * Visits the entries of one home bucket and of the bucket that was split off it. Start with `cursor` 0; returns the
   * next cursor (0 … 2^32 - 1), or 0 when the scan is complete. The cursor is incremented in reverse binary order, as
   * in Redis's dictScan, so an entry that is present throughout the scan is visited at least once even if the table
   * grows or shrinks. `visit` must not modify the table.
   */
  scan(root: Handle, cursor: number, visit: (entry: Handle) => void): number {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    if (r[at + DIRECTORY] === 0) return 0;
    const mask = r[at + MASK];
    const home = cursor & mask;
    this.visitBucket(r, at, home, visit);
    if (home < r[at + SPLIT]) this.visitBucket(r, at, home + mask + 1, visit);
    return reverse32((reverse32(cursor | ~mask) + 1) | 0) >>> 0;
  }

  /** Moves the overflow buckets that `scan` visits with this cursor out of sparse slabs. */
  moveOverflows(root: Handle, cursor: number, mover: BlockMover): void {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    if (r[at + OVERFLOWS] === 0) return;
    const mask = r[at + MASK];
    for (let bucket = cursor & mask; bucket < this.buckets(r, at); bucket += mask + 1) {
      this.goTo(r, at, bucket);
      this.chains.moveOverflows(mover);
    }
  }

  /** Moves the directory, or the only page, out of a sparse slab. The pages of a directory are too long for slabs. */
  moveDirectory(root: Handle, mover: BlockMover): void {
    mover.moveAt(root, DIRECTORY);
  }

  /**
   * Returns a random entry, or 0 if the table is empty. The distribution is uniform, except for entries in chains of
   * more than 28 entries.
   */
  randomEntry(root: Handle, random32: () => number): Handle {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    if (r[at + COUNT] === 0) return 0;
    const buckets = this.buckets(r, at);
    const chains = this.chains;
    for (let i = 0; i < RANDOM_TRIES; i++) {
      this.goTo(r, at, (random32() >>> 0) % buckets);
      const length = chains.length();
      const pick = (random32() >>> 0) % Math.max(FAIR_CHAIN, length);
      if (pick < length) return chains.entryAt(pick);
    }
    let bucket = (random32() >>> 0) % buckets;
    for (;;) {
      this.goTo(r, at, bucket);
      const length = chains.length();
      if (length > 0) return chains.entryAt((random32() >>> 0) % length);
      bucket = (bucket + 1) % buckets;
    }
  }

  /**
   * Fills `into` with up to `max` entries, starting at a random bucket and continuing with the following buckets.
   * Returns the number of entries, which is at least 1 unless the table is empty. Much cheaper than repeated
   * `randomEntry` calls, because each bucket access is a cache miss.
   */
  sampleEntries(root: Handle, random: number, into: Int32Array, max: number): number {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    const { chains } = this;
    const buckets = this.buckets(r, at);
    const wanted = Math.min(max, r[at + COUNT]);
    const mask = r[at + MASK];
    // Start at the home bucket of a random hash: unsplit buckets contain twice as many entries, and are chosen twice as
    // often.
    let bucket = random & mask;
    if (bucket < r[at + SPLIT]) bucket = random & ((mask << 1) | 1);
    const first = Math.imul(random, 0x2c1b3c6d) >>> 16;
    let found = 0;
    while (found < wanted) {
      this.goTo(r, at, bucket);
      const length = chains.length();
      const taken = Math.min(length, wanted - found);
      for (let i = 0; i < taken; i++) into[found++] = chains.entryAt((first + i) % length);
      bucket = (bucket + 1) % buckets;
    }
    return found;
  }

  /**
   * Frees a table that is no longer in use, up to `budget` buckets per call. The caller frees the entries in `visit`.
   * Returns false when everything is freed, including the root.
   */
  releaseStep(root: Handle, budget: number, visit: (entry: Handle) => void): boolean {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    const arena = this.arena;
    arena.willChange(root);
    let left = this.buckets(r, at) - r[at + RELEASED];
    for (; left > 0 && budget > 0; left--, budget--) {
      const bucket = left - 1;
      this.visitBucket(r, at, bucket, visit);
      this.goTo(r, at, bucket);
      this.chains.releaseOverflows();
      r[at + RELEASED]++;
      if (bucket >= PAGE_BUCKETS && (bucket & (PAGE_BUCKETS - 1)) === 0) arena.release(this.pageOf(r, at, bucket));
    }
    if (left > 0) return true;
    if (r[at + DIRECTORY] !== 0) arena.release(this.pageOf(r, at, 0));
    if (r[at + DIRECTORY_PAGES] !== 0) arena.release(r[at + DIRECTORY] as Handle);
    arena.release(root);
    return false;
  }

  /**
   * Returns the bytes of root, directory, pages and overflow buckets, without entries. It reads only the root and
   * follows no handle, so it is safe without the latch.
   */
  bytes(root: Handle): number {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    let bytes = ROOT_BYTES + r[at + OVERFLOWS] * BUCKET_BYTES;
    if (r[at + DIRECTORY] === 0) return bytes;
    bytes += blockBytesFor(r[at + FIRST_PAGE_BUCKETS] * BUCKET_BYTES);
    if (r[at + DIRECTORY_PAGES] !== 0) bytes += blockBytesFor(r[at + DIRECTORY_PAGES] * 4);
    return bytes + ((r[at + MASK] + r[at + SPLIT]) >>> PAGE_BUCKETS_SHIFT) * PAGE_BYTES;
  }

  /** Throws on a broken invariant. For tests and DEBUG. */
  check(root: Handle): void {
    const r = this.segments[segmentOf(root)];
    const at = wordIndex(root);
    const mask = r[at + MASK];
    const split = r[at + SPLIT];
    if ((mask & (mask + 1)) !== 0 || split < 0 || split > mask)
      throw new Error(`table ${root}: invalid mask ${mask} or split ${split}`);
    if ((r[at + DIRECTORY_PAGES] !== 0) !== this.buckets(r, at) > PAGE_BUCKETS)
      throw new Error(`table ${root}: the directory does not match the bucket count`);
    let count = 0;
    let overflows = 0;
    for (let bucket = 0; bucket < this.buckets(r, at); bucket++) {
      this.goTo(r, at, bucket);
      const seen = this.chains.check((hash) => homeOf(hash, mask, split) === bucket);
      count += seen;
      overflows += Math.max(Math.ceil(seen / SLOTS) - 1, 0);
    }
    if (count !== r[at + COUNT]) throw new Error(`table ${root}: ${count} entries, root has ${r[at + COUNT]}`);
    if (overflows !== r[at + OVERFLOWS])
      throw new Error(`table ${root}: ${overflows} overflows, root has ${r[at + OVERFLOWS]}`);
  }

  private buckets(r: Int32Array, at: number): number {
    return r[at + DIRECTORY] === 0 ? 0 : r[at + MASK] + 1 + r[at + SPLIT];
  }

  private isCrowded(r: Int32Array, at: number): boolean {
    return r[at + DIRECTORY] !== 0 && r[at + COUNT] > SHM_THRESHOLDS.entriesPerBucket * this.buckets(r, at);
  }

  private isSparse(r: Int32Array, at: number, count: number): boolean {
    const buckets = this.buckets(r, at);
    return buckets > 1 && count < SHRINK_AT * buckets;
  }

  /** Returns true if the first page has at least twice the capacity that its buckets need. */
  private hasSpareCapacity(r: Int32Array, at: number): boolean {
    const buckets = this.buckets(r, at);
    return buckets > 0 && r[at + FIRST_PAGE_BUCKETS] >= 2 * buckets + 2;
  }

  private goHome(r: Int32Array, at: number, hash: number): void {
    this.goTo(r, at, homeOf(hash, r[at + MASK], r[at + SPLIT]));
  }

  /** Selects the chain of a home bucket. */
  private goTo(r: Int32Array, at: number, bucket: number): void {
    this.chains.open(this.pageOf(r, at, bucket), (bucket & (PAGE_BUCKETS - 1)) << 4);
  }

  private pageOf(r: Int32Array, at: number, bucket: number): Handle {
    const directory = r[at + DIRECTORY] as Handle;
    if (r[at + DIRECTORY_PAGES] === 0) return directory;
    return this.segments[segmentOf(directory)][wordIndex(directory) + (bucket >>> PAGE_BUCKETS_SHIFT)] as Handle;
  }

  private visitBucket(r: Int32Array, at: number, bucket: number, visit: (entry: Handle) => void): void {
    this.goTo(r, at, bucket);
    this.chains.visit(visit);
  }

  private openFirstPage(r: Int32Array, at: number): void {
    const page = this.arena.allocate(BUCKET_BYTES);
    r[at + DIRECTORY] = page;
    r[at + DIRECTORY_PAGES] = 0;
    r[at + FIRST_PAGE_BUCKETS] = 1;
    r[at + MASK] = 0;
    r[at + SPLIT] = 0;
    this.chains.clear(page, 0);
  }

  /** Splits bucket `split`: its entries with `hash & level` set move to a new last bucket. */
  private splitBucket(r: Int32Array, at: number): void {
    const level = r[at + MASK] + 1;
    const split = r[at + SPLIT];
    const bucket = level + split;
    this.ensureCapacity(r, at, bucket);
    const chains = this.chains;
    this.goTo(r, at, split);
    chains.gather();
    const freed = chains.split(level, this.pageOf(r, at, bucket), (bucket & (PAGE_BUCKETS - 1)) << 4);
    r[at + OVERFLOWS] -= freed;
    if (split + 1 === level) {
      r[at + MASK] = level * 2 - 1;
      r[at + SPLIT] = 0;
    } else {
      r[at + SPLIT] = split + 1;
    }
  }

  /**
   * Merges the last bucket back into the bucket that it was split from. Returns false, and postpones the merge, if it
   * would have to allocate an overflow bucket.
   */
  private merge(r: Int32Array, at: number): boolean {
    let level = r[at + MASK] + 1;
    let split = r[at + SPLIT];
    if (split === 0) {
      level >>= 1;
      split = level;
    }
    const last = level + split - 1;
    const chains = this.chains;
    const lastPage = this.pageOf(r, at, last);
    this.goTo(r, at, last);
    chains.gather();
    this.goTo(r, at, split - 1);
    if (!chains.gatherMore()) return false;
    r[at + OVERFLOWS] -= chains.fillGathered();
    r[at + MASK] = level - 1;
    r[at + SPLIT] = split - 1;
    if (last >= PAGE_BUCKETS && (last & (PAGE_BUCKETS - 1)) === 0) this.dropLastPage(r, at, last, lastPage);
    return true;
  }

  private dropLastPage(r: Int32Array, at: number, bucket: number, page: Handle): void {
    this.arena.release(page);
    if (bucket > PAGE_BUCKETS) return;
    const directory = r[at + DIRECTORY] as Handle;
    r[at + DIRECTORY] = this.pageOf(r, at, 0);
    r[at + DIRECTORY_PAGES] = 0;
    this.arena.release(directory);
  }

  /** Ensures that there is memory for the next bucket. */
  private ensureCapacity(r: Int32Array, at: number, bucket: number): void {
    if (bucket < PAGE_BUCKETS) {
      const capacity = r[at + FIRST_PAGE_BUCKETS];
      if (bucket >= capacity)
        this.resizeFirstPage(r, at, Math.min(capacity + Math.max(capacity >> 1, 1), PAGE_BUCKETS));
    } else if ((bucket & (PAGE_BUCKETS - 1)) === 0) {
      this.addPage(r, at, bucket >>> PAGE_BUCKETS_SHIFT);
    }
  }

  /** Reallocates the table's only page with capacity for `buckets` buckets, or more if the size class allows. */
  private resizeFirstPage(r: Int32Array, at: number, buckets: number): void {
    const arena = this.arena;
    const from = r[at + DIRECTORY] as Handle;
    const used = Math.min(this.buckets(r, at), PAGE_BUCKETS);
    buckets = Math.min(Math.max(buckets, used), PAGE_BUCKETS);
    const to = arena.allocate(buckets * BUCKET_BYTES);
    const start = byteIndex(from);
    arena.buf[segmentOf(from)].copy(arena.buf[segmentOf(to)], byteIndex(to), start, start + used * BUCKET_BYTES);
    r[at + DIRECTORY] = to;
    r[at + FIRST_PAGE_BUCKETS] = Math.min(arena.blockBytes(to) / BUCKET_BYTES, PAGE_BUCKETS) | 0;
    arena.release(from);
  }

  private addPage(r: Int32Array, at: number, pageNumber: number): void {
    const arena = this.arena;
    const capacity = r[at + DIRECTORY_PAGES];
    if (pageNumber >= capacity) this.growDirectory(r, at, capacity === 0 ? FIRST_DIRECTORY_PAGES : capacity * 2);
    const directory = r[at + DIRECTORY] as Handle;
    arena.willChange(directory);
    this.segments[segmentOf(directory)][wordIndex(directory) + pageNumber] = arena.allocate(PAGE_BYTES);
  }

  private growDirectory(r: Int32Array, at: number, pages: number): void {
    const arena = this.arena;
    const old = r[at + DIRECTORY] as Handle;
    const capacity = r[at + DIRECTORY_PAGES];
    const next = arena.allocate(pages * 4);
    const to = this.segments[segmentOf(next)];
    const toAt = wordIndex(next);
    if (capacity === 0) {
      to[toAt] = old;
    } else {
      const from = this.segments[segmentOf(old)];
      const fromAt = wordIndex(old);
      for (let i = 0; i < capacity; i++) to[toAt + i] = from[fromAt + i];
      arena.release(old);
    }
    r[at + DIRECTORY] = next;
    r[at + DIRECTORY_PAGES] = pages;
  }
}

function homeOf(hash: number, mask: number, split: number): number {
  const home = hash & mask;
  return home < split ? hash & ((mask << 1) | 1) : home;
}

/** Reverses the bits of an int32. */
function reverse32(v: number): number {
  v = ((v >>> 1) & 0x55555555) | ((v & 0x55555555) << 1);
  v = ((v >>> 2) & 0x33333333) | ((v & 0x33333333) << 2);
  v = ((v >>> 4) & 0x0f0f0f0f) | ((v & 0x0f0f0f0f) << 4);
  v = ((v >>> 8) & 0x00ff00ff) | ((v & 0x00ff00ff) << 8);
  return (v >>> 16) | (v << 16);
}
