/** APPEND and SETRANGE. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { longArgument } from '../../engine/api/integer-arguments.ts';
import type { Args } from '../../resp/args.ts';
import { parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import { isStringOrAbsent, lengthAllowed, reserveFor, resize, store } from './string-value.ts';

export function append(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  const added = args.length(2);
  if (h === 0) {
    store(ctx, args, 1, 2, NO_EXPIRY, 0);
    ctx.signalModified(1, STRING_EVENT.append);
    return reply.integer(added);
  }
  if (!isStringOrAbsent(ks, h, reply)) return;
  const total = ks.valueBytes(h) + added;
  if (!lengthAllowed(ctx, total, reply) || !reserveFor(ctx, total, reply)) return;
  resize(ctx, 1, h, total);
  args.buf.copy(ks.vBuf, ks.vEnd - added, args.starts[2], args.ends[2]);
  ctx.signalModified(1, STRING_EVENT.append);
  reply.integer(total);
}

/** The `paddedBytes` of SETRANGE. */
export function setrangePadding(args: Args): number {
  return parseInteger(args.buf, args.starts[2], args.ends[2]);
}

export function setrange(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const offset = longArgument(args, 2, reply);
  if (Number.isNaN(offset)) return;
  if (offset < 0) return reply.error(ERR.OFFSET_RANGE);
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  const present = h === 0 ? 0 : ks.valueBytes(h);
  const patched = args.length(3);
  if (patched === 0) return reply.integer(present);
  if (!lengthAllowed(ctx, offset + patched, reply)) return;
  const total = Math.max(present, offset + patched);
  if (!reserveFor(ctx, total, reply)) return;
  resize(ctx, 1, h, total);
  args.buf.copy(ks.vBuf, ks.vStart + offset, args.starts[3], args.ends[3]);
  ctx.signalModified(1, STRING_EVENT.setrange);
  reply.integer(total);
}
