/** ZADD and ZINCRBY. */

import { newArray } from '../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { typedWrite } from '../../engine/api/typed-entry.ts';
import { afterEachServer } from '../../env/module-state.ts';
import type { Args } from '../../resp/args.ts';
import { formatDouble, parseFloatStrict } from '../../resp/numbers.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_SORTED_SET } from '../../storage/keyspace/entry.ts';
import { SORTED_SET_EVENT } from '../../storage/keyspace/key-events.ts';
import { MAX_MEMBER_BYTES } from '../../storage/types/sorted-sets/sorted-set-index.ts';
import { ADD_FLAG, ADD_RESULT } from '../../storage/types/sorted-sets/sorted-set-value.ts';
import { hasHexadecimal } from './sorted-set-arguments.ts';
import { reserveMembers } from './sorted-set-store.ts';

const { increment: INCREMENT, onlyNew: ONLY_NEW, onlyPresent: ONLY_PRESENT } = ADD_FLAG;
const { onlyGreater: ONLY_GREATER, onlyLess: ONLY_LESS } = ADD_FLAG;
const { refused: REFUSED, updated: UPDATED, added: ADDED, notANumber: NOT_A_NUMBER } = ADD_RESULT;
/** The flag for the CH option, which is combined with the ADD_FLAG bits: the reply also counts updated members. */
export const CHANGED = 1 << 16;

/** The names and flags of the ZADD options that affect the data, and so must appear in a journal record. */
const OPTIONS = Object.entries({ NX: ONLY_NEW, XX: ONLY_PRESENT, GT: ONLY_GREATER, LT: ONLY_LESS, INCR: INCREMENT });

const NOT_A_NUMBER_ERROR = 'ERR resulting score is not a number (NaN)';
const MEMBER_TOO_LONG = `ERR member is too long: ${MAX_MEMBER_BYTES} bytes at most`;

/** The parsed scores of the running command, one per score-member pair. */
let scores = new Float64Array(256);
afterEachServer(() => (scores = new Float64Array(256)));

/** Returns the flag for the option in argument `i`, or 0 if the argument is not an option. */
function optionAt(args: Args, i: number): number {
  if (args.equalsIgnoreCase(i, 'nx')) return ONLY_NEW;
  if (args.equalsIgnoreCase(i, 'xx')) return ONLY_PRESENT;
  if (args.equalsIgnoreCase(i, 'ch')) return CHANGED;
  if (args.equalsIgnoreCase(i, 'incr')) return INCREMENT;
  if (args.equalsIgnoreCase(i, 'gt')) return ONLY_GREATER;
  return args.equalsIgnoreCase(i, 'lt') ? ONLY_LESS : 0;
}

function isDigitOrSign(byte: number): boolean {
  return byte <= 57 && byte >= 43;
}

export function zadd(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  let flags = 0;
  let first = 2;
  for (; first < args.count && !isDigitOrSign(args.buf[args.starts[first]]); first++) {
    const option = optionAt(args, first);
    if (option === 0) break;
    flags |= option;
  }
  const pairs = (args.count - first) >> 1;
  if (pairs === 0 || (args.count - first) % 2 !== 0) return reply.error(ERR.SYNTAX);
  const error = conflictOf(flags, pairs);
  if (error !== null) return reply.error(error);
  addPairs(ctx, args, first, flags, reply);
}

function conflictOf(flags: number, pairs: number): string | null {
  const has = (both: number): boolean => (flags & both) === both;
  if (has(ONLY_NEW | ONLY_PRESENT)) return 'ERR XX and NX options at the same time are not compatible';
  if (has(ONLY_GREATER | ONLY_NEW) || has(ONLY_LESS | ONLY_NEW) || has(ONLY_GREATER | ONLY_LESS))
    return 'ERR GT, LT, and/or NX options at the same time are not compatible';
  if (has(INCREMENT) && pairs > 1) return 'ERR INCR option supports a single increment-element pair';
  return null;
}

/** Adds the pairs of score and member from argument `first` on, and replies. */
export function addPairs(ctx: CommandContext, args: Args, first: number, flags: number, reply: ReplyWriter): void {
  const pairs = (args.count - first) >> 1;
  const capacity = reserveForScores(pairs);
  for (let i = 0; i < pairs; i++) {
    const arg = first + i * 2;
    const score = parseFloatStrict(args.buf, args.starts[arg], args.ends[arg]);
    if (Number.isNaN(score)) return reply.error(ERR.NOT_FLOAT);
    capacity[i] = score;
  }
  addScored(ctx, args, first + 1, 2, pairs, flags, reply);
}

