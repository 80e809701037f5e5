/** MGET, MSET and MSETNX. The keys may be in several shards. */

import type { CommandContext } from '../../engine/api/command-context.ts';
import { ERR } from '../../engine/api/errors.ts';
import { copyArgPair } from '../../engine/api/records/record-writer.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { NO_EXPIRY, TYPE_STRING } from '../../storage/keyspace/entry.ts';
import { STRING_EVENT } from '../../storage/keyspace/key-events.ts';
import { replyValue, store } from './string-value.ts';

/** The default memory reservation of every write command covers up to this many pairs. */
const FEW_PAIRS = 4096;
/** Memory that a new entry takes besides its key and value. */
const ENTRY_BYTES = 96;
/** Extra memory to reserve for the hash tables and expiry heaps, which grow a page at a time. */
const TABLE_SLACK_BYTES = 1 << 20;

export function mget(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  reply.array(args.count - 1);
  for (let i = 1; i < args.count; i++) {
    const h = ctx.findRead(i);
    const ks = ctx.ks;
    if (h === 0 || ks.typeOf(h) !== TYPE_STRING) {
      reply.null();
    } else {
      replyValue(ctx, h, reply);
    }
  }
}

/** Checks that the arguments form complete key-value pairs. Returns false after an error reply. */
function pairsComplete(args: Args, reply: ReplyWriter, commandName: string): boolean {
  if ((args.count & 1) === 1) return true;
  return reply.reject(`ERR wrong number of arguments for '${commandName}' command`, false);
}

/**
 * Reserves memory in every shard for the pairs from argument `first` to `end` - 1 (rule "nothing fails under a latch").
 * Returns false after an OOM reply.
 */
export function reserveForPairs(
  ctx: CommandContext,
  args: Args,
  first: number,
  end: number,
  reply: ReplyWriter,
): boolean {
  if (end - first <= FEW_PAIRS * 2) return true;
  const needed = new Float64Array(ctx.shards);
  for (let i = first; i < end; i += 2) {
    needed[ctx.space(i).shard] += args.length(i) + args.length(i + 1) + ENTRY_BYTES;
  }
  for (let shard = 0; shard < needed.length; shard++) {
    if (needed[shard] === 0 || ctx.spaceOf(shard).reserve(needed[shard] + TABLE_SLACK_BYTES)) continue;
    return reply.reject(ERR.OOM, false);
  }
  return true;
}

function setPairs(ctx: CommandContext, args: Args): void {
  for (let i = 1; i < args.count; i += 2) {
    const h = ctx.findWrite(i);
    store(ctx, args, i, i + 1, NO_EXPIRY, h);
    ctx.signalModified(i, STRING_EVENT.set);
  }
  // Across shards, journal one MSET per shard. Within a single shard, the command itself is journaled.
  if (ctx.isCrossShard)
    for (let i = 0; i < ctx.commandShards.count; i++) effectOfShard(ctx, args, ctx.commandShards.ids[i]);
}

/** Journals an MSET that contains only the pairs whose keys are in `shard`. */
function effectOfShard(ctx: CommandContext, args: Args, shard: number): void {
  const { shardOfArg } = ctx;
  let pairs = 0;
  for (let i = 1; i < args.count; i += 2) if (shardOfArg[i] === shard) pairs++;
  const effect = ctx.records.journalInstead().start(ctx, ctx.spaceOf(shard), ctx.db, 1 + 2 * pairs);
  effect.argText('MSET');
  for (let i = 1; i < args.count; i += 2) if (shardOfArg[i] === shard) copyArgPair(effect, args, i, i + 1);
}

export function mset(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!pairsComplete(args, reply, 'mset') || !reserveForPairs(ctx, args, 1, args.count, reply)) return;
  setPairs(ctx, args);
  reply.ok();
}

export function msetnx(ctx: CommandContext, args: Args, reply: ReplyWriter): void {
  if (!pairsComplete(args, reply, 'msetnx')) return;
  for (let i = 1; i < args.count; i += 2) if (ctx.findWrite(i) !== 0) return reply.integer(0);
  if (!reserveForPairs(ctx, args, 1, args.count, reply)) return;
  setPairs(ctx, args);
  reply.integer(1);
}
