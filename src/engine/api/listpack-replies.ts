/** Writes consecutive listpack elements to a reply, for LRANGE, SMEMBERS, HGETALL and similar commands. */

import { type Handle, segmentOf } from '../../../native-free-shm/memory/handle.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { END, INT_13, STRING_6, STRING_12 } from '../../storage/types/encodings/compact-element.ts';
import type { ReadonlyCompactList } from '../../storage/types/encodings/readonly-compact-list.ts';

/** Which elements of each pair a reply contains. */
export const PART = { field: 1, value: 2, both: 3 } as const;
const { field: FIELD, both: BOTH } = PART;

/**
 * Writes up to `count` elements of the listpack `h` as bulk strings, starting at byte offset `at`. Elements that
 * `parts` omits also count towards `count`. Returns the remaining count, which is nonzero if the listpack ended first.
 */
export function replyListpack(
  list: ReadonlyCompactList,
  h: Handle,
  at: number,
  count: number,
  reply: ReplyWriter,
  parts: number = BOTH,
): number {
  const buf = list.arena.buf[segmentOf(h)];
  const view = list.arena.view[segmentOf(h)];
  const base = list.base(h);
  let part: number = FIELD;
  // Decode the common encodings inline, which avoids passing each element through the output fields of `list.read`.
  for (let p = base + at; count > 0 && buf[p] !== END; count--, part ^= BOTH) {
    const first = buf[p];
    if ((parts & part) === 0) {
      p += list.sizeAt(h, p - base);
    } else if (first < STRING_6) {
      reply.bulkNumber(first);
      p += 2;
    } else if (first < INT_13) {
      const end = p + 1 + (first & 63);
      reply.bulkView(view, buf, p + 1, end);
      p = end + 1;
    } else if (first < STRING_12) {
      reply.bulkNumber((((first << 8) | buf[p + 1]) << 19) >> 19);
      p += 3;
    } else {
      list.read(h, p - base);
      reply.bulkView(list.vView, list.vBuf, list.vStart, list.vEnd);
      p += list.sizeAt(h, p - base);
    }
  }
  return count;
}
