/**
 * The arguments of one command: ranges of bytes in a buffer.
 *
 *   buf   … *3\r\n $3\r\n SET \r\n $1\r\n k \r\n $1\r\n v \r\n …
 *            ^frameStart  ^starts[0] ^ends[0]                ^frameEnd
 *
 * Each thread has one such object and fills it again for every command. Code that needs the arguments longer calls
 * `copyOwned()`.
 *
 * Invariant 1: only the first `count` elements of `starts` and `ends` are valid.
 * Invariant 2: frameStart >= 0 only if buf[frameStart, frameEnd) is exactly this command as a canonical RESP multibulk
 *              frame, which may be copied verbatim (journal, replicas). Inline commands, frames with line ends other
 *              than CR LF, and renamed commands (rename-command) have -1.
 */
import { copyOf, LONG_BUFFER_BYTES } from '../../native-free-shm/bytes.ts';
import { newArray, newPooledBuffer } from '../../native-free-shm/system-room.ts';
import { keptBytes } from './lasting-buffers.ts';

const FIRST_CAPACITY = 64;
const KEPT_CAPACITY = 64 * 1024;
const NO_BYTES = Buffer.alloc(0);

/**
 * The longest argument that becomes a string; every key fits. V8 has no strings of 512 MiB, and far shorter ones can
 * exhaust a thread's heap when they are joined or changed, which no `catch` survives.
 */
export const MAX_TEXT_BYTES = 16 * 1024 * 1024;

/** Thrown if an argument that must be a name, an option or a number is longer than MAX_TEXT_BYTES. */
export class ArgumentTooLongError extends RangeError {
  constructor() {
    super(`argument is too long: only values can have more than ${MAX_TEXT_BYTES} bytes`);
  }
}

/** A parsed command: argument i is buf[starts[i], ends[i]), and argument 0 is the command's name. */
export class Args {
  buf: Buffer = NO_BYTES;
  count = 0;
  starts: Int32Array;
  ends: Int32Array;
  frameStart = -1;
  frameEnd = -1;
  /** The argument whose hash and shard have been computed, or 0 if there is none yet. */
  located = 0;
  keyHash = 0;
  keyShard = 0;
  /**
   * The slot of that argument. It is valid only where keys are split by slot, and only for a command that has just
   * arrived.
   */
  keySlot = 0;

  /** `capacity` is the number of arguments that fit without growing. */
  constructor(capacity: number = FIRST_CAPACITY) {
    this.starts = newArray(Int32Array, capacity);
    this.ends = newArray(Int32Array, capacity);
  }

  /** Grows the capacity to `count` arguments, at least doubling. Keeps the existing ones. */
  grow(count: number): void {
    if (count <= this.starts.length) return;
    const capacity = Math.max(count, this.starts.length * 2, FIRST_CAPACITY);
    const starts = newArray(Int32Array, capacity);
    const ends = newArray(Int32Array, capacity);
    starts.set(this.starts);
    ends.set(this.ends);
    this.starts = starts;
    this.ends = ends;
  }

  /** Releases the memory that a huge command needed, when a smaller one follows. */
  shrink(count: number): void {
    if (this.starts.length <= KEPT_CAPACITY || count > KEPT_CAPACITY) return;
    this.starts = new Int32Array(KEPT_CAPACITY);
    this.ends = new Int32Array(KEPT_CAPACITY);
  }

  /** Forgets a command that has ended if it lies in a long buffer, so that the buffer can be collected. */
  dropLongBuffer(): void {
    if (this.buf.length <= LONG_BUFFER_BYTES) return;
    this.buf = NO_BYTES;
    this.count = 0;
    this.frameStart = -1;
  }

  /** Returns the length of argument i in bytes. */
  length(i: number): number {
    return this.ends[i] - this.starts[i];
  }

  /**
   * Returns argument i as a latin1 string, one character per byte. Not for hot paths. Throws ArgumentTooLongError
   * beyond MAX_TEXT_BYTES.
   */
  text(i: number): string {
    if (this.length(i) > MAX_TEXT_BYTES) throw new ArgumentTooLongError();
    return this.buf.toString('latin1', this.starts[i], this.ends[i]);
  }

