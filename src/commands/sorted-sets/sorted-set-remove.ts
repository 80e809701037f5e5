/** ZREM, ZREMRANGEBYRANK, ZREMRANGEBYSCORE and ZREMRANGEBYLEX. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, type KeyEvent, SORTED_SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { LexRange, ScoreRange } from '../../storage/types/sorted-sets/score-range.ts';
import { hasHexadecimal, parseLexArguments, parseScoreArguments, RankRange } from './sorted-set-arguments.ts';
import { finishRemoval } from './sorted-set-store.ts';

const scoreRange = new ScoreRange();
const lexRange = new LexRange();
const rankRange = new RankRange();

export function zrem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const sets = ks.values.sortedSets;
  let root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  let removed = 0;
  for (let arg = 2; arg < args.count; arg++) {
    if (!sets.remove(root, encoding, args.buf, args.starts[arg], args.ends[arg])) continue;
    root = sets.root;
    removed++;
    if (sets.count(root, encoding) === 0) break;
  }
  sets.root = root;
  if (removed > 0) finishRemoval(ctx, 1, sets, SORTED_SET_EVENT.zrem, removed);
  reply.integer(removed);
}

/**
 * Removes the elements with the ranks [from, to) and replies with their number. If few elements remain, they are copied
 * to a new set and the old set is freed incrementally, so the latch is held only for the duration of the copy.
 */
function removeRanks(ctx: CommandContext, from: number, to: number, event: KeyEvent, reply: ReplyWriter): void {
  const { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  const removed = Math.max(0, to - from);
  reply.integer(removed);
  if (removed === 0) return;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  if (removed === sets.count(root, encoding)) {
    ks.remove(ctx.db, entry);
    ctx.signalModified(1, event, removed);
    ctx.signalModified(1, GENERIC_EVENT.del, 0);
    return;
  }
  if (sets.removeRangeByCopy(root, encoding, from, removed)) ks.values.drop(TYPE_SORTED_SET, root, encoding);
  else sets.removeRange(root, encoding, from, removed);
  finishRemoval(ctx, 1, sets, event, removed);
}

export function zremrangebyrank(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const start = longArgument(args, 2, reply);
  if (Number.isNaN(start)) return;
  const stop = longArgument(args, 3, reply);
  if (Number.isNaN(stop) || !typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  rankRange.resolve(start, stop, ks.values.sortedSets.count(ks.structure(entry), ks.encodingOf(entry)));
  removeRanks(ctx, rankRange.from, rankRange.to, SORTED_SET_EVENT.zremrangebyrank, reply);
}

export function zremrangebyscore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseScoreArguments(scoreRange, args, 2, 3, reply) || !typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const sets = ks.values.sortedSets;
  sets.scoreRange(ks.structure(entry), ks.encodingOf(entry), scoreRange);
  const { from, to } = sets;
  if (from < to && hasHexadecimal(args, 2, 4)) recordRanks(ctx, args, from, to);
  removeRanks(ctx, from, to, SORTED_SET_EVENT.zremrangebyscore, reply);
}

export function zremrangebylex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseLexArguments(lexRange, args, 2, 3, reply) || !typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const sets = ks.values.sortedSets;
  sets.lexRange(ks.structure(entry), ks.encodingOf(entry), lexRange);
  const { from, to } = sets;
  // If the scores differ, the lexicographical range depends on the internal layout, and a replay could select other
  // members. Journal the ranks instead (rule "closed records").
  if (from < to && sets.hasMixedScores(ks.structure(entry), ks.encodingOf(entry))) recordRanks(ctx, args, from, to);
  removeRanks(ctx, from, to, SORTED_SET_EVENT.zremrangebylex, reply);
}

/** Records the removal of the ranks `from` … `to` - 1 in place of the command. */
function recordRanks(ctx: CommandContext, args: Args, from: number, to: number): void {
  const effect = ctx.effect(1, 4);
  effect.argText('ZREMRANGEBYRANK');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.argNumber(from);
  effect.argNumber(to - 1);
}
