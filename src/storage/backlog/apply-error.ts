/**
 * The error that prevents a replica from applying its master's data, stored in shared memory for all threads. Worker 0
 * writes it (src/features/replication/replica/apply-errors.ts).
 *
 *   Int32 message length (0 if there is no error), lock │ Float64 offset │ message in ASCII
 */
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';

const LENGTH = 0;
const LOCK = 1;
const OFFSET = 1;
const TEXT_START = 16;
const MAX_TEXT_BYTES = 496;
export const APPLY_ERROR_BYTES = TEXT_START + MAX_TEXT_BYTES;

/** One thread's view of the error. `text` and `set` acquire the lock word; the other members are lock-free. */
export class ApplyError {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly bytes: Buffer;

  constructor(memory: SharedArrayBuffer) {
    this.i32 = new Int32Array(memory);
    this.f64 = new Float64Array(memory);
    this.bytes = Buffer.from(memory, TEXT_START, MAX_TEXT_BYTES);
  }

  get exists(): boolean {
    return Atomics.load(this.i32, LENGTH) !== 0;
  }

  /** The error message as one line of printable ASCII, or '' if there is no error. */
  get text(): string {
    lockWord(this.i32, LOCK);
    const text = this.bytes.toString('latin1', 0, this.i32[LENGTH]);
    unlockWord(this.i32, LOCK);
    return text;
  }

  /** The last replication offset that could be applied. */
  get offset(): number {
    return this.f64[OFFSET];
  }

  /**
   * Stores an error message, which must not be empty. The message is truncated and unprintable characters are replaced,
   * because it quotes bytes from the master and appears in INFO.
   */
  set(text: string, offset: number): void {
    const line = text.slice(0, MAX_TEXT_BYTES).replace(/[^ -~]/g, '?');
    lockWord(this.i32, LOCK);
    this.f64[OFFSET] = offset;
    Atomics.store(this.i32, LENGTH, this.bytes.write(line, 'latin1'));
    unlockWord(this.i32, LOCK);
  }

  clear(): void {
    Atomics.store(this.i32, LENGTH, 0);
  }
}
