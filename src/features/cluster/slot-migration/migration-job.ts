/**
 * What an export and an import have in common: the plan, the state that CLUSTER GETSLOTMIGRATIONS shows, and the way
 * they stop.
 */

import { pause } from '../../../env/pauses.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView, NodeRecord } from '../bus/bus-types.ts';
import { intersect, normalize, subtract } from '../bus/slot-ranges.ts';
import type { MigrationPlan } from './migration-messages.ts';

/** Ends a migration. Any other error ends the server. */
export class MigrationError extends Error {}

/** The states have Valkey's names. */
type JobState =
  | ('connecting' | 'waiting-to-snapshot' | 'snapshotting' | 'replicating' | 'failover-paused')
  | ('receiving-snapshot' | 'waiting-for-paused' | 'cleaning-up')
  | ('failover-granted' | 'success' | 'failed' | 'cancelled');

export type JobReport = Record<string, string | number>;

export const FLUSHED = 'Data was flushed';
export const POLL_MS = 1;

/** Returns the record of a node, which may be this one, or undefined if the view lacks it. */
export function nodeOf(view: BusView, id: string): NodeRecord | undefined {
  return view.nodes.find((node) => node.id === id);
}

/** Returns true if the node has each of the slots, which must be normalized. An unknown node gives false. */
export function ownsAll(node: NodeRecord | undefined, slots: SlotRange[]): boolean {
  return node !== undefined && subtract(slots, node.slots).length === 0;
}

/** Returns true if the node has at least one of the slots, which must be normalized. */
export function ownsAny(node: NodeRecord, slots: SlotRange[]): boolean {
  return intersect(slots, node.slots).length > 0;
}

/** Runs on the acceptor. `run` resolves also after a MigrationError, and `state` then tells the outcome. */
export abstract class MigrationJob {
  readonly plan: MigrationPlan;
  /** The slots of the plan, in ascending order. */
  readonly slots: SlotRange[];
  state: JobState;
  protected readonly acceptor: Acceptor;
  /** The reason why the job must stop, or null if it goes on. */
  protected errorText: string | null = null;
  protected isCancelled = false;
  private readonly operation: 'EXPORT' | 'IMPORT';
  /** These times are in Unix seconds. */
  private readonly times: { created: number; updated: number; heard: number };

  constructor(acceptor: Acceptor, plan: MigrationPlan, operation: 'EXPORT' | 'IMPORT', state: JobState) {
    this.acceptor = acceptor;
    this.plan = plan;
    this.slots = normalize(plan.slots);
    this.operation = operation;
    this.state = state;
    const now = this.seconds();
    this.times = { created: now, updated: now, heard: now };
  }

  /** Does the whole job. Throws MigrationError, after it has undone its work. */
  protected abstract work(): Promise<void>;

  /** Stops the job if the cluster no longer fits its plan. */
  checkView(): void {}

  async run(): Promise<void> {
    const { log } = this.acceptor;
    const { name, source, target } = this.plan;
    log.line('notice', `Slot migration ${name} begins: slots ${this.rangesText()} from ${source} to ${target}`);
    try {
      await this.work();
      this.enter('success');
      log.line('notice', `Slot migration ${name} has succeeded`);
    } catch (error) {
      if (!(error instanceof MigrationError || isAllocationFailure(error))) throw error;
      this.errorText ??= error.message;
      this.enter(this.isCancelled ? 'cancelled' : 'failed');
      log.line('warning', `Slot migration ${name} has stopped: ${this.errorText}`);
    }
  }

  /** True while the job can be stopped. Once the target may claim the slots, only the bus decides. */
  get canStop(): boolean {
    return this.errorText === null && this.state !== 'failover-granted' && this.state !== 'cleaning-up';
  }

  stop(errorText: string): void {
    if (this.canStop) this.errorText = errorText;
  }

  protected throwIfStopped(): void {
    if (this.errorText !== null) throw new MigrationError(this.errorText);
  }

  /**
   * Throws if a failover or a shutdown of this node has begun. A switch may give this node a new epoch, which would
   * beat a replica that is being elected, and undo its writes.
   */
  protected throwIfLeaving(): void {
    const { stream, access } = this.acceptor;
    if (stream.failover !== FAILOVER.none || (access.stateBits() & STATE.shuttingDown) !== 0)
      throw new MigrationError('A failover or a shutdown of this node has begun');
  }

  protected get view(): BusView {
    return this.acceptor.features.cluster!.view;
  }

  protected enter(state: JobState): void {
    this.state = state;
    this.times.updated = this.seconds();
  }

  protected recordContact(): void {
    this.times.heard = this.seconds();
  }

  protected async until(condition: () => boolean): Promise<void> {
    for (this.throwIfStopped(); !condition(); this.throwIfStopped()) await pause(POLL_MS);
  }

  /** Waits until the online replicas of this node have all its changes so far. */
  protected awaitReplicas(): Promise<void> {
    const { stream } = this.acceptor;
    const offset = stream.changedNow();
    const isReplicated = (): boolean => stream.replicas.all().every((one) => !one.isOnline || one.acked >= offset);
    if (!isReplicated()) stream.askFor(offset);
    return this.until(isReplicated);
  }

  private seconds(): number {
    return Math.floor(this.acceptor.host.clock.wallMs() / 1000);
  }

  private rangesText(): string {
    return this.plan.slots.map((range) => range.join('-')).join(' ');
  }

  /** Returns the entry for CLUSTER GETSLOTMIGRATIONS. Only an export has a snapshot, and changes to send. */
  report(snapshotBytes = 0, unsentBytes = 0): JobReport {
    const { plan, times } = this;
    return {
      name: plan.name,
      operation: this.operation,
      slot_ranges: this.rangesText(),
      target_node: plan.target,
      source_node: plan.source,
      create_time: times.created,
      last_update_time: times.updated,
      last_ack_time: times.heard,
      state: this.state,
      message: this.isCancelled ? '' : (this.errorText ?? ''),
      cow_size: snapshotBytes,
      remaining_repl_size: unsentBytes,
    };
  }
}
