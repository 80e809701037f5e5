/**
 * SCAN, KEYS, DBSIZE and RANDOMKEY for a connection in CLIENT SNAPSHOT mode. The snapshot's hash tables never change,
 * so the cursor is simply `shard * 2^32 + bucket`, and SCAN returns each key exactly once.
 */
import type { CommandContext } from '../../engine/api/command-context.ts';
import { reportedSpaces } from '../../engine/api/reported-shards.ts';
import { ScanRequest } from '../../engine/api/scan-request.ts';
import type { ReadViewTable } from '../../engine/api/session/read-view.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { typeName } from '../../storage/keyspace/data-type-table.ts';
import { isInternalKey } from '../../storage/keyspace/own-keys.ts';
import { hasHashTag, nextReported, SHARD_STEP } from './keys-scan.ts';

const request = new ScanRequest(1);

/**
 * Advances the iterator to the next key that is neither expired nor internal, and loads that key into `keys`. Returns
 * false at the end.
 */
function nextKey(ctx: CommandContext, { walk, keys }: ReadViewTable): boolean {
  for (let h = walk.next(); h !== 0; h = walk.next()) {
    keys.entry(h);
    if (!keys.isExpiredAt(ctx.nowMs) && !isInternalKey(keys.keyBuf, keys.keyStart, keys.keyEnd)) return true;
  }
  return false;
}

const matches = ({ keys }: ReadViewTable): boolean =>
  request.pattern.isAll || request.pattern.fits(keys.keyBuf, keys.keyStart, keys.keyEnd);
const nameOf = ({ keys }: ReadViewTable): string => keys.keyBuf.toString('latin1', keys.keyStart, keys.keyEnd);

function tablesOf(ctx: CommandContext, isTagged = false): ReadViewTable[] {
  return reportedSpaces(ctx, isTagged).map(({ shard }) => ctx.readView!.table(shard, ctx.db));
}

export function scanInView(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  const error = request.parseCursor(args) ?? request.parseOptions(args);
  if (error !== null) return reply.error(error);
  const isTagged = hasHashTag(ctx, args, request.patternAt);
  const first = Math.floor(request.cursor / SHARD_STEP);
  let shard = nextReported(ctx, first, isTagged);
  let bucket = shard === first ? request.cursor % SHARD_STEP : 0;
  let budget = request.count;
  const names: string[] = [];
  while (budget > 0 && shard < ctx.shards && ctx.commandShards.has(shard)) {
    const table = ctx.readView!.table(shard, ctx.db);
    while (budget > 0 && bucket < table.walk.buckets) budget -= scanBucket(ctx, table, bucket++, names);
    if (bucket < table.walk.buckets) break;
    shard = nextReported(ctx, shard + 1, isTagged);
    bucket = 0;
  }
  reply.array(2);
  reply.bulkText(String(shard >= ctx.shards ? 0 : shard * SHARD_STEP + bucket));
  reply.bulkTexts(names);
}

/**
 * Appends the keys of a bucket that pass the MATCH and TYPE filters to `names`. Returns the amount to charge against
 * COUNT: the number of keys visited, and at least 1.
 */
function scanBucket(ctx: CommandContext, table: ReadViewTable, bucket: number, names: string[]): number {
  let seen = 0;
  for (table.walk.onlyBucket(bucket); nextKey(ctx, table); seen++) {
    const hasType = request.type === 0 || ctx.args.equalsIgnoreCase(request.type, typeName(table.keys.type));
    if (hasType && matches(table)) names.push(nameOf(table));
  }
  return Math.max(seen, 1);
}

export function keysInView(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  request.pattern.set(args.buf, args.starts[1], args.ends[1]);
  const names: string[] = [];
  for (const table of tablesOf(ctx, hasHashTag(ctx, args, 1)))
    while (nextKey(ctx, table)) if (matches(table)) names.push(nameOf(table));
  reply.bulkTexts(names);
}

/** Runs DBSIZE on the snapshot of the connection. */
export function dbsizeInView(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  reply.integer(tablesOf(ctx).reduce((keys, { walk, internalKeys }) => keys + walk.count - internalKeys, 0));
}

/** Runs RANDOMKEY on the snapshot. Picks a random key from the first non-empty bucket at or after a random position. */
export function randomkeyInView(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  const tables = tablesOf(ctx);
  const buckets = tables.reduce((sum, { walk }) => sum + walk.buckets, 0);
  const first = ctx.random32();
  const names: string[] = [];
  for (let i = 0; i < buckets && names.length === 0; i++) {
    let bucket = (first + i) % buckets;
    let at = 0;
    while (bucket >= tables[at].walk.buckets) bucket -= tables[at++].walk.buckets;
    for (tables[at].walk.onlyBucket(bucket); nextKey(ctx, tables[at]);) names.push(nameOf(tables[at]));
  }
  if (names.length === 0) reply.null();
  else reply.bulkText(names[ctx.random32() % names.length]);
}
