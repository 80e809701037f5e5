/**
 * Journal records for the consumer group commands. They describe the resulting state rather than the original command.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { NO_WRITER } from '../../engine/api/records/record-writer.ts';
import type { Args } from '../../resp/args.ts';
import { StreamId } from '../../storage/types/streams/stream-id.ts';
import type { StreamIdList } from '../../storage/types/streams/stream-id-list.ts';
import type { Streams } from '../../storage/types/streams/stream-value.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { effectArgument, effectDeliveryCount, effectId } from './stream-arguments.ts';

const id = new StreamId();
const lastId = new StreamId();

/**
 * Journals the state of pending entry `entry` as an XCLAIM: its consumer, delivery time and delivery count, and the
 * group's last ID. `key` and `groupName` are argument indexes.
 */
export function effectClaim(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  streams: Streams,
  group: Handle,
  entry: Handle,
): void {
  const { groups } = streams;
  const { pending } = groups;
  const effect = ctx.effect(key, 14);
  if (effect === NO_WRITER) return;
  effect.argText('XCLAIM');
  effectArgument(effect, args, key);
  effectArgument(effect, args, groupName);
  groups.consumerName(pending.entries.consumerOf(entry));
  effect.arg(groups.nBuf, groups.nStart, groups.nEnd);
  effect.argText('0');
  pending.entries.loadId(entry, id);
  effectId(effect, id);
  effect.argText('TIME');
  effect.argNumber(pending.entries.deliveredMs(entry));
  effect.argText('RETRYCOUNT');
  effectDeliveryCount(effect, pending.entries.times(entry));
  effect.argText('FORCE');
  effect.argText('JUSTID');
  effect.argText('LASTID');
  groups.loadLastId(group, lastId);
  effectId(effect, lastId);
}

/** Journals the group's last delivered ID and entries-read counter as XGROUP SETID. */
export function effectGroup(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  streams: Streams,
  group: Handle,
): void {
  const effect = ctx.effect(key, 7);
  if (effect === NO_WRITER) return;
  effect.argText('XGROUP');
  effect.argText('SETID');
  effectArgument(effect, args, key);
  effectArgument(effect, args, groupName);
  streams.groups.loadLastId(group, lastId);
  effectId(effect, lastId);
  effect.argText('ENTRIESREAD');
  effect.argBig(streams.groups.entriesRead(group));
}

/** Journals the creation of a consumer as XGROUP CREATECONSUMER. */
export function effectConsumer(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  consumerName: number,
): void {
  const effect = ctx.effect(key, 5);
  effect.argText('XGROUP');
  effect.argText('CREATECONSUMER');
  effectArgument(effect, args, key);
  effectArgument(effect, args, groupName);
  effectArgument(effect, args, consumerName);
}

/**
 * Records `XDEL key id …`, or with a group `XACK key group id …`, in several records if there are many ids. The key is
 * argument 1.
 */
export function effectIds(ctx: CommandContext, args: Args, streams: Streams, group: Handle, ids: StreamIdList): void {
  const { groups } = streams;
  for (let from = 0; from < ids.count; from += THRESHOLDS.idsPerRecord) {
    const until = Math.min(from + THRESHOLDS.idsPerRecord, ids.count);
    const effect = ctx.effect(1, (group === 0 ? 2 : 3) + until - from);
    effect.argText(group === 0 ? 'XDEL' : 'XACK');
    effectArgument(effect, args, 1);
    if (group !== 0) {
      groups.groupName(group);
      effect.arg(groups.nBuf, groups.nStart, groups.nEnd);
    }
    for (let i = from; i < until; i++) {
      ids.load(i, id);
      effectId(effect, id);
    }
  }
}

/** Journals an XACK that removes `entryId` from the group's pending entries list. */
export function effectAcknowledged(
  ctx: CommandContext,
  args: Args,
  key: number,
  groupName: number,
  entryId: StreamId,
): void {
  const effect = ctx.effect(key, 4);
  effect.argText('XACK');
  effectArgument(effect, args, key);
  effectArgument(effect, args, groupName);
  effectId(effect, entryId);
}
