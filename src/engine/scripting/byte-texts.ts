/**
 * Converts between bytes and latin1 strings. Short strings are converted in JavaScript, because a call into Node.js's
 * native code costs as much as converting a few dozen bytes.
 */
import { runInThisContext } from 'node:vm';
import { allocate, allocateText } from '../../lua/runtime/limits.ts';

const SHORT_BYTES = 40;
/** Strings longer than this are written with a native call, and shorter strings with a JavaScript loop. */
const SHORT_CHARACTERS = 14;
/**
 * The largest slice decoded at once. Node.js stores strings of about a megabyte or more outside the heap, where they
 * would escape the script memory limit.
 */
const MAX_SLICE_BYTES = 1_000_000;
const STRING_HEAD_BYTES = 24;

/**
 * The internal Buffer methods that `toString` and `write` dispatch to. Calling them directly skips the encoding lookup.
 */
interface Latin1Buffer extends Buffer {
  latin1Slice(start: number, end: number): string;
  latin1Write(text: string, start: number, length: number): number;
}

type Read = (bytes: Buffer, start: number) => string;

/**
 * A generated decoder for each length up to SHORT_BYTES. Passing all characters to String.fromCharCode as arguments
 * creates the string in one step. Like scripts, the decoders are compiled with `node:vm`, because `new Function` throws
 * under --disallow-code-generation-from-strings.
 */
const SHORT: readonly Read[] = Array.from({ length: SHORT_BYTES + 1 }, (_, length) => {
  const codes = Array.from({ length }, (_, i) => `bytes[start+${i}]`);
  return runInThisContext(`(bytes, start) => String.fromCharCode(${codes.join()})`) as Read;
});

/**
 * Returns bytes[start, end) as a string, charged to the running script's memory. Throws "not enough memory" before
 * creating the string if it would exceed the limit.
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
  // Charge only the joined string. The slices become garbage immediately, and the heap has enough headroom above the
  // limit for one such copy.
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
