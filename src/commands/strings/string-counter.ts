/**
 * INCR, DECR and their variants. A counter is stored as a decimal string. Sums below 2^53 are computed with JavaScript
 * numbers, and the rest of the int64 range with bigints. INCRBYFLOAT uses long double arithmetic, as Redis does.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { addLongDoubles, formatLongDouble, LONG_DOUBLE_ZERO, parseLongDouble } from '../../resp/long-double.ts';
import { isInt64, MIN_INT64, parseInt64, parseInteger, writeInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY } from '../../storage/keyspace/entry.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import { isStringOrAbsent, storeBytes } from './string-value.ts';

const INCRBY = STRING_EVENT.incrby;
const DECREMENT_OVERFLOW = 'ERR decrement would overflow';
const NOT_FINITE = 'ERR increment would produce NaN or Infinity';

/** Scratch buffer for the decimal form of the new value. A long double can have thousands of digits. */
const digits = Buffer.alloc(8192);

/** Adds `by` (|by| < 2^53) to the counter at key argument 1. */
export function add(ctx: CommandContext, by: number, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  let value = 0;
  if (h !== 0) {
    if (!isStringOrAbsent(ks, h, reply)) return;
    ks.value(h);
    value = parseInteger(ks.vBuf, ks.vStart, ks.vEnd);
  }
  const sum = value + by;
  if (!Number.isSafeInteger(sum)) return addBig(ctx, BigInt(by), reply);
  storeBytes(ctx, 1, digits, writeInteger(digits, 0, sum), KEEP_EXPIRY, h, false);
  ctx.signalModified(1, INCRBY);
  reply.integer(sum);
}

/** Works like `add`, for the whole range of int64. */
function addBig(ctx: CommandContext, by: bigint, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  let value: bigint | null = 0n;
  if (h !== 0) {
    if (!isStringOrAbsent(ks, h, reply)) return;
    ks.value(h);
    value = parseInt64(ks.vBuf, ks.vStart, ks.vEnd);
  }
  if (value === null) return reply.error(ERR.NOT_INTEGER);
  const sum = value + by;
  if (!isInt64(sum)) return reply.error(ERR.OVERFLOW);
  const length = digits.write(sum.toString(), 0, 'latin1');
  storeBytes(ctx, 1, digits, length, KEEP_EXPIRY, h, false);
  ctx.signalModified(1, INCRBY);
  reply.bigInteger(sum);
}

/** Runs INCRBY (`sign` 1) and DECRBY (-1). */
export function addArgument(ctx: CommandContext, args: Args, sign: 1 | -1, reply: ReplyWriter): void {
  const by = parseInteger(args.buf, args.starts[2], args.ends[2]);
  if (!Number.isNaN(by)) return add(ctx, by * sign, reply);
  const big = parseInt64(args.buf, args.starts[2], args.ends[2]);
  if (big === null) return reply.error(ERR.NOT_INTEGER);
  // The negation of -2^63 does not fit into int64.
  if (sign < 0 && big === MIN_INT64) return reply.error(DECREMENT_OVERFLOW);
  addBig(ctx, big * BigInt(sign), reply);
}

export function incrbyfloat(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  const ks = ctx.ks;
  if (!isStringOrAbsent(ks, h, reply)) return;
  if (h !== 0) ks.value(h);
  const value = h === 0 ? LONG_DOUBLE_ZERO : parseLongDouble(ks.vBuf, ks.vStart, ks.vEnd);
  const by = parseLongDouble(args.buf, args.starts[2], args.ends[2]);
  if (value === null || by === null) return reply.error(ERR.NOT_FLOAT);
  const sum = addLongDoubles(value, by);
  if (sum.range !== 'finite') return reply.error(NOT_FINITE);
  const length = digits.write(formatLongDouble(sum), 0, 'latin1');
  storeBytes(ctx, 1, digits, length, KEEP_EXPIRY, h, false);
  ctx.signalModified(1, STRING_EVENT.incrbyfloat);
  reply.bulk(digits, 0, length);
  const effect = ctx.effect(1, 4);
  effect.argText('SET');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.arg(digits, 0, length);
  effect.argText('KEEPTTL');
}
