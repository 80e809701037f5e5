/** A list of stream ids that a command collects. One object is reused by many commands. */
import type { StreamId } from './stream-id.ts';

const WORDS_PER_ID = 4;
const FIRST_CAPACITY = 64;
/** `clear` releases the array if it has grown beyond this many words. */
const KEPT_CAPACITY = 1 << 16;

/** A growing list of stream ids in private memory, stored as four words each. */
export class StreamIdList {
  count = 0;
  private words = new Int32Array(FIRST_CAPACITY);

  clear(): void {
    this.count = 0;
    if (this.words.length > KEPT_CAPACITY) this.words = new Int32Array(FIRST_CAPACITY);
  }

  add(id: StreamId): void {
    const at = this.count++ * WORDS_PER_ID;
    if (at === this.words.length) {
      const longer = new Int32Array(at * 2);
      longer.set(this.words);
      this.words = longer;
    }
    id.store(this.words, at);
  }

  /** Loads id number `i`. */
  load(i: number, id: StreamId): void {
    id.load(this.words, i * WORDS_PER_ID);
  }
}
