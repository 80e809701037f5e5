/**
 * One bucket of a HashTable with its overflow buckets: changes inside a chain and between chains.
 *
 *   home bucket → overflow bucket → overflow bucket      each | tags 3 words | handles 12 words | next 1 word |
 *
 * `open` selects the chain on which the other methods work. `gather` collects a chain's entries and overflow buckets in
 * private arrays, `divide` and `fillGathered` write them back. Nothing is allocated per call.
 *
 * Invariant 1: the entries of a chain fill its buckets from the front: only the last bucket has free slots.
 * Invariant 2: an overflow bucket has at least one entry.
 * Invariant 3: dividing m entries into a + b needs no more overflow buckets than the m entries had.
 */

import type { Arena } from '../memory/arena.ts';
import { type Handle, type HandleArray, segmentOf, wordIndex } from '../memory/handle.ts';
import type { BlockMover } from './block-mover.ts';

export const SLOTS = 12;
export const HANDLES = 3;
export const OVERFLOW = 15;
const BUCKET_WORDS = 16;
export const BUCKET_BYTES = 64;

/** A cursor on one chain at a time. It has no lock: the caller must be the only user of the arena. */
export class BucketChains {
  private readonly arena: Arena;
  private readonly segments: readonly Int32Array[];
  /**
   * The selected chain: the handle of the page that contains its home bucket, and the bucket's word offset in that
   * page.
   */
  private home: Handle = 0;
  private homeWord = 0;
  private entries = new Int32Array(64) as HandleArray;
  private entryCount = 0;
  private overflows = new Int32Array(16) as HandleArray;
  private overflowCount = 0;
  /** Overflow buckets that `fill` has used. */
  private overflowsUsed = 0;

  constructor(arena: Arena) {
    this.arena = arena;
    this.segments = arena.i32;
  }

  /** Selects the chain whose home bucket begins at word `word` of the block `page`. */
  open(page: Handle, word: number): void {
    this.home = page;
    this.homeWord = word;
  }

  /**
   * Calls `willChangePart` for the bucket at word index `at` of the segment, so that a capture need not copy the whole
   * page.
   */
  private announceChange(block: Handle, at: number): void {
    this.arena.willChangePart(block, (at - wordIndex(block)) << 2, BUCKET_BYTES);
  }

  clear(page: Handle, word: number): void {
    const words = this.segments[segmentOf(page)];
    const at = wordIndex(page) + word;
    for (let i = 0; i < BUCKET_WORDS; i++) words[at + i] = 0;
  }

  /** Adds an entry. Returns the number of overflow buckets added (0 or 1). */
  add(hash: number, entry: Handle): number {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    let words = this.segments[segmentOf(block)];
    while (words[at + OVERFLOW] !== 0) {
      block = words[at + OVERFLOW] as Handle;
      at = wordIndex(block);
      words = this.segments[segmentOf(block)];
    }
    this.announceChange(block, at);
    const used = this.slotsUsed(words, at);
    if (used < SLOTS) {
      this.put(words, at, used, tagOf(hash), entry);
      return 0;
    }
    const next = this.arena.allocate(BUCKET_BYTES);
    this.clear(next, 0);
    this.put(this.segments[segmentOf(next)], wordIndex(next), 0, tagOf(hash), entry);
    words[at + OVERFLOW] = next;
    return 1;
  }

  /** Replaces `oldEntry` by `newEntry`. */
  exchange(hash: number, oldEntry: Handle, newEntry: Handle): void {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    for (;;) {
      const words = this.segments[segmentOf(block)];
      const slot = this.slotOf(words, at, oldEntry);
      if (slot >= 0) {
        this.announceChange(block, at);
        words[at + HANDLES + slot] = newEntry;
        return;
      }
      block = words[at + OVERFLOW] as Handle;
      if (block === 0) throw notInTable(hash, oldEntry);
      at = wordIndex(block);
    }
  }

  /**
   * Removes an entry and fills the gap with the chain's last one. Returns the number of overflow buckets freed (0 or
   * 1).
   */
  remove(hash: number, entry: Handle): number {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    let words = this.segments[segmentOf(block)];
    let slot = this.slotOf(words, at, entry);
    while (slot < 0) {
      block = words[at + OVERFLOW] as Handle;
      if (block === 0) throw notInTable(hash, entry);
      at = wordIndex(block);
      words = this.segments[segmentOf(block)];
      slot = this.slotOf(words, at, entry);
    }
    let last = block;
    let lastAt = at;
    let lastWords = words;
    let before: Handle = 0;
    let beforeAt = 0;
    while (lastWords[lastAt + OVERFLOW] !== 0) {
      before = last;
      beforeAt = lastAt;
      last = lastWords[lastAt + OVERFLOW] as Handle;
      lastAt = wordIndex(last);
      lastWords = this.segments[segmentOf(last)];
    }
    const lastSlot = this.slotsUsed(lastWords, lastAt) - 1;
    this.announceChange(block, at);
    this.announceChange(last, lastAt);
    this.put(
      words,
      at,
      slot,
      this.tagAt(lastWords, lastAt, lastSlot),
      lastWords[lastAt + HANDLES + lastSlot] as Handle,
    );
    this.put(lastWords, lastAt, lastSlot, 0, 0);
    if (lastSlot > 0 || last === this.home) return 0;
    this.unlinkLast(last, before, beforeAt);
    return 1;
  }

