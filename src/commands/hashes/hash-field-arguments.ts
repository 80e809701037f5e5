/**
 * Parsers for `FIELDS numfields field …` and for field expiry times, with the same validation as in Redis. Each parser
 * writes its own error reply.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, invalidExpireTime } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { parseLong } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const MISPLACED = 'ERR Mandatory argument FIELDS is missing or not at the right position';
const MISCOUNTED = 'ERR The `numfields` parameter must match the number of arguments';
/** The latest expiry time of a field, in unix ms, as in Redis. */
const MAX_FIELD_EXPIRY_MS = 2 ** 46 - 1;

/**
 * Parses the keyword FIELDS at argument `at` and the count after it, and checks that exactly that many groups of `step`
 * arguments follow, starting at `at` + 2. Returns the count, or 0 after an error reply. `notPositive` is the error
 * message for an invalid count.
 */
export function fieldCount(args: Args, at: number, step: number, notPositive: string, reply: ReplyWriter): number {
  if (at >= args.count || !args.equalsIgnoreCase(at, 'fields')) return reply.reject(MISPLACED, 0);
  return countAfter(args, at, step, notPositive, reply);
}

/** Like `fieldCount`, but does not check that argument `at` is the keyword FIELDS. */
export function countAfter(args: Args, at: number, step: number, notPositive: string, reply: ReplyWriter): number {
  const count = at + 1 < args.count ? parseLong(args.buf, args.starts[at + 1], args.ends[at + 1]) : Number.NaN;
  if (!(count > 0)) return reply.reject(notPositive, 0);
  if (count * step !== args.count - at - 2) return reply.reject(MISCOUNTED, 0);
  return count;
}

const MAX_FIELDS = 2 ** 31 - 1;

/** Parses the `FIELDS numfields …` block of commands that allow options both before and after it. */
export class FieldBlock {
  /** The argument index of FIELDS, or 0 while it has not been found. */
  at = 0;
  /** The number of fields, or of field-value pairs. The first starts at argument `at` + 2. */
  count = 0;

  /**
   * Reads the block at argument `at`. `step` is the number of arguments in a group, and `notPositive` is the error for
   * a bad number. Returns the index of the block's last argument, or 0 after an error reply.
   */
  read(args: Args, at: number, step: number, notPositive: string, reply: ReplyWriter): number {
    if (this.at !== 0) return reply.reject('ERR FIELDS keyword specified multiple times', 0);
    const count = at + 1 < args.count ? parseLong(args.buf, args.starts[at + 1], args.ends[at + 1]) : Number.NaN;
    if (!(count > 0 && count <= MAX_FIELDS)) return reply.reject(notPositive, 0);
    this.at = at;
    this.count = count;
    const last = at + 1 + count * step;
    return last < args.count ? last : reply.reject('ERR wrong number of arguments', 0);
  }

  /** Returns true if a block has been read, or false after an error reply. */
  isComplete(reply: ReplyWriter): boolean {
    return this.at !== 0 || reply.reject(MISPLACED, 0) > 0;
  }
}

/** Parses a field expiry time. Returns `baseMs` + argument `at` * `unitMs` in Unix ms, or NaN after an error reply. */
export function fieldExpiry(
  ctx: CommandContext,
  args: Args,
  at: number,
  name: string,
  baseMs: number,
  unitMs: number,
  reply: ReplyWriter,
): number {
  const given = parseLong(args.buf, args.starts[at], args.ends[at]);
  if (Number.isNaN(given)) return reply.reject(ERR.NOT_INTEGER, Number.NaN);
  if (given < 0) return reply.reject('ERR invalid expire time, must be >= 0', Number.NaN);
  const expiry = given * unitMs + baseMs;
  if (expiry <= MAX_FIELD_EXPIRY_MS) return expiry;
  // A record may come from Valkey, which accepts any 64-bit time. Clamp it to 2^53 ms, as for key expiry times.
  if (ctx.isRecord) return Math.min(expiry, Number.MAX_SAFE_INTEGER);
  return reply.reject(invalidExpireTime(name), Number.NaN);
}
