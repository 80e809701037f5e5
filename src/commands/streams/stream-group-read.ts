/**
 * XREADGROUP. It is journaled as one XCLAIM per delivered entry and an XGROUP SETID for the group's position. The CLAIM
 * option is implemented in stream-idle-claim.ts.
 *
 * For a blocked client, the command is re-executed when one of its streams gets a new entry. It is also re-executed,
 * and then replies with an error, when a stream is deleted or replaced or the group is destroyed. A re-execution reads
 * only the streams whose shard latches are held.
 */

import { tryAllocate } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_STREAM } from '../../storage/keyspace/entry.ts';
import { WAITER_KIND } from '../../storage/shard/waiter-queues.ts';
import { StreamGroups } from '../../storage/types/streams/stream-group.ts';
import { MAX_ID, StreamId } from '../../storage/types/streams/stream-id.ts';
import { countNext } from '../../storage/types/streams/stream-lag.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { mayWait, waitForKeys } from '../blocking/blocking.ts';
import { idArgument, isCharacterArgument, quoted, replyEntry, replyId } from './stream-arguments.ts';
import { effectClaim, effectGroup } from './stream-effects.ts';
import { GroupAccess, nameLengthError } from './stream-group-lookup.ts';
import { claimIdle, idleEntries, nextIdleCheckMs } from './stream-idle-claim.ts';
import { finishStreams, replyStreamName, reserveForIds } from './stream-read.ts';
import { StreamReadRequest } from './stream-read-request.ts';

const NONE: readonly Handle[] = [];
const request = new StreamReadRequest();
/**
 * For each key, the ID after which to read the consumer's pending entries. The maximum ID stands for `>`, which reads
 * new entries.
 */
const after: StreamId[] = [];
const start = new StreamId();
const lastId = new StreamId();
const greatest = new StreamId();

/** The stream and the group that are being read. */
const access = reused(new GroupAccess());

export function xreadgroup(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = request.parse(args, true);
  if (error !== null) return reply.error(error);
  // Charge the budget for long group and consumer names, because they are looked up several times per stream.
  const work = 4 * request.keys * (args.length(request.group) + args.length(request.group + 1));
  if (work > THRESHOLDS.workPerStep) ctx.budget.spend(work);
  reserveForIds(after, request.keys);
  let bytes = 0;
  for (let i = 0; i < request.keys; i++) {
    if (isShardNotHeld(ctx, i)) continue;
    if (!resolve(ctx, args, i, reply)) return;
    bytes += growthBytes(ctx, args, i);
  }
  const refusal = nameLengthError(args, request.group + 1);
  if (refusal !== null) return reply.error(refusal);
  for (let i = 0; i < request.keys; i++) {
    if (isShardNotHeld(ctx, i)) continue;
    ctx.space(request.firstKey + i);
    if (!ctx.reserve(bytes)) return reply.error(ERR.OOM);
  }
  if (serveGroups(ctx, args, reply)) return;
  const { firstKey, keys, blockMs } = request;
  if (blockMs < 0 || !mayWait(ctx)) reply.nullArray();
  else if (request.claimIdleMs < 0) waitForKeys(ctx, args, firstKey, keys, WAITER_KIND.group, blockMs, reply);
  else waitForIdle(ctx, args, reply);
}

/**
 * Blocks an XREADGROUP with CLAIM. No write signals that a pending entry has become idle, so the wait times out when
 * the next entry may be idle, and the command is re-executed with the remaining BLOCK time.
 */
function waitForIdle(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const { firstKey, keys, blockMs, blockAt, claimIdleMs } = request;
  let lookMs = Number.POSITIVE_INFINITY;
  for (let i = 0; i < keys; i++) {
    openGroup(ctx, args, ctx.findWrite(firstKey + i));
    lookMs = Math.min(lookMs, nextIdleCheckMs(access.streams, access.group, ctx.nowMs, claimIdleMs));
  }
  const waitMs = Math.max(lookMs - ctx.nowMs, 1);
  const isLast = blockMs !== 0 && waitMs >= blockMs;
  if (isLast) return waitForKeys(ctx, args, firstKey, keys, WAITER_KIND.group, blockMs, reply);
  let rest = args;
  // A failed copy must not throw, because the command may have created its consumer.
  if (blockMs !== 0 && !tryAllocate(() => (rest = args.replaced(blockAt, String(blockMs - waitMs)))))
    return reply.error(ERR.OOM);
  waitForKeys(ctx, rest, firstKey, keys, WAITER_KIND.group, waitMs, reply, true);
}

