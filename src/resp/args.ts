/**
 * The arguments of one command, as byte ranges in a buffer.
 *
 *   buf   … *3\r\n $3\r\n SET \r\n $1\r\n k \r\n $1\r\n v \r\n …
 *            ^frameStart  ^starts[0] ^ends[0]                ^frameEnd
 *
 * Each thread has one Args object, which it reuses for every command. Code that needs the arguments after the command
 * returns must call `copyOwned()`.
 *
 * Invariant 1: only the first `count` elements of `starts` and `ends` are valid.
 * Invariant 2: frameStart >= 0 only if buf[frameStart, frameEnd) is exactly this command as a canonical RESP multibulk
 *              frame, which may be copied verbatim (journal, replicas). It is -1 for inline commands, frames with line
 *              ends other than CR LF, and renamed commands (rename-command).
 */

import { newArray, newPooledBuffer, requireMemory } from '../../native-free-shm/available-memory.ts';
import { copyOf, LONG_BUFFER_BYTES } from '../../native-free-shm/bytes.ts';
import { keptBytes } from './lasting-buffers.ts';

export const FIRST_CAPACITY = 64;
const KEPT_CAPACITY = 64 * 1024;
const NO_BYTES = Buffer.alloc(0);

/**
 * The maximum length of an argument that is converted to a string; every key is within it. V8 cannot create strings of
 * 512 MiB, and concatenating or transforming much shorter strings can exhaust a thread's heap, which cannot be caught.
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
  /** The index of the key argument for which `keyHash` and `keyShard` have been computed, or 0 if there is none yet. */
  located = 0;
  keyHash = 0;
  keyShard = 0;
  /**
   * The hash slot of argument `located`. Valid only if keys are sharded by slot, and only for a command that has just
   * been received.
   */
  keySlot = 0;
  /** For a multi-key command of a pipeline batch: the position at which ShardRouter has saved its route. */
  savedRoute = 0;

  /** `capacity` is the number of arguments that fit without growing. */
  constructor(capacity: number = FIRST_CAPACITY) {
    if (capacity > FIRST_CAPACITY) requireMemory(2 * capacity * Int32Array.BYTES_PER_ELEMENT);
    this.starts = new Int32Array(capacity);
    this.ends = new Int32Array(capacity);
  }

  /**
   * Grows the capacity to at least `count` arguments and at least twice its current value. Existing arguments are
   * preserved.
   */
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

  /**
   * Shrinks the offset arrays after a command with very many arguments, if the next command has only `count`. Discards
   * their contents.
   */
  shrink(count: number): void {
    if (this.starts.length <= KEPT_CAPACITY || count > KEPT_CAPACITY) return;
    this.starts = new Int32Array(KEPT_CAPACITY);
    this.ends = new Int32Array(KEPT_CAPACITY);
  }

  /** Drops the reference to a finished command's buffer if it is large, so that the buffer can be garbage collected. */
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

  /**
   * Like `text`, but truncates the argument to `maxBytes` instead of throwing. Use it for logs and for lookups that
   * must not throw.
   */
  textPrefix(i: number, maxBytes: number = MAX_TEXT_BYTES): string {
    return this.buf.toString('latin1', this.starts[i], Math.min(this.ends[i], this.starts[i] + maxBytes));
  }

  /**
   * Compares argument i with a lower-case ASCII keyword, ignoring case. A NUL byte terminates the argument, as in
   * Redis, which accepts such options and propagates them to its replicas.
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
   * Returns a copy that stays valid after the read buffer is reused, for a command that waits or moves to another
   * thread (rule "waiting clients own their input"). A very large frame shares its write-once buffer instead
   * (lasting-buffers.ts), so the bytes must not be modified or transferred.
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

  /** Returns a copy in which argument i is replaced by the latin1 string `text`. */
  replaced(i: number, text: string): Args {
    return this.rewritten((k) => (k === i ? text : null));
  }

  /**
   * Returns a copy in which each argument is replaced by the latin1 string that `textOf` returns, or kept if it returns
   * null. `textOf` is called twice per argument, so that its results need not be stored.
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

  /** Creates an Args from latin1 strings. */
  static of(...texts: string[]): Args {
    return Args.ofList(texts);
  }

  /** Like `of`, but takes an array, which may be longer than the argument limit of a JavaScript call. */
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
