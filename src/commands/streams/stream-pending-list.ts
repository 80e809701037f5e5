/** XPENDING and XACK. */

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

// ---- arguments of the running XPENDING
let minIdleMs = 0;
let count = 0;
/** The argument index of the consumer's name, or 0 for all consumers. */
let consumerName = 0;

function parseRange(args: Args, reply: ReplyWriter): boolean {
  minIdleMs = consumerName = 0;
  let at = 3;
  if (args.equalsIgnoreCase(3, 'idle')) {
    minIdleMs = longArgument(args, 4, reply);
    if (Number.isNaN(minIdleMs)) return false;
    if (args.count < 8) {
      reply.error(ERR.SYNTAX);
      return false;
    }
    at = 5;
  }
  count = Math.max(longArgument(args, at + 2, reply), 0);
  if (Number.isNaN(count)) return false;
  if (!endArgument(args, at, from, true, reply) || !endArgument(args, at + 1, to, false, reply)) return false;
  if (at + 3 < args.count) consumerName = at + 3;
  return true;
}

export function xpending(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const isSummary = args.count === 3;
  if (!isSummary && (args.count < 6 || args.count > 9)) return reply.error(ERR.SYNTAX);
  if (!isSummary && !parseRange(args, reply)) return;
  if (!access.require(ctx, args, KEY, GROUP, false, reply)) return;
  if (isSummary) replySummary(reply);
  else replyRange(ctx, args, reply);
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
export function replyConsumer(reply: ReplyWriter, groups: StreamGroups, entry: number): void {
  const consumer = groups.pending.entries.consumerOf(entry);
  if (consumer === 0) return reply.bulkText('');
  groups.consumerName(consumer);
  reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
}

function replyRange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { groups } = access.streams;
  const { pending } = groups;
  let tree = groups.pendingOf(access.group);
  if (consumerName !== 0) {
    const consumer = access.consumer(args, consumerName);
    if (consumer === 0) return reply.emptyArray();
    tree = groups.ownOf(consumer);
  }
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
