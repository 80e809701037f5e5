/** HSET, HMSET, HSETNX and HDEL. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { HASH_EVENT } from '../../storage/keyspace/key-events.ts';
import type { Hashes } from '../../storage/types/hashes/hash-value.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { createHash, reserveForPairs, storeHash, writeHash } from './hash-access.ts';

const WRONG_ARITY_HSET = "ERR wrong number of arguments for 'hset' command";
const WRONG_ARITY_HMSET = "ERR wrong number of arguments for 'hmset' command";

export function hset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if ((args.count & 1) !== 0) return reply.error(WRONG_ARITY_HSET);
  const added = setPairs(ctx, args, 2, (args.count - 2) >> 1, reply);
  if (added >= 0) reply.integer(added);
}

export function hmset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if ((args.count & 1) !== 0) return reply.error(WRONG_ARITY_HMSET);
  if (setPairs(ctx, args, 2, (args.count - 2) >> 1, reply) >= 0) reply.ok();
}

/**
 * Sets the fields from argument `first` on, each followed by its value. Returns the number of new fields, or -1 after
 * an error reply.
 */
function setPairs(ctx: CommandContext, args: Args, first: number, pairs: number, reply: ReplyWriter): number {
  if (!writeHash(ctx, reply) || !reserveForPairs(ctx, args, first, 2, pairs, reply)) return -1;
  const { hashes } = ctx.ks.values;
  if (ctx.entry === 0) openNewHash(ctx, hashes, args, first, pairs);
  else hashes.expect(pairs);
  let added = 0;
  for (let i = first; i < first + pairs * 2; i += 2) if (setPair(ctx, hashes, args, i, i + 1, false)) added++;
  if (ctx.entry === 0) createHash(ctx, args);
  else storeHash(ctx);
  ctx.signalModified(1, HASH_EVENT.hset, pairs);
  return added;
}

/** Creates and opens an empty hash whose encoding and capacity suit the `pairs` pairs starting at argument `first`. */
export function openNewHash(ctx: CommandContext, hashes: Hashes, args: Args, first: number, pairs: number): void {
  const { buf, starts, ends } = args;
  let bytes = 0;
  let longest = 0;
  for (let i = first; i < first + pairs * 2; i++) {
    const length = ends[i] - starts[i];
    if (length > longest) longest = length;
    bytes += hashes.elementBytes(buf, starts[i], ends[i]);
  }
  hashes.create(pairs, longest, bytes, ctx.expiryMs);
}

/**
 * Sets the field in argument `field` to argument `value`. Returns true if the field is new. If `keepsExpiry` is true,
 * an existing field keeps its expiry time.
 */
export function setPair(
  ctx: CommandContext,
  hashes: Hashes,
  args: Args,
  field: number,
  value: number,
  keepsExpiry: boolean,
): boolean {
  const { buf, starts, ends } = args;
  const vStart = starts[value];
  const vEnd = ends[value];
  const given = vEnd - vStart > THRESHOLDS.latchedCopyBytes ? ctx.large.privateOf(value) : 0;
  const isNew = hashes.set(buf, starts[field], ends[field], buf, vStart, vEnd, given, keepsExpiry);
  if (given !== 0) ctx.large.linked(value);
  return isNew;
}

export function hsetnx(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!writeHash(ctx, reply)) return;
  const { hashes } = ctx.ks.values;
  const { buf, starts, ends } = args;
  const present = ctx.entry === 0 ? 0 : hashes.locate(buf, starts[2], ends[2]);
  const lapsed = present !== 0 && hashes.isLapsed(present);
  if (present !== 0 && !lapsed) return reply.integer(0);
  if (!reserveForPairs(ctx, args, 2, 2, 1, reply)) return;
  if (ctx.entry === 0) openNewHash(ctx, hashes, args, 2, 1);
  setPair(ctx, hashes, args, 2, 3, false);
  if (ctx.entry === 0) createHash(ctx, args);
  else storeHash(ctx);
  ctx.signalModified(1, HASH_EVENT.hset);
  if (lapsed) journalSet(ctx, args, 2, 3);
  reply.integer(1);
}

/**
 * Journals HSETNX of an expired field as HSET. Fields do not expire during replay, so a replayed HSETNX would do
 * nothing.
 */
function journalSet(ctx: CommandContext, args: Args, field: number, value: number): void {
  const effect = ctx.effect(1, 4);
  effect.argText('HSET');
  effect.arg(args.buf, args.starts[1], args.ends[1]);
  effect.arg(args.buf, args.starts[field], args.ends[field]);
  effect.arg(args.buf, args.starts[value], args.ends[value]);
}

/**
 * Runs HDEL. Named fields that have expired are also deleted, but not counted in the reply. This matches a replay, in
 * which nothing expires, so both end up deleting the same fields and keys.
 */
export function hdel(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!writeHash(ctx, reply)) return;
  if (ctx.entry === 0) return reply.integer(0);
  const { hashes } = ctx.ks.values;
  let deleted = 0;
  let lapsed = 0;
  for (let i = 2; i < args.count; i++) {
    const position = hashes.locate(args.buf, args.starts[i], args.ends[i]);
    if (position === 0) continue;
    if (hashes.isLapsed(position)) lapsed++;
    else deleted++;
    hashes.remove(position);
    if (deleted + lapsed > 0 && hashes.allFields() === 0) break;
  }
  if (deleted > 0) ctx.signalModified(1, HASH_EVENT.hdel, deleted);
  if (deleted + lapsed > 0) storeHash(ctx);
  if (lapsed > 0) journalDeletion(ctx, args);
  reply.integer(deleted);
}

/** Journals the HDEL explicitly, because removing only expired fields does not count as a change. */
function journalDeletion(ctx: CommandContext, args: Args): void {
  const effect = ctx.effect(1, args.count);
  effect.argText('HDEL');
  for (let i = 1; i < args.count; i++) effect.arg(args.buf, args.starts[i], args.ends[i]);
}
