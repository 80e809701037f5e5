/** Numeric arguments with Redis's checks. On errors these functions return NaN, and most write the error reply. */
import type { Args } from '../../resp/args.ts';
import { MIN_INT64, parseFloatStrict, parseInt64, parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { CommandContext } from './command-context.ts';
import { ERR } from './errors.ts';

const INT32_MIN = -2147483648;
const INT32_MAX = 2147483647;
const SIGNED_COUNT_RANGE = `ERR value is out of range, value must between ${MIN_INT64 + 1n} and ${-MIN_INT64 - 1n}`;

/** Parses an integer like `longArgument`, but writes no reply. A missing argument gives NaN. */
export function longAt(args: Args, index: number): number {
  return index < args.count ? parseLong(args.buf, args.starts[index], args.ends[index]) : Number.NaN;
}

/** Works like `longAt`, for a double. */
export function floatAt(args: Args, index: number): number {
  return index < args.count ? parseFloatStrict(args.buf, args.starts[index], args.ends[index]) : Number.NaN;
}

/**
 * Parses a 32-bit integer argument. Without `errorText`, the error reply distinguishes a malformed number from an
 * out-of-range number.
 */
export function int32Argument(args: Args, index: number, reply: ReplyWriter, errorText: string | null = null): number {
  return rangeArgument(args, index, INT32_MIN, INT32_MAX, reply, errorText);
}

/** Parses an integer from `min` to `max`, both within ±2^53. */
export function rangeArgument(
  args: Args,
  index: number,
  min: number,
  max: number,
  reply: ReplyWriter,
  errorText: string | null = null,
): number {
  const value = parseLong(args.buf, args.starts[index], args.ends[index]);
  if (value >= min && value <= max) return value;
  if (errorText !== null) reply.error(errorText);
  else if (!Number.isNaN(value)) reply.error(`ERR value is out of range, value must between ${min} and ${max}`);
  else reply.error(ERR.NOT_INTEGER);
  return Number.NaN;
}

/**
 * Parses a 64-bit integer argument. Loses precision beyond ±2^53, which is harmless for indexes because such values are
 * out of range anyway.
 */
export function longArgument(
  args: Args,
  index: number,
  reply: ReplyWriter,
  errorText: string = ERR.NOT_INTEGER,
): number {
  const value = parseLong(args.buf, args.starts[index], args.ends[index]);
  if (Number.isNaN(value)) reply.error(errorText);
  return value;
}

/** Works like `longArgument`, but rejects -2^63, whose absolute value does not fit into a signed 64-bit integer. */
export function signedCountArgument(args: Args, index: number, reply: ReplyWriter): number {
  const count = longArgument(args, index, reply);
  const isTooLow = count === -(2 ** 63) && parseInt64(args.buf, args.starts[index], args.ends[index]) === MIN_INT64;
  return isTooLow ? reply.reject(SIGNED_COUNT_RANGE, Number.NaN) : count;
}

/** Parses the index of a database, which must be below `databases`. */
export function databaseArgument(args: Args, index: number, databases: number, reply: ReplyWriter): number {
  const db = int32Argument(args, index, reply);
  if (Number.isNaN(db)) return db;
  if (db >= 0 && db < databases) return db;
  return reply.reject(ERR.DB_INDEX, Number.NaN);
}

/**
 * Returns true if the command is a record and the argument is an expiry time slightly too large for a signed 64-bit
 * integer. Earlier versions rounded times near 2^63 up when recording SET and RESTORE. Those files must still load, so
 * the caller substitutes MAX_EXPIRY_MS.
 */
export function isRoundedExpiry(ctx: CommandContext, args: Args, index: number): boolean {
  if (!ctx.isRecord || args.length(index) !== 19) return false;
  return /^9\d+$/.test(args.text(index)) && parseInt64(args.buf, args.starts[index], args.ends[index]) === null;
}
