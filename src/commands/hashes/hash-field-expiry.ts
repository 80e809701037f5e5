/**
 * Hash field expiration: HEXPIRE, HPEXPIRE, HEXPIREAT, HPEXPIREAT, HPERSIST, HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME.
 *
 * The reply contains one number per field. The status codes are: -2 no such field, -1 no expiry, 0 condition not met, 1
 * done, 2 deleted because the expiry time has passed. Changes are journaled as HPEXPIREAT, HPERSIST and HDEL of the
 * affected fields.
 */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { HASH_EVENT } from '../../storage/keyspace/key-events.ts';
import { NO_FIELD_EXPIRY } from '../../storage/types/hashes/hash-fields.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { GT, LT, NX, XX } from '../generic/expire.ts';
import { readHash, storeHash, writeHash } from './hash-access.ts';
import { countAfter, FieldBlock, fieldCount, fieldExpiry } from './hash-field-arguments.ts';

export const NO_FIELD = -2;
const NO_EXPIRY_SET = -1;
const NOT_MET = 0;
export const DONE = 1;
export const DELETED = 2;
const NOT_POSITIVE = 'ERR Number of fields must be a positive integer';
const NOT_POSITIVE_EXPIRE = 'ERR Parameter `numFields` should be greater than 0';

/** Stores a result code for each field argument of the running command. Reused by the next command. */
export class FieldOutcomes {
  private codes = new Int8Array(64);
  private count = 0;

  open(count: number): void {
    if (this.codes.length < count) this.codes = newArray(Int8Array, count * 2);
    this.count = count;
  }

  put(index: number, code: number): void {
    this.codes[index] = code;
  }

  at(index: number): number {
    return this.codes[index];
  }

  /** Returns the number of fields with this outcome. */
  howMany(code: number): number {
    let many = 0;
    for (let i = 0; i < this.count; i++) if (this.codes[i] === code) many++;
    return many;
  }

  /**
   * Journals `name key [expiry] [FIELDS n] field …` for the fields whose outcome is `code`, if there are any. A
   * negative `expiry` is omitted. The fields are at arguments `first`, `first + step`, and so on.
   */
  journal(
    ctx: CommandContext,
    args: Args,
    name: string,
    expiry: number,
    code: number,
    first: number,
    step: number,
  ): void {
    const many = this.howMany(code);
    if (many === 0) return;
    const isPlain = name === 'HDEL';
    const effect = ctx.effect(1, 2 + many + (expiry >= 0 ? 1 : 0) + (isPlain ? 0 : 2));
    effect.argText(name);
    effect.arg(args.buf, args.starts[1], args.ends[1]);
    if (expiry >= 0) effect.argNumber(expiry);
    if (!isPlain) {
      effect.argText('FIELDS');
      effect.argNumber(many);
    }
    for (let i = 0; i < this.count; i++) {
      const arg = first + i * step;
      if (this.codes[i] === code) effect.arg(args.buf, args.starts[arg], args.ends[arg]);
    }
  }
}

const outcomes = reused(new FieldOutcomes());

/** Returns NX, XX, GT or LT if argument `at` names that condition, otherwise 0. */
function conditionAt(args: Args, at: number): number {
  if (args.equalsIgnoreCase(at, 'nx')) return NX;
  if (args.equalsIgnoreCase(at, 'xx')) return XX;
  if (args.equalsIgnoreCase(at, 'gt')) return GT;
  return args.equalsIgnoreCase(at, 'lt') ? LT : 0;
}

/**
 * Parses the FIELDS block into `block`, and the optional condition before or after it. Returns the condition, 0 if
 * there is none, or -1 after an error reply.
 */
