/**
 * The sources of scripts by SHA1, in memory that all threads share. No thread keeps a copy.
 *
 *   words     | lock | statistics | slots of the scripts of EVAL | first slot of each bucket |
 *   slots     | serial | next in the bucket, or next free slot | offset | length | last use | is loaded | SHA1 |
 *   sources   | slot | length | bytes | padding to 4 | …
 *
 * As in Redis, the 500 most recently used scripts of EVAL are kept, and those of SCRIPT LOAD until SCRIPT FLUSH.
 *
 * Invariant 1: all changes, and all reads of sources, happen under the lock. `touch` and the statistics need none.
 * Invariant 2: the serial of a slot changes when its script is removed, so a handle never finds another script.
 */
import { createGrowingMemory, GrowingMemory } from '../../../native-free-shm/growing-memory.ts';
import { sparseBytes, wordsOf } from '../../../native-free-shm/shared-bytes.ts';
import { underWordLock } from '../../../native-free-shm/sync/word-lock.ts';

const MAX_EVAL_SCRIPTS = 500;

const LOCK = 0;
/** Index of the most recently assigned serial number, which also serves as the logical clock for LRU eviction. */
const LAST_SERIAL = 1;
const COUNT = 2;
const EVAL_COUNT = 3;
const LIVE_BYTES = 4;
const EVAL_BYTES = 5;
const END = 6;
/** Index of the highest slot number allocated so far. Slots are numbered from 1; 0 means no slot. */
const LAST_SLOT = 7;
const FREE_SLOT = 8;
const EVAL_SLOTS = 16;
const BUCKETS = EVAL_SLOTS + MAX_EVAL_SCRIPTS;
const BUCKET_COUNT = 65_536;
const WORDS = BUCKETS + BUCKET_COUNT;

const SERIAL = 0;
const NEXT = 1;
const OFFSET = 2;
const LENGTH = 3;
const LAST_USE = 4;
const IS_LOADED = 5;
const SHA = 6;
const SHA_WORDS = 5;
const SLOT_WORDS = SHA + SHA_WORDS;

const HEAD_BYTES = 8;
/** There is one slot for this many bytes of capacity. */
const BYTES_PER_SLOT = 512;
/** Compaction is not worthwhile for fewer bytes of removed scripts than this. */
const MIN_DEAD_BYTES = 1024 * 1024;

/** Identifies a stored script for as long as it is stored. */
export interface ScriptHandle {
  readonly slot: number;
  readonly serial: number;
}

export const NOT_STORED: ScriptHandle = { slot: 0, serial: -1 };

export interface AddedScript {
  /** The stored script's handle, or NOT_STORED if there is no space for the script. */
  readonly handle: ScriptHandle;
  /** The number of EVAL scripts that were evicted to free space. */
  readonly evicted: number;
}

export interface ScriptSourcesMemory {
  words: SharedArrayBuffer;
  slots: SharedArrayBuffer;
  sources: SharedArrayBuffer;
}

/** Reserves the shared memory. `capacity` is the number of bytes for sources, a multiple of 512. */
export function createScriptSources(capacity: number): ScriptSourcesMemory {
  return {
    words: sparseBytes(WORDS * 4),
    slots: createGrowingMemory((capacity / BYTES_PER_SLOT + 1) * SLOT_WORDS * 4),
    sources: createGrowingMemory(capacity),
  };
}

function recordBytes(length: number): number {
  return Math.ceil((HEAD_BYTES + length) / 4) * 4;
}

/** Returns a SHA1 as five 32-bit words, or null if the text is not a SHA1 in lower case. */
function wordsOfSha(sha: string): number[] | null {
  if (!/^[0-9a-f]{40}$/.test(sha)) return null;
  return Array.from({ length: SHA_WORDS }, (_, i) => Number.parseInt(sha.slice(i * 8, i * 8 + 8), 16) | 0);
}

/** One thread's view of the store. Its methods take the lock themselves, and need no latch. */
export class ScriptSources {
  private readonly words: Int32Array;
  private readonly slotMemory: GrowingMemory;
  private readonly sourceMemory: GrowingMemory;

  constructor(memory: ScriptSourcesMemory) {
    this.words = wordsOf(memory.words);
    this.slotMemory = new GrowingMemory(memory.slots);
    this.sourceMemory = new GrowingMemory(memory.sources);
  }

  private get slots(): Int32Array {
    return this.slotMemory.i32;
  }

  private get sources(): Buffer {
    return this.sourceMemory.bytes;
  }

  get count(): number {
    return this.words[COUNT];
  }

