/** BLPOP, BRPOP, BLMPOP, BLMOVE, BLMOVEM and BRPOPLPUSH. A blocked client is served by re-executing its handler. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_LIST } from '../../storage/keyspace/entry.ts';
import { WAITER_KIND } from '../../storage/shard/waiter-queues.ts';
import { MultiPopRequest } from '../generic/multi-pop-request.ts';
import { tailArgument } from '../lists/list-end.ts';
import { moveElement } from '../lists/list-move.ts';
import { MoveManyRequest, moveMany } from '../lists/list-move-many.ts';
import { effectPop, popElements, replyPopped } from '../lists/list-remove.ts';
import { findForBlockedClient, mayWait, secondsArgument, waitForKeys } from './blocking.ts';

/** Runs BLPOP and BRPOP. */
export function popFromList(ctx: CommandContext, args: Args, atTail: boolean, reply: ReplyWriter): void {
  const timeoutArg = args.count - 1;
  const timeoutMs = secondsArgument(args, timeoutArg, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  for (let arg = 1; arg < timeoutArg; arg++) {
    if (!findForBlockedClient(ctx, arg, TYPE_LIST, reply)) return;
    if (ctx.entry === 0) continue;
    reply.array(2);
    reply.bulk(args.buf, args.starts[arg], args.ends[arg]);
    popElements(ctx, arg, 1, atTail, reply);
    effectPop(ctx, args, arg, 1, atTail);
    return;
  }
  if (mayWait(ctx)) waitForKeys(ctx, args, 1, timeoutArg - 1, WAITER_KIND.list, timeoutMs, reply);
  else reply.nullArray();
}

const request = new MultiPopRequest('left', 'right');

export function blmpop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!request.read(args, 2, reply)) return;
  const timeoutMs = secondsArgument(args, 1, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  const { firstKey, keys } = request;
  for (let arg = firstKey; arg < firstKey + keys; arg++) {
    if (!findForBlockedClient(ctx, arg, TYPE_LIST, reply)) return;
    if (ctx.entry !== 0) return replyPopped(ctx, args, arg, request, reply);
  }
  if (mayWait(ctx)) waitForKeys(ctx, args, firstKey, keys, WAITER_KIND.list, timeoutMs, reply);
  else reply.nullArray();
}

export function blmove(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const fromTail = tailArgument(args, 3);
  const toTail = tailArgument(args, 4);
  if (fromTail === null || toTail === null) return reply.error(ERR.SYNTAX);
  moveOrWait(ctx, args, fromTail, toTail, 5, reply);
}

const moveRequest = new MoveManyRequest();

export function blmovem(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!moveRequest.read(args, 6, reply)) return;
  const timeoutMs = secondsArgument(args, 5, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  const mark = reply.mark();
  if (moveMany(ctx, args, moveRequest, reply) || reply.mark() !== mark) return;
  if (mayWait(ctx)) waitForKeys(ctx, args, 1, 1, WAITER_KIND.list, timeoutMs, reply);
  else reply.nullArray();
}

/** Returns true if the source list contains enough elements to serve a client that is blocked in BLMOVEM. */
export function hasEnoughToMove(ctx: CommandContext, args: Args): boolean {
  if (!moveRequest.read(args, 6, ctx.reply)) return false;
  const h = ctx.findWrite(1);
  if (h === 0 || ctx.ks.typeOf(h) !== TYPE_LIST) return false;
  return moveRequest.moved(ctx.ks.values.lists.count(ctx.ks.structure(h), ctx.ks.encodingOf(h))) > 0;
}

export function brpoplpush(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  moveOrWait(ctx, args, true, false, 3, reply);
}

function moveOrWait(
  ctx: CommandContext,
  args: Args,
  fromTail: boolean,
  toTail: boolean,
  timeoutArg: number,
  reply: ReplyWriter,
): void {
  const timeoutMs = secondsArgument(args, timeoutArg, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  const mark = reply.mark();
  if (moveElement(ctx, args, 1, 2, fromTail, toTail, reply)) {
    if (!ctx.hasExplicitEffects) effectMove(ctx, args, fromTail, toTail);
    return;
  }
  if (reply.mark() !== mark) return;
  if (mayWait(ctx)) waitForKeys(ctx, args, 1, 1, WAITER_KIND.list, timeoutMs, reply);
  else reply.null();
}

/** Journals a move within one shard as LMOVE or RPOPLPUSH, because a replayed record must not block. */
function effectMove(ctx: CommandContext, args: Args, fromTail: boolean, toTail: boolean): void {
  const effect = ctx.effect(1, args.count - 1);
  const hasSides = args.count > 4;
  effect.argText(hasSides ? 'LMOVE' : 'RPOPLPUSH');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.arg(args.buf, args.starts[2], args.ends[2]);
  if (!hasSides) return;
  effect.argText(fromTail ? 'RIGHT' : 'LEFT');
  effect.argText(toTail ? 'RIGHT' : 'LEFT');
}
