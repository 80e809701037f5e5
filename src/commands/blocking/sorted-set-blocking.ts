/** BZPOPMIN, BZPOPMAX and BZMPOP. A blocked client is served by re-executing its handler. */
import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { WAITER_KIND } from '../../storage/shard/waiter-queues.ts';
import { MultiPopRequest } from '../generic/multi-pop-request.ts';
import { effectPop, popElements, popForReply } from '../sorted-sets/sorted-set-pop.ts';
import { findForBlockedClient, mayWait, secondsArgument, waitForKeys } from './blocking.ts';

/** Runs BZPOPMIN and BZPOPMAX. */
export function popFromSortedSet(ctx: CommandContext, args: Args, isMax: boolean, reply: ReplyWriter): void {
  const timeoutArg = args.count - 1;
  const timeoutMs = secondsArgument(args, timeoutArg, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  for (let arg = 1; arg < timeoutArg; arg++) {
    if (!findForBlockedClient(ctx, arg, TYPE_SORTED_SET, reply)) return;
    if (ctx.entry === 0) continue;
    reply.array(3);
    reply.bulk(args.buf, args.starts[arg], args.ends[arg]);
    popElements(ctx, arg, 1, isMax, false, reply);
    effectPop(ctx, args, arg, 1, isMax);
    return;
  }
  if (mayWait(ctx)) waitForKeys(ctx, args, 1, timeoutArg - 1, WAITER_KIND.sortedSet, timeoutMs, reply);
  else reply.nullArray();
}

const request = new MultiPopRequest('min', 'max');

export function bzmpop(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!request.read(args, 2, reply)) return;
  const timeoutMs = secondsArgument(args, 1, ctx.nowMs, reply);
  if (Number.isNaN(timeoutMs)) return;
  const { firstKey, keys } = request;
  for (let arg = firstKey; arg < firstKey + keys; arg++) {
    if (!findForBlockedClient(ctx, arg, TYPE_SORTED_SET, reply)) return;
    if (ctx.entry !== 0) return popForReply(ctx, args, arg, request, reply);
  }
  if (mayWait(ctx)) waitForKeys(ctx, args, firstKey, keys, WAITER_KIND.sortedSet, timeoutMs, reply);
  else reply.nullArray();
}
