/**
 * INCREX, which increments a counter within bounds and sets its expiry. An increment that would cross a bound is not
 * applied or, with SATURATE, is clamped to the bound. The result is journaled as SET, because Redis 7 does not support
 * the command.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import {
  addLongDoubles,
  compareLongDoubles,
  formatLongDouble,
  GREATEST_LONG_DOUBLE,
  LONG_DOUBLE_ONE,
  LONG_DOUBLE_ZERO,
  type LongDouble,
  negated,
  parseLongDouble,
} from '../../resp/long-double.ts';
import { isInt64, parseInt64 } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY, NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import { expiryArgument } from './string-options.ts';
import { isStringOrAbsent, removeKey, storeBytes } from './string-value.ts';

// ---- arithmetic: 64-bit integers, or long doubles

interface Arithmetic<N> {
  parse(buf: Buffer, start: number, end: number): N | null;
  /** Returns true if a key can hold this number. */
  fits(value: N): boolean;
  readonly zero: N;
  readonly one: N;
  readonly min: N;
  readonly max: N;
  add(a: N, b: N): N;
  subtract(a: N, b: N): N;
  isLess(a: N, b: N): boolean;
  text(value: N): string;
  reply(value: N, reply: ReplyWriter): void;
  /** The end of the error message "ERR <argument> is not …" for an argument that cannot be parsed. */
  readonly argumentKind: string;
  readonly valueError: string;
  /** The end of the error message "ERR applied increment would …" for an increment that is out of range. */
  readonly overflow: string;
  readonly event: typeof STRING_EVENT.incrby;
}

const INTEGERS: Arithmetic<bigint> = {
  parse: parseInt64,
  fits: isInt64,
  zero: 0n,
  one: 1n,
  min: -(2n ** 63n),
  max: 2n ** 63n - 1n,
  add: (a, b) => a + b,
  subtract: (a, b) => a - b,
  isLess: (a, b) => a < b,
  text: String,
  reply: (value, reply) => reply.bigInteger(value),
  argumentKind: 'an integer or out of range',
  valueError: ERR.NOT_INTEGER,
  overflow: 'overflow',
  event: STRING_EVENT.incrby,
};

const LONG_DOUBLES: Arithmetic<LongDouble> = {
  parse: parseLongDouble,
  fits: ({ range }) => range === 'finite',
  zero: LONG_DOUBLE_ZERO,
  one: LONG_DOUBLE_ONE,
  min: negated(GREATEST_LONG_DOUBLE),
  max: GREATEST_LONG_DOUBLE,
  add: addLongDoubles,
  subtract: (a, b) => addLongDoubles(a, negated(b)),
  isLess: (a, b) => compareLongDoubles(a, b) < 0,
  text: formatLongDouble,
  reply: (value, reply) => reply.doubleText(formatLongDouble(value)),
  argumentKind: 'a valid float',
  valueError: ERR.NOT_FLOAT,
  overflow: 'be Infinity',
  event: STRING_EVENT.incrbyfloat,
};

// ---- options

/**
 * For each option of the running command, the argument index of its value (of the keyword itself if it takes no value),
 * or 0 if it is absent.
 */
const given = {
  byint: 0,
  byfloat: 0,
  lbound: 0,
  ubound: 0,
  ex: 0,
  px: 0,
  exat: 0,
  pxat: 0,
  persist: 0,
  saturate: 0,
  enx: 0,
};
type Word = keyof typeof given;
const WORDS = Object.keys(given) as Word[];
const BARE: readonly Word[] = ['persist', 'saturate', 'enx'];
/** Groups of mutually exclusive options. */
const GROUPS: readonly Word[][] = [
  ['byint', 'byfloat'],
  ['ex', 'px', 'exat', 'pxat', 'persist'],
  ['enx', 'persist'],
];

/** Parses all options into `given` and validates the increment. Returns false after an error reply. */
function readOptions(args: Args, reply: ReplyWriter): boolean {
  for (const word of WORDS) given[word] = 0;
  for (let i = 2; i < args.count; i++) {
    const word = WORDS.find((one) => args.equalsIgnoreCase(i, one));
    const isBare = word !== undefined && BARE.includes(word);
    if (word === undefined || isExcluded(word) || (!isBare && ++i === args.count))
      return reply.reject(ERR.SYNTAX, false);
    given[word] = i;
    if (word === 'byint' && operand(args, i, 0n, 'Increment', INTEGERS, reply) === null) return false;
    if (word === 'byfloat' && operand(args, i, LONG_DOUBLE_ZERO, 'Increment', LONG_DOUBLES, reply) === null)
      return false;
  }
  return true;
}

/** Returns true if this option, or one that excludes it, was given before. */
function isExcluded(word: Word): boolean {
  return given[word] !== 0 || GROUPS.some((group) => group.includes(word) && group.some((other) => given[other] !== 0));
}

/**
 * Returns the new expiry time in Unix ms, NO_EXPIRY for PERSIST, KEEP_EXPIRY if no expiry option is given, or NaN after
 * an error reply.
 */