function readCondition(ctx: CommandContext, args: Args, block: FieldBlock, reply: ReplyWriter): number {
  let condition = 0;
  for (let i = 3; i < args.count; i++) {
    if (args.equalsIgnoreCase(i, 'fields')) {
      i = block.read(args, i, 1, NOT_POSITIVE_EXPIRE, reply);
      if (i === 0) return -1;
      continue;
    }
    const found = conditionAt(args, i);
    // Valkey 9.1 accepts XX together with GT or LT, and keeps both in its record.
    if (found === 0 || (condition !== 0 && condition !== found && !ctx.isRecord))
      return reply.reject(
        found === 0 ? `ERR unknown argument: ${args.text(i)}` : 'ERR Multiple condition flags specified',
        -1,
      );
    condition |= found;
  }
  return block.isComplete(reply) ? condition : -1;
}

/**
 * Returns true if `condition` allows `expiry` to replace the field's current expiry time `present`. For GT and LT, a
 * field without an expiry counts as having an infinite TTL.
 */
function isAllowed(condition: number, expiry: number, present: number): boolean {
  if (present === NO_FIELD_EXPIRY) return (condition & (XX | GT)) === 0;
  const unmet = NX | (expiry > present ? 0 : GT) | (expiry < present ? 0 : LT);
  return (condition & unmet) === 0;
}

/** Runs HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT. */
export function expireFields(
  ctx: CommandContext,
  args: Args,
  name: string,
  isRelative: boolean,
  unitMs: number,
  reply: ReplyWriter,
): void {
  if (!writeHash(ctx, reply)) return;
  const expiry = fieldExpiry(ctx, args, 2, name, isRelative ? ctx.nowMs : 0, unitMs, reply);
  if (Number.isNaN(expiry)) return;
  const block = new FieldBlock();
  const condition = readCondition(ctx, args, block, reply);
  if (condition < 0) return;
  const { count } = block;
  if (ctx.entry === 0) return replyMissing(count, reply);
  const { hashes } = ctx.ks.values;
  const first = block.at + 2;
  if (!reserveForExpiries(ctx, args, first, 1, count, reply)) return;
  outcomes.open(count);
  for (let i = 0; i < count; i++) {
    outcomes.put(i, expireField(ctx, hashes, args, first + i, expiry, condition));
  }
  const done = outcomes.howMany(DONE);
  const deleted = outcomes.howMany(DELETED);
  if (done > 0) ctx.signalModified(1, HASH_EVENT.hexpire, done);
  if (deleted > 0) ctx.signalModified(1, HASH_EVENT.hdel, deleted);
  if (done + deleted > 0) storeHash(ctx);
  outcomes.journal(ctx, args, 'HPEXPIREAT', expiry, DONE, first, 1);
  outcomes.journal(ctx, args, 'HDEL', -1, DELETED, first, 1);
  replyOutcomes(count, reply);
}

/**
 * Reserves memory for setting the expiry of `count` fields of the open hash, including a possible change of encoding.
 * The fields are at arguments `first`, `first + step`, and so on. Returns false after an OOM reply.
 */
export function reserveForExpiries(
  ctx: CommandContext,
  args: Args,
  first: number,
  step: number,
  count: number,
  reply: ReplyWriter,
): boolean {
  const { hashes } = ctx.ks.values;
  // Adding an expiry time reallocates the field in a larger block. Try a cheap upper bound for those blocks first.
  if (ctx.reserve(hashes.growthBytes(count, hashes.embeddedBytes(count)))) return true;
  // The upper bound of several KiB per field is too high for many short fields, so measure the actual entries. A new
  // value (HSETEX) counts twice, because it is first stored and then reallocated.
  let bytes = step * (args.ends[args.count - 1] - args.starts[first]);
  for (let arg = first; arg < first + count * step; arg += step)
    bytes += hashes.entryBytes(args.buf, args.starts[arg], args.ends[arg]);
  if (ctx.reserve(hashes.growthBytes(count * step, bytes))) return true;
  return reply.reject(ERR.OOM, false);
}

