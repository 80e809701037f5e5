/**
 * The dictionaries of string compression, in memory that all threads share. Each occupies a *slot*:
 *
 *   free ─► candidate ─► active ─► retired ─► free
 *           is filled    compresses   is only read; its values are compressed again
 *
 * Invariant 1: the bytes of a slot change only while it is a candidate, or when it is freed. Only the holder of the
 *              lock accesses the bytes of a candidate.
 * Invariant 2: a slot is freed only after each shard, under its latch, has been seen without a value that needs the
 *              slot and without a snapshot (background-conversion.ts). So readers take no lock.
 * Invariant 3: nobody waits for the lock.
 */
import { createGrowingMemory, GrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import { INDEXED_DICTIONARY_BYTES, Lz77Dictionary } from './lz77.ts';

/** Slots are numbered from 1, because 0 means no dictionary. */
export const MAX_SLOT = 127;
export const STATE = { free: 0, candidate: 1, active: 2, retired: 3 } as const;

/** The words of a slot. Those from `lane` on are for candidates (dictionary-trainer.ts). */
export const SLOT = {
  state: 0,
  /** Identifies this use of the slot. A newer dictionary has a higher number, by signed difference. */
  serial: 1,
  /** A slot of an earlier generation counts as retired. */
  generation: 2,
  /** The id of the ScopeRules, and the scope whose values the dictionary has sampled. */
  rules: 3,
  scope: 4,
  lane: 5,
  /** The number of candidates of this lane that have failed in a row. */
  failures: 6,
  /** The bytes of samples, and how many more dissimilar samples are refused. */
  filled: 7,
  patience: 8,
  /** The trial: samples skipped in a row, samples tried, and their compressed bytes without and with the candidate. */
  skipped: 9,
  tried: 10,
  bytesBefore: 11,
  bytesAfter: 12,
} as const;
const SLOT_WORDS = 16;

// The words of the store take the place of slot 0.
const LOCK = 0;
const VERSION = 1;
const GENERATION = 2;
const LAST_SERIAL = 3;
const LAST_FRAME_AT = 16;

const FILTER_BITS = 19;
const SEED_FILTER_BITS = 17;
const SEED_FILTER_AT = INDEXED_DICTIONARY_BYTES + 2 ** FILTER_BITS / 8;
export const SLOT_BYTES = SEED_FILTER_AT + 2 ** SEED_FILTER_BITS / 8;

export interface DictionaryMemory {
  control: SharedArrayBuffer;
  slots: SharedArrayBuffer;
}

/** Reserves address space for all slots. None uses memory before compression is turned on. */
export function createDictionaryMemory(): DictionaryMemory {
  return {
    control: new SharedArrayBuffer((MAX_SLOT + 1) * SLOT_WORDS * 4),
    slots: createGrowingMemory(MAX_SLOT * SLOT_BYTES),
  };
}

/** Returns a multiplicative hash of the eight bytes at `at`. Use its high bits. */
export function filterHash(view: DataView, at: number): number {
  return Math.imul(Math.imul(view.getInt32(at, true), 0x9e3779b1 | 0) ^ view.getInt32(at + 4, true), 0x85ebca6b | 0);
}

/** A set of `filterHash` values with one bit each, so it has false positives. */
export class HashFilter {
  private readonly words: Int32Array;
  private readonly shift: number;

  constructor(memory: ArrayBufferLike, at: number, bits: number) {
    this.words = new Int32Array(memory, at, 2 ** bits / 32);
    this.shift = 32 - bits;
  }

  add(hash: number): void {
    const bit = hash >>> this.shift;
    this.words[bit >> 5] |= 1 << bit;
  }

  /** Returns how many of the hashes the filter contains. */
  count(hashes: Int32Array): number {
    const { words, shift } = this;
    let found = 0;
    for (let i = 0; i < hashes.length; i++) {
      const bit = hashes[i] >>> shift;
      found += (words[bit >> 5] >>> bit) & 1;
    }
    return found;
  }
}

/** One thread's views of the bytes of a slot. */
export class Slot extends Lz77Dictionary {
  readonly number: number;
  /** The 8-byte strings of the whole dictionary, and those of the values that define its kind. */
  readonly filter: HashFilter;
  readonly seedFilter: HashFilter;
  private readonly all: Int32Array;

  constructor(number: number, memory: ArrayBufferLike, at: number) {
    super(memory, at);
    this.number = number;
    this.filter = new HashFilter(memory, at + INDEXED_DICTIONARY_BYTES, FILTER_BITS);
    this.seedFilter = new HashFilter(memory, at + SEED_FILTER_AT, SEED_FILTER_BITS);
    this.all = new Int32Array(memory, at, SLOT_BYTES / 4);
  }

  erase(): void {
    this.all.fill(0);
  }
}

/** One thread's access to the slots. Methods that change a slot need the lock. */
export class DictionaryStore {
  private readonly words: Int32Array;
  private readonly lastFrame: BigInt64Array;
  private readonly memory: GrowingMemory;
  private readonly slots: (Slot | undefined)[] = new Array(MAX_SLOT + 1);

  constructor({ control, slots }: DictionaryMemory) {
    this.words = new Int32Array(control);
    this.lastFrame = new BigInt64Array(control, LAST_FRAME_AT, 1);
    this.memory = new GrowingMemory(slots);
  }

  /** Changes whenever the state of a slot changes, and at the same instant as the generation. */
  get version(): number {
    return (Atomics.load(this.words, VERSION) + this.generation) | 0;
  }

  get generation(): number {
    return Atomics.load(this.words, GENERATION);
  }

  /** Returns a number that no thread has received before. */
  newFrameSerial(): number {
    return Number(Atomics.add(this.lastFrame, 0, 1n)) + 1;
  }

  tryLock(): boolean {
    return Atomics.compareExchange(this.words, LOCK, 0, 1) === 0;
  }

  unlock(): void {
    Atomics.store(this.words, LOCK, 0);
  }

  /** Returns the views of a slot that is not free. */
  slot(number: number): Slot {
    return this.slots[number] ?? this.open(number);
  }

  private open(number: number): Slot {
    const { buffer, byteOffset } = this.memory.bytes;
    return (this.slots[number] = new Slot(number, buffer, byteOffset + (number - 1) * SLOT_BYTES));
  }

  get(number: number, word: number): number {
    return Atomics.load(this.words, number * SLOT_WORDS + word);
  }

  set(number: number, word: number, value: number): void {
    Atomics.store(this.words, number * SLOT_WORDS + word, value);
    if (word === SLOT.state) Atomics.add(this.words, VERSION, 1);
  }

  /** Adds to a word of a slot, and returns the sum. */
  add(number: number, word: number, value: number): number {
    return Atomics.add(this.words, number * SLOT_WORDS + word, value) + value;
  }

  stateOf(number: number): number {
    const state = this.get(number, SLOT.state);
    return state === STATE.free || this.get(number, SLOT.generation) === this.generation ? state : STATE.retired;
  }

  /** Returns the numbers of the slots in one of these states, the newest dictionary first. */
  list(...states: number[]): number[] {
    const found: number[] = [];
    for (let number = 1; number <= MAX_SLOT; number++) if (states.includes(this.stateOf(number))) found.push(number);
    return found.sort((a, b) => (this.get(b, SLOT.serial) - this.get(a, SLOT.serial)) | 0);
  }

  /** Makes a free slot an empty candidate. Returns its number, or 0 if there is no slot or no memory. */
  allocate(rules: number, scope: number, lane: number): number {
    let number = 1;
    while (number <= MAX_SLOT && this.stateOf(number) !== STATE.free) number++;
    if (number > MAX_SLOT || !this.memory.reach(number * SLOT_BYTES)) return 0;
    this.words.fill(0, number * SLOT_WORDS, (number + 1) * SLOT_WORDS);
    this.set(number, SLOT.generation, this.generation);
    this.set(number, SLOT.rules, rules);
    this.set(number, SLOT.scope, scope);
    this.set(number, SLOT.lane, lane);
    this.publish(number, STATE.candidate);
    return number;
  }

  /** Gives a slot a new serial number and state. */
  publish(number: number, state: number): void {
    this.set(number, SLOT.serial, Atomics.add(this.words, LAST_SERIAL, 1) + 1);
    this.set(number, SLOT.state, state);
  }

  /** Retires all slots. It needs no lock. */
  retireAll(): void {
    Atomics.add(this.words, GENERATION, 1);
  }

  /** Erases a retired slot, and frees it. See invariant 2. */
  free(number: number): void {
    this.slot(number).erase();
    this.set(number, SLOT.state, STATE.free);
  }
}
