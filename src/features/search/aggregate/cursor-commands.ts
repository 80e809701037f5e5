/** FT.CURSOR READ and FT.CURSOR DEL. Both run to completion under the latch of CURSOR_SHARD. */
import type { CommandContext } from '../../../engine/api/command-context.ts';
import type { Args } from '../../../resp/args.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { ArgumentCursor, textsOf } from '../argument-cursor.ts';
import { catalogOf } from '../definitions/catalog.ts';
import { checkRights } from '../index-rights.ts';
import { SearchError, shown } from '../search-error.ts';
import { CURSOR_SHARD, type Cursor, Cursors, cursorField } from './cursors.ts';
import { beginRows } from './row-pages.ts';

/**
 * Consumes the arguments `index cursor-id`, and returns the cursor table and the cursor. Throws SearchError with the
 * message `missing` if the index has no such cursor.
 */
function findCursor(ctx: CommandContext, words: ArgumentCursor, missing: string): [Cursors, Cursor] {
  const name = words.next('FT.CURSOR');
  const entry = ctx.db === 0 ? catalogOf(ctx.scripting!.store).find(name) : undefined;
  if (entry === undefined) throw new SearchError(`${shown(name)}: no such index`);
  checkRights(ctx.session!, ctx.args, entry.index);
  const cursors = new Cursors(ctx.spaces[CURSOR_SHARD].index!, ctx.session!.server.uptimeMs());
  const cursor = cursors.find(words.count('FT.CURSOR'));
  if (cursor === undefined || cursorField(cursor, 'indexId') !== entry.id) throw new SearchError(missing);
  return [cursors, cursor];
}

export function cursorRead(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const words = new ArgumentCursor(textsOf(args, ctx.budget), 2);
  const [cursors, cursor] = findCursor(ctx, words, 'Cursor not found');
  const count = (words.takes('COUNT') && words.count('COUNT')) || cursorField(cursor, 'count');
  if (!words.isDone) throw words.unknown();
  const [resp, total] = [cursorField(cursor, 'resp'), cursorField(cursor, 'total')];
  if (resp !== reply.resp)
    throw new SearchError(
      `ERR the cursor was opened with RESP${resp}, and must be read with the same protocol version`,
    );
  const rows = new ReplyWriter(1024);
  reply.array(2);
  beginRows(reply, total, cursors.read(cursor, count, rows));
  reply.raw(rows.buf, 0, rows.pos);
  reply.integer(cursorField(cursor, 'id'));
}

export function cursorDel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const [cursors, cursor] = findCursor(ctx, new ArgumentCursor(textsOf(args, ctx.budget), 2), 'Cursor does not exist');
  cursors.clear(cursor);
  reply.ok();
}
