/**
 * Runs read commands under shared latches, concurrently with reads on other workers (rule "reads share latches").
 *
 * There is no list of the reads that never modify a shard; this is enforced at run time. The arenas throw before any
 * change, and a key lookup only flags expired data instead of deleting it. In both cases the reply is discarded, and
 * the command runs again under exclusive latches.
 *
 * Invariant 1: a shared read writes only pins and the LRU/LFU bits of its keys. A race between readers on those bits
 *              loses at most one recorded access.
 * Invariant 2: a shared read does not advance the time of its shards. This is safe because its reply never treats
 *              anything as expired (rule "time per shard").
 */

import { READ_ONLY_ARENA } from '../../../native-free-shm/memory/arena.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { SHARD_F64 } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import type { Prepared } from '../api/command-steps.ts';
import type { OperationContext } from '../api/operation-context.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { Executor } from './executor.ts';

const NEWEST_MS = SHARD_F64.newestMs;
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const LATCH_COMMANDS = COUNTER.latchCommands;

/** Runs an executor's `readsOnlyKeys` commands under shared latches on the shards in `ctx.commandShards`. */
export class SharedReads {
  private readonly executor: Executor;
  private readonly ctx: OperationContext;

  constructor(executor: Executor) {
    this.executor = executor;
    this.ctx = executor.ctx;
  }

  /** Begins an operation. Returns false if a shard is ahead of the clock, or if its commands may have to wait. */
  begin(args: Args, reply: ReplyWriter, db: number, noTouch: boolean): boolean {
    const { executor, ctx } = this;
    const f64s = ctx.headerTimes;
    const clockMs = executor.time.batchClockMs;
    const usageBits = executor.time.usageBits();
    let nowMs = clockMs;
    for (let i = 0; i < ctx.commandShards.count; i++) {
      nowMs = Math.max(nowMs, f64s[ctx.commandShards.ids[i]][NEWEST_MS]);
      ctx.spaces[ctx.commandShards.ids[i]].clock = usageBits;
    }
    ctx.begin(args, reply, db, nowMs, noTouch);
    ctx.writes = false;
    return nowMs <= clockMs + executor.time.toleranceMs && !ctx.hasSettlingOrKeyLocks;
  }

  /** Like Executor.runCommand. Returns false and discards the reply if the command needs exclusive latches. */
  run(command: Command, args: Args, reply: ReplyWriter, prepared: Prepared): boolean {
    const { executor, ctx } = this;
    if (ASSERTS_LATCHES) executor.latched.assertMayRun(ctx.commandShards, false);
    const { counters, changes } = ctx;
    const start = reply.pos;
    const hits = counters[HITS];
    const misses = counters[MISSES];
    let isDone = true;
    ctx.hasMetExpiry = false;
    // A shared read changes nothing, so it may safely throw at any point even though it holds a latch.
    reply.mustFinish = null;
    this.setReadOnly(true);
    try {
      command.run!(ctx, args, reply, prepared);
      if (changes !== null) executor.shown.record(command, args, changes, changes.additions);
    } catch (error) {
      ctx.large.dropReplies();
      isDone = error !== READ_ONLY_ARENA;
      if (isDone) executor.answerFailure(error, reply, start, command);
    }
    this.setReadOnly(false);
    if (isDone && !ctx.hasMetExpiry) {
      counters[LATCH_COMMANDS]++;
      return true;
    }
    ctx.large.dropReplies();
    reply.rewind(start);
    counters[HITS] = hits;
    counters[MISSES] = misses;
    return false;
  }

  private setReadOnly(isReadOnly: boolean): void {
    const { spaces } = this.ctx;
    const { ids, count } = this.ctx.commandShards;
    for (let i = 0; i < count; i++) spaces[ids[i]].arena.isReadOnly = isReadOnly;
  }
}