/**
 * Returns true if the command is being re-executed for a blocked client and the latch for key number `i` is not held.
 */
function isShardNotHeld(ctx: CommandContext, i: number): boolean {
  return ctx.servesWaiter && !ctx.commandShards.has(ctx.shardOfArg[request.firstKey + i]);
}

/** Returns true if a blocked client would get new entries, or an error. */
export function isGroupReady(ctx: CommandContext, args: Args): boolean {
  if (request.parse(args, true) !== null) return true;
  for (let i = 0; i < request.keys; i++) {
    if (isShardNotHeld(ctx, i)) continue;
    const h = ctx.findWrite(request.firstKey + i);
    if (h === 0 || ctx.ks.typeOf(h) !== TYPE_STREAM || !openGroup(ctx, args, h) || hasNewEntries()) return true;
    if (access.streams.groups.pending.byTimeOf(access.group) !== 0 && claimableEntries(ctx, 1).length > 0) return true;
  }
  return false;
}

/** Looks up key number `i` and its group, and parses its id. Returns false after an error reply. */
function resolve(ctx: CommandContext, args: Args, i: number, reply: ReplyWriter): boolean {
  const key = request.firstKey + i;
  if (!typedWrite(ctx, key, TYPE_STREAM, reply)) return false;
  if (!openGroup(ctx, args, ctx.entry)) {
    reply.error(
      `NOGROUP No such key '${quoted(args, key)}' or consumer group '${quoted(args, request.group)}' ` +
        'in XREADGROUP with GROUP option',
    );
    return false;
  }
  const at = key + request.keys;
  if (isCharacterArgument(args, at, '>')) {
    after[i].setMax();
    return true;
  }
  const isLast = isCharacterArgument(args, at, '$');
  if (!isLast && !isCharacterArgument(args, at, '+')) return idArgument(args, at, after[i], reply);
  const sign = isLast ? '$' : '+';
  reply.error(
    `ERR The ${sign} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by ` +
      `specifying a proper ID, or use the > ID to get new messages. The ${sign} ID would just return an empty result set.`,
  );
  return false;
}

/** Points `access` to the group in the stream of entry `h`. Returns false if the key or the group does not exist. */
function openGroup(ctx: CommandContext, args: Args, h: Handle): boolean {
  access.openEntry(ctx, args, h, request.group);
  return access.group !== 0;
}

function hasNewEntries(): boolean {
  access.streams.groups.loadLastId(access.group, lastId);
  access.streams.greatestId(access.root, greatest);
  return greatest.compare(lastId) > 0;
}

/** Returns up to `max` pending entries that have been idle long enough for the CLAIM option, or none without CLAIM. */
function claimableEntries(ctx: CommandContext, max: number): readonly Handle[] {
  if (request.claimIdleMs < 0) return NONE;
  return idleEntries(access.streams, access.root, access.group, ctx.nowMs, request.claimIdleMs, max);
}

/** Returns the max number of bytes that reading key number `i` can allocate. */
function growthBytes(ctx: CommandContext, args: Args, i: number): number {
  const { streams, root, group } = access;
  const { groups } = streams;
  const { pending } = groups;
  const name = request.group + 1;
  const creation = StreamGroups.CREATION_BYTES + args.length(name);
  const known = access.consumer(args, name);
  const own = known === 0 ? 0 : groups.ownOf(known);
  const byTime = pending.byTimeOf(group);
  const max = request.count === 0 ? Number.POSITIVE_INFINITY : request.count;
  if (!after[i].isMax()) {
    // Reading the consumer's history redelivers its pending entries, which reinserts them into the delivery time index.
    const again = known === 0 || byTime === 0 ? 0 : Math.min(groups.ownCount(known), max);
    return creation + (again === 0 ? 0 : pending.byTime.tree.growthBytes(again, byTime));
  }
  let entries = 0;
  const claims = request.claimIdleMs >= 0;
  if (claims) entries = byTime === 0 ? groups.pendingCount(group) : claimableEntries(ctx, max).length;
  if (!request.noAck && hasNewEntries()) entries += streams.length(root);
  entries = Math.min(entries, max);
  const orderBytes = claims ? pending.byTimeBytes(group, entries) : 0;
  return creation + orderBytes + (entries === 0 ? 0 : pending.growthBytes(entries, group, own));
}

/**
 * Delivers entries from all requested streams to the consumer and replies with them. Returns false, without a reply, if
 * there is nothing to return.
 */
