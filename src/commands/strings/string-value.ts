/** Helpers that reply with, store and resize string values. Shared by the string, bitmap and HyperLogLog commands. */

import { equalBytes } from '../../../native-free-shm/bytes.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { replacedType, signalOverwrite } from '../../engine/api/overwrites.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { GENERIC_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { THRESHOLDS } from '../../thresholds.ts';

/** The default memory reservation of every write command covers values up to this size. */
const SMALL_GROWTH_BYTES = 64 * 1024;
/** Extra memory to reserve for the entry, the spare capacity of a growing value, and hash table growth. */
const GROWTH_SLACK_BYTES = 3 * 1024 * 1024;

/** Returns true if `h` is absent (0) or a string, or false after a WRONGTYPE reply. */
export function isStringOrAbsent(ks: Keyspace, h: Handle, reply: ReplyWriter): boolean {
  if (h === 0 || ks.typeOf(h) === TYPE_STRING) return true;
  return reply.reject(ERR.WRONGTYPE, false);
}

/** Returns true if the string `h` equals argument `arg`. */
export function equalsArgument(ks: Keyspace, h: Handle, args: Args, arg: number): boolean {
  const length = args.length(arg);
  if (ks.valueBytes(h) !== length) return false;
  ks.value(h);
  return equalBytes(ks.vBuf, ks.vStart, args.buf, args.starts[arg], length);
}

/** Replies with the string in entry `h` of `ctx.ks`, or with null if `h` is 0. */
export function replyValue(ctx: CommandContext, h: Handle, reply: ReplyWriter): void {
  if (h === 0) return reply.null();
  replyBytes(ctx, h, 0, ctx.ks.valueBytes(h), reply);
}

/**
 * Replies with bytes [from, to) of the string `h`. Long ranges are copied, and long frames decompressed, after the
 * latch is released.
 */
export function replyBytes(ctx: CommandContext, h: Handle, from: number, to: number, reply: ReplyWriter): void {
  const ks = ctx.ks;
  if (!ks.quickValue(h)) ctx.large.replyFrame(ks, h, from, to, reply);
  else if (to - from > THRESHOLDS.latchedCopyBytes) ctx.large.reply(ks, h, ks.vStart + from, ks.vStart + to, reply);
  else reply.bulkView(ks.vView, ks.vBuf, ks.vStart + from, ks.vStart + to);
}

/**
 * Sets key argument `keyArg`, whose entry is `old` (0 if absent), to argument `valueArg`. The caller signals the
 * change.
 */
export function store(
  ctx: CommandContext,
  args: Args,
  keyArg: number,
  valueArg: number,
  expiry: number,
  old: Handle,
): void {
  const { buf, starts, ends } = args;
  const from = starts[valueArg];
  const to = ends[valueArg];
  if (ctx.settings.signalsOverwrites) signalOverwrite(ctx, keyArg, replacedType(ctx.ks, old), TYPE_STRING);
  if (ctx.large.active && storePrivate(ctx, args, keyArg, valueArg, expiry, old)) return;
  ctx.ks.setString(ctx.db, ctx.hashOf(keyArg), buf, starts[keyArg], ends[keyArg], buf, from, to, expiry, old);
}

/**
 * Stores a value that was compressed, or copied to a private block, before the latch was taken. Returns false for any
 * other value.
 */
function storePrivate(
  ctx: CommandContext,
  args: Args,
  keyArg: number,
  valueArg: number,
  expiry: number,
  old: Handle,
): boolean {
  const { buf, starts, ends } = args;
  const hash = ctx.hashOf(keyArg);
  const frame = ctx.large.frameOf(valueArg);
  if (frame !== undefined) {
    const stored = frame ?? buf.subarray(starts[valueArg], ends[valueArg]);
    ctx.ks.setStored(
      ctx.db,
      hash,
      buf,
      starts[keyArg],
      ends[keyArg],
      stored,
      stored.length,
      frame !== null,
      expiry,
      old,
    );
    return true;
  }
  const block = ctx.large.privateOf(valueArg);
  if (block === 0) return false;
  const bytes = args.length(valueArg);
  ctx.ks.setPrivate(ctx.db, hash, buf, starts[keyArg], ends[keyArg], block, bytes, expiry, old);
  ctx.large.linked(valueArg);
  return true;
}

/** Removes key argument `keyArg`, whose entry is `h`, and journals a DEL. */
export function removeKey(ctx: CommandContext, keyArg: number, h: Handle): void {
  ctx.effectDelete(keyArg);
  ctx.ks.remove(ctx.db, h);
  ctx.signalModified(keyArg, GENERIC_EVENT.del);
}

/**
 * Sets key argument `keyArg`, whose entry is `old` (0 if absent), to bytes[0, length), which must be in private memory.
 * `raw` marks the value as having Redis's `raw` encoding.
 */
export function storeBytes(
  ctx: CommandContext,
  keyArg: number,
  bytes: Buffer,
  length: number,
  expiry: number,
  old: Handle,
  raw: boolean,
): void {
  const { buf, starts, ends } = ctx.args;
  const hash = ctx.hashOf(keyArg);
  ctx.ks.setString(ctx.db, hash, buf, starts[keyArg], ends[keyArg], bytes, 0, length, expiry, old, raw);
}

/**
 * Journals a SET for the value that `storeBytes` has stored; `expiry` is in Unix ms, or NO_EXPIRY. `ctx.effectValue`
 * would write the same record, but V8 copies from shared to shared memory much more slowly than from private memory.
 */
export function effectBytes(
  ctx: CommandContext,
  keyArg: number,
  bytes: Buffer,
  length: number,
  expiry: number,
  isDeterministic = false,
): void {
  const { buf, starts, ends } = ctx.args;
  const argc = expiry === NO_EXPIRY ? 3 : 5;
  const effect = isDeterministic
    ? ctx.records.journalInstead().start(ctx, ctx.space(keyArg), ctx.db, argc)
    : ctx.effect(keyArg, argc);
  effect.argText('SET');
  effect.arg(buf, starts[keyArg], ends[keyArg]);
  effect.arg(bytes, 0, length);
  if (expiry === NO_EXPIRY) return;
  effect.argText('PXAT');
  effect.argNumber(expiry);
}

/** Checks that `valueBytes` does not exceed the maximum string length. Returns false after an error reply. */
export function lengthAllowed(ctx: CommandContext, valueBytes: number, reply: ReplyWriter): boolean {
  if (valueBytes <= ctx.maxBulkBytes) return true;
  return reply.reject(ERR.STRING_TOO_LONG, false);
}

/**
 * Reserves memory in `ctx.ks` for a value that grows to `valueBytes`. Returns false after an OOM reply, and throws if a
 * value of that size can never fit.
 */
export function reserveFor(ctx: CommandContext, valueBytes: number, reply: ReplyWriter): boolean {
  if (valueBytes <= SMALL_GROWTH_BYTES) return true;
  ctx.budget.checkValue(ctx.ks, valueBytes);
  if (ctx.reserve(valueBytes + GROWTH_SLACK_BYTES)) return true;
  return reply.reject(ERR.OOM, false);
}

/**
 * Resizes the string at key argument `keyArg`, whose entry is `h`, or creates it if `h` is 0. New bytes are zeros. Call
 * `reserveFor` first. The keyspace's `vBuf`, `vStart` and `vEnd` then cover the value, and the caller may write through
 * them.
 */
export function resize(ctx: CommandContext, keyArg: number, h: Handle, valueBytes: number): void {
  const { ks, db } = ctx;
  const hash = ctx.hashOf(keyArg);
  if (h === 0) {
    const { buf, starts, ends } = ctx.args;
    h = ks.setString(db, hash, buf, starts[keyArg], ends[keyArg], buf, 0, 0, NO_EXPIRY, 0, true);
  }
  ks.resizeString(db, hash, h, valueBytes);
}
