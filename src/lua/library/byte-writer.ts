/**
 * A string builder for long results. Bytes accumulate in a fixed-size buffer, which is flushed into a string when it is
 * full.
 *
 * All libraries share one writer. This is safe because no Lua code runs while they write, so a string is always
 * finished before the next one starts.
 */
import { constants } from 'node:buffer';
import { allocate, joinedText, spend } from '../runtime/limits.ts';
import { LuaError } from '../runtime/lua-errors.ts';

export const BUFFER_BYTES = 64 * 1024;
/** Above this length, `Buffer.write` copies a string faster than a loop does. */
const SHORT = 32;

export const written = {
  bytes: Buffer.alloc(BUFFER_BYTES),
  /** The number of bytes in the buffer. */
  used: 0,
  /** The output that has already been flushed from the buffer. */
  text: '',
};

/** Starts a new string and discards any previous output. */
export function startText(): void {
  written.used = 0;
  written.text = '';
}

/** Releases the flushed output after an error, because it may be large. */
export function discardText(): void {
  written.text = '';
}

/** Returns what was written since `startText`, as latin1, and charges it to the running script. */
export function finishText(): string {
  const { used, text } = written;
  if (text !== '') {
    emptyBuffer();
    const whole = written.text;
    written.text = '';
    return joinedText(whole);
  }
  spend(used);
  allocate(used);
  return written.bytes.toString('latin1', 0, used);
}

function emptyBuffer(): void {
  const { used } = written;
  if (used === 0) return;
  written.used = 0;
  addText(written.bytes.toString('latin1', 0, used));
}

function addText(text: string): void {
  if (written.text.length + text.length > constants.MAX_STRING_LENGTH) throw new LuaError('not enough memory', 0);
  spend(text.length);
  allocate(text.length);
  written.text += text;
}

/**
 * Ensures that the buffer has space for `bytes` more bytes, flushing it if necessary. Returns the write offset. The
 * caller advances `written.used`.
 */
export function reserve(bytes: number): number {
  if (written.used + bytes > BUFFER_BYTES) emptyBuffer();
  return written.used;
}

/** Appends the low 8 bits of `byte`. */
export function writeByte(byte: number): void {
  const start = reserve(1);
  written.bytes[start] = byte;
  written.used = start + 1;
}

/** Appends a latin1 string of any length. */
export function writeText(text: string): void {
  const { length } = text;
  if (length > BUFFER_BYTES) {
    emptyBuffer();
    addText(text);
    return;
  }
  const start = reserve(length);
  const { bytes } = written;
  if (length > SHORT) bytes.write(text, start, 'latin1');
  else for (let i = 0; i < length; i++) bytes[start + i] = text.charCodeAt(i);
  written.used = start + length;
}
