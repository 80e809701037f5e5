/**
 * Loads the memory that several commands are about to use into the processor's caches: first the table buckets of all
 * keys, then their likely entries, then the roots of their structures. A single look-up waits two or three times for
 * memory; here many loads run in parallel.
 *
 * Reads shared memory without its latch. Nothing it reads is used: a handle that another thread is changing leads at
 * worst to a wrong address.
 */

import { OFFSET_MASK } from '../../../native-free-shm/memory/arena-layout.ts';
import { guessWords } from '../../../native-free-shm/memory/segment-views.ts';
import {
  headerBytesOf,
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
/** The processor finds out by itself that more of a long value will be read. */
const MAX_TOUCHED_WORDS = 5 * LINE_WORDS;

/** Loads the further lines of the string whose entry begins at words[at]. */
function touchValue(words: Int32Array, at: number, meta: number): number {
  const bytes = headerBytesOf(meta) + keyBytesOf(words, at, meta) + valueWordOf(words, at, meta);
  let seen = 0;
  for (let word = Math.min((bytes - 1) >> 2, MAX_TOUCHED_WORDS); word > LINE_WORDS / 2; word -= LINE_WORDS)
    seen ^= words[at + word];
  return seen;
}

/** Collects keys with `add`; `run` then loads their memory into the processor's caches. */
export class Prefetcher {
  private readonly spaces: Keyspace[] = [];
  private readonly hashes: Int32Array;
  private readonly buckets: Int32Array;
  private count = 0;
  /**
   * The XOR of what was read: a sum would overflow some day, and V8 would drop the code of all callers. It is public so
   * that the compiler keeps the loads.
   */
  seen = 0;

  /** `add` calls `run` by itself when `maxKeys` keys are waiting. */
  constructor(maxKeys: number) {
    this.hashes = new Int32Array(maxKeys);
    this.buckets = new Int32Array(maxKeys);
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

  /** Loads the memory of all added keys, and forgets them. */
  run(): void {
    const { spaces, hashes, buckets, count } = this;
    this.count = 0;
    let seen = 0;
    let structures = 0;
    for (let i = 0; i < count; i++) {
      const bucket = buckets[i];
      const words = guessWords(spaces[i].arena.i32, bucket);
      if (words !== undefined) seen ^= words[(bucket & OFFSET_MASK) << 2];
    }
    for (let i = 0; i < count; i++) buckets[i] = spaces[i].table.likelyIn(buckets[i], hashes[i]);
    // This loop has only loads, so they run in parallel. It reads the second half of the line, as an entry may reach
    // into the next one.
    for (let i = 0; i < count; i++) {
      const entry = buckets[i];
      const words = guessWords(spaces[i].arena.i32, entry);
      if (words !== undefined) seen ^= words[((entry & OFFSET_MASK) << 2) + LINE_WORDS / 2];
    }
    for (let i = 0; i < count; i++) {
      const entry = buckets[i];
      buckets[i] = 0;
      const words = guessWords(spaces[i].arena.i32, entry);
      if (entry === 0 || words === undefined) continue;
      const at = (entry & OFFSET_MASK) << 2;
      const meta = words[at + WORD_META];
      if ((meta & NOT_STRING) !== 0) {
        buckets[i] = words[at + WORD_VALUE];
        structures++;
      } else if ((meta & LARGE) === 0) seen ^= touchValue(words, at, meta);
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
      const at = (root & OFFSET_MASK) << 2;
      seen ^= words[at] ^ words[at + LINE_WORDS];
    }
    return seen;
  }
}