  /** Frees the empty last bucket of the chain. `before` is the bucket in front of it, or 0 if that is unknown. */
  private unlinkLast(last: Handle, before: Handle, beforeAt: number): void {
    if (before === 0) {
      before = this.home;
      beforeAt = wordIndex(before) + this.homeWord;
      while (this.segments[segmentOf(before)][beforeAt + OVERFLOW] !== last) {
        before = this.segments[segmentOf(before)][beforeAt + OVERFLOW] as Handle;
        beforeAt = wordIndex(before);
      }
    }
    this.announceChange(before, beforeAt);
    this.segments[segmentOf(before)][beforeAt + OVERFLOW] = 0;
    this.arena.release(last);
  }

  /** Returns the number of entries in the chain. */
  length(): number {
    let words = this.segments[segmentOf(this.home)];
    let at = wordIndex(this.home) + this.homeWord;
    let length = 0;
    for (let next = words[at + OVERFLOW] as Handle; next !== 0; next = words[at + OVERFLOW] as Handle) {
      length += SLOTS;
      words = this.segments[segmentOf(next)];
      at = wordIndex(next);
    }
    return length + this.slotsUsed(words, at);
  }

  /** Returns the entry at `index`, which must exist. */
  entryAt(index: number): Handle {
    let words = this.segments[segmentOf(this.home)];
    let at = wordIndex(this.home) + this.homeWord;
    for (; index >= SLOTS; index -= SLOTS) {
      const next = words[at + OVERFLOW] as Handle;
      words = this.segments[segmentOf(next)];
      at = wordIndex(next);
    }
    return words[at + HANDLES + index] as Handle;
  }

  visit(visit: (entry: Handle) => void): void {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    while (block !== 0) {
      const words = this.segments[segmentOf(block)];
      for (let slot = 0; slot < SLOTS && words[at + HANDLES + slot] !== 0; slot++)
        visit(words[at + HANDLES + slot] as Handle);
      block = words[at + OVERFLOW] as Handle;
      at = wordIndex(block);
    }
  }

  /** Moves the chain's overflow buckets out of sparse slabs. */
  moveOverflows(mover: BlockMover): void {
    let block = mover.moveAt(this.home, this.homeWord + OVERFLOW);
    while (block !== 0) block = mover.moveAt(block, OVERFLOW);
  }

  /** Frees the chain's overflow buckets, but not their entries. */
  releaseOverflows(): void {
    let next = this.segments[segmentOf(this.home)][wordIndex(this.home) + this.homeWord + OVERFLOW] as Handle;
    while (next !== 0) {
      const block = next;
      next = this.segments[segmentOf(block)][wordIndex(block) + OVERFLOW] as Handle;
      this.arena.release(block);
    }
  }

  /** Copies the handles of the selected chain's entries and overflow buckets into the scratch arrays. */
  gather(): void {
    this.entryCount = 0;
    this.overflowCount = 0;
    this.overflowsUsed = 0;
    this.collect();
  }

  /**
   * Appends the selected chain to the scratch arrays, for a merge. Returns false if all collected entries would not fit
   * into one home bucket plus the collected overflow buckets.
   */
  gatherMore(): boolean {
    this.collect();
    return this.entryCount <= SLOTS * (this.overflowCount + 1);
  }

  private collect(): void {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    for (;;) {
      const words = this.segments[segmentOf(block)];
      if (this.entryCount + SLOTS > this.entries.length) this.entries = longer(this.entries);
      for (let slot = 0; slot < SLOTS && words[at + HANDLES + slot] !== 0; slot++) {
        this.entries[this.entryCount++] = words[at + HANDLES + slot] as Handle;
      }
      block = words[at + OVERFLOW] as Handle;
      if (block === 0) return;
      if (this.overflowCount === this.overflows.length) this.overflows = longer(this.overflows);
      this.overflows[this.overflowCount++] = block;
      at = wordIndex(block);
    }
  }

