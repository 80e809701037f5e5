/**
 * PFADD, PFCOUNT and PFMERGE. PFADD changes dense values in place; everything else is computed in private memory and
 * then stored.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { KEEP_EXPIRY, NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import {
  cachedCardinality,
  denseRegister,
  ElementRegister,
  HeightHistogram,
  invalidateCachedCardinality,
  isDense,
  isHyperLogLog,
  rememberCardinality,
  setDenseRegister,
} from '../../storage/types/hyper-log-log/hyper-log-log.ts';
import { HyperLogLogScratch } from '../../storage/types/hyper-log-log/hyper-log-log-scratch.ts';
import {
  addSparse,
  MAX_SPARSE_BYTES,
  RAISE,
  sparseRegister,
} from '../../storage/types/hyper-log-log/hyper-log-log-sparse.ts';
import { HyperLogLogUnion } from '../../storage/types/hyper-log-log/hyper-log-log-union.ts';
import { effectBytes, resize, storeBytes } from '../strings/string-value.ts';

export const DAMAGED = 'INVALIDOBJ Corrupted HLL object detected';
const NOT_HYPER_LOG_LOG = 'WRONGTYPE Key is not a valid HyperLogLog string value.';

const register = new ElementRegister();
const scratch = new HyperLogLogScratch();
const histogram = new HeightHistogram();
const union = new HyperLogLogUnion();

/**
 * Loads the value of entry `h` with `ks.value`. Returns true if it has the header of a HyperLogLog, or false after an
 * error reply.
 */
export function openHyperLogLog(ks: Keyspace, h: Handle, reply: ReplyWriter): boolean {
  if (ks.typeOf(h) !== TYPE_STRING) return reply.reject(ERR.WRONGTYPE, false);
  ks.value(h);
  if (isHyperLogLog(ks.vBuf, ks.vStart, ks.vEnd)) return true;
  return reply.reject(NOT_HYPER_LOG_LOG, false);
}

// ---- PFADD

export function pfadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const h = ctx.findWrite(1);
  const { ks } = ctx;
  if (h !== 0 && !openHyperLogLog(ks, h, reply)) return;
  let outcome: number;
  if (h === 0) {
    scratch.clear();
    outcome = addToScratch(ctx, args, 2);
    if (outcome === RAISE.kept) outcome = RAISE.raised;
    storeScratch(ctx, 1, 0);
  } else if (isDense(ks.vBuf, ks.vStart)) {
    outcome = addToDense(ctx, args, h);
  } else {
    outcome = addToSparse(ctx, args, h);
  }
  if (outcome === RAISE.damaged) return reply.error(DAMAGED);
  if (outcome === RAISE.raised) ctx.signalModified(1, STRING_EVENT.pfadd);
  reply.integer(outcome === RAISE.raised ? 1 : 0);
}

/**
 * Adds the elements starting at argument `first` to `scratch`. Returns RAISE.raised if a register changed, RAISE.kept
 * if none did, or RAISE.damaged if the value is corrupt.
 */
function addToScratch(ctx: CommandContext, args: Args, first: number): number {
  const max = ctx.ks.values.limits.hllSparseMaxBytes;
  let outcome: number = RAISE.kept;
  for (let i = first; i < args.count; i++) {
    register.locate(args.buf, args.starts[i], args.ends[i]);
    const one = scratch.raise(register.index, register.height, max);
    if (one === RAISE.damaged) return one;
    if (one === RAISE.raised) outcome = one;
  }
  return outcome;
}

/** Stores `scratch` as the value of key argument `arg`, with its cached cardinality invalidated. */
function storeScratch(ctx: CommandContext, arg: number, old: Handle): void {
  scratch.invalidateCachedCardinality();
  storeBytes(ctx, arg, scratch.buf, scratch.length, KEEP_EXPIRY, old, true);
}

function addToDense(ctx: CommandContext, args: Args, h: Handle): number {
  const { ks } = ctx;
  let outcome: number = RAISE.kept;
  for (let i = 2; i < args.count; i++) {
    register.locate(args.buf, args.starts[i], args.ends[i]);
    if (denseRegister(ks.vBuf, ks.vStart, register.index) >= register.height) continue;
    if (outcome === RAISE.kept) {
      resize(ctx, 1, h, ks.vEnd - ks.vStart);
      invalidateCachedCardinality(ks.vBuf, ks.vStart);
      outcome = RAISE.raised;
    }
    setDenseRegister(ks.vBuf, ks.vStart, register.index, register.height);
  }
  return outcome;
}

