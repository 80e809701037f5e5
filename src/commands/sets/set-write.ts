/** SADD, SREM and SMOVE. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { MAX_SET_MEMBER_BYTES } from '../../storage/types/sets/set-value.ts';
import { createSet, finishRemoval, reserveMembers } from './set-store.ts';

const MEMBER_TOO_LONG = `ERR member is too long: ${MAX_SET_MEMBER_BYTES} bytes at most`;

/** Checks the lengths of the members from argument `first` on. Returns false after an error reply. */
function lengthsAllowed(args: Args, first: number, reply: ReplyWriter): boolean {
  if (args.ends[args.count - 1] - args.starts[first] <= MAX_SET_MEMBER_BYTES) return true;
  for (let i = first; i < args.count; i++) {
    if (args.length(i) <= MAX_SET_MEMBER_BYTES) continue;
    return reply.reject(MEMBER_TOO_LONG, false);
  }
  return true;
}

export function sadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_SET, reply) || !lengthsAllowed(args, 2, reply)) return;
  const { ks, entry } = ctx;
  const { sets } = ks.values;
  const { buf, starts, ends, count } = args;
  const members = count - 2;
  if (!reserveMembers(ctx, entry, members, ends[count - 1] - starts[2], reply)) return;
  if (entry === 0) sets.create(buf, starts[2], ends[2], members);
  else sets.expect(ks.structure(entry), ks.encodingOf(entry), members);
  let added = 0;
  for (let i = 2; i < count; i++) if (sets.add(sets.root, sets.encoding, buf, starts[i], ends[i])) added++;
  if (entry === 0) createSet(ctx, 1, sets);
  else ks.setStructure(ctx.db, entry, sets.root, sets.encoding);
  if (added > 0) ctx.signalModified(1, SET_EVENT.sadd, added);
  reply.integer(added);
}

export function srem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const { sets } = ks.values;
  const { buf, starts, ends, count } = args;
  sets.root = ks.structure(entry);
  sets.encoding = ks.encodingOf(entry);
  let removed = 0;
  for (let i = 2; i < count; i++) {
    if (!sets.remove(sets.root, sets.encoding, buf, starts[i], ends[i])) continue;
    removed++;
    if (sets.count(sets.root, sets.encoding) === 0) break;
  }
  if (removed > 0) finishRemoval(ctx, 1, entry, sets, SET_EVENT.srem, removed);
  reply.integer(removed);
}

export function smove(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const source = ctx.findWrite(1);
  const from = ctx.ks;
  const target = ctx.findWrite(2);
  const to = ctx.ks;
  if (source === 0) return reply.integer(0);
  if (from.typeOf(source) !== TYPE_SET || (target !== 0 && to.typeOf(target) !== TYPE_SET))
    return reply.error(ERR.WRONGTYPE);
  const { buf } = args;
  const start = args.starts[3];
  const end = args.ends[3];
  const root = from.structure(source);
  const encoding = from.encodingOf(source);
  const isMember = from.values.sets.has(root, encoding, buf, start, end);
  if (!isMember || (source === target && from === to)) return reply.integer(isMember ? 1 : 0);
  if (!reserveMembers(ctx, target, 1, end - start, reply)) return;
  // Remove first, so that key events come in Redis's order. The memory for the addition is already reserved.
  ctx.space(1).values.sets.remove(root, encoding, buf, start, end);
  finishRemoval(ctx, 1, source, from.values.sets, SET_EVENT.srem, 1);
  const isNew = addTo(ctx, target, args);
  if (isNew) ctx.signalModified(2, SET_EVENT.sadd, 1);
  if (ctx.isCrossShard) journalMove(ctx, args, isNew);
  reply.integer(1);
}

/**
 * Adds argument 3 to the set `target` at key argument 2, and creates the set if `target` is 0. Returns false if the
 * member was already present.
 */
function addTo(ctx: CommandContext, target: Handle, args: Args): boolean {
  const ks = ctx.space(2);
  const { sets } = ks.values;
  const { buf, starts, ends } = args;
  if (target === 0) sets.create(buf, starts[3], ends[3], 1);
  else {
    sets.root = ks.structure(target);
    sets.encoding = ks.encodingOf(target);
  }
  const isNew = sets.add(sets.root, sets.encoding, buf, starts[3], ends[3]);
  if (target === 0) createSet(ctx, 2, sets);
  else ks.setStructure(ctx.db, target, sets.root, sets.encoding);
  return isNew;
}

function journalMove(ctx: CommandContext, args: Args, isNew: boolean): void {
  const { buf, starts, ends } = args;
  const removal = ctx.effect(1, 3);
  removal.argText('SREM');
  removal.arg(buf, starts[1], ends[1]);
  removal.arg(buf, starts[3], ends[3]);
  if (!isNew) return;
  const addition = ctx.effect(2, 3);
  addition.argText('SADD');
  addition.arg(buf, starts[2], ends[2]);
  addition.arg(buf, starts[3], ends[3]);
}