function newExpiry(ctx: CommandContext, args: Args, reply: ReplyWriter): number {
  if (given.persist !== 0) return NO_EXPIRY;
  const at = given.ex || given.px || given.exat || given.pxat;
  if (at === 0 && given.enx !== 0) return reply.reject('ERR ENX flag requires an expiration', Number.NaN);
  if (at === 0) return KEEP_EXPIRY;
  const unitMs = given.ex !== 0 || given.exat !== 0 ? 1000 : 1;
  const baseMs = given.ex !== 0 || given.px !== 0 ? ctx.nowMs : 0;
  return expiryArgument(args, at, unitMs, baseMs, 'increx', reply);
}

// ---- the command

export function increx(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readOptions(args, reply)) return;
  if (given.byfloat === 0) increase(ctx, args, INTEGERS, given.byint, reply);
  else increase(ctx, args, LONG_DOUBLES, given.byfloat, reply);
}

/** Returns argument `at` as a number, `fallback` if `at` is 0, or null after an error reply. */
function operand<N>(
  args: Args,
  at: number,
  fallback: N,
  name: string,
  kind: Arithmetic<N>,
  reply: ReplyWriter,
): N | null {
  if (at === 0) return fallback;
  const value = kind.parse(args.buf, args.starts[at], args.ends[at]);
  if (value === null) reply.error(`ERR ${name} is not ${kind.argumentKind}`);
  return value;
}

function increase<N>(ctx: CommandContext, args: Args, kind: Arithmetic<N>, by: number, reply: ReplyWriter): void {
  const increment = operand(args, by, kind.one, 'Increment', kind, reply);
  if (increment === null) return;
  if (!kind.fits(increment)) return reply.error('ERR BYFLOAT increment cannot be Infinity');
  const lowest = operand(args, given.lbound, kind.min, 'LBOUND', kind, reply);
  if (lowest === null) return;
  const highest = operand(args, given.ubound, kind.max, 'UBOUND', kind, reply);
  if (highest === null) return;
  if (kind.isLess(highest, lowest)) return reply.error("ERR LBOUND can't be greater than UBOUND");
  const expiry = newExpiry(ctx, args, reply);
  if (Number.isNaN(expiry)) return;

  const h = ctx.findWrite(1);
  const { ks } = ctx;
  if (!isStringOrAbsent(ks, h, reply)) return;
  if (h !== 0) ks.value(h);
  const before = h === 0 ? kind.zero : kind.parse(ks.vBuf, ks.vStart, ks.vEnd);
  if (before === null) return reply.error(kind.valueError);
  if (!kind.fits(before)) return reply.error('ERR value cannot be Infinity');
  let after = kind.add(before, increment);
  const bound = kind.isLess(after, lowest) ? lowest : kind.isLess(highest, after) ? highest : null;
  if ((bound !== null || !kind.fits(after)) && given.saturate === 0) return replyPair(kind, before, kind.zero, reply);
  after = bound ?? after;
  const applied = kind.subtract(after, before);
  if (!kind.fits(applied)) return reply.error(`ERR applied increment would ${kind.overflow}`);
  replyPair(kind, after, applied, reply);
  const keepsExpiry = given.enx !== 0 && h !== 0 && ks.expiryOf(h) !== NO_EXPIRY;
  storeResult(ctx, args, kind.text(after), keepsExpiry ? KEEP_EXPIRY : expiry, h, kind.event);
}

function replyPair<N>(kind: Arithmetic<N>, value: N, applied: N, reply: ReplyWriter): void {
  reply.array(2);
  kind.reply(value, reply);
  kind.reply(applied, reply);
}

function storeResult(
  ctx: CommandContext,
  args: Args,
  text: string,
  expiry: number,
  h: Handle,
  event: typeof STRING_EVENT.incrby,
): void {
  if (expiry >= 0 && expiry <= ctx.expiryMs) {
    if (h !== 0) removeKey(ctx, 1, h);
    ctx.counters[COUNTER.expiredKeys]++;
    return;
  }
  const hadExpiry = h !== 0 && ctx.ks.expiryOf(h) !== NO_EXPIRY;
  const bytes = Buffer.from(text, 'latin1');
  storeBytes(ctx, 1, bytes, bytes.length, expiry, h, false);
  ctx.signalModified(1, event);
  if (expiry >= 0) ctx.signalModified(1, GENERIC_EVENT.expire, 0);
  else if (expiry === NO_EXPIRY && hadExpiry) ctx.signalModified(1, GENERIC_EVENT.persist, 0);
  const effect = ctx.effect(1, expiry === NO_EXPIRY ? 3 : expiry === KEEP_EXPIRY ? 4 : 5);
  effect.argText('SET');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.argText(text);
  if (expiry === KEEP_EXPIRY) effect.argText('KEEPTTL');
  if (expiry < 0) return;
  effect.argText('PXAT');
  effect.argNumber(expiry);
}
