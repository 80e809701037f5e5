/**
 * Parses inline commands: space-separated arguments on one line, as typed into telnet. Arguments may be quoted as in
 * Redis's sdssplitargs: "…" supports the escapes \n \r \t \b \a, \xHH and \any; '…' supports only \'. A closing quote
 * must be followed by whitespace or the end of the line.
 */

import type { Args } from './args.ts';
import { APOSTROPHE, BACKSLASH, CR, isSpace, LETTER_X, LF, QUOTE, SPACE, TAB } from './ascii.ts';

/**
 * Returns true if this byte terminates an unquoted argument. \v and \f do not; they are only skipped before an
 * argument.
 */
function endsWord(byte: number): boolean {
  return byte === SPACE || byte === TAB || byte === CR || byte === LF;
}

/**
 * Splits the line buf[start, end) into arguments and stores them in `args`. Returns false if a quote is not closed
 * correctly. The arguments are ranges of `buf` if the line contains no quotes, and otherwise of a new buffer.
 */
export function splitInline(buf: Buffer, start: number, end: number, args: Args): boolean {
  args.frameStart = args.frameEnd = -1;
  args.count = 0;
  for (let i = start; i < end; i++) {
    if (buf[i] === QUOTE || buf[i] === APOSTROPHE) return new QuotedLine(buf, start, end, args).split();
  }
  args.buf = buf;
  let pos = start;
  for (;;) {
    while (pos < end && isSpace(buf[pos])) pos++;
    if (pos === end) return true;
    const from = pos;
    while (pos < end && !endsWord(buf[pos])) pos++;
    addRange(args, from, pos);
  }
}

function addRange(args: Args, start: number, end: number): void {
  const i = args.count++;
  if (i === args.starts.length) args.grow(i + 1);
  args.starts[i] = start;
  args.ends[i] = end;
}

/** Parser for a line that contains quotes. It decodes the arguments into a new buffer. */
class QuotedLine {
  private readonly buf: Buffer;
  private pos: number;
  private readonly end: number;
  private readonly args: Args;
  private readonly out: Buffer;
  private written = 0;

  constructor(buf: Buffer, start: number, end: number, args: Args) {
    this.buf = buf;
    this.pos = start;
    this.end = end;
    this.args = args;
    this.out = Buffer.allocUnsafe(end - start);
    args.buf = this.out;
  }

  split(): boolean {
    for (;;) {
      while (this.pos < this.end && isSpace(this.buf[this.pos])) this.pos++;
      if (this.pos === this.end) return true;
      const from = this.written;
      if (!this.word()) return false;
      addRange(this.args, from, this.written);
    }
  }

  /**
   * Reads one argument. A quote may open in the middle of an argument, but the argument must end at the closing quote.
   */
  private word(): boolean {
    while (this.pos < this.end) {
      const byte = this.buf[this.pos];
      if (endsWord(byte)) return true;
      this.pos++;
      if (byte === QUOTE) return this.doubleQuoted();
      if (byte === APOSTROPHE) return this.singleQuoted();
      this.out[this.written++] = byte;
    }
    return true;
  }

  private doubleQuoted(): boolean {
    while (this.pos < this.end) {
      const byte = this.buf[this.pos++];
      if (byte === QUOTE) return this.atBlank();
      if (byte === BACKSLASH && this.pos < this.end) this.out[this.written++] = this.escaped();
      else this.out[this.written++] = byte;
    }
    return false;
  }

  private singleQuoted(): boolean {
    while (this.pos < this.end) {
      let byte = this.buf[this.pos++];
      if (byte === APOSTROPHE) return this.atBlank();
      if (byte === BACKSLASH && this.pos < this.end && this.buf[this.pos] === APOSTROPHE) byte = this.buf[this.pos++];
      this.out[this.written++] = byte;
    }
    return false;
  }

  private atBlank(): boolean {
    return this.pos === this.end || isSpace(this.buf[this.pos]);
  }

  /** Decodes the escape after a backslash. */
  private escaped(): number {
    const byte = this.buf[this.pos++];
    if (byte === LETTER_X && this.pos + 2 <= this.end) {
      const high = hexDigit(this.buf[this.pos]);
      const low = hexDigit(this.buf[this.pos + 1]);
      if (high >= 0 && low >= 0) {
        this.pos += 2;
        return high * 16 + low;
      }
    }
    switch (byte) {
      case 110: // n
        return LF;
      case 114: // r
        return CR;
      case 116: // t
        return TAB;
      case 98: // b
        return 8;
      case 97: // a
        return 7;
      default:
        return byte;
    }
  }
}

/** Returns the value of a hexadecimal digit, or -1. */
function hexDigit(byte: number): number {
  if (byte >= 48 && byte <= 57) return byte - 48;
  const lower = byte | 32;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}
