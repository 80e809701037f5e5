/**
 * DBSIZE, FLUSHDB, FLUSHALL and SWAPDB, which hold all latches. The three write commands are journaled in every shard,
 * and each shard's replay applies them to that shard only.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { int32Argument } from '../../engine/api/integer-arguments.ts';
import { reportedSpaces } from '../../engine/api/reported-shards.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';

/**
 * Limits for synchronous freeing after a flush. Together they allow about 32,000 keys, which holds the latches for a
 * few milliseconds.
 */
const FREE_STEPS = 128;
const BLOCKS_PER_STEP = 256;

export function dbsize(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  let keys = 0;
  for (const ks of reportedSpaces(ctx)) keys += ks.visibleCount(ctx.db);
  keys -= ctx.placement?.countHidden() ?? 0;
  reply.integer(keys);
}

/**
 * Returns true if the flush mode is absent, SYNC or ASYNC. In every mode the keys disappear immediately, and a large
 * data set is freed incrementally.
 */
function isValidFlushMode(args: Args): boolean {
  return (
    args.count === 1 || (args.count === 2 && (args.equalsIgnoreCase(1, 'sync') || args.equalsIgnoreCase(1, 'async')))
  );
}

function flushDatabase(ctx: CommandContext, ks: Keyspace, db: number): void {
  ctx.countChanges(ctx.flush(ks, db));
  // Clear the feature definitions only together with shard 0, because a replay reads them only from that shard's
  // journal.
  if (db === 0 && ks.shard === 0) ctx.scripting?.store.flushDefinitions();
}

/**
 * Frees a bounded amount of the flushed data before the reply, so that for a small data set INFO shows the effect
 * immediately, as in Redis. Skipped for ASYNC, for records, and inside a compound operation, which may still be rolled
 * back.
 */
function freeSome(ctx: CommandContext, args: Args): void {
  if (ctx.isCompound || ctx.isRecord || (args.count === 2 && args.equalsIgnoreCase(1, 'async'))) return;
  let steps = FREE_STEPS;
  for (const shard of ctx.commandShards) {
    const ks = ctx.spaceOf(shard);
    while (steps > 0 && ks.hasDropped && ks.freeDropped(BLOCKS_PER_STEP)) steps--;
  }
}

function forgetSamples(ctx: CommandContext): void {
  const { replaysRecords, obeysUpstream } = ctx.origin;
  ctx.spaceOf(ctx.commandShards.ids[0]).forgetSamples(replaysRecords && !obeysUpstream);
}

export function flushdb(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!isValidFlushMode(args)) return reply.error(ERR.SYNTAX);
  ctx.effectInAll(ctx.db, 1).argText('FLUSHDB');
  for (const shard of ctx.commandShards) flushDatabase(ctx, ctx.spaceOf(shard), ctx.db);
  if (ctx.spaces.every((ks) => ks.openDatabases.length === 0)) forgetSamples(ctx);
  ctx.countChanges();
  freeSome(ctx, args);
  reply.ok();
}

export function flushall(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!isValidFlushMode(args)) return reply.error(ERR.SYNTAX);
  ctx.effectInAll(ctx.db, 1).argText('FLUSHALL');
  for (const shard of ctx.commandShards) {
    const ks = ctx.spaceOf(shard);
    for (let db = 0; db < ks.databases; db++) flushDatabase(ctx, ks, db);
  }
  forgetSamples(ctx);
  ctx.signalFlushAll();
  ctx.countChanges();
  freeSome(ctx, args);
  reply.ok();
}

export function swapdb(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.splitsBySlot) return reply.error('ERR SWAPDB is not allowed in cluster mode');
  // Reject SWAPDB if there are several regions: a leader change could leave only some of them swapped.
  if (ctx.hasRegions) return reply.error(ERR.CROSS_REGION);
  const a = int32Argument(args, 1, reply, 'ERR invalid first DB index');
  if (Number.isNaN(a)) return;
  const b = int32Argument(args, 2, reply, 'ERR invalid second DB index');
  if (Number.isNaN(b)) return;
  const databases = ctx.spaceOf(ctx.commandShards.ids[0]).databases;
  if (a < 0 || a >= databases || b < 0 || b >= databases) return reply.error(ERR.DB_INDEX);
  for (const shard of ctx.commandShards)
    if (!ctx.records.hasCapacityForSwap(ctx, ctx.spaceOf(shard), a, b)) return reply.error(ERR.JOURNAL_FULL);
  const effect = ctx.effectInAll(ctx.db, 3);
  effect.argText('SWAPDB');
  effect.argNumber(a);
  effect.argNumber(b);
  for (const shard of ctx.commandShards) {
    const ks = ctx.spaceOf(shard);
    ctx.signalSwap(ks, a, b);
    ks.swap(a, b);
    if (a !== b) for (const db of [a, b]) ctx.versions?.shards[shard].gaps.markBroken(db, ctx.usedMs);
    ctx.records.swapped(ctx, ks, a, b);
  }
  ctx.countChanges();
  reply.ok();
}
