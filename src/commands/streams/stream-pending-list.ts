/** XPENDING and XACK. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { StreamGroups } from '../../storage/types/streams/stream-group.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import { endArgument, idArgument, replyDeliveryCount, replyId } from './stream-arguments.ts';
import { GroupAccess } from './stream-group-lookup.ts';

const KEY = 1;
const GROUP = 2;

const access = reused(new GroupAccess());
const from = new StreamId();
const to = new StreamId();

export function xpending(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count === 3) {
    if (access.require(ctx, args, KEY, GROUP, false, reply)) replySummary(reply);
    return;
  }
  if (args.count < 6 || args.count > 9) return reply.error(ERR.SYNTAX);
  const hasIdle = args.equalsIgnoreCase(3, 'idle');
  const minIdleMs = hasIdle ? longArgument(args, 4, reply) : 0;
  if (Number.isNaN(minIdleMs)) return;
  if (hasIdle && args.count < 8) return reply.error(ERR.SYNTAX);
  const at = hasIdle ? 5 : 3;
  const count = Math.max(longArgument(args, at + 2, reply), 0);
  if (Number.isNaN(count)) return;
  if (!endArgument(args, at, from, true, reply) || !endArgument(args, at + 1, to, false, reply)) return;
  if (!access.require(ctx, args, KEY, GROUP, false, reply)) return;
  const { groups } = access.streams;
  if (at + 3 >= args.count) return replyRange(ctx, groups.pendingOf(access.group), minIdleMs, count, reply);
  const consumer = access.consumer(args, at + 3);
  if (consumer === 0) reply.emptyArray();
  else replyRange(ctx, groups.ownOf(consumer), minIdleMs, count, reply);
}

/**
 * Replies with the summary form of XPENDING: the number of pending entries, their smallest and greatest ID, and the
 * number per consumer.
 */
function replySummary(reply: ReplyWriter): void {
  const { groups } = access.streams;
  const { pending } = groups;
  const tree = groups.pendingOf(access.group);
  reply.array(4);
  reply.integer(pending.tree.count(tree));
  if (!pending.tree.first(tree)) {
    reply.null();
    reply.null();
    reply.nullArray();
    return;
  }
  pending.entries.loadId(pending.tree.entry(), from);
  replyId(reply, from);
  pending.tree.last(tree);
  pending.entries.loadId(pending.tree.entry(), from);
  replyId(reply, from);
  const mark = reply.mark();
  let consumers = 0;
  for (const consumer of groups.consumersByName(access.group)) {
    const own = groups.ownCount(consumer);
    if (own === 0) continue;
    groups.consumerName(consumer);
    reply.array(2);
    reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
    reply.bulkNumber(own);
    consumers++;
  }
  reply.arrayBefore(mark, consumers);
}

/**
 * Replies with the name of the consumer that owns a pending entry, or with an empty string if XNACK has released the
 * entry.
 */
export function replyConsumer(reply: ReplyWriter, groups: StreamGroups, entry: Handle): void {
  const consumer = groups.pending.entries.consumerOf(entry);
  if (consumer === 0) return reply.bulkText('');
  groups.consumerName(consumer);
  reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
}

/** Replies with up to `count` entries between `from` and `to` of `tree`, the PEL of a group or of a consumer. */
function replyRange(ctx: CommandContext, tree: Handle, minIdleMs: number, count: number, reply: ReplyWriter): void {
  const { groups } = access.streams;
  const { pending } = groups;
  const mark = reply.mark();
  let entries = 0;
  let isMore = count > 0 && pending.seek(tree, from);
  for (; isMore && entries < count; isMore = pending.tree.next()) {
    const entry = pending.tree.entry();
    pending.entries.loadId(entry, from);
    if (from.compare(to) > 0) break;
    if (minIdleMs !== 0 && !pending.entries.isIdle(entry, ctx.nowMs, minIdleMs)) continue;
    reply.array(4);
    replyId(reply, from);
    replyConsumer(reply, groups, entry);
    reply.integer(
      pending.entries.consumerOf(entry) === 0 ? -1 : Math.max(ctx.nowMs - pending.entries.deliveredMs(entry), 0),
    );
    replyDeliveryCount(reply, pending.entries.times(entry));
    entries++;
  }
  reply.arrayBefore(mark, entries);
}

export function xack(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!access.open(ctx, args, KEY, GROUP, true, reply)) return;
  if (access.group === 0) return reply.integer(0);
  for (let i = 3; i < args.count; i++) if (!idArgument(args, i, from, reply)) return;
  const { groups } = access.streams;
  const { pending } = groups;
  const tree = groups.pendingOf(access.group);
  let acknowledged = 0;
  for (let i = 3; i < args.count; i++) {
    from.parse(args.buf, args.starts[i], args.ends[i], false);
    const entry = pending.find(tree, from);
    if (entry === 0) continue;
    groups.acknowledge(access.group, entry);
    acknowledged++;
  }
  // As in Redis, there is no keyspace event.
  ctx.countChanges(acknowledged);
  reply.integer(acknowledged);
}