function expireField(
  ctx: CommandContext,
  hashes: Hashes,
  args: Args,
  arg: number,
  expiry: number,
  condition: number,
): number {
  const position = hashes.find(args.buf, args.starts[arg], args.ends[arg]);
  if (position === 0) return NO_FIELD;
  if (!isAllowed(condition, expiry, hashes.expiryAt(position))) return NOT_MET;
  return setFieldExpiry(ctx, hashes, args, arg, position, expiry);
}

/**
 * Sets the expiry time of the field in argument `arg`, which is at `position`, and returns DONE. If that time has
 * already passed, deletes the field instead and returns DELETED.
 */
export function setFieldExpiry(
  ctx: CommandContext,
  hashes: Hashes,
  args: Args,
  arg: number,
  position: number,
  expiry: number,
): number {
  if (expiry <= ctx.expiryMs) {
    hashes.remove(position);
    ctx.counters[COUNTER.expiredFields]++;
    return DELETED;
  }
  if (hashes.canBeTimed()) {
    hashes.setExpiry(position, expiry);
  } else {
    hashes.makeTimed();
    hashes.setExpiry(hashes.find(args.buf, args.starts[arg], args.ends[arg]), expiry);
  }
  return DONE;
}

function replyMissing(count: number, reply: ReplyWriter): void {
  reply.array(count);
  for (let i = 0; i < count; i++) reply.integer(NO_FIELD);
}

function replyOutcomes(count: number, reply: ReplyWriter): void {
  reply.array(count);
  for (let i = 0; i < count; i++) reply.integer(outcomes.at(i));
}

export function hpersist(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!writeHash(ctx, reply)) return;
  // Valkey 9.1 accepts any word in place of FIELDS, and keeps it in its record.
  const count = (ctx.isRecord ? countAfter : fieldCount)(args, 2, 1, NOT_POSITIVE, reply);
  if (count === 0) return;
  if (ctx.entry === 0) return replyMissing(count, reply);
  const { hashes } = ctx.ks.values;
  if (!reserveForExpiries(ctx, args, 4, 1, count, reply)) return;
  outcomes.open(count);
  for (let i = 0; i < count; i++) outcomes.put(i, persistField(hashes, args, 4 + i));
  const done = outcomes.howMany(DONE);
  if (done > 0) {
    ctx.signalModified(1, HASH_EVENT.hpersist, done);
    storeHash(ctx);
    outcomes.journal(ctx, args, 'HPERSIST', -1, DONE, 4, 1);
  }
  replyOutcomes(count, reply);
}

/** Removes the expiry of the field in argument `arg`. Returns DONE, NO_EXPIRY_SET or NO_FIELD. */
export function persistField(hashes: Hashes, args: Args, arg: number): number {
  const position = hashes.find(args.buf, args.starts[arg], args.ends[arg]);
  if (position === 0) return NO_FIELD;
  if (hashes.expiryAt(position) === NO_FIELD_EXPIRY) return NO_EXPIRY_SET;
  hashes.setExpiry(position, NO_FIELD_EXPIRY);
  return DONE;
}

/** Runs HTTL, HPTTL, HEXPIRETIME and HPEXPIRETIME. */
export function replyExpiry(
  ctx: CommandContext,
  args: Args,
  isRelative: boolean,
  unitMs: number,
  reply: ReplyWriter,
): void {
  if (!readHash(ctx, reply)) return;
  const count = fieldCount(args, 2, 1, NOT_POSITIVE, reply);
  if (count === 0) return;
  if (ctx.entry === 0) return replyMissing(count, reply);
  const { hashes } = ctx.ks.values;
  const baseMs = isRelative ? ctx.nowMs : 0;
  reply.array(count);
  for (let i = 4; i < 4 + count; i++) {
    const position = hashes.find(args.buf, args.starts[i], args.ends[i]);
    const expiry = position === 0 ? NO_FIELD : hashes.expiryAt(position);
    // Seconds are rounded up.
    reply.integer(expiry < 0 ? expiry : Math.ceil((expiry - baseMs) / unitMs));
  }
}