function addToSparse(ctx: CommandContext, args: Args, h: Handle): number {
  const { ks } = ctx;
  const { buf, starts, ends, count } = args;
  // Most elements change no register, so copy the value to `scratch` only at the first element that does.
  for (let i = 2; i < count; i++) {
    register.locate(buf, starts[i], ends[i]);
    const height = sparseRegister(ks.vBuf, ks.vStart, ks.vEnd, register.index);
    if (height >= register.height) continue;
    if (height < 0 || !scratch.load(ks.vBuf, ks.vStart, ks.vEnd)) return RAISE.damaged;
    const outcome = addToScratch(ctx, args, i);
    if (outcome === RAISE.raised) storeScratch(ctx, 1, h);
    return outcome;
  }
  return RAISE.kept;
}

// ---- PFCOUNT

export function pfcount(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (args.count > 2) return countUnion(ctx, args, reply);
  const h = ctx.findRead(1);
  const { ks } = ctx;
  if (h === 0) return reply.integer(0);
  if (!openHyperLogLog(ks, h, reply)) return;
  const known = cachedCardinality(ks.vBuf, ks.vStart);
  if (known >= 0) return replyCardinality(known, reply);
  histogram.clear();
  if (isDense(ks.vBuf, ks.vStart)) histogram.addDense(ks.vView, ks.vStart);
  else if (!addSparse(histogram, ks.vBuf, ks.vStart, ks.vEnd)) return reply.error(DAMAGED);
  const cardinality = histogram.cardinality();
  cacheCardinality(ctx, h, cardinality);
  replyCardinality(cardinality, reply);
}

/**
 * Replies with a cardinality. Only forged registers yield an estimate above 2^53. An estimate of 2^63 or more is
 * returned as -2^63.
 */
function replyCardinality(cardinality: number, reply: ReplyWriter): void {
  if (Number.isSafeInteger(cardinality)) reply.integer(cardinality);
  else reply.bigInteger(BigInt.asIntN(64, BigInt(Math.min(cardinality, 2 ** 63))));
}

/**
 * Caches the cardinality in the value and journals the PFCOUNT, so that a replay gives the same bytes. Does nothing if
 * that needs an allocation or the journal is full: a read command must neither allocate nor wait.
 */
function cacheCardinality(ctx: CommandContext, h: Handle, cardinality: number): void {
  const { ks } = ctx;
  if (ctx.readView !== null) return;
  if (!Number.isSafeInteger(cardinality) || ks.vEnd - ks.vStart > MAX_SPARSE_BYTES) return;
  if (ctx.records.isBehind(ks.shard, ctx.monotonicMs)) return;
  const block = ks.largeBlock(h);
  ks.arena.willChange(block === 0 ? h : block);
  rememberCardinality(ks.vBuf, ks.vStart, cardinality);
  ctx.countChanges();
}

/** Fills `union` with the values of all key arguments. Returns false after an error reply. */
function readUnion(ctx: CommandContext, args: Args, reply: ReplyWriter): boolean {
  union.clear();
  for (let i = 1; i < args.count; i++) {
    const h = ctx.findRead(i);
    const { ks } = ctx;
    if (h === 0) continue;
    if (!openHyperLogLog(ks, h, reply)) return false;
    if (isDense(ks.vBuf, ks.vStart)) {
      union.addDense(ks.vView, ks.vBuf, ks.vStart);
    } else if (!union.addSparse(ks.vBuf, ks.vStart, ks.vEnd)) {
      return reply.reject(DAMAGED, false);
    }
  }
  return true;
}

function countUnion(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (readUnion(ctx, args, reply)) replyCardinality(union.cardinality(), reply);
}

// ---- PFMERGE

export function pfmerge(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!readUnion(ctx, args, reply)) return;
  const old = ctx.findWrite(1);
  const { ks } = ctx;
  scratch.clear();
  if (old !== 0) {
    ks.value(old);
    if (!scratch.load(ks.vBuf, ks.vStart, ks.vEnd)) return reply.error(DAMAGED);
  }
  scratch.raiseToUnion(union, ks.values.limits.hllSparseMaxBytes);
  const expiry = old === 0 ? NO_EXPIRY : ks.expiryOf(old);
  storeScratch(ctx, 1, old);
  ctx.signalModified(1, STRING_EVENT.pfadd);
  if (ctx.isCrossShard) effectBytes(ctx, 1, scratch.buf, scratch.length, expiry);
  reply.ok();
}
