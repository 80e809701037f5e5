/**
 * XREADGROUP with CLAIM: the consumer first gets pending entries that have been idle for some time, also those of other
 * consumers.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { replyEntry, replyTimes } from './stream-arguments.ts';
import { effectClaim } from './stream-effects.ts';

/**
 * A waiting client looks for idle entries again at the latest after this time, or after the idle time that it asks for
 * if that is longer.
 */
const MIN_RETRY_MS = 100;

const id = new StreamId();

/**
 * Returns up to `max` entries that have been idle for `minIdleMs`, the idlest first. Entries that were deleted from the
 * stream are left out. The group must have an index by delivery time.
 */
export function idleEntries(
  streams: Streams,
  root: number,
  group: number,
  nowMs: number,
  minIdleMs: number,
  max: number,
): number[] {
  const { pending } = streams.groups;
  const found: number[] = [];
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
 * Gives these pending entries to the consumer, and replies for each with id, fields, idle time and number of deliveries
 * before this one. `key` and `groupName` are argument indexes.
 */
export function claimIdle(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  streams: Streams,
  root: number,
  group: number,
  consumer: number,
  entries: readonly number[],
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
    replyTimes(reply, times);
    groups.deliver(group, entry, consumer, id, ctx.nowMs, times + 1);
    effectClaim(ctx, args, key, groupName, streams, group, entry);
  }
  if (entries.length > 0) groups.setActiveMs(consumer, ctx.usedMs);
  ctx.dirty += entries.length;
}

/**
 * Returns the Unix time in ms at which a client that has found nothing looks again. `minIdleMs` is the idle time that
 * it asks for.
 */
export function nextLookMs(streams: Streams, group: number, nowMs: number, minIdleMs: number): number {
  const { pending } = streams.groups;
  const next = pending.byTime.deliveredAfter(pending.byTimeOf(group), nowMs - minIdleMs);
  // Entries that are delivered from now on cannot be idle before that.
  const latest = nowMs + Math.max(minIdleMs, MIN_RETRY_MS);
  return next === 0 ? latest : Math.min(pending.entries.deliveredMs(next) + minIdleMs, latest);
}
