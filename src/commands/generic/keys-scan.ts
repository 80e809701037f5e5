/**
 * SCAN, KEYS and RANDOMKEY.
 *
 * A SCAN cursor is shard * 2^32 + the cursor within that shard's hash table (see HashTable.scan). An iteration visits
 * the shards in order. A key that exists throughout the iteration is returned at least once.
 */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { CommandContext } from '../../engine/api/command-context.ts';
import { removeExpiredKey } from '../../engine/api/records/expired-keys.ts';
import { isReported, reportedSpaces } from '../../engine/api/reported-shards.ts';
import { BUCKETS_PER_KEY, ScanRequest } from '../../engine/api/scan-request.ts';
import { SHARD_CHOICE } from '../../engine/api/spec/spec.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';

/**
 * RANDOMKEY falls back to a full scan after sampling this many keys that it can neither return nor delete, such as
 * expired keys on a replica.
 */
const MAX_EXPIRED_DRAWS = 100;

export const SHARD_STEP = 4294967296;

const request = new ScanRequest(1);
const readRequest = (args: Args): string | null => request.parseCursor(args) ?? request.parseOptions(args);

/**
 * Chooses the latches for a SCAN call. Returns the cursor's shard, or SHARD_CHOICE.all if about one call covers that
 * shard, so that the call can continue with the following shards until it has visited COUNT keys. Returns 0 if the
 * arguments are invalid.
 */
export function scanShard(args: Args, spaces: readonly Keyspace[], db: number): number {
  if (readRequest(args) !== null) return 0;
  const shard = Math.floor(request.cursor / SHARD_STEP);
  if (shard >= spaces.length) return 0;
  return spaces[shard].count(db) <= 2 * request.count ? SHARD_CHOICE.all : shard;
}

/** Returns true for an entry that SCAN, KEYS and RANDOMKEY omit although it has not expired. */
function isUnlisted(ctx: CommandContext, ks: Keyspace, h: Handle): boolean {
  return ks.isInternal(h) || ctx.isHidden(ks, h);
}

/** The entries of the hash table bucket that SCAN is currently visiting. */
const bucket: Handle[] = [];
const collect = (entry: Handle): void => {
  bucket.push(entry);
};

/**
 * Returns true if the client is connected to a per-worker node port and the pattern in argument `arg` contains a hash
 * tag without wildcards. `arg` is 0 if there is no pattern. The result is the input for `isReported`.
 */
export function hasHashTag(ctx: CommandContext, args: Args, arg: number): boolean {
  return arg !== 0 && ctx.isAtNode && /^[^{]*\{[^}*?[]+\}/.test(args.textPrefix(arg));
}

/**
 * Returns the first shard at or after `shard` whose keys this command reports to the client (see `isReported`), or the
 * number of shards if there is none.
 */
export function nextReported(ctx: CommandContext, shard: number, isTagged: boolean): number {
  let next = shard;
  while (next < ctx.shards && !isReported(ctx, next, isTagged)) next++;
  return next;
}

export function scan(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = readRequest(args);
  if (error !== null) return reply.error(error);
  const entries: Handle[] = [];
  const owners: Keyspace[] = [];
  const isTagged = hasHashTag(ctx, args, request.patternAt);
  const first = Math.floor(request.cursor / SHARD_STEP);
  let shard = nextReported(ctx, first, isTagged);
  let shardCursor = shard === first ? request.cursor % SHARD_STEP : 0;
  let sampled = 0;
  let buckets = request.count * BUCKETS_PER_KEY;
  while (shard < ctx.shards && ctx.commandShards.has(shard)) {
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
    else buckets--;
    if (sampled >= request.count || buckets <= 0) break;
  }
  reply.array(2);
  reply.bulkText(String(shard >= ctx.shards ? 0 : shard * SHARD_STEP + shardCursor));
  reply.array(entries.length);
  for (let i = 0; i < entries.length; i++) replyKey(reply, owners[i], entries[i]);
}

/** Replies with the key of entry `h` as a bulk string. */
export function replyKey(reply: ReplyWriter, ks: Keyspace, h: Handle): void {
  ks.key(h);
  reply.bulk(ks.kBuf, ks.kStart, ks.kEnd);
}

/**
 * Calls `visit` for every entry of database `db` in `spaces`. The caller must hold their latches, and `visit` must not
 * modify them.
 */
export function forEachEntry(spaces: readonly Keyspace[], db: number, visit: (ks: Keyspace, h: Handle) => void): void {
  for (const ks of spaces) {
    const visitEntry = (h: Handle): void => visit(ks, h);
    let cursor = 0;
    do cursor = ks.scan(db, cursor, visitEntry);
    while (cursor !== 0);
  }
}

export function keys(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  request.pattern.set(args.buf, args.starts[1], args.ends[1]);
  const entries: Handle[] = [];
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
  for (let kept = 0; kept < MAX_EXPIRED_DRAWS;) {
    const ks = randomShard(ctx);
    if (ks === null) return reply.null();
    const h = ks.randomEntry(ctx.db, ctx.random32);
    if (isUnlisted(ctx, ks, h)) kept++;
    else if (!ctx.isExpired(ks, h)) return replyKey(reply, ks, h);
    else if (!removeExpiredKey(ctx, ks, ctx.db, h)) kept++;
  }
  replyRandomLiveKey(ctx, reply);
}

/**
 * Replies with a random unexpired key, chosen by reservoir sampling over the whole database, or with null. This is
 * RANDOMKEY's fallback when sampling keeps finding keys that it cannot return or delete.
 */
function replyRandomLiveKey(ctx: CommandContext, reply: ReplyWriter): void {
  let seen = 0;
  let chosen: Handle = 0;
  let owner = ctx.ks;
  forEachEntry(reportedSpaces(ctx), ctx.db, (ks, h) => {
    if (ctx.isExpired(ks, h) || isUnlisted(ctx, ks, h) || ctx.random32() % ++seen !== 0) return;
    chosen = h;
    owner = ks;
  });
  if (chosen === 0) reply.null();
  else replyKey(reply, owner, chosen);
}
