/**
 * The base class of slot exports and imports: the plan, the state that CLUSTER GETSLOTMIGRATIONS reports, and
 * cancellation.
 */

import { isAllocationFailure } from '../../../env/thrown.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView, NodeRecord } from '../bus/bus-types.ts';
import { intersect, normalize, subtract } from '../bus/slot-ranges.ts';
import type { MigrationPlan } from './migration-messages.ts';

/**
 * An expected failure that aborts a migration. Any other error, except an allocation failure, terminates the server.
 */
export class MigrationError extends Error {}

/** The state names are the same as in Valkey. */
type JobState =
  | ('connecting' | 'waiting-to-snapshot' | 'snapshotting' | 'replicating' | 'failover-paused')
  | ('receiving-snapshot' | 'waiting-for-paused' | 'cleaning-up')
  | ('failover-granted' | 'success' | 'failed' | 'cancelled');

export type JobReport = Record<string, string | number>;

export const FLUSHED = 'Data was flushed';
export const POLL_MS = 1;

/** Returns the record of a node, which may be this node, or undefined if the view does not contain it. */
export function nodeOf(view: BusView, id: string): NodeRecord | undefined {
  return view.nodes.find((node) => node.id === id);
}

/** Returns true if the node owns all of the slots, which must be normalized. Returns false for an undefined node. */
export function ownsAll(node: NodeRecord | undefined, slots: SlotRange[]): boolean {
  return node !== undefined && subtract(slots, node.slots).length === 0;
}

/** Returns true if the node owns at least one of the slots, which must be normalized. */
export function ownsAny(node: NodeRecord, slots: SlotRange[]): boolean {
  return intersect(slots, node.slots).length > 0;
}

/** Runs on the acceptor. `run` also resolves after a MigrationError; `state` then shows the outcome. */
export abstract class MigrationJob {
  readonly plan: MigrationPlan;
  /** The slots of the plan, in ascending order. */
  readonly slots: SlotRange[];
  state: JobState;
  protected readonly acceptor: Acceptor;
  /** The reason why the job must stop, or null while it may continue. */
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

  /** Performs the whole job. On failure, it undoes its work and throws MigrationError. */
  protected abstract work(): Promise<void>;

  /** Stops the job if the current cluster view conflicts with its plan. */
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

  /**
   * True while the job can be stopped. Once the target may claim the slots, only the cluster protocol determines the
   * outcome.
   */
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
   * Throws if a failover or a shutdown of this node has begun. An ownership switch may give this node a new
   * configEpoch, which would override the epoch of a replica being elected, and discard that replica's writes.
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
    for (this.throwIfStopped(); !condition(); this.throwIfStopped()) await this.acceptor.host.pause(POLL_MS);
  }

  /** Waits until all online replicas have acknowledged this node's changes so far. */
  protected awaitReplicas(): Promise<void> {
    const { stream } = this.acceptor;
    const offset = stream.changedNow();
    const isReplicated = (): boolean =>
      stream.replicas.candidates().every((one) => !one.isOnline || one.acked >= offset);
    if (!isReplicated()) stream.requestAck(offset);
    return this.until(isReplicated);
  }

  private seconds(): number {
    return Math.floor(this.acceptor.host.clock.wallMs() / 1000);
  }

  private rangesText(): string {
    return this.plan.slots.map((range) => range.join('-')).join(' ');
  }

  /** Returns the entry for CLUSTER GETSLOTMIGRATIONS. `snapshotBytes` and `unsentBytes` apply only to an export. */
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