function serveGroups(ctx: CommandContext, args: Args, reply: ReplyWriter): boolean {
  const mark = reply.mark();
  let served = 0;
  for (let i = 0; i < request.keys; i++) {
    const key = request.firstKey + i;
    if (isShardNotHeld(ctx, i)) continue;
    if (!openGroup(ctx, args, ctx.findWrite(key))) continue;
    const consumer = access.openConsumer(ctx, args, key, request.group);
    const isHistory = !after[i].isMax();
    const max = request.count === 0 ? Number.POSITIVE_INFINITY : request.count;
    const idle = isHistory ? NONE : claimableEntries(ctx, max);
    const isNew = !isHistory && hasNewEntries() && idle.length < max;
    if (!isHistory && !isNew && idle.length === 0) continue;
    served++;
    replyStreamName(reply, args, key);
    if (isHistory) {
      // Skip the history once the reply has been truncated. A command can name the same stream any number of times, and
      // each occurrence would return the whole history again.
      if (reply.isTruncated) continue;
      start.copy(after[i]);
      start.increment();
      replyHistory(ctx, args, key, consumer, reply);
    } else {
      const mark = reply.mark();
      claimIdle(ctx, args, key, request.group, access.streams, access.root, access.group, consumer, idle, reply);
      const fresh = isNew ? replyNewEntries(ctx, args, key, consumer, max - idle.length, reply) : 0;
      reply.arrayBefore(mark, idle.length + fresh);
    }
  }
  if (served > 0) finishStreams(reply, mark, served);
  return served > 0;
}

/** Delivers up to `max` entries after `lastId`, which are new to the group. Returns how many. */
function replyNewEntries(
  ctx: CommandContext,
  args: Args,
  key: number,
  consumer: Handle,
  max: number,
  reply: ReplyWriter,
): number {
  const { streams, root, group } = access;
  const { groups, cursor } = streams;
  const claims = request.claimIdleMs >= 0;
  let entries = 0;
  start.copy(lastId);
  start.increment();
  cursor.begin(streams.nodesOf(root), start, MAX_ID, false);
  while (entries < max && cursor.next()) {
    countNext(streams, root, group, lastId, cursor.id);
    lastId.copy(cursor.id);
    groups.setLastId(group, lastId);
    replyEntry(reply, cursor, claims ? 2 : 0);
    if (claims) {
      reply.integer(0);
      reply.integer(0);
    }
    if (!request.noAck) deliver(ctx, args, key, consumer, cursor.id);
    entries++;
  }
  effectGroup(ctx, args, key, request.group, streams, group);
  ctx.countChanges();
  return entries;
}

/** Adds the entry to the consumer's pending entries list and journals the delivery. */
function deliver(ctx: CommandContext, args: Args, key: number, consumer: Handle, id: StreamId): void {
  const { streams, group } = access;
  const { groups } = streams;
  // The entry is already pending if XGROUP SETID has moved the group back.
  const present = groups.pending.find(groups.pendingOf(group), id);
  const entry = groups.deliver(group, present, consumer, id, ctx.nowMs, 1);
  groups.setActiveMs(consumer, ctx.usedMs);
  effectClaim(ctx, args, key, request.group, streams, group, entry);
}

/**
 * Redelivers the consumer's pending entries starting at `start`. An entry that was deleted from the stream is returned
 * with null in place of its fields.
 */
function replyHistory(ctx: CommandContext, args: Args, key: number, consumer: Handle, reply: ReplyWriter): void {
  const { streams, root, group } = access;
  const { groups } = streams;
  const { pending } = groups;
  const mark = reply.mark();
  const max = request.count === 0 ? Number.POSITIVE_INFINITY : request.count;
  let entries = 0;
  let isFound = false;
  let isMore = pending.seek(groups.ownOf(consumer), start);
  for (; isMore && entries < max; isMore = pending.tree.next()) {
    const entry = pending.tree.entry();
    pending.entries.loadId(entry, start);
    isFound = isFound ? streams.cursor.advanceTo(streams.nodesOf(root), start) : streams.find(root, start);
    if (isFound) {
      replyEntry(reply, streams.cursor);
      groups.deliver(group, entry, consumer, start, ctx.nowMs, pending.entries.times(entry) + 1);
      effectClaim(ctx, args, key, request.group, streams, group, entry);
      ctx.countChanges();
    } else {
      reply.array(2);
      replyId(reply, start);
      reply.nullArray();
    }
    entries++;
  }
  reply.arrayBefore(mark, entries);
}
