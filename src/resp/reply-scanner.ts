/** Finds the ends of replies that arrive in pieces. It does not look again at the elements that it has passed. */
import { BY_TYPE, FOLLOWED_BY } from './reply-end.ts';

const LF = 10;
const MINUS = 45;
const ZERO = 48;

/** Keeps the progress through one incomplete RESP2 or RESP3 reply. It trusts the bytes to be valid. */
export class ReplyScanner {
  /** Bytes of the current reply that are passed, or that a bulk string is known to have. */
  knownBytes = 0;
  private owed = 1;

  /** Returns the end of the reply that begins at `start`, or -1 if it is incomplete; the next call must then be for the same reply. */
  scan(buf: Buffer, start: number, end: number): number {
    let pos = start + this.knownBytes;
    while (this.owed > 0) {
      let lineEnd = pos;
      while (lineEnd < end && buf[lineEnd] !== LF) lineEnd++;
      if (lineEnd >= end) break;
      const follows = buf[pos + 1] === MINUS ? FOLLOWED_BY.nothing : BY_TYPE[buf[pos]];
      let count = 0;
      if (follows !== FOLLOWED_BY.nothing)
        for (let i = pos + 1; i < lineEnd - 1; i++) count = count * 10 + buf[i] - ZERO;
      pos = lineEnd + 1;
      if (follows === FOLLOWED_BY.bytes) pos += Math.max(count, 0) + 2;
      else this.owed += follows === FOLLOWED_BY.replies ? count : 2 * count;
      if (follows !== FOLLOWED_BY.pairsAndReply) this.owed--;
    }
    if (this.owed > 0 || pos > end) {
      this.knownBytes = pos - start;
      return -1;
    }
    this.knownBytes = 0;
    this.owed = 1;
    return pos;
  }
}
