/** LPOP, RPOP, LMPOP, LREM and LTRIM, and the helpers that BLPOP, BRPOP and BLMPOP share with them. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument, signedCountArgument } from '../../engine/api/integer-arguments.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_LIST } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, LIST_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { LIST_ENCODING } from '../../storage/types/lists/list-value.ts';
import { MultiPopRequest } from '../generic/multi-pop-request.ts';
import { atLeastArgument } from '../sorted-sets/sorted-set-arguments.ts';
import { finishRemoval, popEvent } from './list-end.ts';
import { replyElement } from './list-read.ts';

/**
 * Pops `count` elements from the list in `ctx.entry`, which belongs to key argument `arg`, and replies with them,
 * without an array header. The list must contain at least `count` elements.
 */
export function popElements(
  ctx: CommandContext,
  arg: number,
  count: number,
  atTail: boolean,
  reply: ReplyWriter,
): void {
  const { ks, entry } = ctx;
  const { lists } = ks.values;
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const all = lists.length();
  if (count > 0) lists.seek(atTail ? -1 : 0);
  if (count === 1) {
    replyElement(lists, reply);
    lists.remove();
    return finishRemoval(ctx, arg, entry, popEvent(atTail), 1);
  }
  for (let left = count; left > 0; left--) {
    replyElement(lists, reply);
    if (left === 1) break;
    if (atTail) lists.prev();
    else lists.next();
  }
  lists.removeRange(atTail ? all - count : 0, count);
  finishRemoval(ctx, arg, entry, popEvent(atTail), count);
}

function listCount(ctx: CommandContext): number {
  const { ks, entry } = ctx;
  return ks.values.lists.count(ks.structure(entry), ks.encodingOf(entry));
}

/** Runs LPOP and RPOP. */
export function pop(ctx: CommandContext, args: Args, atTail: boolean, reply: ReplyWriter): void {
  if (args.count > 3) return reply.error(`ERR wrong number of arguments for '${atTail ? 'rpop' : 'lpop'}' command`);
  const hasCount = args.count === 3;
  const count = hasCount ? atLeastArgument(args, 2, 0, reply, ERR.NOT_POSITIVE) : 1;
  if (Number.isNaN(count) || !typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  if (ctx.entry === 0) {
    if (hasCount) reply.nullArray();
    else reply.null();
    return;
  }
  if (!hasCount) return popElements(ctx, 1, 1, atTail, reply);
  const popped = Math.min(count, listCount(ctx));
  if (popped === 0) return reply.emptyArray();
  reply.array(popped);
  popElements(ctx, 1, popped, atTail, reply);
}

/**
 * Pops from the list in `ctx.entry`, which belongs to key argument `arg`. Replies with the key and the elements, and
 * journals the pop.
 */
export function replyPopped(
  ctx: CommandContext,
  args: Args,
  arg: number,
  request: MultiPopRequest,
  reply: ReplyWriter,
): void {
  const popped = Math.min(request.count, listCount(ctx));
  reply.array(2);
  reply.bulk(args.buf, args.starts[arg], args.ends[arg]);
  reply.array(popped);
  popElements(ctx, arg, popped, request.isLast, reply);
  effectPop(ctx, args, arg, popped, request.isLast);
}

/** Journals a pop of `count` elements from key argument `arg`. */
export function effectPop(ctx: CommandContext, args: Args, arg: number, count: number, atTail: boolean): void {
  const effect = ctx.effect(arg, 3);
  effect.argText(atTail ? 'RPOP' : 'LPOP');
  effect.arg(args.buf, args.starts[arg], args.ends[arg]);
  effect.argNumber(count);
}

const multiPop = new MultiPopRequest('left', 'right');

export function lmpop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!multiPop.read(args, 1, reply)) return;
  const { firstKey, keys } = multiPop;
  for (let arg = firstKey; arg < firstKey + keys; arg++) {
    if (!typedWrite(ctx, arg, TYPE_LIST, reply)) return;
    if (ctx.entry !== 0) return replyPopped(ctx, args, arg, multiPop, reply);
  }
  reply.nullArray();
}

export function lrem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  // A record may have the count -2^63, which Redis 7 and earlier versions of Skein accept.
  const count = ctx.isRecord ? longArgument(args, 2, reply) : signedCountArgument(args, 2, reply);
  if (Number.isNaN(count) || !typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.integer(0);
  const { lists } = ks.values;
  const { buf, starts, ends } = args;
  const wanted = count === 0 ? Number.POSITIVE_INFINITY : Math.abs(count);
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const removed = lists.removeEqual(count < 0, wanted, buf, starts[3], ends[3]);
  if (removed < 0) return reply.error(ERR.OOM);
  if (removed > 0) finishRemoval(ctx, 1, entry, LIST_EVENT.lrem, removed);
  reply.integer(removed);
}

/**
 * Removes `count` elements of the open list, starting at `index`. A long range is freed incrementally, like a deleted
 * key.
 */
function cutRange(ks: Keyspace, index: number, count: number): void {
  const cut = ks.values.lists.cutRange(index, count);
  if (cut !== 0) ks.values.drop(TYPE_LIST, cut, LIST_ENCODING.quick);
}

export function ltrim(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const from = longArgument(args, 2, reply);
  if (Number.isNaN(from)) return;
  const to = longArgument(args, 3, reply);
  if (Number.isNaN(to) || !typedWrite(ctx, 1, TYPE_LIST, reply)) return;
  const { ks, entry } = ctx;
  if (entry === 0) return reply.ok();
  const { lists } = ks.values;
  lists.open(ks.structure(entry), ks.encodingOf(entry));
  const count = lists.length();
  const first = Math.max(from < 0 ? from + count : from, 0);
  const last = Math.min(to < 0 ? to + count : to, count - 1);
  if (first > last || first >= count) {
    ks.remove(ctx.db, entry);
    ctx.signalModified(1, LIST_EVENT.ltrim, count);
    ctx.signalModified(1, GENERIC_EVENT.del, 0);
    return reply.ok();
  }
  cutRange(ks, last + 1, count - 1 - last);
  cutRange(ks, 0, first);
  finishRemoval(ctx, 1, entry, LIST_EVENT.ltrim, count - (last - first + 1));
  reply.ok();
}
