/**
 * The CLAIM option of XREADGROUP: before reading new entries, the consumer claims pending entries that have been idle
 * for a minimum time, including those of other consumers.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { replyDeliveryCount, replyEntry } from './stream-arguments.ts';
import { effectClaim } from './stream-effects.ts';

/** A blocked client rechecks for idle entries after at most this time, or after its min-idle-time if that is longer. */
const MIN_RETRY_MS = 100;

const id = new StreamId();

/**
 * Returns up to `max` pending entries that have been idle for at least `minIdleMs`, longest idle first. Skips entries
 * that were deleted from the stream. Builds the group's delivery time index if it does not exist, for which the caller
 * must have reserved memory.
 */
export function idleEntries(
  streams: Streams,
  root: Handle,
  group: Handle,
  nowMs: number,
  minIdleMs: number,
  max: number,
): Handle[] {
  const { pending } = streams.groups;
  const found: Handle[] = [];
  let isMore = pending.byTime.tree.first(pending.openByTime(group));
  for (; isMore && found.length < max; isMore = pending.byTime.tree.next()) {
    const entry = pending.byTime.tree.entry();
    if (!pending.entries.isIdle(entry, nowMs, minIdleMs)) break;
    pending.entries.loadId(entry, id);
    if (streams.find(root, id)) found.push(entry);
  }
  return found;
}

/**
 * Transfers the pending `entries` to the consumer. For each entry, replies with its ID, fields, idle time and previous
 * delivery count. `key` and `groupName` are argument indexes.
 */
export function claimIdle(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  streams: Streams,
  root: Handle,
  group: Handle,
  consumer: Handle,
  entries: readonly Handle[],
  reply: ReplyWriter,
): void {
  const { groups } = streams;
  const { pending } = groups;
  for (const entry of entries) {
    pending.entries.loadId(entry, id);
    const times = pending.entries.times(entry);
    streams.find(root, id);
    replyEntry(reply, streams.cursor, 2);
    reply.integer(Math.max(ctx.nowMs - pending.entries.deliveredMs(entry), 0));
    replyDeliveryCount(reply, times);
    groups.deliver(group, entry, consumer, id, ctx.nowMs, times + 1);
    effectClaim(ctx, args, key, groupName, streams, group, entry);
  }
  if (entries.length > 0) groups.setActiveMs(consumer, ctx.usedMs);
  ctx.countChanges(entries.length);
}

/**
 * Returns the Unix time in ms at which a blocked client should recheck for entries that have been idle for `minIdleMs`.
 */
export function nextIdleCheckMs(streams: Streams, group: Handle, nowMs: number, minIdleMs: number): number {
  const { pending } = streams.groups;
  const next = pending.byTime.deliveredAfter(pending.byTimeOf(group), nowMs - minIdleMs);
  // An entry that is delivered from now on needs at least `minIdleMs` to become idle, so it is enough to recheck then.
  const latest = nowMs + Math.max(minIdleMs, MIN_RETRY_MS);
  return next === 0 ? latest : Math.min(pending.entries.deliveredMs(next) + minIdleMs, latest);
}