  /**
   * Splits the collected entries: entries whose hash has `bit` clear go to the selected chain, and the rest go to the
   * empty bucket at word `word` of block `page`. Returns the number of overflow buckets freed.
   */
  split(bit: number, page: Handle, word: number): number {
    const { entries, segments } = this;
    let stay = 0;
    // Partition in place: entries that move are swapped to the end.
    let end = this.entryCount;
    while (stay < end) {
      const entry = entries[stay];
      if ((segments[segmentOf(entry)][wordIndex(entry)] & bit) === 0) {
        stay++;
      } else {
        entries[stay] = entries[--end];
        entries[end] = entry;
      }
    }
    this.fill(this.home, this.homeWord, 0, stay);
    this.fill(page, word, stay, this.entryCount);
    return this.releaseUnused();
  }

  /** Writes all collected entries to the open chain. Returns the number of overflow buckets freed. */
  fillGathered(): number {
    this.fill(this.home, this.homeWord, 0, this.entryCount);
    return this.releaseUnused();
  }

  private fill(page: Handle, word: number, from: number, to: number): void {
    let block = page;
    for (;;) {
      const words = this.segments[segmentOf(block)];
      const at = wordIndex(block) + word;
      const until = Math.min(from + SLOTS, to);
      this.announceChange(block, at);
      this.clear(block, word);
      for (let slot = 0; from < until; slot++, from++) {
        const entry = this.entries[from];
        const hash = this.segments[segmentOf(entry)][wordIndex(entry)];
        this.put(words, at, slot, tagOf(hash), entry);
      }
      if (from === to) return;
      block = this.overflows[this.overflowsUsed++];
      words[at + OVERFLOW] = block;
      word = 0;
    }
  }

  private releaseUnused(): number {
    for (let i = this.overflowsUsed; i < this.overflowCount; i++) this.arena.release(this.overflows[i]);
    return this.overflowCount - this.overflowsUsed;
  }

  /** Throws on a broken invariant or an entry in the wrong bucket. Returns the number of entries. */
  check(isHome: (hash: number) => boolean): number {
    let block = this.home;
    let at = wordIndex(block) + this.homeWord;
    let count = 0;
    for (;;) {
      const words = this.segments[segmentOf(block)];
      const used = this.slotsUsed(words, at);
      for (let slot = 0; slot < SLOTS; slot++) {
        const entry = words[at + HANDLES + slot] as Handle;
        const tag = this.tagAt(words, at, slot);
        if (slot >= used) {
          if (entry !== 0 || tag !== 0) throw new Error(`bucket in ${block}: slot ${slot} is half free`);
          continue;
        }
        if (this.arena.blockBytes(entry) < 16) throw new Error(`entry ${entry} is not a block`);
        const hash = this.segments[segmentOf(entry)][wordIndex(entry)];
        if (tag !== tagOf(hash) || !isHome(hash))
          throw new Error(`bucket in ${block}: entry ${entry} is in the wrong place`);
      }
      count += used;
      const next = words[at + OVERFLOW] as Handle;
      if (next !== 0 && used < SLOTS) throw new Error(`bucket in ${block}: gap before an overflow bucket`);
      if (used === 0 && block !== this.home) throw new Error(`overflow bucket ${block} is empty`);
      if (next === 0) return count;
      block = next;
      at = wordIndex(block);
    }
  }

  private slotsUsed(words: Int32Array, at: number): number {
    let used = 0;
    while (used < SLOTS && words[at + HANDLES + used] !== 0) used++;
    return used;
  }

  private slotOf(words: Int32Array, at: number, entry: Handle): number {
    for (let slot = 0; slot < SLOTS; slot++) if (words[at + HANDLES + slot] === entry) return slot;
    return -1;
  }

  private tagAt(words: Int32Array, at: number, slot: number): number {
    return (words[at + (slot >> 2)] >>> ((slot & 3) << 3)) & 255;
  }

  private put(words: Int32Array, at: number, slot: number, tag: number, entry: Handle): void {
    const shift = (slot & 3) << 3;
    words[at + (slot >> 2)] = (words[at + (slot >> 2)] & ~(255 << shift)) | (tag << shift);
    words[at + HANDLES + slot] = entry;
  }
}

function tagOf(hash: number): number {
  const top = hash >>> 24;
  return top === 0 ? 1 : top;
}

function longer(array: HandleArray): HandleArray {
  const next = new Int32Array(array.length * 2) as HandleArray;
  next.set(array);
  return next;
}

function notInTable(hash: number, entry: Handle): Error {
  return new Error(`table: entry ${entry} with hash ${hash} is not in its home chain`);
}