/** Returns a reused buffer with capacity for `pairs` scores. The caller fills it before calling `addScored`. */
export function reserveForScores(pairs: number): Float64Array {
  if (scores.length < pairs) scores = newArray(Float64Array, pairs * 2);
  return scores;
}

/**
 * Adds the members at arguments first, first + step … to the sorted set at key argument 1, and replies. Their scores
 * are in the buffer of `reserveForScores`. `flags` combines ADD_FLAGs and CHANGED.
 */
export function addScored(
  ctx: CommandContext,
  args: Args,
  first: number,
  step: number,
  pairs: number,
  flags: number,
  reply: ReplyWriter,
): void {
  if (!lengthsFit(args, first, step, reply) || !typedWrite(ctx, 1, TYPE_SORTED_SET, reply)) return;
  let { ks, entry } = ctx;
  const sets = ks.values.sortedSets;
  if (entry === 0 && (flags & ONLY_PRESENT) !== 0) {
    if ((flags & INCREMENT) !== 0) reply.null();
    else reply.integer(0);
    return;
  }
  const bytes = args.ends[args.count - 1] - args.starts[first];
  if (!reserveMembers(ctx, pairs, bytes, reply)) return;
  if (entry === 0) {
    sets.create(pairs, args.length(first));
  } else {
    sets.expect(ks.structure(entry), ks.encodingOf(entry), pairs);
  }
  let added = 0;
  let updated = 0;
  let result: number = REFUSED;
  let isHexadecimal = false;
  for (let i = 0; i < pairs; i++) {
    const member = first + i * step;
    const { buf, starts, ends } = args;
    result = sets.add(sets.root, sets.encoding, buf, starts[member], ends[member], scores[i], flags);
    if (result === ADDED) added++;
    else if (result === UPDATED) updated++;
    isHexadecimal ||= hasHexadecimal(args, member - step + 1, member);
  }
  if (entry === 0) entry = ctx.entry = createAt(ctx, args);
  else ks.setStructure(ctx.db, entry, sets.root, sets.encoding);
  if (added + updated > 0) {
    const event = (flags & INCREMENT) !== 0 ? SORTED_SET_EVENT.zincr : SORTED_SET_EVENT.zadd;
    ctx.signalModified(1, event, added + updated);
    if (isHexadecimal) recordInDecimal(ctx, args, first, step, pairs, flags);
  }
  if ((flags & INCREMENT) === 0) reply.integer((flags & CHANGED) !== 0 ? added + updated : added);
  else if (result === NOT_A_NUMBER) reply.error(NOT_A_NUMBER_ERROR);
  else if (result === REFUSED) reply.null();
  else reply.double(sets.score);
}

/** Journals the effect of `addScored` as a ZADD with decimal scores, because Valkey rejects hexadecimal scores. */
function recordInDecimal(
  ctx: CommandContext,
  args: Args,
  first: number,
  step: number,
  pairs: number,
  flags: number,
): void {
  const { buf, starts, ends } = args;
  const options = OPTIONS.filter(([, flag]) => (flags & flag) !== 0);
  const effect = ctx.effect(1, 2 + options.length + 2 * pairs);
  effect.argText('ZADD');
  effect.arg(buf, starts[1], ends[1]);
  for (const [name] of options) effect.argText(name);
  for (let i = 0; i < pairs; i++) {
    effect.argText(formatDouble(scores[i]));
    effect.arg(buf, starts[first + i * step], ends[first + i * step]);
  }
}

/** Checks the lengths of the members. Returns false after an error reply. */
function lengthsFit(args: Args, first: number, step: number, reply: ReplyWriter): boolean {
  for (let arg = first; arg < args.count; arg += step) {
    if (args.length(arg) <= MAX_MEMBER_BYTES) continue;
    return reply.reject(MEMBER_TOO_LONG, false);
  }
  return true;
}

/** Creates key argument 1 with the open sorted set, and returns its entry. */
function createAt(ctx: CommandContext, args: Args): Handle {
  const { ks } = ctx;
  const { root, encoding } = ks.values.sortedSets;
  const { buf, starts, ends } = args;
  const hash = ctx.hashOf(1);
  return ks.createStructure(ctx.db, hash, buf, starts[1], ends[1], TYPE_SORTED_SET, root, encoding, NO_EXPIRY, 0);
}
