/**
 * The reason why a replica cannot apply its master's data, as all threads see it. Worker 0 writes it
 * (src/features/replication/replica/apply-errors.ts).
 *
 *   Int32 length of the text, 0 without an error │ Float64 offset │ text in ASCII
 */
import { lockWord, unlockWord } from '../../../native-free-shm/sync/word-lock.ts';

const LENGTH = 0;
const LOCK = 1;
const OFFSET = 1;
const TEXT_START = 16;
const MAX_TEXT_BYTES = 496;
export const APPLY_ERROR_BYTES = TEXT_START + MAX_TEXT_BYTES;

/** One thread's view of the error. `text` and `set` take a lock word; the others need none. */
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

  /** One line of printable ASCII, or '' without an error. */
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
   * Stores a text that is not empty. It is cut and made printable, because it quotes the master's bytes and INFO shows
   * it.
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