  /** Bytes of the stored scripts. Removed ones do not count. */
  get bytes(): number {
    return this.words[LIVE_BYTES] + this.words[COUNT] * SLOT_WORDS * 4;
  }

  isStored({ slot, serial }: ScriptHandle): boolean {
    return Atomics.load(this.slots, slot * SLOT_WORDS + SERIAL) === serial;
  }

  /** Marks a script as recently used, which delays its eviction. Returns false if the script is no longer stored. */
  touch(handle: ScriptHandle): boolean {
    if (!this.isStored(handle)) return false;
    const at = handle.slot * SLOT_WORDS + LAST_USE;
    // The LRU clock advances only when a script is added, so threads that repeatedly run the same script rarely write
    // to its slot.
    const now = (this.words[LAST_SERIAL] * 2 + 1) | 0;
    if (this.slots[at] !== now) this.slots[at] = now;
    return true;
  }

  /** Returns the handle of a script, or NOT_STORED if there is no such script. `sha` is in lower case. */
  find(sha: string): ScriptHandle {
    return underWordLock(this.words, LOCK, () => this.handleOf(this.slotOf(wordsOfSha(sha))));
  }

  /** Returns a copy of the source, or undefined if the script is no longer stored. */
  read(handle: ScriptHandle): Buffer | undefined {
    return underWordLock(this.words, LOCK, () => {
      if (!this.isStored(handle)) return undefined;
      const start = this.slots[handle.slot * SLOT_WORDS + OFFSET] + HEAD_BYTES;
      return Buffer.from(this.sources.subarray(start, start + this.slots[handle.slot * SLOT_WORDS + LENGTH]));
    });
  }

  /**
   * Stores a script if it is not already stored. If `isLoaded` is true (SCRIPT LOAD), the script is never evicted.
   * `maxBytes` limits the total size of all scripts of the same kind: an EVAL script evicts other EVAL scripts to fit,
   * whereas a loaded script is rejected.
   */
  add(sha: string, source: Buffer, isLoaded: boolean, maxBytes: number): AddedScript {
    const key = wordsOfSha(sha)!;
    return underWordLock(this.words, LOCK, () => {
      const { words, slots } = this;
      const known = this.slotOf(key);
      if (known !== 0 && (!isLoaded || slots[known * SLOT_WORDS + IS_LOADED] === 1))
        return { handle: this.handleOf(known), evicted: 0 };
      const bytes = recordBytes(source.length);
      const loadedBytes = this.bytes - words[EVAL_BYTES] - words[EVAL_COUNT] * SLOT_WORDS * 4;
      if (bytes + (isLoaded ? loadedBytes : 0) > maxBytes) return { handle: NOT_STORED, evicted: 0 };
      if (known !== 0) {
        this.leaveEvalScripts(known);
        return { handle: this.handleOf(known), evicted: 0 };
      }
      let evicted = 0;
      const isOverLimit = (): boolean => words[EVAL_COUNT] === MAX_EVAL_SCRIPTS || words[EVAL_BYTES] + bytes > maxBytes;
      for (; words[EVAL_COUNT] > 0 && (!this.fits(bytes) || (!isLoaded && isOverLimit())); evicted++) this.evict();
      return { handle: this.fits(bytes) ? this.handleOf(this.insert(key, source, isLoaded)) : NOT_STORED, evicted };
    });
  }

  /** Removes all scripts. */
  flush(): void {
    underWordLock(this.words, LOCK, () => {
      const { words, slots } = this;
      for (let slot = 1; slot <= words[LAST_SLOT]; slot++) {
        Atomics.store(slots, slot * SLOT_WORDS + SERIAL, 0);
        words[bucketOf(slots[slot * SLOT_WORDS + SHA])] = 0;
      }
      words.fill(0, COUNT, EVAL_SLOTS);
    });
  }

  private handleOf(slot: number): ScriptHandle {
    return slot === 0 ? NOT_STORED : { slot, serial: this.slots[slot * SLOT_WORDS + SERIAL] };
  }

  private slotOf(key: readonly number[] | null): number {
    if (key === null) return 0;
    const { slots } = this;
    let slot = this.words[bucketOf(key[0])];
    const isAtKey = (word: number, i: number): boolean => slots[slot * SLOT_WORDS + SHA + i] === word;
    while (slot !== 0 && !key.every(isAtKey)) slot = slots[slot * SLOT_WORDS + NEXT];
    return slot;
  }

