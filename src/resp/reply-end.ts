/** Finds the end of a reply in its bytes, for RESP2 and RESP3. */

const CR = 13;
const MINUS = 45;
const ZERO = 48;

/** What follows the first line of a reply of this type. */
export const FOLLOWED_BY = { nothing: 0, bytes: 1, replies: 2, pairs: 3, pairsAndReply: 4 } as const;
export const BY_TYPE = new Uint8Array(256);
for (const type of '$=!') BY_TYPE[type.charCodeAt(0)] = FOLLOWED_BY.bytes;
for (const type of '*~>') BY_TYPE[type.charCodeAt(0)] = FOLLOWED_BY.replies;
BY_TYPE['%'.charCodeAt(0)] = FOLLOWED_BY.pairs;
BY_TYPE['|'.charCodeAt(0)] = FOLLOWED_BY.pairsAndReply;

/** Returns the position after the whole reply that begins at `start` of `buf`. */
export function replyEnd(buf: Uint8Array, start: number): number {
  let pos = start;
  for (let owed = 1; owed > 0; owed--) {
    const follows = BY_TYPE[buf[pos]];
    let count = 0;
    const isNull = buf[++pos] === MINUS;
    for (; buf[pos] !== CR; pos++) if (follows !== FOLLOWED_BY.nothing) count = count * 10 + buf[pos] - ZERO;
    pos += 2;
    if (isNull) continue;
    if (follows === FOLLOWED_BY.bytes) pos += count + 2;
    else if (follows === FOLLOWED_BY.replies) owed += count;
    else if (follows >= FOLLOWED_BY.pairs) owed += 2 * count;
    if (follows === FOLLOWED_BY.pairsAndReply) owed++;
  }
  return pos;
}

const FIRST_LINE = /(?:[+-][^\r\n]*|[:(]-?\d+|,[\w.+-]+|#[tf]|_|[$*]-1|[$=*~%](\d{1,9}))\r\n/y;
/** The max nesting, because some readers of replies are recursive. */
const MAX_DEPTH = 128;

/**
 * Returns true if these bytes are exactly one reply. `replyEnd` and other readers trust their input, so bytes that a client can write must pass this
 * first.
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
