/**
 * Rows in the form of a reply. They are kept in pages, so that a cursor can store them and any thread can send them
 * without decoding.
 *
 *   page   for each row: | its length, 4 bytes | its reply |
 */
import type { ReplyWriter } from '../../../resp/reply-writer.ts';

export const LENGTH_BYTES = 4;

/**
 * Copies up to `maxRows` rows from the start of a page to `reply`. Returns their number, and the bytes of the page that
 * they took.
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

/** Begins a reply with `rows` rows. `total` is the number of rows without a LIMIT. */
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
