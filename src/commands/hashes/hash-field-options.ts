/** HGETDEL, HGETEX and HSETEX. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import { reused } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { GENERIC_EVENT, HASH_EVENT, LIFECYCLE_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { createHash, replyValueAt, reserveForPairs, storeHash, writeHash } from './hash-access.ts';
import { countAfter, FieldBlock, fieldCount, fieldExpiry } from './hash-field-arguments.ts';
import {
  DELETED,
  DONE,
  FieldOutcomes,
  NO_FIELD,
  persistField,
  reserveForExpiries,
  setFieldExpiry,
} from './hash-field-expiry.ts';
import { openNewHash, setPair } from './hash-write.ts';

const NOT_POSITIVE = 'ERR Number of fields must be a positive integer';
const NO_TIME = 0;
const TIMES: readonly [word: string, unitMs: number, isRelative: boolean][] = [
  ['ex', 1000, true],
  ['px', 1, true],
  ['exat', 1000, false],
  ['pxat', 1, false],
];
const EXPIRED = -3;

/**
 * The keyspace events of an HSETEX on a missing key whose expiry time has already passed. Redis creates the hash and
 * deletes it immediately; Skein only emits the same events.
 */
const EXPIRED_ON_CREATION_EVENTS = [LIFECYCLE_EVENT.new, HASH_EVENT.hset, HASH_EVENT.hdel, GENERIC_EVENT.del];

const outcomes = reused(new FieldOutcomes());

/** The arguments of HGETEX and HSETEX: options in any order, and FIELDS. */
class FieldOptions {
  block = new FieldBlock();
  /** The expiry time in Unix ms, or NO_TIME. */
  expiry = NO_TIME;
  removesExpiries = false;
  keepsExpiries = false;
  onlyNew = false;
  onlyPresent = false;
  /** The options NX and XX (Valkey 9.1), which test whether the key exists, not the fields. */
  onlyNewKey = false;
  onlyPresentKey = false;

  /** Parses the options of HSETEX if `sets`, otherwise those of HGETEX. Returns false after an error reply. */
  read(ctx: CommandContext, args: Args, sets: boolean, reply: ReplyWriter): boolean {
    this.expiry = NO_TIME;
    this.removesExpiries = this.keepsExpiries = this.onlyNew = this.onlyPresent = false;
    this.onlyNewKey = this.onlyPresentKey = false;
    this.block = new FieldBlock();
    // Valkey 9.1 accepts a repeated lifetime, reads only the last one, and keeps the others in its record.
    let recordedTime: [at: number, unitMs: number, isRelative: boolean] | null = null;
    for (let i = 2; i < args.count; i++) {
      const time = TIMES.find(([word]) => args.equalsIgnoreCase(i, word));
      if (args.equalsIgnoreCase(i, 'fields')) {
        i = this.block.read(args, i, sets ? 2 : 1, 'ERR invalid number of fields', reply);
        if (i === 0) return false;
      } else if (time !== undefined && ctx.isRecord) {
        recordedTime = [++i, time[1], time[2]];
      } else if (time !== undefined) {
        if (this.hasExpiry()) return this.conflict(sets, reply);
        i++;
        if (!this.readTime(ctx, args, i, time[1], time[2], sets, reply)) return false;
      } else if (!sets && args.equalsIgnoreCase(i, 'persist')) {
        if (this.hasExpiry()) return this.conflict(sets, reply);
        this.removesExpiries = true;
      } else if (sets && args.equalsIgnoreCase(i, 'keepttl')) {
        if (this.hasExpiry() && !ctx.isRecord) return this.conflict(sets, reply);
        this.keepsExpiries = true;
      } else if (sets && (args.equalsIgnoreCase(i, 'fnx') || args.equalsIgnoreCase(i, 'fxx'))) {
        if (!this.readCondition(args, i, reply)) return false;
      } else if (sets && (args.equalsIgnoreCase(i, 'nx') || args.equalsIgnoreCase(i, 'xx'))) {
        if (args.equalsIgnoreCase(i, 'nx')) this.onlyNewKey = true;
        else this.onlyPresentKey = true;
      } else {
        return reply.reject(`ERR unknown argument: ${args.text(i)}`, false);
      }
    }
    if (recordedTime !== null && !this.readTime(ctx, args, ...recordedTime, sets, reply)) return false;
    if (this.onlyNewKey && this.onlyPresentKey) return reply.reject(ERR.SYNTAX, false);
    return this.block.isComplete(reply);
  }

  private hasExpiry(): boolean {
    return this.expiry !== NO_TIME || this.removesExpiries || this.keepsExpiries;
  }

  private conflict(sets: boolean, reply: ReplyWriter): boolean {
    return reply.reject(
      `ERR Only one of EX, PX, EXAT, PXAT or ${sets ? 'KEEPTTL' : 'PERSIST'} arguments can be specified`,
      false,
    );
  }

  private readCondition(args: Args, i: number, reply: ReplyWriter): boolean {
    if (this.onlyNew || this.onlyPresent)
      return reply.reject('ERR Only one of FXX or FNX arguments can be specified', false);
    this.onlyNew = args.equalsIgnoreCase(i, 'fnx');
    this.onlyPresent = !this.onlyNew;
    return true;
  }

