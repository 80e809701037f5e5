/**
 * Runs consecutive commands of a pipeline as pipeline batches, each under one acquisition of its latches. When a latch
 * moves to another core, the shard's cache lines move as well, so a batch should contain many commands without keeping
 * other workers waiting.
 *
 *   qualify ──► BatchPlan.select ──┬─► PipelineBatchRunner   shared or exclusive latches, in program order
 *                                  └─► QueuedBatch           tickets, and sorted by shard if nobody can tell
 *
 * Only commands that will neither wait nor be rejected qualify: plain commands with short arguments, from a client
 * without a transaction, subscriptions or tracking. Whole transactions of such commands qualify as well. Their gate
 * checks run once, against one server state. All other commands go through `Dispatcher.dispatchCommand` individually.
 *
 * Invariant: no client can observe a command of a pipeline without the commands before it.
 */

import type { Latch } from '../../../native-free-shm/sync/latch.ts';
import { GENERATION_BITS } from '../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Placement } from '../api/session/placement.ts';
import type { Session } from '../api/session/session.ts';
import { COUNTER } from '../stats/server-counters.ts';
import { EXCLUSIVE, type LatchMode, QUEUED } from './batch-plan.ts';
import { admitsToBatch, fitsBatch, fitsBatchWithKeys, type GateFacts, sessionAllowsBatch } from './gate.ts';
import { PipelineBatchRunner, type PipelineBatchRunnerDeps } from './pipeline-batch-runner.ts';
import type { PipelineReader } from './pipeline-reader.ts';
import { QueuedBatch, type QueuedBatchDeps } from './queued-batch.ts';
import { SEVERAL_SHARDS, type ShardRouter } from './shard-router.ts';

/** Commands whose arguments exceed this size run individually, because they hold the latch longer. */
const MAX_BYTES = 1024;
/** After a batch has failed to start, this many commands run individually. */
const COMMANDS_AFTER_FAILURE = 32;
/** Once the timed commands have taken this long, `run` returns, so that the connection reads the clock. */
const MAX_TIMED_MS = 0.5;

/** The state and methods of the Dispatcher that pipeline batches need. */
export interface PipelineHost {
  /** See Dispatcher. */
  readonly generation: number;
  readonly placement: Placement | null;
  renew(stateBits: number): void;
  countUse(session: Session, shard: number, commands: number): void;
  /**
   * Returns true if a pipeline batch with this many bytes of input may start: no client uses MONITOR and no memory
   * limit is near. May evict keys.
   */
  admitsPipelineBatch(bytes: number): boolean;
}

export interface PipelineBatchDeps extends PipelineBatchRunnerDeps, QueuedBatchDeps {
  facts: GateFacts;
  host: PipelineHost;
}

/** Splits the pipelines of one worker into batches and runs them. `run` acquires and releases the latches itself. */
export class PipelineBatch {
  readonly runner: PipelineBatchRunner;
  readonly queued: QueuedBatch;
  private readonly deps: PipelineBatchDeps;
  private readonly ctx: OperationContext;
  private readonly router: ShardRouter;
  private readonly latches: readonly Latch[];
  private readonly host: PipelineHost;
  /** The number of commands that use each shard. All are 0 between calls. */
  private readonly uses: Int32Array;

  constructor(deps: PipelineBatchDeps) {
    this.runner = new PipelineBatchRunner(deps);
    this.queued = new QueuedBatch(deps, this.runner);
    this.deps = deps;
    this.ctx = deps.executor.ctx;
    this.router = deps.executor.router;
    this.latches = deps.executor.latched.latches;
    this.host = deps.host;
    this.uses = new Int32Array(this.ctx.shards);
  }

