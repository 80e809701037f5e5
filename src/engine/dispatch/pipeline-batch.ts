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

import type { Args } from '../../resp/args.ts';
import type { ShardOwners } from '../../storage/shard/shard-owners.ts';
import { GENERATION_BITS, INTEREST, PROCESS_BITS, SHARD } from '../../storage/shard/shared-memory.ts';
import type { Command } from '../api/command.ts';
import type { CommandContext } from '../api/command-context.ts';
import { mayRun } from '../api/session/permission.ts';
import type { Placement } from '../api/session/placement.ts';
import { REPLY_MODE } from '../api/session/reply-mode.ts';
import type { Session } from '../api/session/session.ts';
import type { SlowLogClient } from '../stats/slow-log.ts';
import type { Executor } from './executor.ts';
import type { GateFacts } from './gate.ts';
import { Hold, type HoldDeps } from './hold.ts';
import type { PipelineReader } from './pipeline-reader.ts';

/** Commands with longer arguments run alone, because they keep the latch longer. */
const MAX_BYTES = 1024;
/** This many reads before a write are worth a hold of their own. */
const MIN_SHARED_READS = 8;
/**
 * A pipeline of writes spends nearly half of its time under latches. So this many workers can take turns with all
 * shards. If there are more, a hold that writes has one shard.
 */
const MAX_WORKERS_IN_TURNS = 2;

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
  owners: Pick<ShardOwners, 'inService'>;
  host: PipelineHost;
}

/** Returns true if the form of a command lets it run in a hold. */
function fitsHold(command: Command | null, args: Args): boolean {
  return (
    command?.fitsPipelineBatch === true &&
    args.located !== 0 &&
    args.ends[args.count - 1] - args.starts[0] <= MAX_BYTES &&
    command.arityFits(args.count)
  );
}

/** Runs the checks of the gate that depend on the session. No command that qualifies changes their results. */
function allowsHolds(session: Session): boolean {
  return (
    session.authenticated &&
    session.multi === null &&
    !session.hasMode &&
    session.tracking === null &&
    !session.isSubscriber &&
    session.replyMode === REPLY_MODE.on
  );
}

/** One worker's runner of pipelines. `run` takes and releases the latches itself. */
export class PipelineBatch {
  readonly hold: Hold;
  private readonly executor: Executor;
  private readonly ctx: CommandContext;
  private readonly facts: GateFacts;
  private readonly owners: PipelineBatchDeps['owners'];
  private readonly host: PipelineHost;
  /** The number of commands that use each shard. All are 0 between calls. */
  private readonly uses: Int32Array;

  constructor(deps: PipelineBatchDeps) {
    this.hold = new Hold(deps);
    this.executor = deps.executor;
    this.ctx = deps.executor.ctx;
    this.facts = deps.facts;
    this.owners = deps.owners;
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
    if (pipeline.isHoldRefused || !fitsHold(commands[from + 1], args[from + 1])) return 0;
    const bits = this.facts.stateBits();
    if (!this.admits(session, bits)) return 0;
    let end = this.qualifiedEnd(session, pipeline, from, bits);
    for (let i = from; host.ringMode && i < end; i++) if (host.isForwarded(args[i].keyShard)) end = i;
    const next = this.runHolds(session, pipeline, from, end, stopAt, bits, session);
    pipeline.isHoldRefused = next === from && end > from;
    this.countUses(session, pipeline, from, next);
    return next - from;
  }

  /** Returns true if the commands of this client may run in holds while the state is `bits`. */
  admits(session: Session, bits: number): boolean {
    const { host } = this;
    if (!allowsHolds(session)) return false;
    if ((bits & GENERATION_BITS) !== host.generation) host.renew(bits);
    return host.placement?.beginBatch(session, bits) !== false;
  }

  /**
   * Runs the commands from index `from` on, which qualify up to `qualified` in the state `bits`. Returns the index of
   * the first that has not run. See Hold.run.
   */
  runHolds(
    session: Session,
    pipeline: PipelineReader,
    from: number,
    qualified: number,
    stopAt: number,
    bits: number,
    client: SlowLogClient,
  ): number {
    const { executor, hold, host } = this;
    const { commands, args } = pipeline;
    let mayShare = !this.ctx.settings.signalsMisses;
    let next = from;
    while (next < qualified && host.admitsHold()) {
      const first = next;
      let reads = first;
      while (reads < qualified && commands[reads]!.readsOnlyKeys) reads++;
      const isShared = mayShare && (reads === qualified || reads - first >= MIN_SHARED_READS);
      const end = this.chooseShards(pipeline, first, isShared ? reads : qualified, isShared);
      if (reads < end && executor.journalLags()) break;
      executor.gateBits = bits & PROCESS_BITS;
      if (!hold.begin(session, args[first], isShared)) break;
      next = hold.run(session, pipeline, first, end, stopAt, client);
      if (hold.needsExclusive) mayShare = false;
      else if (!hold.continues) break;
    }
    return next;
  }

  /**
   * Returns the index behind the commands from `from` on that qualify. One that the state `bits`, the placement or the
   * user's rights forbid is left to the dispatcher, which refuses it.
   */
  qualifiedEnd(session: Session, { commands, args: all, count }: PipelineReader, from: number, bits: number): number {
    const { placement } = this.host;
    const { user, db } = session;
    for (let i = from; i < count; i++) {
      const command = commands[i];
      const args = all[i];
      if (!fitsHold(command, args) || (bits & command!.gateBits) !== 0) return i;
      if (placement !== null && !placement.admitsBatch(session, command!, args.keySlot)) return i;
      if (!user.isUnrestricted && !mayRun(user, command!, args, db)) return i;
    }
    return count;
  }

  /**
   * Puts the shards of the commands from index `from` to `end` - 1 into `ctx.held`, as far as one hold may have them.
   * Returns the index behind the last such command.
   */
  private chooseShards({ args }: PipelineReader, from: number, end: number, isShared: boolean): number {
    const { ctx, uses } = this;
    const { held } = ctx;
    let count = 0;
    for (let i = from; i < end && count < uses.length; i++) {
      const shard = args[i].keyShard;
      if (uses[shard] !== 0) continue;
      if (count > 0 && !isShared && !this.mayWriteBoth(held[0], shard)) {
        end = i;
        break;
      }
      uses[shard] = 1;
      let at = count++;
      for (; at > 0 && held[at - 1] > shard; at--) held[at] = held[at - 1];
      held[at] = shard;
    }
    for (let i = 0; i < count; i++) uses[held[i]] = 0;
    ctx.heldCount = count;
    return end;
  }

  /** Returns true if one hold should take the latches of both shards. It reads them without these, as a hint. */
  private mayWriteBoth(a: number, b: number): boolean {
    const { headerWords } = this.ctx;
    const interest = headerWords[a][SHARD.interest] | headerWords[b][SHARD.interest];
    return (interest & INTEREST.waiters) === 0 && this.owners.inService <= MAX_WORKERS_IN_TURNS;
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
