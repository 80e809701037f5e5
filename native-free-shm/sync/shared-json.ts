/**
 * A rarely modified value that all threads read, stored as JSON in shared memory. Each thread parses it once per
 * change.
 *
 *   Int32   [0] lock    [1] version, 0: no value yet    [2] length of the JSON in bytes
 *   bytes   the value as JSON, from byte TEXT_AT on
 */
import { GrowingMemory } from '../growing-memory.ts';
import { underWordLock } from './word-lock.ts';

const LOCK = 0;
const VERSION = 1;
const LENGTH = 2;
const TEXT_AT = 64;

/** Converts a value to and from the form in which it is stored. */
export interface JsonCodec<T, Stored = unknown> {
  encode(value: T): Stored;
  decode(stored: Stored): T;
}

/** One thread's access to a value that is stored as JSON in shared memory. Any thread may read and write it. */
export class SharedJson<T> {
  private readonly words: Int32Array;
  private readonly memory: GrowingMemory;
  private readonly codec: JsonCodec<T> | undefined;
  private value: T | null = null;
  private parsedVersion = 0;

  /** `memory` comes from createGrowingMemory. */
  constructor(memory: SharedArrayBuffer, codec?: JsonCodec<T>) {
    this.codec = codec;
    this.memory = new GrowingMemory(memory);
    this.words = this.memory.i32.subarray(0, TEXT_AT / 4);
  }

  /** A counter that each `write` increments. */
  get version(): number {
    return Atomics.load(this.words, VERSION);
  }

  /** Stores the value for all threads. Returns false, and keeps the old value, if there is not enough memory. */
  write(value: T): boolean {
    const text = Buffer.from(JSON.stringify(this.codec ? this.codec.encode(value) : value));
    if (!this.memory.reach(TEXT_AT + text.length)) return false;
    underWordLock(this.words, LOCK, () => {
      text.copy(this.memory.bytes, TEXT_AT);
      this.words[LENGTH] = text.length;
      Atomics.add(this.words, VERSION, 1);
    });
    return true;
  }

  /** Returns the value, or null before the first `write`. The caller must not change the value. */
  read(): T | null {
    if (this.version !== this.parsedVersion) this.parse();
    return this.value;
  }

  private parse(): void {
    const text = underWordLock(this.words, LOCK, () => {
      this.parsedVersion = this.version;
      return this.memory.bytes.toString('utf8', TEXT_AT, TEXT_AT + this.words[LENGTH]);
    });
    const stored: unknown = JSON.parse(text);
    this.value = this.codec ? this.codec.decode(stored) : (stored as T);
  }
}
