/**
 * Runs neighbouring commands of the master that have one key each under one acquisition of their latches, and appends
 * their bytes to the replication stream at once. Clients see all of them or none, so they still see a prefix of the
 * master's history.
 */

import type { Command } from '../../../engine/api/command.ts';
import { DONE } from '../../../engine/api/session/verdict.ts';
import { countCall } from '../../../engine/dispatch/call-statistics.ts';
import type { PipelineReader } from '../../../engine/dispatch/pipeline-reader.ts';
import { COUNTER } from '../../../engine/stats/server-counters.ts';
import type { Args } from '../../../resp/args.ts';
import { INTEREST } from '../../../storage/shard/shared-memory.ts';
import type { MasterCommandsDeps } from './master-commands.ts';
import type { MasterErrors } from './master-errors.ts';

/** Commands with longer arguments run alone, because they keep the latches longer. */
const MAX_BYTES = 4096;
const MINUS = 45;

function fits(command: Command | null, args: Args): boolean {
  return (
    command?.sharesLatch === true &&
    args.located !== 0 &&
    args.ends[args.count - 1] - args.starts[0] <= MAX_BYTES &&
    command.arityFits(args.count)
  );
}

/** Takes and releases the latches within `run`, so the caller must hold none. */
export class MasterBatch {
  /** Where the reply of the last command begins. */
  lastReplyAt = 0;
  private readonly deps: MasterCommandsDeps;
  private readonly pipeline: PipelineReader;
  private readonly errors: MasterErrors;

  constructor(deps: MasterCommandsDeps, pipeline: PipelineReader, errors: MasterErrors) {
    this.errors = errors;
    this.deps = deps;
    this.pipeline = pipeline;
  }

  /**
   * Runs commands of the pipeline from the index `from` on, whose command begins at buf[start]. Returns the index of
   * the next one, or `from` if that command must run alone. The batch ends after a command that fails, and the stream
   * before it if the replica stops there.
   */
  run(from: number, buf: Buffer, start: number): number {
    const { executor, transactions, reply, log, session } = this.deps;
    const { commands, args, ends } = this.pipeline;
    const to = this.latch(from);
    if (to === from) return from;
    let mark = 0;
    let i = from;
    do {
      mark = reply.pos;
      this.step(commands[i]!, args[i]);
      countCall(session.server, commands[i++]!, reply, mark, false);
    } while (i < to && reply.buf[mark] !== MINUS && !executor.large.active && executor.isStateUnchanged());
    const applied = this.errors.isFatal(commands[i - 1]!, mark) ? i - 1 : i;
    if (applied > from) log.passOn(buf, start, ends[applied - 1], session.db);
    transactions.atomicBatch.releaseLatches();
    if (executor.large.active) executor.finishLarge(reply, mark, commands[i - 1]!);
    executor.ctx.counters[COUNTER.commandsProcessed] += i - from;
    session.newCommands += i - from;
    session.lastCommand = commands[i - 1]!.id;
    this.lastReplyAt = mark;
    return i;
  }

  /**
   * Takes the latches for the commands from the index `from` on. Returns the index after the last of them, or `from` if
   * it has taken none.
   */
  private latch(from: number): number {
    const { executor, transactions, reply, session } = this.deps;
    const { commands, args, count } = this.pipeline;
    const { atomicBatch } = transactions;
    const { ctx } = executor;
    if (session.multi !== null || session.server.pushes.log.anyMonitor || !fits(commands[from], args[from]))
      return from;
    let to = from;
    atomicBatch.beginCollecting();
    while (to < count && fits(commands[to], args[to])) atomicBatch.collectShard(args[to++].keyShard);
    if (atomicBatch.latchCollected(reply, true, false, false) !== DONE) return from;
    // To serve a blocked client, a command may take other latches.
    if ((ctx.listening & INTEREST.waiters) !== 0) {
      atomicBatch.releaseLatches();
      return from;
    }
    // Each command is an operation of its own in the journal, and the stream needs no records.
    ctx.isBatch = false;
    ctx.heldCount = 1;
    ctx.records.follow(false);
    return to;
  }

  private step(command: Command, args: Args): void {
    const { executor, reply, session } = this.deps;
    const { ctx } = executor;
    ctx.hashes[command.firstKey] = args.keyHash;
    ctx.held[0] = ctx.shardOfArg[command.firstKey] = args.keyShard;
    ctx.beginNextOfBatch(args, session.db, false);
    executor.runCommand(command, args, reply);
    executor.publish();
  }
}
