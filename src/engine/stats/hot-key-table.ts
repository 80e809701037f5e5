/**
 * The keys that HOTKEYS has observed, with the time and traffic of each. The table is in shared memory, is shared by
 * all workers, and is updated only while tracking is on.
 *
 *   head     Int32: [ lock | entries ] [ hash of each entry ] [ length of each key ] [ index: entry + 1 by hash, 0 =
 *            free ]
 *   sums     Float64, two for each entry: microseconds, bytes
 *   names    NAME_BYTES for each entry
 *
 * When the table is full, the keys with the lowest sums are dropped. The sums are therefore approximate, except for
 * keys that have stayed in the table throughout.
 */
import { copyInto } from '../../../native-free-shm/bytes.ts';
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { sparseBytes, wordsOf } from '../../../native-free-shm/shared-bytes.ts';
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';

export const HOT_KEY_ENTRIES = 4096;
const SLOTS = HOT_KEY_ENTRIES * 2;
/** Longer keys are not tracked. */
const NAME_BYTES = 1024;

const LOCK = 0;
const ENTRIES = 1;
const HASHES = 8;
const LENGTHS = HASHES + HOT_KEY_ENTRIES;
const INDEX = LENGTHS + HOT_KEY_ENTRIES;

export const METRIC = { micros: 0, netBytes: 1 } as const;

export interface HotKeyTableMemory {
  head: SharedArrayBuffer;
  sums: SharedArrayBuffer;
  names: SharedArrayBuffer;
}

export interface HotKey {
  /** The key, in latin1. */
  name: string;
  sum: number;
}

/** Returns the memory of an empty table for HOT_KEY_ENTRIES keys. */
export function createHotKeyTable(): HotKeyTableMemory {
  return {
    head: sparseBytes((INDEX + SLOTS) * 4),
    sums: new SharedArrayBuffer(HOT_KEY_ENTRIES * 2 * 8),
    names: createGrowingMemory(HOT_KEY_ENTRIES * NAME_BYTES),
  };
}

/** A thread's view of the shared table of hot keys. Its public methods take the lock themselves. */
export class HotKeyTable {
  private readonly words: Int32Array;
  private readonly sums: Float64Array;
  private readonly names: GrowingMemory;

  constructor(memory: HotKeyTableMemory) {
    this.words = wordsOf(memory.head);
    this.sums = new Float64Array(memory.sums);
    this.names = new GrowingMemory(memory.names);
  }

  /**
   * Adds to the sums of the key bytes[start, end). The key is ignored if it is too long or there is no memory for its
   * name.
   */
  add(hash: number, bytes: Buffer, start: number, end: number, micros: number, netBytes: number): void {
    if (end - start > NAME_BYTES) return;
    lockWord(this.words, LOCK);
    const entry = this.find(hash, bytes, start, end) ?? this.create(hash, bytes, start, end);
    if (entry !== null) {
      this.sums[entry * 2 + METRIC.micros] += micros;
      this.sums[entry * 2 + METRIC.netBytes] += netBytes;
    }
    unlockWord(this.words, LOCK);
  }

  clear(): void {
    lockWord(this.words, LOCK);
    this.words[ENTRIES] = 0;
    this.words.fill(0, INDEX);
    unlockWord(this.words, LOCK);
  }

  /** Returns the `count` costliest keys, costliest first. `metric` is a value of METRIC. */
  top(count: number, metric: number): HotKey[] {
    lockWord(this.words, LOCK);
    const found = this.ranked(metric).slice(0, count);
    const keys = found.map((entry) => ({ name: this.nameOf(entry), sum: this.sums[entry * 2 + metric] }));
    unlockWord(this.words, LOCK);
    return keys.filter(({ sum }) => sum > 0);
  }

  private nameOf(entry: number): string {
    const at = entry * NAME_BYTES;
    return this.names.bytes.toString('latin1', at, at + this.words[LENGTHS + entry]);
  }

  private ranked(metric: number): number[] {
    const entries = Array.from({ length: this.words[ENTRIES] }, (_, entry) => entry);
    return entries.sort((a, b) => this.sums[b * 2 + metric] - this.sums[a * 2 + metric]);
  }

  private find(hash: number, bytes: Buffer, start: number, end: number): number | null {
    const { words, names } = this;
    for (let slot = hash & (SLOTS - 1); words[INDEX + slot] !== 0; slot = (slot + 1) & (SLOTS - 1)) {
      const entry = words[INDEX + slot] - 1;
      if (words[HASHES + entry] !== hash || words[LENGTHS + entry] !== end - start) continue;
      const at = entry * NAME_BYTES;
      if (names.bytes.compare(bytes, start, end, at, at + end - start) === 0) return entry;
    }
    return null;
  }

  private create(hash: number, bytes: Buffer, start: number, end: number): number | null {
    const { words, sums } = this;
    if (words[ENTRIES] === HOT_KEY_ENTRIES) this.dropCheapest();
    if (!this.names.reach((words[ENTRIES] + 1) * NAME_BYTES)) return null;
    const entry = words[ENTRIES]++;
    copyInto(this.names.bytes, entry * NAME_BYTES, bytes, start, end - start);
    words[HASHES + entry] = hash;
    words[LENGTHS + entry] = end - start;
    sums[entry * 2] = sums[entry * 2 + 1] = 0;
    this.index(entry);
    return entry;
  }

  private index(entry: number): void {
    const { words } = this;
    let slot = words[HASHES + entry] & (SLOTS - 1);
    while (words[INDEX + slot] !== 0) slot = (slot + 1) & (SLOTS - 1);
    words[INDEX + slot] = entry + 1;
  }

  /** Keeps the costliest quarter by each metric, and drops the other keys. */
  private dropCheapest(): void {
    const { words, sums, names } = this;
    const kept = Object.values(METRIC).flatMap((metric) => this.ranked(metric).slice(0, HOT_KEY_ENTRIES / 4));
    words.fill(0, INDEX);
    // Compact in ascending order, so that an entry never overwrites another entry that is still needed.
    const order = [...new Set(kept)].sort((a, b) => a - b);
    order.forEach((from, to) => {
      words[HASHES + to] = words[HASHES + from];
      words[LENGTHS + to] = words[LENGTHS + from];
      sums.copyWithin(to * 2, from * 2, from * 2 + 2);
      names.bytes.copyWithin(to * NAME_BYTES, from * NAME_BYTES, from * NAME_BYTES + words[LENGTHS + from]);
      this.index(to);
    });
    words[ENTRIES] = order.length;
  }
}
