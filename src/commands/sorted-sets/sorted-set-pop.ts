/** ZPOPMIN, ZPOPMAX and ZMPOP, and the helpers that their blocking variants share. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { SORTED_SET_EVENT } from '../../storage/keyspace/key-events.ts';
import type { SortedSets } from '../../storage/types/sorted-sets/sorted-set-value.ts';
import { MultiPopRequest } from '../generic/multi-pop-request.ts';
import { atLeastArgument } from './sorted-set-arguments.ts';
import { finishRemoval } from './sorted-set-store.ts';

/** Runs ZPOPMIN and ZPOPMAX. */
export function zpop(ctx: CommandContext, args: Args, isMax: boolean, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(ERR.SYNTAX);
  const hasCount = args.count === 3;
  const count = hasCount ? atLeastArgument(args, 2, 0, reply, ERR.NOT_POSITIVE) : 1;
  if (Number.isNaN(count) || !typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  if (ctx.entry === 0 || count === 0) return reply.emptyArray();
  const inPairs = hasCount && reply.resp === 3;
  const popped = Math.min(count, setCount(ctx));
  reply.array(inPairs ? popped : popped * 2);
  popElements(ctx, 1, popped, isMax, inPairs, reply);
}

function setCount(ctx: CommandContext): number {
  const { ks, entry } = ctx;
  return ks.values.sortedSets.count(ks.structure(entry), ks.encodingOf(entry));
}

/**
 * Pops the `count` lowest or highest elements of the sorted set in `ctx.entry`, which belongs to key argument `arg`,
 * and replies with their members and scores. The set must contain that many elements, and the caller must have written
 * the array header.
 */
export function popElements(
  ctx: CommandContext,
  arg: number,
  count: number,
  isMax: boolean,
  inPairs: boolean,
  reply: ReplyWriter,
): void {
  const { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  const root = ks.structure(entry);
  const encoding = ks.encodingOf(entry);
  const all = sets.count(root, encoding);
  replyElements(sets, root, encoding, isMax ? all - 1 : 0, count, isMax, inPairs, reply);
  sets.removeRange(root, encoding, isMax ? all - count : 0, count);
  finishRemoval(ctx, arg, sets, isMax ? SORTED_SET_EVENT.zpopmax : SORTED_SET_EVENT.zpopmin, count);
}

function replyElements(
  sets: SortedSets,
  root: Handle,
  encoding: number,
  rank: number,
  count: number,
  isMax: boolean,
  inPairs: boolean,
  reply: ReplyWriter,
): void {
  sets.seekRank(root, encoding, rank);
  for (let left = count; left > 0; left--) {
    sets.loadElement();
    if (inPairs) reply.array(2);
    reply.bulkView(sets.mView, sets.mBuf, sets.mStart, sets.mEnd);
    reply.double(sets.score);
    if (isMax) sets.prev();
    else sets.next();
  }
}

const request = new MultiPopRequest('min', 'max');

export function zmpop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!request.read(args, 1, reply)) return;
  const { firstKey, keys } = request;
  for (let arg = firstKey; arg < firstKey + keys; arg++) {
    if (!typedWrite(ctx, arg, TYPE_SORTED_SET, reply)) return;
    if (ctx.entry !== 0) return popForReply(ctx, args, arg, request, reply);
  }
  reply.nullArray();
}

/**
 * Pops from the sorted set in `ctx.entry`, which belongs to key argument `arg`. Replies with the key and the elements,
 * and journals the pop.
 */
export function popForReply(
  ctx: CommandContext,
  args: Args,
  arg: number,
  asked: MultiPopRequest,
  reply: ReplyWriter,
): void {
  const popped = Math.min(asked.count, setCount(ctx));
  reply.array(2);
  reply.bulk(args.buf, args.starts[arg], args.ends[arg]);
  reply.array(popped);
  popElements(ctx, arg, popped, asked.isLast, true, reply);
  effectPop(ctx, args, arg, popped, asked.isLast);
}

/** Records that `count` elements of key argument `arg` were popped. */
export function effectPop(ctx: CommandContext, args: Args, arg: number, count: number, isMax: boolean): void {
  const effect = ctx.effect(arg, 3);
  effect.argText(isMax ? 'ZPOPMAX' : 'ZPOPMIN');
  effect.arg(args.buf, args.starts[arg], args.ends[arg]);
  effect.argNumber(count);
}
