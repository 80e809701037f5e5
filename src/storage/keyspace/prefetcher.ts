/**
 * Prefetches the memory that several commands are about to use into the CPU caches: first the table buckets of all
 * keys, then their likely entries, then the roots of their structures. A single lookup stalls on two or three dependent
 * cache misses; here the misses of many keys overlap.
 *
 * Reads shared memory without its latch. This is safe because the values that are read are discarded: a handle that
 * another thread is changing causes at worst a load from the wrong address.
 */

import { type Handle, type HandleArray, segmentOf, wordIndex } from '../../../native-free-shm/memory/handle.ts';
import { guessWords } from '../../../native-free-shm/memory/segment-views.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { guessLongStringBytes } from '../types/compression/string-frames.ts';
import {
  headerBytesOf,
  isCompressed,
  keyBytesOf,
  LARGE,
  TYPE_MASK,
  TYPE_SHIFT,
  valueWordOf,
  WORD_META,
  WORD_VALUE,
} from './entry.ts';
import type { Keyspace } from './keyspace.ts';

const NOT_STRING = TYPE_MASK << TYPE_SHIFT;
/** The number of words in a cache line. */
const LINE_WORDS = 16;
/**
 * Only this many words of an entry are prefetched. The hardware prefetcher detects the sequential reads of a longer
 * value.
 */
const MAX_TOUCHED_WORDS = 5 * LINE_WORDS;

/** Loads the remaining cache lines of the string whose entry begins at words[at]. */
function touchValue(words: Int32Array, at: number, meta: number): number {
  const bytes = headerBytesOf(meta) + keyBytesOf(words, at, meta) + valueWordOf(words, at, meta);
  let seen = 0;
  for (let word = Math.min((bytes - 1) >> 2, MAX_TOUCHED_WORDS); word > LINE_WORDS / 2; word -= LINE_WORDS)
    seen ^= words[at + word];
  return seen;
}

/** Returns true if the compressed string whose entry begins at words[at] is probably too long to copy under a latch. */
function expandsToLarge({ arena }: Keyspace, words: Int32Array, at: number, meta: number): boolean {
  const keyEnd = at * 4 + headerBytesOf(meta) + keyBytesOf(words, at, meta);
  if ((meta & LARGE) === 0) return guessLongStringBytes(words, keyEnd) > THRESHOLDS.latchedCopyBytes;
  const block = words[(keyEnd + 3) >> 2] as Handle;
  const frame = guessWords(arena.i32, block);
  return frame !== undefined && guessLongStringBytes(frame, wordIndex(block) * 4) > THRESHOLDS.latchedCopyBytes;
}

/**
 * Prefetches the first `count` entries of a shard, with their inline strings. Returns the XOR of the loaded words,
 * which the caller must store (see `Prefetcher.seen`).
 */
export function prefetchEntries({ arena }: Keyspace, entries: HandleArray, count: number): number {
  let seen = 0;
  for (let i = 0; i < count; i++) seen ^= arena.word(entries[i], WORD_META);
  for (let i = 0; i < count; i++) {
    const words = arena.i32[segmentOf(entries[i])];
    const at = wordIndex(entries[i]);
    const meta = words[at + WORD_META];
    if ((meta & (NOT_STRING | LARGE)) === 0) seen ^= touchValue(words, at, meta);
  }
  return seen;
}

/** Collects keys with `add`; `run` then loads their memory into the processor's caches. */
export class Prefetcher {
  private readonly spaces: Keyspace[] = [];
  private readonly hashes: Int32Array;
  private readonly buckets: HandleArray;
  /** The number of keys that have been added. */
  count = 0;
  /**
   * The XOR of the loaded words. A sum would eventually overflow int32, and V8 would deoptimize all callers. The field
   * is public so that the compiler does not eliminate the loads.
   */
  seen = 0;
  /** Set when a key probably has a string value over 64 KiB. Only the caller resets it. */
  hasSeenLarge = false;

  /** `add` calls `run` automatically when `maxKeys` keys are already queued. */
  constructor(maxKeys: number) {
    this.hashes = new Int32Array(maxKeys);
    this.buckets = new Int32Array(maxKeys) as HandleArray;
  }

  /** Adds a key by its hash. */
  add(ks: Keyspace, db: number, hash: number): void {
    const root = ks.root(db);
    if (root === 0) return;
    if (this.count === this.hashes.length) this.run();
    const at = this.count++;
    this.spaces[at] = ks;
    this.hashes[at] = hash;
    this.buckets[at] = ks.table.bucketOf(root, hash);
  }

  /** Prefetches the memory of all added keys, and clears the list. */
  run(): void {
    const { spaces, hashes, buckets, count } = this;
    this.count = 0;
    let seen = 0;
    let structures = 0;
    for (let i = 0; i < count; i++) {
      const bucket = buckets[i];
      const words = guessWords(spaces[i].arena.i32, bucket);
      if (words !== undefined) seen ^= words[wordIndex(bucket)];
    }
    for (let i = 0; i < count; i++) buckets[i] = spaces[i].table.likelyIn(buckets[i], hashes[i]);
    // This loop contains only loads, so the CPU overlaps them. It reads half a cache line past the start of the entry,
    // because an entry may extend into the next line.
    for (let i = 0; i < count; i++) {
      const entry = buckets[i];
      const words = guessWords(spaces[i].arena.i32, entry);
      if (words !== undefined) seen ^= words[wordIndex(entry) + LINE_WORDS / 2];
    }
    for (let i = 0; i < count; i++) {
      const entry = buckets[i];
      buckets[i] = 0;
      const words = guessWords(spaces[i].arena.i32, entry);
      if (entry === 0 || words === undefined) continue;
      const at = wordIndex(entry);
      const meta = words[at + WORD_META];
      if ((meta & NOT_STRING) !== 0) {
        buckets[i] = words[at + WORD_VALUE] as Handle;
        structures++;
        continue;
      }
      if ((meta & LARGE) === 0) seen ^= touchValue(words, at, meta);
      else if (words[at + WORD_VALUE] > THRESHOLDS.latchedCopyBytes) this.hasSeenLarge = true;
      if (isCompressed(words, at, meta) && expandsToLarge(spaces[i], words, at, meta)) this.hasSeenLarge = true;
    }
    if (structures > 0) seen ^= this.touchStructures(count);
    this.seen = seen;
  }

  /** Loads the roots of structures, which `buckets` holds at this point (0 for strings). */
  private touchStructures(count: number): number {
    const { spaces, buckets } = this;
    let seen = 0;
    for (let i = 0; i < count; i++) {
      const root = buckets[i];
      const words = guessWords(spaces[i].arena.i32, root);
      if (root === 0 || words === undefined) continue;
      const at = wordIndex(root);
      seen ^= words[at] ^ words[at + LINE_WORDS];
    }
    return seen;
  }
}
