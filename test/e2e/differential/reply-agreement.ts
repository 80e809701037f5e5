/**
 * Compares the replies of two servers byte for byte, except where Redis guarantees less: unspecified order, random
 * choices, and TTLs that depend on when the command arrived.
 */
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Words } from './arbitrary-parts.ts';
import { isHyperLogLogKey } from './hyper-log-log-arbitraries.ts';
import { isSetKey } from './set-arbitraries.ts';
import { isSortKey } from './sort-arbitraries.ts';
import { sameGroups, sameStreamErrors } from './stream-agreement.ts';

/** TTLs may differ by this much, because the two servers get a command at different times on a busy machine. */
const TOLERANCE_SECONDS = 3;

const UNORDERED = new Set(['keys', 'hkeys', 'hvals', 'smembers', 'sinter', 'sunion', 'sdiff', 'spop']);
/** The latest expiry time that Skein stores, in unix ms. Redis stores later ones. */
const LATEST_MS = 2 ** 53;
interface TimeReply {
  readonly perSecond: number;
  readonly isRemaining: boolean;
}
const TIME_REPLIES: Readonly<Record<string, TimeReply>> = {
  ttl: { perSecond: 1, isRemaining: true },
  pttl: { perSecond: 1000, isRemaining: true },
  expiretime: { perSecond: 1, isRemaining: false },
  pexpiretime: { perSecond: 1000, isRemaining: false },
};

function sameTime(a: Reply, b: Reply, { perSecond, isRemaining }: TimeReply): boolean {
  const latest = ((LATEST_MS - (isRemaining ? Date.now() : 0)) / 1000) * perSecond;
  const left = Math.min(Number(a), latest); // Rounding a 64-bit value stays far within the tolerance.
  const right = Number(b);
  return left >= 0 && right >= 0 && Math.abs(left - right) <= TOLERANCE_SECONDS * perSecond;
}

/**
 * Returns true for intended differences from Redis 7.0.15, where Skein follows later versions or
 * docs/guide/differences.md. `left` is Redis's reply.
 */
function isListed(name: string, words: Words, left: Reply, right: Reply): boolean {
  // Valkey accepts a start without an end.
  if (name === 'bitcount' && words.length === 3 && typeof right === 'number') return left instanceof ReplyError;
  // Redis 7.2 validates the arguments before it looks up the key.
  if (name === 'bitcount' || name === 'bitpos') {
    return (left === 0 || left === -1 || left instanceof ReplyError) && right instanceof ReplyError;
  }
  // Redis 7.2 rejects a rank that cannot be negated.
  if (name === 'lpos' && words.includes('-9223372036854775808')) return right instanceof ReplyError;
  // WITHSCORE was added in Redis 7.2.
  if ((name === 'zrank' || name === 'zrevrank') && words.length > 3) {
    return left instanceof ReplyError && right instanceof ReplyError;
  }
  // Redis converts a string to the raw encoding when it reads it as a HyperLogLog.
  if (name === 'object' && left === 'raw' && right === 'embstr') return isHyperLogLogKey(words[2]);
  // Redis 7.2 stores small sets and small lists as listpacks.
  if (name === 'object' && right === 'listpack') {
    if (left === 'quicklist') return true;
    // Also, SORT in Redis converts a sorted set to a skiplist.
    return left === 'hashtable'
      ? isSetKey(words[2]) || isSortKey(words[2])
      : left === 'skiplist' && isSortKey(words[2]);
  }
  // Skein stores the result of INCRBYFLOAT as an int if it is an integer.
  if (name === 'object' && words[1]?.toLowerCase() === 'encoding') return left === 'embstr' && right === 'int';
  return false;
}

/** Returns true if the cursors are equal and the pairs are equal in any order. */
function samePairs(left: Reply, right: Reply): boolean {
  if (!Array.isArray(left) || !Array.isArray(right) || left[0] !== right[0]) return false;
  return pairsOf(left[1]) === pairsOf(right[1]);
}

/** Returns true if the cursors are equal and the members are equal in any order. */
function sameMembers(left: Reply, right: Reply): boolean {
  if (!Array.isArray(left) || !Array.isArray(right) || left[0] !== right[0]) return false;
  return JSON.stringify([...(left[1] as Reply[])].sort()) === JSON.stringify([...(right[1] as Reply[])].sort());
}

