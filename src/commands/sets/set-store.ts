/** Helpers for the set commands: reserving memory, creating a set, storing a result, and deleting an emptied set. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reservePayloadRecord } from '../../engine/api/long-records.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_SET } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import { SET_ENCODING, type Sets } from '../../storage/types/sets/set-value.ts';
import type { ScoreCollector } from '../../storage/types/sorted-sets/score-collector.ts';

/** The default memory reservation of every write command covers up to this many new members and bytes. */
const FEW_MEMBERS = 64;
const FEW_BYTES = 64 * 1024;
/**
 * An upper bound for one page of a set's hash table. If the members are short, only the table's directory can need a
 * larger block.
 */
const PAGE_BLOCK_BYTES = 192 * 1024;

/**
 * Reserves memory in `ctx.ks` for adding `members` members of `memberBytes` bytes in total to the set `entry` (0 for a
 * new set). Returns false after an OOM reply.
 */
export function reserveMembers(
  ctx: CommandContext,
  entry: Handle,
  members: number,
  memberBytes: number,
  reply: ReplyWriter,
): boolean {
  const { ks } = ctx;
  const { sets } = ks.values;
  const root = entry === 0 ? 0 : ks.structure(entry);
  const encoding = entry === 0 ? 0 : ks.encodingOf(entry);
  if (members <= FEW_MEMBERS && memberBytes <= FEW_BYTES) {
    // The default reservation suffices if the set is new, is already a hash table, or is small enough that converting
    // its encoding needs little memory.
    if (entry === 0 || encoding === SET_ENCODING.table || ks.arena.blockBytes(root) <= FEW_BYTES / 4) return true;
  }
  if (ctx.reserve(sets.growthBytes(root, encoding, members, memberBytes))) return true;
  return reply.reject(ERR.OOM, false);
}

/** Creates key argument `arg`, which must not exist, with the open set as its value. Returns the new entry. */
export function createSet(ctx: CommandContext, arg: number, sets: Sets): Handle {
  const { buf, starts, ends } = ctx.args;
  const { root, encoding } = sets;
  const hash = ctx.hashOf(arg);
  return ctx.ks.createStructure(
    ...([ctx.db, hash, buf, starts[arg], ends[arg], TYPE_SET, root, encoding, NO_EXPIRY, 0] as const),
  );
}

/**
 * Finishes a removal from the set at key argument `arg`: stores its new root, signals `event`, and removes the key if
 * the set is empty.
 */
export function finishRemoval(
  ctx: CommandContext,
  arg: number,
  entry: Handle,
  sets: Sets,
  event: KeyEvent,
  changes: number,
): void {
  const ks = ctx.space(arg);
  ks.setStructure(ctx.db, entry, sets.root, sets.encoding);
  ctx.signalModified(arg, event, changes);
  if (sets.count(sets.root, sets.encoding) > 0) return;
  ks.remove(ctx.db, entry);
  ctx.signalModified(arg, GENERIC_EVENT.del, 0);
}

/**
 * Handles an empty result of a STORE command: replies 0 and deletes key argument `arg` if its entry `old` is not 0. If
 * `recordsValue` is true, the deletion is recorded instead of the command.
 */
export function storeEmptyResult(
  ctx: CommandContext,
  arg: number,
  old: Handle,
  recordsValue: boolean,
  reply: ReplyWriter,
): void {
  reply.integer(0);
  if (old === 0) return;
  ctx.ks.remove(ctx.db, old);
  ctx.signalModified(arg, GENERIC_EVENT.del);
  if (recordsValue) ctx.effectValue(arg);
}

/**
 * Replaces the value of key argument `arg` by the collected members, which are distinct, and replies with their number.
 * Removes the key if there are none. The new set starts with `encoding`; with `isIntegers` it becomes an intset if the
 * limits allow.
 */
export function storeMembers(
  ctx: CommandContext,
  arg: number,
  collector: ScoreCollector,
  encoding: number,
  isIntegers: boolean,
  event: KeyEvent,
  reply: ReplyWriter,
): void {
  const old = ctx.findWrite(arg);
  const { ks } = ctx;
  const { sets } = ks.values;
  const { count, bytes, starts, lengths } = collector;
  const recordsValue = ctx.isCrossShard;
  if (count === 0) return storeEmptyResult(ctx, arg, old, recordsValue, reply);
  const needed = sets.growthBytes(0, 0, count, collector.memberBytes) + FEW_BYTES;
  const largest = Math.max(collector.longestBytes() * 2, PAGE_BLOCK_BYTES, count * 16);
  if (!ks.reserve(needed, Math.min(largest, needed))) return reply.error(ERR.OOM);
  if (recordsValue && !reservePayloadRecord(ctx, ks, count, collector.memberBytes, reply, true)) return;
  sets.createIn(encoding);
  for (let i = 0; i < count; i++) {
    // Convert a listpack that cannot hold all `count` members to a hash table now, rather than after filling it.
    if (sets.encoding === SET_ENCODING.list) sets.expect(sets.root, sets.encoding, count);
    sets.addMissing(bytes, starts[i], starts[i] + lengths[i]);
  }
  if (isIntegers) sets.preferIntegers();
  const { buf, starts: from, ends: to } = ctx.args;
  const hash = ctx.hashOf(arg);
  signalOverwrite(ctx, arg, replacedType(ks, old), TYPE_SET);
  ks.createStructure(
    ...([ctx.db, hash, buf, from[arg], to[arg], TYPE_SET, sets.root, sets.encoding, NO_EXPIRY, old] as const),
  );
  ctx.signalModified(arg, event);
  if (recordsValue) ctx.effectValue(arg, true);
  reply.integer(count);
}
