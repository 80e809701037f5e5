/** ZCARD, ZSCORE, ZMSCORE, ZRANK, ZREVRANK, ZCOUNT, ZLEXCOUNT. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { LexRange, ScoreRange } from '../../storage/types/sorted-sets/score-range.ts';
import { parseLexArguments, parseScoreArguments } from './sorted-set-arguments.ts';

const scoreRange = new ScoreRange();
const lexRange = new LexRange();

export function zcard(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  reply.integer(entry === 0 ? 0 : ks.values.sortedSets.count(ks.structure(entry), ks.encodingOf(entry)));
}

export function zscore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (typedRead(ctx, 1, TYPE_SORTED_SET, reply)) replyScore(ctx, args, 2, reply);
}

/** Writes the score of the member at argument `arg`, or null. */
function replyScore(ctx: CommandContext, args: Args, arg: number, reply: ReplyWriter): void {
  const { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  const { buf, starts, ends } = args;
  const isFound = entry !== 0 && sets.find(ks.structure(entry), ks.encodingOf(entry), buf, starts[arg], ends[arg]);
  if (isFound) reply.double(sets.score);
  else reply.null();
}

export function zmscore(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  reply.array(args.count - 2);
  for (let arg = 2; arg < args.count; arg++) replyScore(ctx, args, arg, reply);
}

/** Runs ZRANK and ZREVRANK. */
export function zrank(ctx: CommandContext, args: Args, isReversed: boolean, reply: ReplyWriter): void {
  const withScore = args.count === 4;
  if (args.count > 4 || (withScore && !args.equalsIgnoreCase(3, 'withscore'))) return reply.error(ERR.SYNTAX);
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  let rank = -1;
  if (entry !== 0) {
    const root = ks.structure(entry);
    const encoding = ks.encodingOf(entry);
    rank = sets.rankOf(root, encoding, args.buf, args.starts[2], args.ends[2]);
    if (rank >= 0 && isReversed) rank = sets.count(root, encoding) - 1 - rank;
  }
  if (rank < 0) {
    if (withScore) reply.nullArray();
    else reply.null();
    return;
  }
  if (withScore) reply.array(2);
  reply.integer(rank);
  if (withScore) reply.double(sets.score);
}

export function zcount(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseScoreArguments(scoreRange, args, 2, 3, reply) || !typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const sets = ks.values.sortedSets;
  sets.scoreRange(ks.structure(entry), ks.encodingOf(entry), scoreRange);
  reply.integer(sets.to - sets.from);
}

export function zlexcount(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!parseLexArguments(lexRange, args, 2, 3, reply) || !typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const sets = ks.values.sortedSets;
  sets.lexRange(ks.structure(entry), ks.encodingOf(entry), lexRange);
  reply.integer(sets.to - sets.from);
}
