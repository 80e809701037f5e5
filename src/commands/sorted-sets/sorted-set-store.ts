/** Helpers for the sorted set commands: reserving memory, deleting an emptied set, and storing a result. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reservePayloadRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import type { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';
import type { SortedSets } from '../../storage/types/sorted-sets/sorted-set-value.ts';
import { storeEmptyResult } from '../sets/set-store.ts';

/** The memory that the executor reserves for each command is enough up to these limits. */
const FEW_MEMBERS = 64;
const FEW_BYTES = 64 * 1024;

/**
 * Reserves memory for adding `members` members to the sorted set in `ctx.entry` (0 for a new set). Returns false after
 * an OOM reply.
 */
export function reserveMembers(ctx: CommandContext, members: number, memberBytes: number, reply: ReplyWriter): boolean {
  const { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  const root = entry === 0 ? 0 : ks.structure(entry);
  const encoding = entry === 0 ? 0 : ks.encodingOf(entry);
  const isSmallStep = members <= FEW_MEMBERS && memberBytes <= FEW_BYTES;
  if (isSmallStep && (entry === 0 || encoding !== 0 || sets.small.list.bytes(root) <= FEW_BYTES)) return true;
  if (ctx.reserve(sets.growthBytes(root, encoding, members, memberBytes))) return true;
  return reply.reject(ERR.OOM, false);
}

/**
 * Finishes a removal from the set at key argument `arg`: stores its new root, signals `event`, and removes the key if
 * the set is empty.
 */
export function finishRemoval(
  ctx: CommandContext,
  arg: number,
  sets: SortedSets,
  event: KeyEvent,
  changes: number,
): void {
  const { ks, entry } = ctx;
  const isEmpty = sets.count(sets.root, sets.encoding) === 0;
  ks.setStructure(ctx.db, entry, sets.root, sets.encoding);
  if (isEmpty) ks.remove(ctx.db, entry);
  ctx.signalModified(arg, event, changes);
  if (isEmpty) ctx.signalModified(arg, GENERIC_EVENT.del, 0);
}

/**
 * Stores the sorted members in `collector` at key argument `arg`, overwriting a value of any type, and replies with
 * their number. If there are no members, deletes the key. The value is journaled instead of the command if the command
 * spans several shards, or if `mayDiffer` says that a replay could produce a different result.
 */
export function storeCollected(
  ctx: CommandContext,
  args: Args,
  arg: number,
  collector: ScoreCollector,
  event: KeyEvent,
  mayDiffer: boolean,
  reply: ReplyWriter,
  changes = 1,
): void {
  const old = ctx.findWrite(arg);
  const { ks } = ctx;
  const sets = ks.values.sortedSets;
  const { count } = collector;
  const recordsValue = mayDiffer || ctx.isCrossShard;
  if (count === 0) return storeEmptyResult(ctx, arg, old, recordsValue, reply);
  const longest = collector.longestBytes();
  const largest = Math.max(longest, 1 << 17) + FEW_BYTES;
  if (!ks.reserve(sets.growthBytes(0, 0, count, collector.memberBytes) + FEW_BYTES, largest))
    return reply.error(ERR.OOM);
  if (recordsValue && !reservePayloadRecord(ctx, ks, count, collector.memberBytes, reply, !mayDiffer)) return;
  sets.createFrom(collector);
  const { root, encoding } = sets;
  const hash = ctx.hashOf(arg);
  const start = args.starts[arg];
  const end = args.ends[arg];
  signalOverwrite(ctx, arg, replacedType(ks, old), TYPE_SORTED_SET);
  ks.createStructure(ctx.db, hash, args.buf, start, end, TYPE_SORTED_SET, root, encoding, NO_EXPIRY, old);
  ctx.signalModified(arg, event, changes);
  if (recordsValue) ctx.effectValue(arg, !mayDiffer);
  reply.integer(count);
}
