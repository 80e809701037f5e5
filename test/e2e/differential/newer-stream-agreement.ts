/** Compares stream replies of Redis 8.8 and Skein, ignoring times and documented differences. */
import { decodeReply, type Reply, ReplyError } from '../../support/reply-reader.ts';
import type { Words } from './arbitrary-parts.ts';
import { repliesAgree } from './reply-agreement.ts';

/** These fields hold times, or values that Skein computes more accurately (docs/guide/differences.md). */
const OPEN_FIELDS: readonly Reply[] = [
  ...['idle', 'inactive', 'seen-time', 'active-time'],
  ...['lag', 'entries-read', 'max-deleted-entry-id'],
];
const ID = /^\d+-\d+$/;
const isId = (reply: Reply): reply is string => typeof reply === 'string' && ID.test(reply);

/** Masks the time in a pending or claimed entry. Such an entry ends with a time and a delivery count. */
function withoutTime(items: readonly Reply[]): readonly Reply[] {
  const { length } = items;
  const isPending =
    (length === 3 || length === 4) && isId(items[0]) && items.slice(-2).every((item) => !Number.isNaN(Number(item)));
  return isPending ? items.with(-2, Number(items.at(-2)) < 0 ? 'none' : 'some') : items;
}

/** With `sorts`, the order is ignored, because entries of the same millisecond may come in any order. */
function comparable(reply: Reply, sorts: boolean): unknown {
  if (reply instanceof Map) return comparable([...reply].flat(), sorts);
  // Delivery counts near 2^63 are not compared.
  if (typeof reply === 'bigint') return 'large';
  if (!Array.isArray(reply)) return reply;
  const items = withoutTime(reply)
    .filter((_, i) => !(typeof reply[i - 1] === 'string' && OPEN_FIELDS.includes(reply[i - 1])))
    .map((item) => comparable(item as Reply, sorts));
  const areEntries = items.every((item) => Array.isArray(item) && isId(item[0]));
  return sorts && areEntries ? items.map((item) => JSON.stringify(item)).sort() : items;
}

export function newerRepliesAgree(words: Words, a: Buffer, b: Buffer): boolean {
  if (a.equals(b)) return true;
  if (!/^x/i.test(words[0])) return repliesAgree(words, a, b);
  const [left, right] = [decodeReply(a), decodeReply(b)];
  if (left instanceof ReplyError || right instanceof ReplyError) return false;
  const sorts = words.some((text) => text.toUpperCase() === 'CLAIM');
  return JSON.stringify(comparable(left, sorts)) === JSON.stringify(comparable(right, sorts));
}