  /**
   * Commits enough memory for one more script of `bytes` bytes, assuming that the sources are compacted. Returns false
   * if that fails.
   */
  private fits(bytes: number): boolean {
    const { words } = this;
    return (
      this.slotMemory.reach((words[COUNT] + 2) * SLOT_WORDS * 4) && this.sourceMemory.reach(words[LIVE_BYTES] + bytes)
    );
  }

  private insert(key: readonly number[], source: Buffer, isLoaded: boolean): number {
    const { words } = this;
    const bytes = recordBytes(source.length);
    const deadBytes = words[END] - words[LIVE_BYTES];
    const isSparse = deadBytes > Math.max(words[LIVE_BYTES], MIN_DEAD_BYTES);
    if (isSparse || !this.sourceMemory.reach(words[END] + bytes)) this.compact();
    const { slots, sources } = this;
    const slot = words[FREE_SLOT] === 0 ? ++words[LAST_SLOT] : words[FREE_SLOT];
    const at = slot * SLOT_WORDS;
    if (slot === words[FREE_SLOT]) words[FREE_SLOT] = slots[at + NEXT];
    const offset = words[END];
    sources.writeInt32LE(slot, offset);
    sources.writeInt32LE(source.length, offset + 4);
    source.copy(sources, offset + HEAD_BYTES);
    const serial = (words[LAST_SERIAL] = (words[LAST_SERIAL] % 0x7fff_ffff) + 1);
    slots.set([serial, words[bucketOf(key[0])], offset, source.length, serial * 2, isLoaded ? 1 : 0, ...key], at);
    words[bucketOf(key[0])] = slot;
    words[END] += bytes;
    words[LIVE_BYTES] += bytes;
    words[COUNT]++;
    if (isLoaded) return slot;
    words[EVAL_SLOTS + words[EVAL_COUNT]++] = slot;
    words[EVAL_BYTES] += bytes;
    return slot;
  }

  /** Takes a script out of the list of those that can be evicted. */
  private leaveEvalScripts(slot: number): void {
    const { words, slots } = this;
    const at = words.indexOf(slot, EVAL_SLOTS);
    words.copyWithin(at, at + 1, EVAL_SLOTS + words[EVAL_COUNT]--);
    words[EVAL_BYTES] -= recordBytes(slots[slot * SLOT_WORDS + LENGTH]);
    slots[slot * SLOT_WORDS + IS_LOADED] = 1;
  }

  /** Evicts the least recently used EVAL script. */
  private evict(): void {
    const { words, slots } = this;
    let slot = words[EVAL_SLOTS];
    for (let i = 1; i < words[EVAL_COUNT]; i++) {
      const other = words[EVAL_SLOTS + i];
      // Compare by signed difference, because the LRU clock wraps around.
      if (((slots[other * SLOT_WORDS + LAST_USE] - slots[slot * SLOT_WORDS + LAST_USE]) | 0) < 0) slot = other;
    }
    this.leaveEvalScripts(slot);
    this.unlink(slot);
    const at = slot * SLOT_WORDS;
    Atomics.store(slots, at + SERIAL, 0);
    this.sources.writeInt32LE(0, slots[at + OFFSET]);
    slots[at + NEXT] = words[FREE_SLOT];
    words[FREE_SLOT] = slot;
    words[LIVE_BYTES] -= recordBytes(slots[at + LENGTH]);
    words[COUNT]--;
  }

  private unlink(slot: number): void {
    const { words, slots } = this;
    const bucket = bucketOf(slots[slot * SLOT_WORDS + SHA]);
    const next = slots[slot * SLOT_WORDS + NEXT];
    let before = words[bucket];
    if (before === slot) {
      words[bucket] = next;
      return;
    }
    while (slots[before * SLOT_WORDS + NEXT] !== slot) before = slots[before * SLOT_WORDS + NEXT];
    slots[before * SLOT_WORDS + NEXT] = next;
  }

  /** Compacts the sources, so that the space of removed scripts can be reused. */
  private compact(): void {
    const { words, slots, sources } = this;
    let end = 0;
    for (let offset = 0; offset < words[END];) {
      const slot = sources.readInt32LE(offset);
      const bytes = recordBytes(sources.readInt32LE(offset + 4));
      if (slot !== 0) {
        if (end !== offset) sources.copyWithin(end, offset, offset + bytes);
        slots[slot * SLOT_WORDS + OFFSET] = end;
        end += bytes;
      }
      offset += bytes;
    }
    words[END] = end;
  }
}

function bucketOf(firstWord: number): number {
  return BUCKETS + (firstWord & (BUCKET_COUNT - 1));
}
