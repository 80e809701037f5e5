/**
 * XNACK, which releases pending entries without acknowledging them, so that other consumers can claim them immediately.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { MAX_DELIVERY_COUNT } from '../../storage/types/streams/pending-entry.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import { idArgument, quoted } from './stream-arguments.ts';
import { GroupAccess } from './stream-group-lookup.ts';

const KEY = 1;
const GROUP = 2;
const MODE = 3;
const RESERVED_BYTES = 512 * 1024;

const access = reused(new GroupAccess());
const id = new StreamId();

/** Returns the new delivery count of an entry whose current count is `before`. `times` is RETRYCOUNT, or -1. */
function newDeliveryCount(args: Args, times: number, before: number): number {
  if (times >= 0) return times;
  // FATAL marks the entry itself as unprocessable: set the maximum count, so that no consumer retries it.
  if (args.equalsIgnoreCase(MODE, 'fatal')) return MAX_DELIVERY_COUNT;
  // SILENT means that the consumer did not attempt to process the entry, so this delivery is not counted.
  const isLess = args.equalsIgnoreCase(MODE, 'silent') && before > 0 && before !== MAX_DELIVERY_COUNT;
  return isLess ? before - 1 : before;
}

export function xnack(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!access.require(ctx, args, KEY, GROUP, true, reply)) return;
  const isMode = ['silent', 'fail', 'fatal'].some((mode) => args.equalsIgnoreCase(MODE, mode));
  if (!isMode) return reply.error('ERR mode must be SILENT, FAIL, or FATAL');
  let firstId = 0;
  let ids = 0;
  let times = -1;
  let force = false;
  for (let at = MODE + 1; at < args.count; at++) {
    const more = at + 1 < args.count;
    if (more && args.equalsIgnoreCase(at, 'ids')) {
      ids = parseLong(args.buf, args.starts[at + 1], args.ends[at + 1]);
      if (!(ids > 0 && ids < 2 ** 31)) return reply.error('ERR numids must be a positive integer');
      firstId = at + 2;
      if (ids > args.count - firstId) return reply.error("ERR number of IDs doesn't match numids");
      at += 1 + ids;
    } else if (more && args.equalsIgnoreCase(at, 'retrycount')) {
      times = longArgument(args, ++at, reply);
      if (Number.isNaN(times)) return;
      if (times < 0) return reply.error('ERR Invalid RETRYCOUNT value, must be >= 0');
    } else if (args.equalsIgnoreCase(at, 'force')) {
      force = true;
    } else {
      return reply.error(`ERR Unrecognized XNACK option '${quoted(args, at)}'`);
    }
  }
  if (firstId === 0) return reply.error('ERR syntax error, expected IDS keyword');
  for (let i = 0; i < ids; i++) if (!idArgument(args, firstId + i, id, reply)) return;
  const { streams, root, group } = access;
  const { groups } = streams;
  const { pending } = groups;
  const bytes = pending.byTimeBytes(group, ids) + pending.growthBytes(ids, group, 0);
  if (bytes > RESERVED_BYTES && !ctx.reserve(bytes + RESERVED_BYTES)) return reply.error(ERR.OOM);
  pending.openByTime(group);
  let nacked = 0;
  for (let i = 0; i < ids; i++) {
    id.parse(args.buf, args.starts[firstId + i], args.ends[firstId + i], false);
    const entry = pending.find(groups.pendingOf(group), id);
    if (entry !== 0) groups.nack(group, entry, newDeliveryCount(args, times, pending.entries.times(entry)));
    else if (force && streams.find(root, id)) pending.addNacked(group, id, newDeliveryCount(args, times, 0));
    else continue;
    nacked++;
  }
  reply.integer(nacked);
  // As in Redis, there is no keyspace event.
  ctx.countChanges(nacked);
}
