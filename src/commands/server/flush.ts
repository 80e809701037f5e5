/**
 * DBSIZE, FLUSHDB, FLUSHALL and SWAPDB, under all latches. The journal of each shard has them; its replay runs them for
 * that shard.
 */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { int32Argument } from '../../engine/api/integer-arguments.ts';
import { reportedSpaces } from '../../engine/api/reported-shards.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';

/** These two limits allow about 32,000 keys to be freed, which holds the latches for a few milliseconds. */
const FREE_STEPS = 128;
const BLOCKS_PER_STEP = 256;

export function dbsize(ctx: CommandContext, _args: Args, reply: ReplyWriter): void {
  let keys = 0;
  for (const ks of reportedSpaces(ctx)) keys += ks.visibleCount(ctx.db);
  keys -= ctx.placement?.countHidden() ?? 0;
  reply.integer(keys);
}

/**
 * Returns true if the mode is absent, SYNC or ASYNC. In all cases the keys are gone at once, and a large data set is
 * freed in steps.
 */
function flushModeFits(args: Args): boolean {
  return (
    args.count === 1 || (args.count === 2 && (args.equalsIgnoreCase(1, 'sync') || args.equalsIgnoreCase(1, 'async')))
  );
}

function flushDatabase(ctx: CommandContext, ks: Keyspace, db: number): void {
  ctx.dirty += ctx.flush(ks, db);
  // A replay takes the definitions from the journal of shard 0 only.
  if (db === 0 && ks.shard === 0) ctx.scripting?.store.flushDefinitions();
}

/**
 * Frees a small data set before the reply, as Redis does, so that INFO shows the effect at once. A batch may still be
 * undone.
 */
function freeSome(ctx: CommandContext, args: Args): void {
  if (ctx.isBatch || ctx.isRecord || (args.count === 2 && args.equalsIgnoreCase(1, 'async'))) return;
  let steps = FREE_STEPS;
  for (let i = 0; i < ctx.heldCount; i++) {
    const ks = ctx.spaceOf(ctx.held[i]);
    while (steps > 0 && ks.hasDropped && ks.freeDropped(BLOCKS_PER_STEP)) steps--;
  }
}

export function flushdb(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!flushModeFits(args)) return reply.error(ERR.SYNTAX);
  ctx.effectInAll(ctx.db, 1).argText('FLUSHDB');
  for (let i = 0; i < ctx.heldCount; i++) flushDatabase(ctx, ctx.spaceOf(ctx.held[i]), ctx.db);
  ctx.dirty++;
  freeSome(ctx, args);
  reply.ok();
}

export function flushall(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!flushModeFits(args)) return reply.error(ERR.SYNTAX);
  ctx.effectInAll(ctx.db, 1).argText('FLUSHALL');
  for (let i = 0; i < ctx.heldCount; i++) {
    const ks = ctx.spaceOf(ctx.held[i]);
    for (let db = 0; db < ks.databases; db++) flushDatabase(ctx, ks, db);
  }
  ctx.dirty++;
  freeSome(ctx, args);
  reply.ok();
}

export function swapdb(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (ctx.splitsBySlot) return reply.error('ERR SWAPDB is not allowed in cluster mode');
  // A change of leader could leave half of the keys swapped.
  if (ctx.hasRegions) return reply.error(ERR.CROSS_REGION);
  const a = int32Argument(args, 1, reply, 'ERR invalid first DB index');
  if (Number.isNaN(a)) return;
  const b = int32Argument(args, 2, reply, 'ERR invalid second DB index');
  if (Number.isNaN(b)) return;
  const databases = ctx.spaceOf(ctx.held[0]).databases;
  if (a < 0 || a >= databases || b < 0 || b >= databases) return reply.error(ERR.DB_INDEX);
  for (let i = 0; i < ctx.heldCount; i++)
    if (!ctx.records.hasCapacityForSwap(ctx, ctx.spaceOf(ctx.held[i]), a, b)) return reply.error(ERR.JOURNAL_FULL);
  const effect = ctx.effectInAll(ctx.db, 3);
  effect.argText('SWAPDB');
  effect.argNumber(a);
  effect.argNumber(b);
  for (let i = 0; i < ctx.heldCount; i++) {
    const ks = ctx.spaceOf(ctx.held[i]);
    ctx.signalSwap(ks, a, b);
    ks.swap(a, b);
    ctx.records.swapped(ctx, ks, a, b);
  }
  ctx.dirty++;
  reply.ok();
}
