/** GET, STRLEN, GETRANGE, GETEX and GETDEL. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { setExpiry } from '../generic/expire.ts';
import { GETEX_RULES, OPTION, StringOptions } from './string-options.ts';
import { isStringOrAbsent, removeKey, replyBytes, replyValue } from './string-value.ts';

const options = new StringOptions();

export function get(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  if (h === 0) return reply.null();
  const ks = ctx.ks;
  if (ks.typeOf(h) !== TYPE_STRING) return reply.error(ERR.WRONGTYPE);
  // This is replyValue inlined, because GET is the most frequent command.
  if (!ks.quickValue(h)) ctx.large.replyFrame(ks, h, 0, ks.valueBytes(h), reply);
  else if (ks.vEnd - ks.vStart > THRESHOLDS.latchedCopyBytes) ctx.large.reply(ks, h, ks.vStart, ks.vEnd, reply);
  else reply.bulkView(ks.vView, ks.vBuf, ks.vStart, ks.vEnd);
}

export function strlen(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  reply.integer(h === 0 ? 0 : ctx.ks.valueBytes(h));
}

/** Runs GETRANGE and SUBSTR. */
export function getrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const from = longArgument(args, 2, reply);
  if (Number.isNaN(from)) return;
  const to = longArgument(args, 3, reply);
  if (Number.isNaN(to)) return;
  const h = ctx.findRead(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  // Two negative offsets with start > end are an empty range, even if both would be clamped to 0.
  if (h === 0 || (from < 0 && to < 0 && from > to)) return reply.bulkText('');
  const length = ks.valueBytes(h);
  const first = Math.max(from < 0 ? from + length : from, 0);
  const last = Math.min(Math.max(to < 0 ? to + length : to, 0), length - 1);
  if (first > last) return reply.bulkText('');
  replyBytes(ctx, h, first, last + 1, reply);
}

export function getex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.read(args, 2, GETEX_RULES)) return reply.error(ERR.SYNTAX);
  const h = ctx.findRead(1);
  if (h === 0) return reply.null();
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  if (options.hasTime) {
    const expiry = options.expiry(args, ctx.nowMs, 'getex', reply);
    if (Number.isNaN(expiry)) return;
    replyValue(ctx, h, reply);
    return expiry <= ctx.expiryMs ? removeKey(ctx, 1, h) : setExpiry(ctx, args, h, expiry);
  }
  replyValue(ctx, h, reply);
  if ((options.bits & OPTION.persist) !== 0) persistKey(ctx, args, h);
}

function persistKey(ctx: CommandContext, args: Args, h: Handle): void {
  if (ctx.ks.expiryOf(h) === NO_EXPIRY) return;
  ctx.ks.setExpiry(ctx.db, h, NO_EXPIRY);
  ctx.signalModified(1, GENERIC_EVENT.persist);
  const effect = ctx.effect(1, 2);
  effect.argText('PERSIST');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
}

export function getdel(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  replyValue(ctx, h, reply);
  if (h !== 0) removeKey(ctx, 1, h);
}
