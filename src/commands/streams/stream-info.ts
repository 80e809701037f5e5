/** XINFO. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, wrongFormError } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { MAX_ID, StreamId, ZERO_ID } from '../../storage/types/streams/stream-id.ts';
import { lagOf, UNKNOWN } from '../../storage/types/streams/stream-lag.ts';
import { DUPLICATES_F64, IDS_ADDED_F64 } from '../../storage/types/streams/stream-producers.ts';
import { radixNodes } from '../../storage/types/streams/stream-radix-nodes.ts';
import {
  STREAM_FIRST_ID,
  STREAM_LAST_ID,
  STREAM_MAX_DELETED_ID,
  type Streams,
} from '../../storage/types/streams/stream-value.ts';
import { replyDeliveryCount, replyEntry, replyId, replyNextEntries, streamsOf } from './stream-arguments.ts';
import { GroupAccess, noGroupError } from './stream-group-lookup.ts';
import { replyConsumer } from './stream-pending-list.ts';
import { idmpDuration, idmpMaxSize, retentionStartMs } from './stream-producer-ids.ts';

const DEFAULT_FULL_COUNT = 10;

const access = reused(new GroupAccess());
const id = new StreamId();

function replyCount(reply: ReplyWriter, count: bigint | null): void {
  if (count === null) reply.null();
  else reply.bigInteger(count);
}

function replyField(reply: ReplyWriter, name: string, streams: Streams, root: Handle, which: number): void {
  reply.bulkText(name);
  streams.loadId(root, which, id);
  replyId(reply, id);
}

export function xinfoStream(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 2, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.error(ERR.NO_SUCH_KEY);
  const count = fullCount(args, reply);
  if (Number.isNaN(count)) return;
  const streams = streamsOf(ctx);
  const root = ctx.ks.structure(ctx.entry);
  reply.map(count === 0 ? 16 : 15);
  replyCommon(reply, streams, root);
  replyProducers(reply, streams, root, ctx.nowMs);
  if (count === 0) {
    replySummary(reply, streams, root);
    return;
  }
  replyEntries(reply, streams, root, count);
  replyFullGroups(reply, streams, root, count);
}

/** Returns how many entries of each kind FULL shows (Infinity for all), 0 without FULL, or NaN after an error reply. */
function fullCount(args: Args, reply: ReplyWriter): number {
  if (args.count === 3) return 0;
  if ((args.count !== 4 && args.count !== 6) || !args.equalsIgnoreCase(3, 'full')) return refuseForm(args, reply);
  if (args.count === 4) return DEFAULT_FULL_COUNT;
  if (!args.equalsIgnoreCase(4, 'count')) return refuseForm(args, reply);
  const count = longArgument(args, 5, reply);
  if (count < 0) return DEFAULT_FULL_COUNT;
  return count === 0 ? Number.POSITIVE_INFINITY : count;
}

function refuseForm(args: Args, reply: ReplyWriter): number {
  return reply.reject(wrongFormError(args, 'XINFO'), Number.NaN);
}

function replyCommon(reply: ReplyWriter, streams: Streams, root: Handle): void {
  const nodes = streams.nodesOf(root);
  reply.bulkText('length');
  reply.integer(streams.length(root));
  reply.bulkText('radix-tree-keys');
  reply.integer(streams.tree.count(nodes));
  reply.bulkText('radix-tree-nodes');
  reply.integer(radixNodes(streams.tree, nodes, streams.nodes, id));
  replyField(reply, 'last-generated-id', streams, root, STREAM_LAST_ID);
  replyField(reply, 'max-deleted-entry-id', streams, root, STREAM_MAX_DELETED_ID);
  reply.bulkText('entries-added');
  reply.bigInteger(streams.exactEntriesAdded(root));
  replyField(reply, 'recorded-first-entry-id', streams, root, STREAM_FIRST_ID);
}

const tracked = { producers: 0, ids: 0 };

/** Writes the settings and statistics of the stream's idempotent producers as map entries. */
function replyProducers(reply: ReplyWriter, streams: Streams, root: Handle, nowMs: number): void {
  const { producers } = streams;
  const own = streams.producersOf(root);
  tracked.producers = tracked.ids = 0;
  if (own !== 0) producers.countSince(own, retentionStartMs(streams, own, nowMs), tracked);
  const fields = {
    'idmp-duration': idmpDuration(streams, own),
    'idmp-maxsize': idmpMaxSize(streams, own),
    'pids-tracked': tracked.producers,
    'iids-tracked': tracked.ids,
    'iids-added': own === 0 ? 0 : producers.total(own, IDS_ADDED_F64),
    'iids-duplicates': own === 0 ? 0 : producers.total(own, DUPLICATES_F64),
  };
  for (const [name, value] of Object.entries(fields)) {
    reply.bulkText(name);
    reply.integer(value);
  }
}

function replySummary(reply: ReplyWriter, streams: Streams, root: Handle): void {
  const table = streams.groupsOf(root);
  reply.bulkText('groups');
  reply.integer(table === 0 ? 0 : streams.groups.groupTable.count(table));
  reply.bulkText('first-entry');
  replyEdge(reply, streams, root, false);
  reply.bulkText('last-entry');
  replyEdge(reply, streams, root, true);
}

function replyEdge(reply: ReplyWriter, streams: Streams, root: Handle, isLast: boolean): void {
  const { cursor } = streams;
  cursor.begin(streams.nodesOf(root), ZERO_ID, MAX_ID, isLast);
  if (cursor.next()) replyEntry(reply, cursor);
  else reply.null();
}

