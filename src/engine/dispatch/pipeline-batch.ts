/**
 * Chooses which neighbouring commands of a pipeline run in one hold (hold.ts). A latch that changes between cores takes
 * the shard's cache lines with it, so a hold should have many commands, and yet keep no other worker waiting.
 *
 *   GET →0   GET →1   GET →0   GET →1  |  SET →1   GET →0   SET →0  |  PING
 *   a hold that shares latches 0 and 1 |  a hold that takes both    |  left to the dispatcher
 *
 * Only commands that neither wait nor are refused qualify: plain commands of one key with short arguments, of a client
 * without transaction, subscriptions or tracking. Their checks of the gate are made once, for one state of the server.
 * All others go through `Dispatcher.dispatchCommand` one by one.
 *
 * Invariant: the commands run in their order, each after the one before is published. They are never sorted by shard,
 *            because other clients could see that.
 */

import { GENERATION_BITS } from '../../storage/shard/shared-memory.ts';
import type { CommandContext } from '../api/command-context.ts';
import type { Placement } from '../api/session/placement.ts';
import type { Session } from '../api/session/session.ts';
import { admitsToBatch, fitsBatch, type GateFacts, sessionAllowsBatch } from './gate.ts';
import { Hold, type HoldDeps } from './hold.ts';
import type { HoldWidth } from './hold-width.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** Commands with longer arguments run alone, because they keep the latch longer. */
const MAX_BYTES = 1024;
/** This many reads before a write are worth a hold of their own. */
const MIN_SHARED_READS = 8;

/** What the dispatcher adds. */
export interface PipelineHost {
  /** See Dispatcher. */
  readonly generation: number;
  readonly placement: Placement | null;
  readonly ringMode: boolean;
  renew(stateBits: number): void;
  countUse(session: Session, shard: number, commands: number): void;
  /** Returns true if another worker runs the commands of this shard. */
  isForwarded(shard: number): boolean;
  /** Returns false while clients use MONITOR, and near a memory limit. It may evict keys. */
  admitsHold(): boolean;
}

export interface PipelineBatchDeps extends HoldDeps {
  facts: GateFacts;
  host: PipelineHost;
}

/** One worker's runner of pipelines. `run` takes and releases the latches itself. */
export class PipelineBatch {
  readonly hold: Hold;
  private readonly ctx: CommandContext;
  private readonly facts: GateFacts;
  private readonly width: HoldWidth;
  private readonly host: PipelineHost;
  /** The number of commands that use each shard. All are 0 between calls. */
  private readonly uses: Int32Array;

  constructor(deps: PipelineBatchDeps) {
    this.hold = new Hold(deps);
    this.ctx = deps.executor.ctx;
    this.facts = deps.facts;
    this.width = deps.executor.latching.holdWidth;
    this.host = deps.host;
    this.uses = new Int32Array(this.ctx.shards);
  }

  /**
   * Runs command `from` of the pipeline and as many of the next ones as possible, until the replies pass `stopAt`.
   * There must be a next one. Returns the number of commands that ran. After 0 the caller dispatches the command.
   */
  run(session: Session, pipeline: PipelineReader, from: number, stopAt: number): number {
    const { host } = this;
    const { commands, args } = pipeline;
    if (pipeline.isHoldRefused || !fitsBatch(commands[from + 1], args[from + 1], MAX_BYTES)) return 0;
    const bits = this.facts.stateBits();
    if (!this.admits(session, bits)) return 0;
    let end = this.qualifiedEnd(session, pipeline, from, bits);
    for (let i = from; host.ringMode && i < end; i++) if (host.isForwarded(args[i].keyShard)) end = i;
    const next = this.runHolds(session, pipeline, from, end, stopAt, bits);
    pipeline.isHoldRefused = next === from && end > from;
    this.countUses(session, pipeline, from, next);
    return next - from;
  }

  /** Returns true if the commands of this client may run in holds while the state is `bits`. */
  private admits(session: Session, bits: number): boolean {
    const { host } = this;
    if (!sessionAllowsBatch(session)) return false;
    if ((bits & GENERATION_BITS) !== host.generation) host.renew(bits);
    return host.placement?.beginBatch(session, bits) !== false;
  }

  /**
   * Runs the commands from index `from` on, which qualify up to `qualified` in the state `bits`. Returns the index of
   * the first that has not run. See Hold.run.
   */
  private runHolds(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    qualified: number,
    stopAt: number,
    bits: number,
  ): number {
    const { hold, host } = this;
    const { commands, args } = pipeline;
    let mayShare = !this.ctx.settings.signalsMisses;
    let next = from;
    while (next < qualified && host.admitsHold()) {
      const first = next;
      let reads = first;
      while (reads < qualified && commands[reads]!.readsOnlyKeys) reads++;
      const isShared = mayShare && (reads === qualified || reads - first >= MIN_SHARED_READS);
      const end = hold.collect(pipeline, first, isShared ? reads : qualified, isShared, this.width.next());
      if (!hold.begin(session, args[first], isShared, reads < end, bits)) break;
      next = hold.run(session, pipeline, first, end, stopAt);
      hold.end(session, pipeline, first, next);
      if (hold.needsExclusive) mayShare = false;
      else if (!hold.continues) break;
    }
    return next;
  }

  /**
   * Returns the index behind the commands from `from` on that qualify. One that the state `bits`, the placement or the
   * user's rights forbid is left to the dispatcher, which refuses it.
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
