/** ZRANDMEMBER. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { drawnCount, drawRepeatedly, openDrawn, randomBelow } from '../../engine/api/repeated-draws.ts';
import { typedRead } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import type { SortedSets } from '../../storage/types/sorted-sets/sorted-set-value.ts';

export function zrandmember(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count === 2) return replyOne(ctx, reply);
  const count = drawnCount(args, 'withscores', reply);
  const withScores = args.count === 4;
  if (Number.isNaN(count) || !typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0 || count === 0) return reply.emptyArray();
  const sets = ks.values.sortedSets;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  const all = sets.count(root, encoding);
  if (count > 0) return replyDistinct(ctx, sets, root, encoding, Math.min(count, all), withScores, reply);
  // With a negative count, elements can repeat.
  const mark = reply.mark();
  openDrawn(-count, withScores, reply);
  drawRepeatedly(reply, mark, -count, () => {
    sets.seekRank(root, encoding, randomBelow(ctx, all));
    replyElement(sets, withScores, reply);
  });
}

function replyOne(ctx: CommandContext, reply: ReplyWriter): void {
  if (!typedRead(ctx, 1, TYPE_SORTED_SET, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.null();
  const sets = ks.values.sortedSets;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  sets.seekRank(root, encoding, randomBelow(ctx, sets.count(root, encoding)));
  replyElement(sets, false, reply);
}

function replyElement(sets: SortedSets, withScores: boolean, reply: ReplyWriter): void {
  sets.loadElement();
  if (withScores && reply.resp === 3) reply.array(2);
  reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
  if (withScores) reply.double(sets.score);
}

/**
 * Replies with `count` distinct random elements, at most all, in order of rank. Every selection has the same
 * probability (Floyd's algorithm).
 */
function replyDistinct(
  ctx: CommandContext,
  sets: SortedSets,
  root: Handle,
  encoding: number,
  count: number,
  withScores: boolean,
  reply: ReplyWriter,
): void {
  const all = sets.count(root, encoding);
  openDrawn(count, withScores, reply);
  const isChosen = newArray(Uint8Array, (all + 7) >> 3);
  for (let last = all - count; last < all; last++) {
    const pick = count === all ? last : randomBelow(ctx, last + 1);
    const rank = (isChosen[pick >> 3] & (1 << (pick & 7))) === 0 ? pick : last;
    isChosen[rank >> 3] |= 1 << (rank & 7);
  }
  let rank = 0;
  let at = -1;
  for (let left = count; left > 0; rank++) {
    if ((isChosen[rank >> 3] & (1 << (rank & 7))) === 0) continue;
    if (at < 0 || rank !== at + 1) sets.seekRank(root, encoding, rank);
    else sets.next();
    at = rank;
    replyElement(sets, withScores, reply);
    left--;
  }
}
