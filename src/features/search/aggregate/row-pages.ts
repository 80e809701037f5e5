/**
 * Pages of RESP-encoded rows. A cursor can store these pages, and any thread can send them without decoding.
 *
 *   page   for each row: | length, 4 bytes | the row in RESP |
 */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

export const LENGTH_BYTES = 4;

/**
 * Copies up to `maxRows` rows from the start of a page to `reply`. Returns the number of rows copied and the number of
 * page bytes consumed.
 */
export function copyRows(page: Buffer, maxRows: number, reply: ReplyWriter): [rows: number, bytes: number] {
  let [rows, at] = [0, 0];
  for (; rows < maxRows && at < page.length; rows++) {
    const start = at + LENGTH_BYTES;
    at = start + page.readUInt32LE(at);
    reply.raw(page, start, at);
  }
  return [rows, at];
}

/** Writes the header of an FT.AGGREGATE reply with `rows` rows. `total` is the row count before LIMIT. */
export function beginRows(reply: ReplyWriter, total: number, rows: number): void {
  if (reply.resp === 2) {
    reply.array(1 + rows);
    reply.integer(total);
    return;
  }
  reply.map(5);
  for (const name of ['attributes', 'warning']) {
    reply.simple(name);
    reply.emptyArray();
  }
  for (const text of ['format', 'STRING', 'total_results']) reply.simple(text);
  reply.integer(total);
  reply.simple('results');
  reply.array(rows);
}