function replyEntries(reply: ReplyWriter, streams: Streams, root: Handle, count: number): void {
  const { cursor } = streams;
  reply.bulkText('entries');
  cursor.begin(streams.nodesOf(root), ZERO_ID, MAX_ID, false);
  replyNextEntries(reply, cursor, count);
}

// ---- FULL

function replyFullGroups(reply: ReplyWriter, streams: Streams, root: Handle, count: number): void {
  const { groups } = streams;
  const found = groups.groupsByName(streams.groupsOf(root));
  reply.bulkText('groups');
  reply.array(found.length);
  for (const group of found) {
    reply.map(8);
    replyGroupName(reply, streams, group);
    replyProgress(reply, streams, root, group);
    reply.bulkText('pel-count');
    reply.integer(groups.pendingCount(group));
    reply.bulkText('nacked-count');
    reply.integer(groups.nackedCount(group));
    reply.bulkText('pending');
    replyPending(reply, streams, groups.pendingOf(group), count, true);
    replyFullConsumers(reply, streams, group, count);
  }
}

function replyGroupName(reply: ReplyWriter, streams: Streams, group: Handle): void {
  const { groups } = streams;
  groups.groupName(group);
  reply.bulkText('name');
  reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
}

function replyProgress(reply: ReplyWriter, streams: Streams, root: Handle, group: Handle): void {
  const { groups } = streams;
  reply.bulkText('last-delivered-id');
  groups.loadLastId(group, id);
  replyId(reply, id);
  reply.bulkText('entries-read');
  const read = groups.entriesRead(group);
  replyCount(reply, read === UNKNOWN ? null : read);
  reply.bulkText('lag');
  groups.loadLastId(group, id);
  replyCount(reply, lagOf(streams, root, group, id));
}

/**
 * Replies with up to `count` entries of the pending entries list `tree`. A group's list (`isGroup`) also shows each
 * entry's consumer.
 */
function replyPending(reply: ReplyWriter, streams: Streams, tree: Handle, count: number, isGroup: boolean): void {
  const { groups } = streams;
  const { pending } = groups;
  const mark = reply.mark();
  let entries = 0;
  for (let isMore = pending.tree.first(tree); isMore && entries < count; isMore = pending.tree.next()) {
    const entry = pending.tree.entry();
    reply.array(isGroup ? 4 : 3);
    pending.entries.loadId(entry, id);
    replyId(reply, id);
    if (isGroup) replyConsumer(reply, groups, entry);
    reply.integer(pending.entries.deliveredMs(entry));
    replyDeliveryCount(reply, pending.entries.times(entry));
    entries++;
  }
  reply.arrayBefore(mark, entries);
}

function replyFullConsumers(reply: ReplyWriter, streams: Streams, group: Handle, count: number): void {
  const { groups } = streams;
  const consumers = groups.consumersByName(group);
  reply.bulkText('consumers');
  reply.array(consumers.length);
  for (const consumer of consumers) {
    groups.consumerName(consumer);
    reply.map(5);
    reply.bulkText('name');
    reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
    reply.bulkText('seen-time');
    reply.integer(groups.seenMs(consumer));
    reply.bulkText('active-time');
    reply.integer(groups.activeMs(consumer));
    reply.bulkText('pel-count');
    reply.integer(groups.ownCount(consumer));
    reply.bulkText('pending');
    replyPending(reply, streams, groups.ownOf(consumer), count, false);
  }
}

// ---- GROUPS and CONSUMERS

export function xinfoGroups(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 2, TYPE_STREAM, reply)) return;
  if (ctx.entry === 0) return reply.error(ERR.NO_SUCH_KEY);
  const streams = streamsOf(ctx);
  const { groups } = streams;
  const root = ctx.ks.structure(ctx.entry);
  const found = groups.groupsByName(streams.groupsOf(root));
  reply.array(found.length);
  for (const group of found) {
    reply.map(6);
    replyGroupName(reply, streams, group);
    reply.bulkText('consumers');
    reply.integer(groups.consumerCount(group));
    reply.bulkText('pending');
    reply.integer(groups.pendingCount(group));
    replyProgress(reply, streams, root, group);
  }
}

export function xinfoConsumers(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!access.open(ctx, args, 2, 3, false, reply)) return;
  if (access.root === 0) return reply.error(ERR.NO_SUCH_KEY);
  if (access.group === 0) return reply.error(noGroupError(args, 2, 3));
  const { groups } = access.streams;
  const consumers = groups.consumersByName(access.group);
  reply.array(consumers.length);
  for (const consumer of consumers) {
    const activeMs = groups.activeMs(consumer);
    groups.consumerName(consumer);
    reply.map(4);
    reply.bulkText('name');
    reply.bulk(groups.nBuf, groups.nStart, groups.nEnd);
    reply.bulkText('pending');
    reply.integer(groups.ownCount(consumer));
    reply.bulkText('idle');
    reply.integer(Math.max(ctx.nowMs - groups.seenMs(consumer), 0));
    reply.bulkText('inactive');
    reply.integer(activeMs < 0 ? -1 : Math.max(ctx.nowMs - activeMs, 0));
  }
}

export const XINFO_HELP = [
  'CONSUMERS <key> <groupname>',
  '    List the consumers of a group.',
  'GROUPS <key>',
  '    List the groups of a stream.',
  'STREAM <key> [FULL [COUNT <count>]]',
  '    Show details of a stream; FULL adds entries, groups and consumers.',
];
