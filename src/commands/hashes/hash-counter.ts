/** HINCRBY and HINCRBYFLOAT. A field keeps its expiry time. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { addLongDoubles, formatLongDouble, LONG_DOUBLE_ZERO, parseLongDouble } from '../../resp/long-double.ts';
import { isInt64, parseInt64, parseInteger, writeInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { HASH_EVENT, type KeyEvent } from '../../storage/keyspace/key-events.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { createHash, reserveForPairs, storeHash, writeHash } from './hash-access.ts';

const VALUE_NOT_INTEGER = 'ERR hash value is not an integer';
const VALUE_NOT_FLOAT = 'ERR hash value is not a float';
const NOT_FINITE_BY = 'ERR value is NaN or Infinity';
const NOT_FINITE = 'ERR increment would produce NaN or Infinity';
const LIST_PAIR_BYTES = 16;

/** Scratch buffer for the decimal form of the new value. A long double can have thousands of digits. */
const digits = Buffer.alloc(8192);

/** Returns the position of the field in argument 2, or 0 if it is absent or expired. */
function positionOf(ctx: CommandContext, hashes: Hashes, args: Args): number {
  return ctx.entry === 0 ? 0 : hashes.find(args.buf, args.starts[2], args.ends[2]);
}

/** Sets the field in argument 2 to digits[0, length). */
function storeDigits(ctx: CommandContext, hashes: Hashes, args: Args, length: number, event: KeyEvent): void {
  const { buf, starts, ends } = args;
  const fieldBytes = ends[2] - starts[2];
  if (ctx.entry === 0) {
    hashes.create(1, Math.max(fieldBytes, length), fieldBytes + length + LIST_PAIR_BYTES, ctx.expiryMs);
  }
  hashes.set(buf, starts[2], ends[2], digits, 0, length, 0, true);
  if (ctx.entry === 0) createHash(ctx, args);
  else storeHash(ctx);
  ctx.signalModified(1, event);
}

/** Journals the field's new value as HSET, followed by HPEXPIREAT unless `expiry` is negative. */
function journalSet(ctx: CommandContext, args: Args, length: number, expiry: number): void {
  const effect = ctx.effect(1, 4);
  effect.argText('HSET');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.arg(args.buf, args.starts[2], args.ends[2]);
  effect.arg(digits, 0, length);
  if (expiry < 0) return;
  const expiryChange = ctx.effect(1, 6);
  expiryChange.argText('HPEXPIREAT');
  expiryChange.arg(args.buf, args.starts[1], args.ends[1]);
  expiryChange.argNumber(expiry);
  expiryChange.argText('FIELDS');
  expiryChange.argNumber(1);
  expiryChange.arg(args.buf, args.starts[2], args.ends[2]);
}

export function hincrby(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const by = parseInteger(args.buf, args.starts[3], args.ends[3]);
  const big = Number.isNaN(by) ? parseInt64(args.buf, args.starts[3], args.ends[3]) : null;
  if (Number.isNaN(by) && big === null) return reply.error(ERR.NOT_INTEGER);
  if (!writeHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  const present = ctx.entry === 0 ? 0 : hashes.locate(args.buf, args.starts[2], args.ends[2]);
  const lapsed = present !== 0 && hashes.isLapsed(present);
  let value = 0;
  if (present !== 0 && !lapsed) {
    hashes.loadValue(present);
    value = parseInteger(hashes.vBuf, hashes.vStart, hashes.vEnd);
  }
  const sum = value + by;
  const length = Number.isSafeInteger(sum)
    ? writeInteger(digits, 0, sum)
    : addBig(hashes, present !== 0 && !lapsed, big ?? BigInt(by), reply);
  if (length < 0 || !reserveForPairs(ctx, args, 2, 2, 1, reply)) return;
  storeDigits(ctx, hashes, args, length, HASH_EVENT.hincrby);
  // Journal the result if the field had expired: fields do not expire during replay, so HINCRBY would add to the old
  // value.
  if (lapsed) journalSet(ctx, args, length, -1);
  if (Number.isSafeInteger(sum)) reply.integer(sum);
  else reply.bigInteger(BigInt(digits.toString('latin1', 0, length)));
}

/**
 * Adds `by` to the loaded field value using int64 arithmetic, and writes the sum to `digits`. Returns the length of the
 * sum in bytes, or -1 after an error reply.
 */
function addBig(hashes: Hashes, isPresent: boolean, by: bigint, reply: ReplyWriter): number {
  const value = isPresent ? parseInt64(hashes.vBuf, hashes.vStart, hashes.vEnd) : 0n;
  if (value === null) return reply.reject(VALUE_NOT_INTEGER, -1);
  const sum = value + by;
  if (isInt64(sum)) return digits.write(sum.toString(), 0, 'latin1');
  return reply.reject(ERR.OVERFLOW, -1);
}

export function hincrbyfloat(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const by = parseLongDouble(args.buf, args.starts[3], args.ends[3]);
  if (by === null) return reply.error(ERR.NOT_FLOAT);
  if (by.range !== 'finite') return reply.error(NOT_FINITE_BY);
  if (!writeHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  const position = positionOf(ctx, hashes, args);
  if (position !== 0) hashes.loadValue(position);
  const value = position === 0 ? LONG_DOUBLE_ZERO : parseLongDouble(hashes.vBuf, hashes.vStart, hashes.vEnd);
  if (value === null) return reply.error(VALUE_NOT_FLOAT);
  const sum = addLongDoubles(value, by);
  if (sum.range !== 'finite') return reply.error(NOT_FINITE);
  if (!reserveForPairs(ctx, args, 2, 2, 1, reply)) return;
  const expiry = position === 0 ? -1 : hashes.expiryAt(position);
  const text = formatLongDouble(sum);
  const length = digits.write(text, 0, 'latin1');
  storeDigits(ctx, hashes, args, length, HASH_EVENT.hincrbyfloat);
  journalSet(ctx, args, length, expiry);
  reply.bulk(digits, 0, length);
}
