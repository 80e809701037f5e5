/**
 * SCAN, KEYS and RANDOMKEY.
 *
 * A cursor of SCAN is shard * 2^32 + the cursor of the shard's table (see HashTable.scan). An iteration covers shard
 * after shard; a key that exists from its first to its last call is returned at least once.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { removeExpiredKey } from '../../engine/api/records/expired-keys.ts';
import { isReported, reportedSpaces } from '../../engine/api/reported-shards.ts';
import { BUCKETS_PER_KEY, ScanRequest } from '../../engine/api/scan-request.ts';
import { SHARD_CHOICE } from '../../engine/api/spec/spec.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';

/** RANDOMKEY reads all keys after this many expired ones that it may not remove, as on a replica. */
const MAX_EXPIRED_DRAWS = 100;

export const SHARD_STEP = 4294967296;
/** One call can cover a whole database up to this size, under all latches. */
const SMALL_DATABASE_KEYS = 1024;

const request = new ScanRequest(1);
const readRequest = (args: Args): string | null => request.parseCursor(args) ?? request.parseOptions(args);

/**
 * Returns the shards that a SCAN call latches: that of its cursor, or all if the database has at most about COUNT keys.
 */
export function scanShard(args: Args, spaces: readonly Keyspace[], db: number): number {
  if (readRequest(args) !== null) return 0;
  const shard = Math.floor(request.cursor / SHARD_STEP);
  if (shard >= spaces.length) return 0;
  let keys = 0;
  for (const ks of spaces) keys += ks.count(db);
  return keys <= Math.min(2 * request.count, SMALL_DATABASE_KEYS) ? SHARD_CHOICE.all : shard;
}

/** Returns true for an entry that SCAN, KEYS and RANDOMKEY omit although it has not expired. */
function isUnlisted(ctx: CommandContext, ks: Keyspace, h: number): boolean {
  return ks.isInternal(h) || ctx.isHidden(ks, h);
}

/** Entries of the bucket under the cursor. */
const bucket: number[] = [];
const collect = (entry: number): void => {
  bucket.push(entry);
};

/**
 * Returns true if the pattern in argument `arg` has a hash tag without wildcards. Only the workers' nodes need to know.
 */
export function hasHashTag(ctx: CommandContext, args: Args, arg: number): boolean {
  return arg !== 0 && ctx.isAtNode && /^[^{]*\{[^}*?[]+\}/.test(args.textPrefix(arg));
}

/** Returns the first shard from `shard` on that the command reports, or the number of shards. */
export function nextReported(ctx: CommandContext, shard: number, isTagged: boolean): number {
  let next = shard;
  while (next < ctx.shards && !isReported(ctx, next, isTagged)) next++;
  return next;
}

export function scan(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = readRequest(args);
  if (error !== null) return reply.error(error);
  const entries: number[] = [];
  const owners: Keyspace[] = [];
  const isTagged = hasHashTag(ctx, args, request.patternAt);
  const first = Math.floor(request.cursor / SHARD_STEP);
  let shard = nextReported(ctx, first, isTagged);
  let shardCursor = shard === first ? request.cursor % SHARD_STEP : 0;
  let sampled = 0;
  let buckets = request.count * BUCKETS_PER_KEY;
  while (shard < ctx.shards && ctx.holds(shard)) {
    const ks = ctx.spaceOf(shard);
    bucket.length = 0;
    shardCursor = ks.scan(ctx.db, shardCursor, collect);
    sampled += bucket.length;
    for (const h of bucket) {
      if (ctx.isExpired(ks, h)) {
        removeExpiredKey(ctx, ks, ctx.db, h);
      } else if (request.wants(ks, h, args) && !isUnlisted(ctx, ks, h)) {
        entries.push(h);
        owners.push(ks);
      }
    }
    if (shardCursor === 0) shard = nextReported(ctx, shard + 1, isTagged);
    if (sampled >= request.count || --buckets <= 0) break;
  }
  reply.array(2);
  reply.bulkText(String(shard >= ctx.shards ? 0 : shard * SHARD_STEP + shardCursor));
  reply.array(entries.length);
  for (let i = 0; i < entries.length; i++) replyKey(reply, owners[i], entries[i]);
}

/** Replies with the key of entry `h` as a bulk string. */
export function replyKey(reply: ReplyWriter, ks: Keyspace, h: number): void {
  ks.key(h);
  reply.bulk(ks.kBuf, ks.kStart, ks.kEnd);
}

/** Calls `visit` for every entry of a database in some held shards; `visit` must not change anything. */
export function forEachEntry(spaces: readonly Keyspace[], db: number, visit: (ks: Keyspace, h: number) => void): void {
  for (const ks of spaces) {
    const visitEntry = (h: number): void => visit(ks, h);
    let cursor = 0;
    do cursor = ks.scan(db, cursor, visitEntry);
    while (cursor !== 0);
  }
}

export function keys(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  request.pattern.set(args.buf, args.starts[1], args.ends[1]);
  const entries: number[] = [];
  const owners: Keyspace[] = [];
  forEachEntry(reportedSpaces(ctx, hasHashTag(ctx, args, 1)), ctx.db, (ks, h) => {
    if (ctx.isExpired(ks, h) || !request.matches(ks, h) || isUnlisted(ctx, ks, h)) return;
    entries.push(h);
    owners.push(ks);
  });
  reply.array(entries.length);
  for (let i = 0; i < entries.length; i++) replyKey(reply, owners[i], entries[i]);
}

/** Returns a random shard, weighted by its number of keys, or null if all are empty. */
function randomShard(ctx: CommandContext): Keyspace | null {
  const spaces = reportedSpaces(ctx);
  let total = 0;
  for (const ks of spaces) total += ks.count(ctx.db);
  if (total === 0) return null;
  let index = Math.floor((ctx.random32() / SHARD_STEP) * total);
  for (const ks of spaces) {
    index -= ks.count(ctx.db);
    if (index < 0) return ks;
  }
  return null;
}

export function randomkey(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  for (let kept = 0; kept < MAX_EXPIRED_DRAWS; ) {
    const ks = randomShard(ctx);
    if (ks === null) return reply.null();
    const h = ks.randomEntry(ctx.db, ctx.random32);
    if (isUnlisted(ctx, ks, h)) kept++;
    else if (!ctx.isExpired(ks, h)) return replyKey(reply, ks, h);
    else if (!removeExpiredKey(ctx, ks, ctx.db, h)) kept++;
  }
  anyLiveKey(ctx, reply);
}

/**
 * Replies with a random key that has not expired. RANDOMKEY falls back on this while expired keys cannot be removed.
 */
function anyLiveKey(ctx: CommandContext, reply: ReplyWriter): void {
  let seen = 0;
  let chosen = 0;
  let owner = ctx.ks;
  forEachEntry(reportedSpaces(ctx), ctx.db, (ks, h) => {
    if (ctx.isExpired(ks, h) || isUnlisted(ctx, ks, h) || ctx.random32() % ++seen !== 0) return;
    chosen = h;
    owner = ks;
  });
  if (chosen === 0) reply.null();
  else replyKey(reply, owner, chosen);
}
