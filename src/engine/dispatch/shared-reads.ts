/**
 * Runs reads under latches that they share with the reads of other workers (rule "reads share latches").
 *
 * Which reads leave a shard as it is, is enforced and not listed. The arenas throw before any change, and a look-up
 * leaves what has expired. In both cases the reply is taken back, and the command runs again with latches of its own.
 *
 * Invariant 1: a shared read writes only the usage bits of its keys, and pins. Readers that race for the usage bits
 *              lose at most the count of a use.
 * Invariant 2: a shared read does not advance the time of its shards. It need not, because its reply shows nothing as
 *              expired (rule "time per shard").
 */

import { READ_ONLY_ARENA } from '../../../native-free-shm/memory/arena.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { SHARD_F64 } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import type { CommandContext } from '../api/command-context.ts';
import { COUNTER } from '../stats/server-counters.ts';
import type { Executor } from './executor.ts';

const NEWEST_MS = SHARD_F64.newestMs;
const HITS = COUNTER.keyspaceHits;
const MISSES = COUNTER.keyspaceMisses;
const LATCH_COMMANDS = COUNTER.latchCommands;

/** One executor's way to run commands with `readsOnlyKeys`. The shards are those of `ctx.held`. */
export class SharedReads {
  private readonly executor: Executor;
  private readonly ctx: CommandContext;

  constructor(executor: Executor) {
    this.executor = executor;
    this.ctx = executor.ctx;
  }

  /** False if the next read has effects: its keys are tracked, or its misses are announced. */
  get isAllowed(): boolean {
    const { reads, settings } = this.ctx;
    return !settings.signalsMisses && (reads === null || reads.readerWorker < 0);
  }

  /** Begins an operation. Returns false if a shard is ahead of the clock, or if its commands may have to wait. */
  begin(args: Args, reply: ReplyWriter, db: number, noTouch: boolean): boolean {
    const { executor, ctx } = this;
    const { f64s, clockMs } = executor;
    const usageBits = executor.usageBits();
    let nowMs = clockMs;
    for (let i = 0; i < ctx.heldCount; i++) {
      nowMs = Math.max(nowMs, f64s[ctx.held[i]][NEWEST_MS]);
      ctx.spaces[ctx.held[i]].clock = usageBits;
    }
    ctx.begin(args, reply, db, nowMs, noTouch);
    ctx.writes = false;
    return nowMs <= clockMs + executor.time.toleranceMs && !executor.hasObstacles;
  }

  /** Works like Executor.runCommand. Returns false, and leaves no reply, if the command needs latches of its own. */
  run(command: Command, args: Args, reply: ReplyWriter): boolean {
    const { executor, ctx } = this;
    if (ASSERTS_LATCHES) executor.latching.assertions.mayRun(ctx, false);
    const { counters, changes } = ctx;
    const start = reply.pos;
    const hits = counters[HITS];
    const misses = counters[MISSES];
    let isDone = true;
    ctx.hasMetExpiry = false;
    // A read may fail anywhere, although it has a latch.
    reply.mustFinish = null;
    this.setReadOnly(true);
    try {
      command.run!(ctx, args, reply);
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
    const { spaces, held, heldCount } = this.ctx;
    for (let i = 0; i < heldCount; i++) spaces[held[i]].arena.isReadOnly = isReadOnly;
  }
}