  /** Works like `text`, but cuts a long argument after `maxBytes`. It suits logs, and look-ups that must not throw. */
  textPrefix(i: number, maxBytes: number = MAX_TEXT_BYTES): string {
    return this.buf.toString('latin1', this.starts[i], Math.min(this.ends[i], this.starts[i] + maxBytes));
  }

  /**
   * Compares argument i with a word in lower case. The case of ASCII letters in the argument does not matter. A zero
   * byte ends the argument, as it does for Redis, which accepts such options and passes them on to its replicas.
   */
  equalsIgnoreCase(i: number, lowerAscii: string): boolean {
    const start = this.starts[i];
    const length = lowerAscii.length;
    const buf = this.buf;
    const extra = this.ends[i] - start - length;
    if (extra < 0 || (extra > 0 && buf[start + length] !== 0)) return false;
    for (let k = 0; k < length; k++) {
      let byte = buf[start + k];
      if (byte >= 65 && byte <= 90) byte |= 32;
      if (byte !== lowerAscii.charCodeAt(k)) return false;
    }
    return true;
  }

  /** Returns true if argument i has exactly these bytes. */
  equals(i: number, bytes: Uint8Array): boolean {
    const start = this.starts[i];
    const length = bytes.length;
    if (this.ends[i] - start !== length) return false;
    const buf = this.buf;
    for (let k = 0; k < length; k++) if (buf[start + k] !== bytes[k]) return false;
    return true;
  }

  /** Returns a copy of the bytes of argument i. */
  bytes(i: number): Buffer {
    return copyOf(this.buf, this.starts[i], this.ends[i]);
  }

  /** Returns the arguments from `first` on, as a command of their own in the same buffer. */
  from(first: number): Args {
    const rest = new Args(this.count);
    rest.buf = this.buf;
    rest.count = this.count - first;
    for (let i = 0; i < rest.count; i++) {
      rest.starts[i] = this.starts[first + i];
      rest.ends[i] = this.ends[first + i];
    }
    return rest;
  }

  /**
   * Returns arguments that stay valid, for a command that waits or goes to another thread
   * (rule "waiting clients own their input"). A huge frame stays in its buffer (lasting-buffers.ts), so the bytes must
   * not be changed or transferred.
   */
  copyOwned(): Args {
    const own = new Args(Math.max(this.count, 1));
    const count = this.count;
    own.count = count;
    if (count === 0) return own;
    const framed = this.frameStart >= 0;
    const base = framed ? this.frameStart : this.starts[0];
    const end = framed ? this.frameEnd : this.ends[count - 1];
    own.buf = keptBytes(this.buf, base, end);
    for (let i = 0; i < count; i++) {
      own.starts[i] = this.starts[i] - base;
      own.ends[i] = this.ends[i] - base;
    }
    own.frameStart = framed ? 0 : -1;
    own.frameEnd = framed ? end - base : -1;
    return own;
  }

  /** Returns a copy in which argument i has another text (latin1). */
  replaced(i: number, text: string): Args {
    return this.rewritten((k) => (k === i ? text : null));
  }

  /**
   * Returns a copy with the texts (latin1) that `textOf` returns; null keeps the argument. It is asked twice, so that
   * nothing is kept per argument.
   */
  rewritten(textOf: (i: number) => string | null): Args {
    const copy = new Args(this.count);
    copy.count = this.count;
    let bytes = 0;
    for (let i = 0; i < this.count; i++) {
      copy.starts[i] = bytes;
      copy.ends[i] = bytes += textOf(i)?.length ?? this.length(i);
    }
    copy.buf = newPooledBuffer(bytes);
    for (let i = 0; i < this.count; i++) {
      const text = textOf(i);
      if (text === null) this.buf.copy(copy.buf, copy.starts[i], this.starts[i], this.ends[i]);
      else copy.buf.write(text, copy.starts[i], 'latin1');
    }
    return copy;
  }

  /** Makes arguments from texts (latin1). */
  static of(...texts: string[]): Args {
    return Args.ofList(texts);
  }

  /** Works like `of`, for more texts than a call can take. */
  static ofList(texts: readonly string[]): Args {
    const args = new Args(Math.max(texts.length, 1));
    args.buf = Buffer.from(texts.join(''), 'latin1');
    args.count = texts.length;
    let at = 0;
    for (let i = 0; i < texts.length; i++) {
      args.starts[i] = at;
      at += texts[i].length;
      args.ends[i] = at;
    }
    return args;
  }
}
