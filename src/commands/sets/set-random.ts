/** SPOP and SRANDMEMBER. Members are sampled uniformly. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { reserveRecord } from '../../engine/api/long-records.ts';
import { drawnCount, drawRepeatedly } from '../../engine/api/repeated-draws.ts';
import { typedRead, typedWrite } from '../../engine/api/typed-entry.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SET } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { SET_ENCODING, SetCursor, type Sets } from '../../storage/types/sets/set-value.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';
import { replyMembers } from './set-read.ts';
import { finishRemoval } from './set-store.ts';

/**
 * SRANDMEMBER uses rejection sampling if a hash table set contains at least this many times the requested number of
 * distinct members. Otherwise it selects them in one pass over the set.
 */
const REJECTION_SAMPLING_RATIO = 3;
/** The number of members that SPOP samples to estimate the size of its journal record. */
const SAMPLED_MEMBERS = 4;

const cursor = reused(new SetCursor());

export function spop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(ERR.SYNTAX);
  const isCounted = args.count === 3;
  const count = isCounted ? atLeastArgument(args, 2, 0, reply, ERR.NOT_POSITIVE) : 1;
  if (Number.isNaN(count) || !typedWrite(ctx, 1, TYPE_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0 || count === 0) {
    if (isCounted) reply.set(0);
    else reply.null();
    return;
  }
  const { sets } = ks.values;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  const present = sets.count(root, encoding);
  if (isCounted && count >= present) return popAll(ctx, entry, present, reply);
  // Reserve journal space from an estimate. Each member is picked only after the previous one has been removed, so only
  // the first member's length is known in advance.
  const mayBeLong = count > 1 && ctx.isRecorded(1);
  const laterBytes = mayBeLong ? Math.ceil(((count - 1) * ks.memoryOf(entry, SAMPLED_MEMBERS)) / present) : 0;
  sets.pick(root, encoding, ctx.random32);
  if (!reserveRecord(ctx, ks, count, sets.mEnd - sets.mStart + laterBytes, reply)) return;
  if (isCounted) reply.set(count);
  popSome(ctx, args, entry, count, reply);
}

function popAll(ctx: CommandContext, entry: Handle, present: number, reply: ReplyWriter): void {
  const { ks } = ctx;
  replyMembers(ks.values.sets, ks.structure(entry), ks.encodingOf(entry), reply);
  ks.remove(ctx.db, entry);
  ctx.signalModified(1, SET_EVENT.spop, present);
  ctx.signalModified(1, GENERIC_EVENT.del, 0);
  ctx.effectDelete(1);
}

/**
 * Pops `count` random members, replies with them and journals SREM. The caller must already have picked the first
 * member.
 */
function popSome(ctx: CommandContext, args: Args, entry: Handle, count: number, reply: ReplyWriter): void {
  const { ks } = ctx;
  const { sets } = ks.values;
  const { buf, starts, ends } = args;
  sets.root = ks.structure(entry);
  sets.encoding = ks.encodingOf(entry);
  for (let left = count; left > 0;) {
    const members = Math.min(left, THRESHOLDS.membersPerRecord);
    const effect = ctx.effect(1, 2 + members);
    effect.argText('SREM');
    effect.arg(buf, starts[1], ends[1]);
    for (let i = 0; i < members; i++) {
      if (i > 0 || left < count) sets.pick(sets.root, sets.encoding, ctx.random32);
      reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
      effect.arg(sets.mBuf, sets.mStart, sets.mEnd);
      sets.removePicked(sets.root, sets.encoding);
    }
    left -= members;
  }
  finishRemoval(ctx, 1, entry, sets, SET_EVENT.spop, count);
}

export function srandmember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(ERR.SYNTAX);
  const isCounted = args.count === 3;
  const count = isCounted ? drawnCount(args, '', reply) : 1;
  if (Number.isNaN(count) || !typedRead(ctx, 1, TYPE_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0 || count === 0) {
    if (isCounted) reply.emptyArray();
    else reply.null();
    return;
  }
  const { sets } = ks.values;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  if (isCounted && count > 0) return replyDistinct(ctx, sets, root, encoding, count, reply);
  const pick = (): void => {
    sets.pick(root, encoding, ctx.random32);
    reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
  };
  if (!isCounted) return pick();
  const mark = reply.mark();
  reply.array(-count);
  drawRepeatedly(reply, mark, -count, pick);
}

/** Replies with up to `count` distinct members. */
function replyDistinct(
  ctx: CommandContext,
  sets: Sets,
  root: Handle,
  encoding: number,
  count: number,
  reply: ReplyWriter,
): void {
  const present = sets.count(root, encoding);
  const wanted = Math.min(count, present);
  reply.array(wanted);
  if (encoding === SET_ENCODING.table && wanted * REJECTION_SAMPLING_RATIO <= present)
    return replyPicked(ctx, sets, root, wanted, reply);
  cursor.open(sets, root, encoding);
  for (let left = wanted, rest = present; left > 0; left--) {
    const gap = left === rest ? 0 : sampleGap(left, rest, ctx.random32() / 2 ** 32);
    const distance = left === wanted ? gap : gap + 1;
    if (distance > 0) cursor.skip(distance);
    cursor.load();
    reply.bulkView(cursor.mView, cursor.mBuf, cursor.mStart, cursor.mEnd);
    rest -= gap + 1;
  }
}

/**
 * Returns how many of `rest` members precede the first of a random sample of `wanted` (Vitter's Algorithm A). `random`
 * is uniform in [0, 1).
 */
function sampleGap(wanted: number, rest: number, random: number): number {
  let gap = 0;
  // `longer` is the probability that the gap is longer than `gap`.
  for (let longer = (rest - wanted) / rest; longer > random; longer *= (rest - gap - wanted) / (rest - gap)) gap++;
  return gap;
}

/** Replies with `wanted` distinct random members of a hash table set, using rejection sampling. */
function replyPicked(ctx: CommandContext, sets: Sets, root: Handle, wanted: number, reply: ReplyWriter): void {
  const seen = new Set<number>();
  while (seen.size < wanted) {
    const entry = sets.pick(root, SET_ENCODING.table, ctx.random32);
    if (seen.has(entry)) continue;
    seen.add(entry);
    reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
  }
}