  private readTime(
    ctx: CommandContext,
    args: Args,
    i: number,
    unitMs: number,
    isRelative: boolean,
    sets: boolean,
    reply: ReplyWriter,
  ): boolean {
    if (i >= args.count) return reply.reject('ERR missing expire time', false);
    const expiry = fieldExpiry(ctx, args, i, sets ? 'hsetex' : 'hgetex', isRelative ? ctx.nowMs : 0, unitMs, reply);
    if (Number.isNaN(expiry)) return false;
    // Map an expiry time of 0 to 1, because 0 means NO_TIME. Both times are in the past.
    this.expiry = Math.max(expiry, 1);
    return true;
  }
}

const options = new FieldOptions();

/** Replies with the values of the `count` fields from argument `first` on. */
function replyValues(ctx: CommandContext, args: Args, first: number, count: number, reply: ReplyWriter): void {
  reply.array(count);
  for (let i = first; i < first + count; i++) replyValue(ctx, args, i, reply);
}

/** Replies with the value of the field in argument `arg`. */
function replyValue(ctx: CommandContext, args: Args, arg: number, reply: ReplyWriter): void {
  const { hashes } = ctx.ks.values;
  const position = ctx.entry === 0 ? 0 : hashes.find(args.buf, args.starts[arg], args.ends[arg]);
  if (position === 0) reply.null();
  else replyValueAt(ctx, hashes, position, reply);
}

export function hgetdel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!writeHash(ctx, reply)) return;
  // Do not check the keyword in a record: Valkey 9.1 accepts any argument in place of FIELDS and propagates it
  // unchanged.
  const count = (ctx.isRecord ? countAfter : fieldCount)(args, 2, 1, NOT_POSITIVE, reply);
  if (count === 0) return;
  if (ctx.entry === 0) return replyValues(ctx, args, 4, count, reply);
  const { hashes } = ctx.ks.values;
  outcomes.open(count);
  reply.array(count);
  for (let i = 0; i < count; i++) {
    // Look up and delete one field at a time, so that a repeated field is absent the second time.
    const position = hashes.find(args.buf, args.starts[4 + i], args.ends[4 + i]);
    outcomes.put(i, position === 0 ? NO_FIELD : DELETED);
    if (position === 0) {
      reply.null();
    } else {
      replyValueAt(ctx, hashes, position, reply);
      hashes.remove(position);
    }
  }
  finishDeletions(ctx, args, 4, 1);
}

/** Signals and journals the removal of the fields whose outcome is DELETED, and stores the hash. */
function finishDeletions(ctx: CommandContext, args: Args, first: number, step: number): void {
  const deleted = outcomes.howMany(DELETED);
  if (deleted === 0) return;
  ctx.signalModified(1, HASH_EVENT.hdel, deleted);
  storeHash(ctx);
  outcomes.journal(ctx, args, 'HDEL', -1, DELETED, first, step);
}

export function hgetex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!writeHash(ctx, reply) || !options.read(ctx, args, false, reply)) return;
  const { count } = options.block;
  const first = options.block.at + 2;
  const { expiry, removesExpiries } = options;
  const changes = ctx.entry !== 0 && (expiry !== NO_TIME || removesExpiries);
  const { hashes } = ctx.ks.values;
  if (changes && !reserveForExpiries(ctx, args, first, 1, count, reply)) return;
  if (!changes) return replyValues(ctx, args, first, count, reply);
  outcomes.open(count);
  reply.array(count);
  for (let i = 0; i < count; i++) {
    // Reply and update one field at a time: if the new expiry time has passed, a repeated field is absent the second
    // time.
    replyValue(ctx, args, first + i, reply);
    outcomes.put(i, changeExpiry(ctx, hashes, args, first + i, expiry));
  }
  finishExpiryChanges(ctx, args, expiry, first, 1);
}

/**
 * Sets the expiry time of the field in argument `arg`, or removes it if `expiry` is NO_TIME. Returns the field's result
 * code.
 */
function changeExpiry(ctx: CommandContext, hashes: Hashes, args: Args, arg: number, expiry: number): number {
  if (expiry === NO_TIME) return persistField(hashes, args, arg);
  const position = hashes.find(args.buf, args.starts[arg], args.ends[arg]);
  return position === 0 ? NO_FIELD : setFieldExpiry(ctx, hashes, args, arg, position, expiry);
}

/** Signals and journals the changed expiry times according to `outcomes`, and stores the hash. */
function finishExpiryChanges(ctx: CommandContext, args: Args, expiry: number, first: number, step: number): void {
  const done = outcomes.howMany(DONE);
  const removesExpiries = expiry === NO_TIME;
  if (done > 0) {
    ctx.signalModified(1, removesExpiries ? HASH_EVENT.hpersist : HASH_EVENT.hexpire, done);
    const name = removesExpiries ? 'HPERSIST' : 'HPEXPIREAT';
    outcomes.journal(ctx, args, name, removesExpiries ? -1 : expiry, DONE, first, step);
  }
  if (outcomes.howMany(DELETED) > 0) finishDeletions(ctx, args, first, step);
  else if (done > 0) storeHash(ctx);
}