function pairsOf(reply: Reply): string {
  const words = reply as Reply[];
  const pairs = words.flatMap((word, i) => (i % 2 === 0 ? [JSON.stringify([word, words[i + 1]])] : []));
  return pairs.sort().join(' ');
}

/** Returns true if the fields and values are equal in any order. */
function sameFields(left: Reply, right: Reply): boolean {
  const text = (reply: Reply) => pairsOf(reply instanceof Map ? [...reply].flat() : reply);
  return left !== null && right !== null && text(left) === text(right);
}

/** Computed doubles may differ by this much, because the servers' sine functions may differ in the last digit. */
const SCORE_TOLERANCE = 1e-12;

/** Ignores the formatting of doubles: Redis 7.0 prints 17 digits, and 7.2 the shortest exact form. */
function sameScores(left: Reply, right: Reply): boolean {
  if (Array.isArray(left) && Array.isArray(right)) {
    return left.length === right.length && left.every((item, i) => sameScores(item, right[i]));
  }
  if (left === right) return true;
  if (typeof left !== typeof right || (typeof left !== 'string' && typeof left !== 'number')) return false;
  const [a, b] = [Number(left), Number(right)];
  return !Number.isInteger(a) && Math.abs(a - b) <= SCORE_TOLERANCE * Math.abs(a);
}

/** Returns true if both replies are null, or both have the same number of elements. */
function sameShape(left: Reply, right: Reply): boolean {
  if (Array.isArray(left) && Array.isArray(right)) return left.length === right.length;
  return (left === null) === (right === null) && Array.isArray(left) === Array.isArray(right);
}

/**
 * Points at the same distance come in unspecified order, and with COUNT their selection is unspecified too. Redis uses
 * an unstable sort, which reorders seven or more of them.
 */
function sameNearness(words: Words, left: Reply, right: Reply): boolean {
  if (!Array.isArray(left) || !Array.isArray(right) || left.length !== right.length || left.length === 0) return false;
  if (words.some((word) => word.toUpperCase() === 'COUNT')) return true;
  const members = (reply: Reply[]) => JSON.stringify(reply.map((item) => JSON.stringify(item)).sort());
  return members(left) === members(right);
}

/** Returns true if Redis's reply `a` and the tested server's reply `b` to the command `words` are equivalent. */
export function repliesAgree(words: Words, a: Buffer, b: Buffer): boolean {
  if (a.equals(b)) return true;
  const [left, right] = [decodeReply(a), decodeReply(b)];
  const name = words[0].toLowerCase();
  if (isListed(name, words, left, right)) return true;
  if (left instanceof ReplyError && right instanceof ReplyError) return sameStreamErrors(left, right);
  if (left instanceof ReplyError || right instanceof ReplyError) return false;
  if (sameGroups(words, left, right)) return true;
  if (UNORDERED.has(name) && a[0] === b[0] && Array.isArray(left) && Array.isArray(right)) {
    return JSON.stringify([...left].sort()) === JSON.stringify([...right].sort());
  }
  if (/^z/.test(name) && sameScores(left, right)) return true;
  if (/^geo(search|radius)/.test(name) && sameNearness(words, left, right)) return true;
  if (/^[hz]scan$/.test(name)) {
    return words.some((word) => /^no(values|scores)$/i.test(word)) ? sameMembers(left, right) : samePairs(left, right);
  }
  if (name === 'zrandmember' || name === 'srandmember' || name === 'hrandfield') return sameShape(left, right);
  if (name === 'sscan') return sameMembers(left, right);
  if (name === 'hgetall') return sameFields(left, right);
  if (name === 'randomkey') return left !== null && right !== null;
  // Redis shares the objects of small integers, and therefore their last access time.
  if (name === 'object' && words[1]?.toLowerCase() === 'idletime') return Number(left) >= 0 && Number(right) >= 0;
  // The commands for hash fields (HTTL) return arrays of times.
  const time = TIME_REPLIES[name.replace(/^h/, '')];
  if (time === undefined) return false;
  if (!Array.isArray(left) || !Array.isArray(right)) return sameTime(left, right, time);
  return left.length === right.length && left.every((one, i) => one === right[i] || sameTime(one, right[i], time));
}
