/** XLEN, XRANGE, XREVRANGE, XDEL and XSETID. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { STREAM_EVENT } from '../../storage/keyspace/key-events.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import { STREAM_LAST_ID, STREAM_MAX_DELETED_ID } from '../../storage/types/streams/stream-value.ts';
import { endArgument, exactArgument, idArgument, replyNextEntries, streamsOf } from './stream-arguments.ts';

const from = new StreamId();
const to = new StreamId();
const present = new StreamId();

export function xlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_STREAM, reply)) return;
  reply.integer(ctx.entry === 0 ? 0 : streamsOf(ctx).length(ctx.ks.structure(ctx.entry)));
}

/** Runs XRANGE and XREVRANGE. */
export function xrange(ctx: CommandContext, args: Args, isReversed: boolean, reply: ReplyWriter): void {
  if (!endArgument(args, isReversed ? 3 : 2, from, true, reply)) return;
  if (!endArgument(args, isReversed ? 2 : 3, to, false, reply)) return;
  let count = Number.POSITIVE_INFINITY;
  for (let i = 4; i < args.count; i += 2) {
    if (!args.equalsIgnoreCase(i, 'count') || i + 1 >= args.count) return reply.error(ERR.SYNTAX);
    count = longArgument(args, i + 1, reply);
    if (Number.isNaN(count)) return;
    if (count < 0) count = 0;
  }
  if (!typedRead(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.emptyArray();
  if (count === 0) return reply.nullArray();
  const streams = streamsOf(ctx);
  const cursor = streams.cursor;
  cursor.begin(streams.nodesOf(ctx.ks.structure(ctx.entry)), from, to, isReversed);
  replyNextEntries(reply, cursor, count);
}

export function xdel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.integer(0);
  for (let i = 2; i < args.count; i++) if (!idArgument(args, i, from, reply)) return;
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  let deleted = 0;
  for (let i = 2; i < args.count; i++) {
    from.parse(args.buf, args.starts[i], args.ends[i], false);
    if (streams.remove(root, from)) deleted++;
  }
  reply.integer(deleted);
  if (deleted > 0) ctx.signalModified(1, STREAM_EVENT.xdel, deleted);
}

export function xsetid(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!idArgument(args, 2, from, reply)) return;
  let added: bigint | null = null;
  to.setZero();
  for (let i = 3; i < args.count; i += 2) {
    if (i + 1 < args.count && args.equalsIgnoreCase(i, 'entriesadded')) {
      added = exactArgument(args, i + 1, reply);
      if (added === null) return;
      if (added < 0n) return reply.error('ERR entries_added must be positive');
    } else if (i + 1 < args.count && args.equalsIgnoreCase(i, 'maxdeletedid')) {
      if (!idArgument(args, i + 1, to, reply)) return;
      if (from.compare(to) < 0)
        return reply.error('ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id');
    } else {
      return reply.error(ERR.SYNTAX);
    }
  }
  if (!typedWrite(ctx, 1, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.error(ERR.NO_SUCH_KEY);
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  streams.loadId(root, STREAM_MAX_DELETED_ID, present);
  // Allow a last ID below the maximum deleted ID in a record: Redis 7.0 accepts that, and its next XADD depends on it.
  if (from.compare(present) < 0 && !ctx.isRecord)
    return reply.error('ERR The ID specified in XSETID is smaller than current max_deleted_entry_id');
  if (streams.length(root) > 0) {
    streams.greatestId(root, present);
    if (from.compare(present) < 0)
      return reply.error('ERR The ID specified in XSETID is smaller than the target stream top item');
    if (added !== null && BigInt(streams.length(root)) > added)
      return reply.error('ERR The entries_added specified in XSETID is smaller than the target stream length');
  }
  streams.setId(root, STREAM_LAST_ID, from);
  if (added !== null) streams.setEntriesAdded(root, added);
  if (!to.isZero()) streams.setId(root, STREAM_MAX_DELETED_ID, to);
  reply.ok();
  ctx.signalModified(1, STREAM_EVENT.xsetid);
}
