/**
 * Counts RESP2 replies in a byte stream. Unlike the decoders in src/resp, it does not store them, which keeps the load
 * generator cheap.
 */
import { CR, DOLLAR, LF, MINUS, STAR, ZERO } from '../../resp/ascii.ts';

const UNUSUAL = -1;

/**
 * Fast path: returns the end offset of the simple string, integer or bulk string at bytes[start]. Returns UNUSUAL for
 * an array, an error, or an incomplete element.
 */
function partEnd(bytes: Uint8Array, start: number, end: number): number {
  const type = bytes[start];
  if (type === STAR || type === MINUS) return UNUSUAL;
  let pos = start + 1;
  let length = 0;
  for (; pos < end && bytes[pos] !== CR; pos++) length = (length * 10 + bytes[pos] - ZERO) | 0;
  pos += type === DOLLAR && bytes[start + 1] !== MINUS ? length + 4 : 2;
  return pos <= end ? pos : UNUSUAL;
}

/** The reply counter of one connection. The input may be split at any byte, and is not validated. */
export class ReplyCounter {
  /** The first error reply, or ''. */
  error = '';
  private errorSoFar = '';
  /** The first byte of the line that is being read, or 0 between lines. */
  private type = 0;
  /** The length parsed from the current line so far; negative for nil. */
  private length = 0;
  /** The number of bytes of the current bulk string that remain to be skipped. */
  private skipped = 0;
  /** The number of elements still needed to complete the current reply. */
  private owed = 1;

  /** Returns how many replies end in bytes[0, end). */
  count(bytes: Uint8Array, end: number): number {
    let replies = 0;
    for (let pos = 0; pos < end;) {
      if (this.skipped > 0) {
        const step = Math.min(this.skipped, end - pos);
        pos += step;
        this.skipped -= step;
        if (this.skipped > 0) break;
      } else {
        const next = this.type === 0 ? partEnd(bytes, pos, end) : UNUSUAL;
        if (next !== UNUSUAL) pos = next;
        else if (!this.endsPart(bytes[pos++])) continue;
      }
      if (--this.owed > 0) continue;
      this.owed = 1;
      replies++;
    }
    return replies;
  }

  private endsPart(byte: number): boolean {
    const { type, length } = this;
    if (type === 0) this.type = byte;
    else if (byte === LF) {
      this.type = this.length = 0;
      if (type === DOLLAR && length >= 0) this.skipped = length + 2;
      else if (type === STAR && length > 0) this.owed += length;
      else if (type === MINUS) this.error ||= this.errorSoFar;
      return this.skipped === 0;
    } else if (byte === CR) return false;
    else if (type === DOLLAR || type === STAR) this.length = byte === MINUS ? -1 : length * 10 + byte - ZERO;
    else if (type === MINUS) this.errorSoFar += String.fromCharCode(byte);
    return false;
  }
}
