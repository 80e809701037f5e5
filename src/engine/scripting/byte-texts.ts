/**
 * Converts between bytes and strings with one character per byte. A call into Node.js costs as much as some dozen bytes
 * in JavaScript.
 */
import { allocate, allocateText } from '../../lua/runtime/limits.ts';

const SHORT_BYTES = 40;
/** Longer strings are copied by a call, shorter ones by a loop. */
const SHORT_CHARACTERS = 14;
/**
 * Node.js keeps strings of about a megabyte and more outside of the heap, where the limit of scripts would not see
 * them.
 */
const MAX_SLICE_BYTES = 1_000_000;
const STRING_HEAD_BYTES = 24;

/** What `toString` and `write` call after they have looked up the encoding. */
interface Latin1Buffer extends Buffer {
  latin1Slice(start: number, end: number): string;
  latin1Write(text: string, start: number, length: number): number;
}

type Read = (bytes: Buffer, start: number) => string;

/** A reader for each length. String.fromCharCode makes the string at once if it gets all characters as arguments. */
const SHORT: readonly Read[] = Array.from({ length: SHORT_BYTES + 1 }, (_, length) => {
  const codes = Array.from({ length }, (_, i) => `bytes[start+${i}]`);
  return new Function('bytes', 'start', `return String.fromCharCode(${codes.join()})`) as Read;
});

/**
 * Returns bytes[start, end) as a string that counts for the running script's memory. Throws "not enough memory" before
 * the string is made.
 */
export function countedTextOf(bytes: Buffer, start: number, end: number): string {
  const length = end - start;
  if (length <= SHORT_BYTES) {
    allocate(STRING_HEAD_BYTES + length);
    return SHORT[length](bytes, start);
  }
  if (length > MAX_SLICE_BYTES) return longTextOf(bytes as Latin1Buffer, start, end);
  allocateText(length);
  return (bytes as Latin1Buffer).latin1Slice(start, end);
}

function longTextOf(bytes: Latin1Buffer, start: number, end: number): string {
  // The slices are garbage at once, and the heap has space for one such copy beyond the limit.
  allocateText(end - start);
  const slices: string[] = [];
  for (let at = start; at < end; at += MAX_SLICE_BYTES)
    slices.push(bytes.latin1Slice(at, Math.min(at + MAX_SLICE_BYTES, end)));
  return slices.join('');
}

/** Writes `text` into `bytes` at `start`, where there must be enough space. */
export function putText(text: string, bytes: Buffer, start: number): void {
  const { length } = text;
  if (length > SHORT_CHARACTERS) (bytes as Latin1Buffer).latin1Write(text, start, length);
  else for (let i = 0; i < length; i++) bytes[start + i] = text.charCodeAt(i);
}