  /**
   * Runs the command at index `from` and as many following commands as possible, until the reply buffer position
   * exceeds `stopAt`. Returns the number of commands executed. If that is 0, the caller must dispatch the command
   * itself.
   */
  run(session: Session, pipeline: PipelineReader, from: number, stopAt: number): number {
    if (from < pipeline.nextBatchAt || !this.isWorthBatch(pipeline, from)) return 0;
    const bits = this.deps.facts.stateBits();
    if (!this.admits(session, bits)) return 0;
    const areTransactions = pipeline.commands[from]!.opensTransaction;
    this.runner.keys.clear();
    const end = areTransactions
      ? this.endOfTransactions(session, pipeline, from, bits)
      : this.qualifiedEnd(session, pipeline, from, bits);
    this.router.prefetch();
    if (end === from) return 0;
    this.ctx.enter(session);
    const next = areTransactions
      ? this.runTransactions(session, pipeline, from, end, stopAt, bits)
      : this.runBatches(session, pipeline, from, end, stopAt, bits);
    this.ctx.exit();
    if (next === from) pipeline.nextBatchAt = from + COMMANDS_AFTER_FAILURE;
    this.countUses(session, pipeline, from, next);
    return next - from;
  }

  /**
   * Returns true if the next command may join a batch as well. A single command is worth a batch only if its latch has
   * a queue: as an ordinary holder it would stop all batches on that shard until the queue is empty.
   */
  private isWorthBatch({ commands, args, count }: PipelineReader, from: number): boolean {
    const command = commands[from];
    if (command === null) return false;
    if (!(command.fitsPipelineBatch || command.joinsPipelineBatch)) return command.opensTransaction && from + 2 < count;
    const next = from + 1 < count ? commands[from + 1] : null;
    if (next !== null && (next.fitsPipelineBatch || next.joinsPipelineBatch)) return true;
    if (!command.oneKey) return this.latches.some(isQueued);
    const shard =
      args[from].located === 0 ? this.router.locateAhead(args[from], command.firstKey) : args[from].keyShard;
    return shard >= 0 && this.latches[shard].isQueued;
  }

  /** Returns true if this client's commands may run in pipeline batches in the server state `bits`. */
  private admits(session: Session, bits: number): boolean {
    const { host } = this;
    if (!sessionAllowsBatch(session)) return false;
    if ((bits & GENERATION_BITS) !== host.generation) host.renew(bits);
    return host.placement?.beginBatch(session, bits) !== false;
  }

  /**
   * Returns the index of the first command at or after `from` that does not qualify. A command that is forbidden by the
   * state `bits`, the placement or ACL permissions is left to the dispatcher, which rejects it.
   */
  private qualifiedEnd(
    session: Session,
    { commands, args: all, count }: PipelineReader,
    from: number,
    bits: number,
  ): number {
    const { placement } = this.host;
    const { keys } = this.runner;
    for (let i = from; i < count; i++) {
      const command = commands[i];
      const args = all[i];
      // A placement decides about several keys together, so such commands go through the dispatcher.
      const fits =
        fitsBatch(command, args, MAX_BYTES) ||
        (placement === null && fitsBatchWithKeys(command, args, MAX_BYTES) && keys.add(i, command!, args, session.db));
      if (!fits || !admitsToBatch(session, command!, args, bits, placement)) return i;
    }
    return count;
  }

  /**
   * Returns the index after the last of the consecutive transactions at `from` that qualify, or `from`. Transactions
   * that each use one shard do not share an acquisition across shards, because they can run beside each other.
   */
  private endOfTransactions(session: Session, pipeline: PipelineReader, from: number, bits: number): number {
    if (this.host.placement !== null || session.watched.length > 0) return from;
    let end = from;
    let batchShard = SEVERAL_SHARDS;
    while (pipeline.commands[end]?.opensTransaction === true && this.admitsKeyless(session, pipeline, end, bits)) {
      const exec = this.qualifiedEnd(session, pipeline, end + 1, bits);
      const isExec = exec > end + 1 && pipeline.commands[exec]?.runsTransaction === true;
      if (!isExec || !this.admitsKeyless(session, pipeline, exec, bits)) break;
      const shard = onlyShardOf(pipeline, end + 1, exec);
      if (shard >= 0 && batchShard >= 0 && shard !== batchShard) break;
      if (end === from || shard < 0) batchShard = shard;
      end = exec + 1;
    }
    return end;
  }

