/**
 * Groups consecutive commands of a pipeline into pipeline batches, each of which runs under one latch acquisition
 * (pipeline-batch-runner.ts). When a latch moves to another core, the shard's cache lines move as well, so a batch
 * should contain many commands without keeping other workers waiting.
 *
 *   GET →0   GET →1   GET →0   GET →1  |  SET →1   GET →0   SET →0  |  PING
 *   batch with shared latches 0 and 1  |  batch with both exclusive |  left to the dispatcher
 *
 * Only commands that will neither wait nor be rejected qualify: plain single-key commands with short arguments, from a
 * client without a transaction, subscriptions or tracking. Their gate checks run once, against one server state. All
 * other commands go through `Dispatcher.dispatchCommand` individually.
 *
 * Invariant: the commands run in their original order, each after the previous command has been published. They are
 *            never sorted by shard, because other clients could observe the reordering.
 */

import { GENERATION_BITS } from '../../storage/shard/shared-memory.ts';
import type { OperationContext } from '../api/operation-context.ts';
import type { Placement } from '../api/session/placement.ts';
import type { Session } from '../api/session/session.ts';
import type { BatchWidth } from './batch-width.ts';
import { admitsToBatch, fitsBatch, type GateFacts, sessionAllowsBatch } from './gate.ts';
import { PipelineBatchRunner, type PipelineBatchRunnerDeps } from './pipeline-batch-runner.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** Commands whose arguments exceed this size run individually, because they hold the latch longer. */
const MAX_BYTES = 1024;
/** A run of at least this many reads before a write gets its own batch with shared latches. */
const MIN_SHARED_READS = 8;

/** The state and methods of the Dispatcher that pipeline batches need. */
export interface PipelineHost {
  /** See Dispatcher. */
  readonly generation: number;
  readonly placement: Placement | null;
  readonly ringMode: boolean;
  renew(stateBits: number): void;
  countUse(session: Session, shard: number, commands: number): void;
  /** Returns true if another worker runs the commands of this shard. */
  isForwarded(shard: number): boolean;
  /** Returns true if a pipeline batch may start: no client uses MONITOR and no memory limit is near. May evict keys. */
  admitsPipelineBatch(): boolean;
}

export interface PipelineBatchDeps extends PipelineBatchRunnerDeps {
  facts: GateFacts;
  host: PipelineHost;
}

/** Splits the pipelines of one worker into batches and runs them. `run` acquires and releases the latches itself. */
export class PipelineBatch {
  readonly runner: PipelineBatchRunner;
  private readonly ctx: OperationContext;
  private readonly facts: GateFacts;
  private readonly width: BatchWidth;
  private readonly host: PipelineHost;
  /** The number of commands that use each shard. All are 0 between calls. */
  private readonly uses: Int32Array;

  constructor(deps: PipelineBatchDeps) {
    this.runner = new PipelineBatchRunner(deps);
    this.ctx = deps.executor.ctx;
    this.facts = deps.facts;
    this.width = deps.executor.latching.batchWidth;
    this.host = deps.host;
    this.uses = new Int32Array(this.ctx.shards);
  }

  /**
   * Runs the command at index `from` and as many following commands as possible, until the reply buffer position
   * exceeds `stopAt`. At least one command must follow `from`. Returns the number of commands executed. If that is 0,
   * the caller must dispatch the command itself.
   */
  run(session: Session, pipeline: PipelineReader, from: number, stopAt: number): number {
    const { host } = this;
    const { commands, args } = pipeline;
    if (pipeline.hasBatchFailed || !fitsBatch(commands[from + 1], args[from + 1], MAX_BYTES)) return 0;
    const bits = this.facts.stateBits();
    if (!this.admits(session, bits)) return 0;
    let end = this.qualifiedEnd(session, pipeline, from, bits);
    for (let i = from; host.ringMode && i < end; i++) if (host.isForwarded(args[i].keyShard)) end = i;
    this.ctx.enter(session);
    const next = this.runBatches(session, pipeline, from, end, stopAt, bits);
    this.ctx.exit();
    pipeline.hasBatchFailed = next === from && end > from;
    this.countUses(session, pipeline, from, next);
    return next - from;
  }

  /** Returns true if this client's commands may run in pipeline batches in the server state `bits`. */
  private admits(session: Session, bits: number): boolean {
    const { host } = this;
    if (!sessionAllowsBatch(session)) return false;
    if ((bits & GENERATION_BITS) !== host.generation) host.renew(bits);
    return host.placement?.beginBatch(session, bits) !== false;
  }

  /**
   * Runs the commands in the range [from, qualified), which qualify in the server state `bits`, as one or more batches.
   * Returns the index of the first command that did not run. See PipelineBatchRunner.run.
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
    const { commands, args } = pipeline;
    let mayShare = !this.ctx.settings.signalsMisses;
    let next = from;
    while (next < qualified && host.admitsPipelineBatch()) {
      const first = next;
      let reads = first;
      while (reads < qualified && commands[reads]!.readsOnlyKeys) reads++;
      const isShared = mayShare && (reads === qualified || reads - first >= MIN_SHARED_READS);
      const end = runner.collect(pipeline, first, isShared ? reads : qualified, isShared, this.width.next());
      if (!runner.begin(session, args[first], isShared, reads < end, bits)) break;
      next = runner.run(session, pipeline, first, end, stopAt);
      runner.end(session, pipeline, first, next);
      if (runner.needsExclusive) mayShare = false;
      else if (!runner.continues) break;
    }
    return next;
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
    for (let i = from; i < count; i++)
      if (!fitsBatch(commands[i], all[i], MAX_BYTES) || !admitsToBatch(session, commands[i]!, all[i], bits, placement))
        return i;
    return count;
  }

  /** Counts the commands from index `from` to `end` - 1 by shard. */
  private countUses(session: Session, { args }: PipelineReader, from: number, end: number): void {
    const { uses } = this;
    for (let i = from; i < end; i++) uses[args[i].keyShard]++;
    for (let i = from, left = end - from; left > 0; i++) {
      const shard = args[i].keyShard;
      if (uses[shard] === 0) continue;
      this.host.countUse(session, shard, uses[shard]);
      left -= uses[shard];
      uses[shard] = 0;
    }
  }
}
