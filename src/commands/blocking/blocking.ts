/** Helpers for the blocking commands: timeout parsing, key lookup, and blocking the client. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import type { Args } from '../../resp/args.ts';
import { parseLongDouble } from '../../resp/long-double.ts';
import { MAX_INT64, parseInt64, parseInteger } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';

const MAX_USUAL_SECONDS = 1_000_000;
const OUT_OF_RANGE = 'ERR timeout is out of range';
const NO_CAPACITY = 'OOM not enough memory for another blocked client';

/**
 * Parses a timeout in seconds, which may be fractional. Returns it in ms (0 means no timeout), or NaN after an error
 * reply.
 */
export function secondsArgument(args: Args, index: number, nowMs: number, reply: ReplyWriter): number {
  // Fast path for the common case, a small whole number of seconds, which needs no BigInt arithmetic.
  const whole = parseInteger(args.buf, args.starts[index], args.ends[index]);
  if (whole >= 0 && whole <= MAX_USUAL_SECONDS) return whole * 1000;
  const seconds = parseLongDouble(args.buf, args.starts[index], args.ends[index]);
  if (seconds === null || seconds.range === 'nan')
    return reply.reject('ERR timeout is not a float or out of range', Number.NaN);
  if (seconds.range === 'infinite' && !seconds.negative) return reply.reject(OUT_OF_RANGE, Number.NaN);
  if (seconds.range === 'infinite') return reply.reject('ERR timeout is negative', Number.NaN);
  const ms = Math.ceil(
    (seconds.negative ? -1000 : 1000) * Number(seconds.mantissa) * 2 ** Math.max(seconds.exponent, -1000),
  );
  if (ms > Number(MAX_INT64)) return reply.reject(OUT_OF_RANGE, Number.NaN);
  // Clamp to -1: a negative timeout beyond the range of a double is -Infinity here, and BigInt() would throw.
  return validateTimeout(BigInt(Math.max(ms, -1)), nowMs, reply);
}

/** Parses a timeout in whole ms (0 means no timeout). Returns NaN after an error reply. */
export function msArgument(args: Args, index: number, nowMs: number, reply: ReplyWriter): number {
  const ms = parseInt64(args.buf, args.starts[index], args.ends[index]);
  if (ms === null) return reply.reject('ERR timeout is not an integer or out of range', Number.NaN);
  return validateTimeout(ms, nowMs, reply);
}

function validateTimeout(ms: bigint, nowMs: number, reply: ReplyWriter): number {
  if (ms < 0n) return reply.reject('ERR timeout is negative', Number.NaN);
  if (ms > MAX_INT64 - BigInt(Math.floor(nowMs))) return reply.reject(OUT_OF_RANGE, Number.NaN);
  return Number(ms);
}

/**
 * Looks up key argument `arg` like `typedWrite`, and returns false after a WRONGTYPE reply. When the command is
 * re-executed for a blocked client, a key of another type or in a shard whose latch is not held counts as absent
 * instead, so the client is served from another key or stays blocked.
 */
export function findForBlockedClient(ctx: CommandContext, arg: number, type: number, reply: ReplyWriter): boolean {
  if (!ctx.servesWaiter) return typedWrite(ctx, arg, type, reply);
  ctx.entry = ctx.commandShards.has(ctx.shardOfArg[arg]) ? ctx.findWrite(arg) : 0;
  if (ctx.entry !== 0 && ctx.ks.typeOf(ctx.entry) !== type) ctx.entry = 0;
  return true;
}

/** Returns true if the running command may block its client. */
export function mayWait(ctx: CommandContext): boolean {
  return ctx.mayBlock && !ctx.servesWaiter && !ctx.isRecord && ctx.session !== null;
}

/**
 * Blocks the client until one of the `keys` key arguments starting at `first` is ready. `kind` is a WAITER_KIND. On
 * timeout the client gets a null reply or, if `runsAgain` is set, the command is re-executed with `args`. Replies with
 * an OOM error if the client cannot be registered as blocked.
 */
export function waitForKeys(
  ctx: CommandContext,
  args: Args,
  first: number,
  keys: number,
  kind: number,
  timeoutMs: number,
  reply: ReplyWriter,
  runsAgain = false,
): void {
  const session = ctx.session!;
  if (!session.server.blocked.block(ctx, session, args, first, keys, kind, timeoutMs, runsAgain))
    reply.error(NO_CAPACITY);
}
