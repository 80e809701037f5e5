/**
 * Implements CLUSTER KEYSLOT, COUNTKEYSINSLOT and GETKEYSINSLOT. Only cluster mode has a per-slot index. Without it,
 * COUNTKEYSINSLOT and GETKEYSINSLOT scan the slot's shard.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { forEachEntry, replyKey } from '../../../commands/generic/keys-scan.ts';
import type { CommandContext } from '../../../engine/api/command-context.ts';
import { ERR } from '../../../engine/api/errors.ts';
import { longAt } from '../../../engine/api/integer-arguments.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { isSlot, slotOf } from '../../../storage/keyspace/slot.ts';
import { hasTopology, NO_CLUSTER } from './cluster-topology.ts';

export function keySlot(_session: Session, args: Args, reply: ReplyWriter): void {
  reply.integer(slotOf(args.buf, args.starts[2], args.ends[2]));
}

/**
 * Returns the shard of the slot in argument 2. For an invalid slot it returns 0, and leaves the error to the handler.
 */
export function shardOfSlotArgument(
  args: Args,
  _spaces: readonly Keyspace[],
  _db: number,
  shardOfSlot: Uint8Array,
): number {
  const slot = longAt(args, 2);
  return isSlot(slot) ? shardOfSlot[slot] : 0;
}

/**
 * Returns the unexpired entries of a slot by scanning its shard. As in Redis, the result is empty on a node that never
 * owned the slot.
 */
function entriesIn(ctx: CommandContext, slot: number): Handle[] {
  const entries: Handle[] = [];
  const shard = ctx.shardOfSlot[slot];
  if (ctx.session!.share?.hasOwned[shard] === false) return entries;
  forEachEntry([ctx.spaceOf(shard)], ctx.db, (ks, h) => {
    ks.key(h);
    if (slotOf(ks.kBuf, ks.kStart, ks.kEnd) === slot && !ctx.isExpired(ks, h)) entries.push(h);
  });
  return entries;
}

export function countKeysInSlot(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.session === null || !hasTopology(ctx.session)) return reply.error(NO_CLUSTER);
  const slot = longAt(args, 2);
  if (Number.isNaN(slot)) return reply.error(ERR.NOT_INTEGER);
  if (!isSlot(slot)) return reply.error('ERR Invalid slot');
  const { slots } = ctx.spaceOf(ctx.shardOfSlot[slot]);
  reply.integer(slots?.count(ctx.db, slot) ?? entriesIn(ctx, slot).length);
}

export function getKeysInSlot(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.session === null || !hasTopology(ctx.session)) return reply.error(NO_CLUSTER);
  const slot = longAt(args, 2);
  const count = longAt(args, 3);
  if (Number.isNaN(slot) || Number.isNaN(count)) return reply.error(ERR.NOT_INTEGER);
  if (!isSlot(slot) || count < 0) return reply.error('ERR Invalid slot or number of keys');
  const ks = ctx.spaceOf(ctx.shardOfSlot[slot]);
  // As in Redis, expired keys are listed: SETSLOT needs an empty slot, and MIGRATE removes them.
  const entries = ks.slots?.entries(ctx.db, slot, count, ctx.random32()) ?? entriesIn(ctx, slot).slice(0, count);
  reply.array(entries.length);
  for (const h of entries) replyKey(reply, ks, h);
}