export function hsetex(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!options.read(ctx, args, true, reply) || !writeHash(ctx, reply)) return;
  const pairs = options.block.count;
  const first = options.block.at + 2;
  const { expiry, keepsExpiries } = options;
  const { hashes } = ctx.ks.values;
  if (!conditionHolds(ctx, hashes, args, first, pairs)) return reply.integer(0);
  const hasPassed = expiry !== NO_TIME && expiry <= ctx.expiryMs;
  if (hasPassed && ctx.entry === 0) {
    for (const event of EXPIRED_ON_CREATION_EVENTS) ctx.signalModified(1, event, 0);
    ctx.counters[COUNTER.expiredFields] += pairs;
    return reply.integer(1);
  }
  if (!hasPassed && !reserveForPairs(ctx, args, first, 2, pairs, reply)) return;
  if (expiry !== NO_TIME && ctx.entry !== 0 && !reserveForExpiries(ctx, args, first, 2, pairs, reply)) return;
  outcomes.open(pairs);
  if (hasPassed) deletePairs(ctx, hashes, args, first, pairs);
  else setPairs(ctx, hashes, args, first, pairs, expiry, keepsExpiries);
  reply.integer(1);
}

function conditionHolds(ctx: CommandContext, hashes: Hashes, args: Args, first: number, pairs: number): boolean {
  if (ctx.entry === 0 ? options.onlyPresentKey : options.onlyNewKey) return false;
  if (!options.onlyNew && !options.onlyPresent) return true;
  for (let i = first; i < first + pairs * 2; i += 2) {
    const isPresent = ctx.entry !== 0 && hashes.find(args.buf, args.starts[i], args.ends[i]) !== 0;
    if (isPresent !== options.onlyPresent) return false;
  }
  return true;
}

/**
 * Handles an HSETEX whose expiry time has already passed: deletes the fields instead of setting them. Emits the same
 * keyspace events as setting and then deleting them would.
 */
function deletePairs(ctx: CommandContext, hashes: Hashes, args: Args, first: number, pairs: number): void {
  for (let i = 0; i < pairs; i++) {
    const arg = first + i * 2;
    const position = hashes.find(args.buf, args.starts[arg], args.ends[arg]);
    outcomes.put(i, position === 0 ? NO_FIELD : DELETED);
    if (position !== 0) hashes.remove(position);
  }
  ctx.counters[COUNTER.expiredFields] += pairs;
  ctx.signalModified(1, HASH_EVENT.hset, 0);
  if (outcomes.howMany(DELETED) === 0) ctx.signalModified(1, HASH_EVENT.hdel, 0);
  finishDeletions(ctx, args, first, 2);
}

function setPairs(
  ctx: CommandContext,
  hashes: Hashes,
  args: Args,
  first: number,
  pairs: number,
  expiry: number,
  keepsExpiries: boolean,
): void {
  if (ctx.entry === 0) openNewHash(ctx, hashes, args, first, pairs);
  else hashes.expect(pairs);
  if (expiry !== NO_TIME) hashes.makeTimed();
  for (let i = 0; i < pairs; i++) {
    const arg = first + i * 2;
    const { buf, starts, ends } = args;
    const present = keepsExpiries ? hashes.locate(buf, starts[arg], ends[arg]) : 0;
    outcomes.put(i, present !== 0 && hashes.isLapsed(present) ? EXPIRED : DONE);
    setPair(ctx, hashes, args, arg, arg + 1, keepsExpiries);
    if (expiry !== NO_TIME) hashes.setExpiry(hashes.locate(buf, starts[arg], ends[arg]), expiry);
  }
  if (ctx.entry === 0) createHash(ctx, args);
  storeHash(ctx);
  ctx.signalModified(1, HASH_EVENT.hset, pairs);
  if (expiry !== NO_TIME) ctx.signalModified(1, HASH_EVENT.hexpire, 0);
  journalPairs(ctx, args, first, pairs, expiry, keepsExpiries);
}

/**
 * Journals HSETEX without its conditions and with an absolute expiry time. With KEEPTTL, also journals HPERSIST for the
 * fields that had already expired, so that a replay does not keep their old expiry times.
 */
function journalPairs(
  ctx: CommandContext,
  args: Args,
  first: number,
  pairs: number,
  expiry: number,
  keeps: boolean,
): void {
  const isTimed = expiry !== NO_TIME;
  const effect = ctx.effect(1, 4 + pairs * 2 + (isTimed ? 2 : keeps ? 1 : 0));
  effect.argText('HSETEX');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  if (isTimed) {
    effect.argText('PXAT');
    effect.argNumber(expiry);
  } else if (keeps) {
    effect.argText('KEEPTTL');
  }
  effect.argText('FIELDS');
  effect.argNumber(pairs);
  for (let i = first; i < first + pairs * 2; i++) effect.arg(args.buf, args.starts[i], args.ends[i]);
  outcomes.journal(ctx, args, 'HPERSIST', -1, EXPIRED, first, 2);
}
