/**
 * EXPIRE, TTL, their variants, and PERSIST. An expiry is journaled with an absolute time, or as DEL if that time has
 * already passed.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR, invalidExpireTime } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import { MAX_INT64, MIN_INT64, parseInt64, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';

export const NX = 1;
export const XX = 2;
export const GT = 4;
export const LT = 8;
const CONDITIONS: readonly [word: string, bit: number][] = [
  ['nx', NX],
  ['xx', XX],
  ['gt', GT],
  ['lt', LT],
];

/** Parses NX, XX, GT and LT starting at argument 3. Returns them as a bit mask, or -1 after an error reply. */
function parseConditions(args: Args, reply: ReplyWriter): number {
  let bits = 0;
  for (let i = 3; i < args.count; i++) {
    const condition = CONDITIONS.find(([word]) => args.equalsIgnoreCase(i, word));
    if (condition === undefined) return reply.reject(`ERR Unsupported option ${args.text(i)}`, -1);
    bits |= condition[1];
  }
  if ((bits & NX) !== 0 && bits !== NX)
    return reply.reject('ERR NX and XX, GT or LT options at the same time are not compatible', -1);
  if ((bits & GT) !== 0 && (bits & LT) !== 0)
    return reply.reject('ERR GT and LT options at the same time are not compatible', -1);
  return bits;
}

/**
 * Returns true if the conditions allow `expiry` to replace `current`. For GT and LT, a key without an expiry counts as
 * having an infinite TTL.
 */
function isAllowed(conditions: number, expiry: number, current: number): boolean {
  if ((conditions & NX) !== 0 && current !== NO_EXPIRY) return false;
  if ((conditions & XX) !== 0 && current === NO_EXPIRY) return false;
  if ((conditions & GT) !== 0 && (current === NO_EXPIRY || expiry <= current)) return false;
  if ((conditions & LT) !== 0 && current !== NO_EXPIRY && expiry >= current) return false;
  return true;
}

/** Parses argument 2. Returns the expiry time in Unix ms, or NaN after an error reply. */
function parseExpiry(args: Args, name: string, baseMs: number, unitMs: number, reply: ReplyWriter): number {
  const given = parseInteger(args.buf, args.starts[2], args.ends[2]);
  const expiry = given * unitMs + baseMs;
  return Number.isSafeInteger(expiry) ? expiry : parseBigExpiry(args, name, baseMs, unitMs, reply);
}

/**
 * Slow path of `parseExpiry`, for a result that is not a safe integer. Skein stores expiry times in 53 bits, so a time
 * after the year 287396 is clamped to the maximum. A time that overflows int64 is an error, as in Redis.
 */
function parseBigExpiry(args: Args, name: string, baseMs: number, unitMs: number, reply: ReplyWriter): number {
  const given = parseInt64(args.buf, args.starts[2], args.ends[2]);
  if (given === null) return reply.reject(ERR.NOT_INTEGER, Number.NaN);
  const span = given * BigInt(unitMs);
  if (span > MAX_INT64 - BigInt(baseMs) || span < MIN_INT64) return reply.reject(invalidExpireTime(name), Number.NaN);
  return given < 0n ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
}

/**
 * Runs EXPIRE and its variants. The new expiry time is `baseMs` + argument 2 * `unitMs`. `name` is the command name for
 * error messages.
 */
export function expire(
  ctx: CommandContext,
  args: Args,
  reply: ReplyWriter,
  name: string,
  baseMs: number,
  unitMs: number,
): void {
  const conditions = parseConditions(args, reply);
  if (conditions < 0) return;
  const expiry = parseExpiry(args, name, baseMs, unitMs, reply);
  if (Number.isNaN(expiry)) return;
  const h = ctx.findWrite(1);
  if (h === 0 || !isAllowed(conditions, expiry, ctx.ks.expiryOf(h))) return reply.integer(0);
  if (expiry <= ctx.expiryMs) {
    ctx.effectDelete(1);
    ctx.ks.remove(ctx.db, h);
    ctx.signalModified(1, GENERIC_EVENT.del);
  } else {
    setExpiry(ctx, args, h, expiry);
  }
  reply.integer(1);
}

/**
 * Sets the expiry of key argument 1, whose entry is `h`, to `expiry` in Unix ms. Signals the change and journals
 * PEXPIREAT.
 */
export function setExpiry(ctx: CommandContext, args: Args, h: Handle, expiry: number): void {
  ctx.ks.setExpiry(ctx.db, h, expiry);
  ctx.signalModified(1, GENERIC_EVENT.expire);
  const effect = ctx.effect(1, 3);
  effect.argText('PEXPIREAT');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.argNumber(expiry);
}

/**
 * Runs TTL and its variants. Replies with the expiry time minus `baseMs`, with -1 if the key has no expiry, or with -2
 * if the key does not exist.
 */
export function ttl(ctx: CommandContext, baseMs: number, inSeconds: boolean, reply: ReplyWriter): void {
  const h = ctx.findPeek(1);
  const expiry = h === 0 ? -2 : ctx.ks.expiryOf(h);
  if (expiry < 0) return reply.integer(expiry);
  const ms = expiry - baseMs;
  // Round to the nearest second, as Redis does.
  reply.integer(inSeconds ? Math.floor((ms + 500) / 1000) : ms);
}

export function persist(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  if (h === 0 || ctx.ks.expiryOf(h) === NO_EXPIRY) return reply.integer(0);
  ctx.ks.setExpiry(ctx.db, h, NO_EXPIRY);
  ctx.signalModified(1, GENERIC_EVENT.persist);
  reply.integer(1);
}
