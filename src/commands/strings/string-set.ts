/** SET, SETNX, SETEX, PSETEX and GETSET. */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { isRoundedExpiry } from '../../engine/api/integer-arguments.ts';
import { copyArgPair } from '../../engine/api/records/record-writer.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY, MAX_EXPIRY_MS, NO_EXPIRY } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT, STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { comparisonHolds, isComparable } from './string-comparison.ts';
import { COMPARISONS, expiryArgument, OPTION, SET_RULES, StringOptions } from './string-options.ts';
import { isStringOrAbsent, removeKey, replyValue, store } from './string-value.ts';

const SET = STRING_EVENT.set;
const options = new StringOptions();

export function set(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count !== 3) return setWithOptions(ctx, args, reply);
  const h = ctx.findWrite(1);
  store(ctx, args, 1, 2, NO_EXPIRY, h);
  ctx.signalModified(1, SET);
  reply.ok();
}

/**
 * Returns true if this SET is certain to overwrite an existing string: its options are valid and include neither NX nor
 * a comparison.
 */
export function setReplaces(args: Args): boolean {
  return options.read(args, 3, SET_RULES, false) && (options.bits & (OPTION.nx | COMPARISONS)) === 0;
}

function setWithOptions(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.read(args, 3, SET_RULES, ctx.isRecord)) return reply.error(ERR.SYNTAX);
  const { bits } = options;
  let expiry = (bits & OPTION.keepttl) !== 0 ? KEEP_EXPIRY : NO_EXPIRY;
  if (options.hasTime) {
    const isRounded = isRoundedExpiry(ctx, args, options.timeArg);
    expiry = isRounded ? MAX_EXPIRY_MS : options.expiry(args, ctx.nowMs, 'set', reply);
    if (Number.isNaN(expiry)) return;
  }
  const wantsOld = (bits & OPTION.get) !== 0;
  const h = wantsOld ? ctx.findRead(1) : ctx.findWrite(1);
  if ((bits & (OPTION.get | COMPARISONS)) !== 0 && !isStringOrAbsent(ctx.ks, h, reply)) return;
  if (h !== 0 && !isComparable(args, options.comparandArg, bits, reply)) return;
  const met = conditionMet(ctx.ks, h, args, bits);
  if (wantsOld) replyValue(ctx, h, reply);
  else if (met) reply.ok();
  else reply.null();
  if (met) setWithExpiry(ctx, args, 1, 2, expiry, h);
}

/** Returns true if the old entry `h` (0 if absent) meets NX, XX or a comparison, or if none of them is given. */
function conditionMet(ks: Keyspace, h: Handle, args: Args, bits: number): boolean {
  if ((bits & OPTION.nx) !== 0) return h === 0;
  if ((bits & OPTION.xx) !== 0) return h !== 0;
  if ((bits & COMPARISONS) === 0) return true;
  if (h === 0) return (bits & (OPTION.ifne | OPTION.ifdne)) !== 0;
  return comparisonHolds(ks, h, args, options.comparandArg, bits);
}

/**
 * Sets key argument `keyArg`, whose entry is `h` (0 if absent), to argument `valueArg`, and journals a SET with the
 * absolute expiry time. Deletes the key instead if the expiry time has passed (rule "expired keys stay gone").
 * `isExpireFirst` selects the order of the keyspace events: Redis emits `expire` before `set` for MSETEX, and after it
 * otherwise.
 */
export function setWithExpiry(
  ctx: CommandContext,
  args: Args,
  keyArg: number,
  valueArg: number,
  expiry: number,
  h: Handle,
  isExpireFirst = false,
): void {
  if (expiry >= 0 && expiry <= ctx.expiryMs) {
    if (h !== 0) removeKey(ctx, keyArg, h);
    ctx.counters[COUNTER.expiredKeys]++;
    return;
  }
  store(ctx, args, keyArg, valueArg, expiry, h);
  if (expiry >= 0 && isExpireFirst) ctx.signalModified(keyArg, GENERIC_EVENT.expire, 0);
  ctx.signalModified(keyArg, SET);
  if (expiry >= 0 && !isExpireFirst) ctx.signalModified(keyArg, GENERIC_EVENT.expire, 0);
  const effect = ctx.effect(keyArg, expiry === NO_EXPIRY ? 3 : expiry === KEEP_EXPIRY ? 4 : 5);
  effect.argText('SET');
  copyArgPair(effect, args, keyArg, valueArg);
  if (expiry === NO_EXPIRY) return;
  if (expiry === KEEP_EXPIRY) return effect.argText('KEEPTTL');
  effect.argText('PXAT');
  effect.argNumber(expiry);
}

export function setnx(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.findWrite(1) !== 0) return reply.integer(0);
  store(ctx, args, 1, 2, NO_EXPIRY, 0);
  ctx.signalModified(1, SET);
  reply.integer(1);
}

/** Runs SETEX and PSETEX. */
export function setExpiring(
  ctx: CommandContext,
  args: Args,
  commandName: string,
  unitMs: number,
  reply: ReplyWriter,
): void {
  const expiry = expiryArgument(args, 2, unitMs, ctx.nowMs, commandName, reply);
  if (Number.isNaN(expiry)) return;
  setWithExpiry(ctx, args, 1, 3, expiry, ctx.findWrite(1));
  reply.ok();
}

export function getset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findRead(1);
  if (!isStringOrAbsent(ctx.ks, h, reply)) return;
  replyValue(ctx, h, reply);
  store(ctx, args, 1, 2, NO_EXPIRY, h);
  ctx.signalModified(1, SET);
  // Journal a plain SET, because a replay does not need the old value.
  const effect = ctx.effect(1, 3);
  effect.argText('SET');
  copyArgPair(effect, args, 1, 2);
}
