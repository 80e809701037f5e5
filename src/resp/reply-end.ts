/** Finds the end of a reply in its bytes, for RESP2 and RESP3, without decoding it. */
import { LF, MINUS, ZERO } from './ascii.ts';

/** What follows the first line of a reply of this type. */
const FOLLOWED_BY = { nothing: 0, bytes: 1, replies: 2, pairs: 3, pairsAndReply: 4 } as const;
const BY_TYPE = new Uint8Array(256);
for (const type of '$=!') BY_TYPE[type.charCodeAt(0)] = FOLLOWED_BY.bytes;
for (const type of '*~>') BY_TYPE[type.charCodeAt(0)] = FOLLOWED_BY.replies;
BY_TYPE['%'.charCodeAt(0)] = FOLLOWED_BY.pairs;
BY_TYPE['|'.charCodeAt(0)] = FOLLOWED_BY.pairsAndReply;

/**
 * Finds the ends of replies that arrive in chunks, without scanning any complete element twice. The input must be valid
 * RESP; it is not checked.
 */
export class ReplyScanner {
  /**
   * The known minimum length of the current incomplete reply: the bytes already scanned, plus the declared payload of a
   * bulk string in progress.
   */
  knownBytes = 0;
  private remainingElements = 1;

  /**
   * Returns the end of the reply that begins at `start`, or -1 if it is incomplete; the next call must then be for the
   * same reply.
   */
  scan(buf: Buffer, start: number, end: number): number {
    let pos = start + this.knownBytes;
    while (this.remainingElements > 0) {
      let lineEnd = pos;
      while (lineEnd < end && buf[lineEnd] !== LF) lineEnd++;
      if (lineEnd >= end) break;
      const follows = buf[pos + 1] === MINUS ? FOLLOWED_BY.nothing : BY_TYPE[buf[pos]];
      let count = 0;
      if (follows !== FOLLOWED_BY.nothing)
        for (let i = pos + 1; i < lineEnd - 1; i++) count = count * 10 + buf[i] - ZERO;
      pos = lineEnd + 1;
      if (follows === FOLLOWED_BY.bytes) pos += Math.max(count, 0) + 2;
      else this.remainingElements += follows === FOLLOWED_BY.replies ? count : 2 * count;
      if (follows !== FOLLOWED_BY.pairsAndReply) this.remainingElements--;
    }
    if (this.remainingElements > 0 || pos > end) {
      this.knownBytes = pos - start;
      return -1;
    }
    this.knownBytes = 0;
    this.remainingElements = 1;
    return pos;
  }
}

/** Returns the offset after the reply that starts at `start` of `buf`. Throws if the reply is incomplete. */
export function replyEnd(buf: Buffer, start: number): number {
  const end = new ReplyScanner().scan(buf, start, buf.length);
  if (end < 0) throw new Error('a reply is incomplete');
  return end;
}

const FIRST_LINE = /(?:[+-][^\r\n]*|[:(]-?\d+|,[\w.+-]+|#[tf]|_|[$*]-1|[$=*~%](\d{1,9}))\r\n/y;
/**
 * The maximum nesting depth that `isOneReply` accepts. It is limited because some consumers of replies are recursive.
 */
const MAX_DEPTH = 128;

/**
 * Returns true if `bytes` is exactly one valid reply in protocol version `resp`. `replyEnd` and other readers trust
 * their input, so client-controlled bytes must pass this check first.
 */
export function isOneReply(bytes: Buffer, resp: number): boolean {
  const text = bytes.toString('latin1');
  let pos = 0;
  const passReply = (depth: number): boolean => {
    FIRST_LINE.lastIndex = pos;
    const line = FIRST_LINE.exec(text);
    if (line === null || depth > MAX_DEPTH || (resp === 2 && !'+-:$*'.includes(text[pos]))) return false;
    const follows = BY_TYPE[bytes[pos]];
    pos = FIRST_LINE.lastIndex;
    if (line[1] === undefined) return true;
    const count = Number(line[1]);
    if (follows === FOLLOWED_BY.bytes) {
      pos += count + 2;
      return text.startsWith('\r\n', pos - 2);
    }
    for (let left = follows === FOLLOWED_BY.pairs ? 2 * count : count; left > 0; left--)
      if (!passReply(depth + 1)) return false;
    return true;
  };
  return passReply(0) && pos === text.length;
}