  /** Returns true if the MULTI or EXEC at `index` has been parsed, and qualifies. */
  private admitsKeyless(
    session: Session,
    { commands, args, count }: PipelineReader,
    index: number,
    bits: number,
  ): boolean {
    if (index >= count || args[index].count !== 1) return false;
    return (
      admitsToBatch(session, commands[index]!, args[index], bits, null) &&
      this.runner.keys.addKeyless(index, args[index])
    );
  }

  /** Works like `runBatches` for whole transactions, which run as one batch. */
  private runTransactions(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    end: number,
    stopAt: number,
    bits: number,
  ): number {
    const { plan } = this.runner;
    if (!plan.selectTransactions(pipeline, from, end) || !this.host.admitsPipelineBatch(plan.bytes)) return from;
    return this.queued.run(session, pipeline, stopAt, bits);
  }

  /**
   * Runs the commands in the range [from, qualified), which qualify in the server state `bits`, as one or more batches.
   * Returns the index of the first command that did not run.
   */
  private runBatches(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    qualified: number,
    stopAt: number,
    bits: number,
  ): number {
    const { runner, host } = this;
    const { plan } = runner;
    let mayShare = !this.ctx.settings.signalsMisses && !this.queued.sender.isOn;
    let next = from;
    for (let timedMs = 0; next < qualified && timedMs < MAX_TIMED_MS; timedMs += runner.batchedCalls.timedMs) {
      const first = next;
      const mode = plan.select(pipeline, first, qualified, mayShare);
      if (!host.admitsPipelineBatch(plan.writes ? plan.bytes : 0)) break;
      runner.needsExclusive = false;
      next =
        mode === QUEUED
          ? this.queued.run(session, pipeline, stopAt, bits)
          : this.runLatched(session, pipeline, mode, stopAt, bits);
      if (runner.needsExclusive) mayShare = false;
      else if (next === first || this.deps.reply.pos > stopAt) break;
    }
    return next;
  }

  /** Runs the plan without tickets. Returns the index of the first command that did not run. */
  private runLatched(
    session: Session,
    pipeline: PipelineReader,
    mode: LatchMode,
    stopAt: number,
    bits: number,
  ): number {
    const { runner } = this;
    const { from, isSlow } = runner.plan;
    if (!runner.begin(session, pipeline.args[from], mode, bits)) return from;
    if (mode === EXCLUSIVE) this.ctx.counters[isSlow ? COUNTER.orderedForLongCommands : COUNTER.orderedForWaiters]++;
    const next = runner.run(session, pipeline, stopAt);
    runner.release();
    runner.end(session, pipeline, next);
    return next;
  }

  /** Counts the single-shard commands from index `from` to `end` - 1 by shard. */
  private countUses(session: Session, { args }: PipelineReader, from: number, end: number): void {
    const { uses } = this;
    let left = 0;
    for (let i = from; i < end; i++) if (args[i].keyShard >= 0 && uses[args[i].keyShard]++ === 0) left++;
    for (let i = from; left > 0; i++) {
      const shard = args[i].keyShard;
      if (shard < 0 || uses[shard] === 0) continue;
      this.host.countUse(session, shard, uses[shard]);
      uses[shard] = 0;
      left--;
    }
  }
}

/** Returns the shard of the qualified commands [from, end), or SEVERAL_SHARDS. */
function onlyShardOf({ args }: PipelineReader, from: number, end: number): number {
  for (let i = from + 1; i < end; i++) if (args[i].keyShard !== args[from].keyShard) return SEVERAL_SHARDS;
  return args[from].keyShard;
}

const isQueued = (latch: Latch): boolean => latch.isQueued;
