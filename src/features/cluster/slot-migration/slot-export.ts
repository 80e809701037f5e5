/**
 * The source side of a slot migration: sends a snapshot, streams the subsequent changes, holds the commands of the
 * slots, and transfers their ownership.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { newConnectionLimits, OUTPUT_CLASS, readConnectionLimits } from '../../../server/net/connection-limits.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { INTEREST, NOTIFY, PROCESS, SHARD } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { FLAG } from '../bus/packet.ts';
import { ImportLink, WINDOW_BYTES } from './import-link.ts';
import { askWorker, formatSwitchIntent, type SwitchIntent } from './import-marks.ts';
import { type JobReport, MigrationJob, nodeOf, ownsAll, POLL_MS } from './migration-job.ts';
import type { MigrationPlan } from './migration-messages.ts';
import { OwnerSwitch } from './owner-switch.ts';
import { SlotChanges } from './slot-changes.ts';
import { SlotSnapshot } from './slot-snapshot.ts';

/**
 * How far the target's new configEpoch may exceed the source's currentEpoch, since the target may know newer epochs
 * than the source.
 */
const EPOCH_MARGIN = 100;
const KEEP_ALIVE_MS = 250;
/**
 * Catching up ends once a round of changes takes less than this time multiplied by the round number. The threshold
 * grows so that a migration to a high-latency target also completes.
 */
const ROUND_MS = 10;

/** The target must be in the current view. `cancel` takes effect only before the state failover-granted. */
export class SlotExport extends MigrationJob {
  private readonly link: ImportLink;
  /** The changes to send. Non-null from the snapshot point until the target has received all changes. */
  private changes: SlotChanges | null = null;
  private snapshotBytes = 0;
  private keptAliveMs = 0;

  constructor(acceptor: Acceptor, plan: MigrationPlan) {
    super(acceptor, plan, 'EXPORT', 'connecting');
    this.link = new ImportLink(acceptor, plan, nodeOf(this.view, plan.target)!);
  }

  override checkView(): void {
    const target = nodeOf(this.view, this.plan.target);
    if (!ownsAll(this.view.nodes[0], this.slots)) this.stop('Slots are no longer owned by myself');
    else if (target === undefined || (target.flags & FLAG.failed) !== 0) this.stop('The target has failed');
  }

  override stop(errorText: string): void {
    if (this.canStop) this.link.close();
    super.stop(errorText);
  }

  cancel(): void {
    this.isCancelled = true;
    this.stop('CLUSTER CANCELSLOTMIGRATIONS');
  }

  override report(): JobReport {
    return super.report(this.snapshotBytes, this.changes?.bytes);
  }

  protected override async work(): Promise<void> {
    try {
      this.checkView();
      await this.link.describe('BEGIN');
      await this.sendSnapshot();
      await this.catchUp();
      await this.switchOwnership();
    } finally {
      this.endChanges();
      this.link.close();
    }
  }

  // ---- snapshot

  private async sendSnapshot(): Promise<void> {
    this.enter('waiting-to-snapshot');
    while (this.acceptor.snapshots.running) await this.idle();
    const snapshot = await SlotSnapshot.begin(this.acceptor, this.slots, () => this.beginChanges());
    this.acceptor.host.watch(this.followChanges());
    this.enter('snapshotting');
    const buf = Buffer.allocUnsafeSlow(WINDOW_BYTES);
    try {
      for (let bytes = snapshot.read(buf); bytes !== null; bytes = snapshot.read(buf))
        await (bytes.length > 0 ? this.send(bytes) : this.idle());
    } finally {
      this.snapshotBytes = await snapshot.close();
    }
  }

  private async send(bytes: Buffer): Promise<void> {
    await this.link.send(bytes);
    this.recordContact();
  }

  /**
   * Waits for one poll interval, and periodically sends an empty DATA step as a keepalive, so that each node notices if
   * the other has aborted.
   */
  private async idle(): Promise<void> {
    await this.acceptor.host.pause(POLL_MS);
    this.throwIfStopped();
    const nowMs = this.acceptor.host.clock.uptimeMs();
    if (nowMs - this.keptAliveMs < KEEP_ALIVE_MS) return;
    this.keptAliveMs = nowMs;
    await this.link.step('DATA', ['']);
    this.recordContact();
  }

  // ---- changes

  /** Starts to collect the changes. It runs under all latches. */
  private beginChanges(): void {
    const { stream, access, commands } = this.acceptor;
    this.changes = new SlotChanges(stream, commands, this.slots);
    Atomics.or(access.process, PROCESS.notify, NOTIFY.stream);
  }

  private async followChanges(): Promise<void> {
    const { stream, settings } = this.acceptor;
    const limits = newConnectionLimits();
    readConnectionLimits(settings, limits);
    while (this.changes !== null && this.errorText === null) {
      const end = stream.headNow();
      const errorText = this.changes.read();
      if (errorText !== null) this.stop(errorText);
      if (this.changes.bytes > limits.output[OUTPUT_CLASS.replica].hardBytes)
        this.stop('The slots change faster than the target can apply the changes (client-output-buffer-limit replica)');
      await (this.changes.offset < end ? this.acceptor.host.nextIteration() : this.acceptor.host.pause(POLL_MS));
    }
  }

  private endChanges(): void {
    this.changes?.close();
    this.changes = null;
  }

  /** Sends all changes so far, and resolves when they are on the target's disk and on its online replicas. */
  private async sendChanges(): Promise<void> {
    const changes = this.changes!;
    const end = this.acceptor.stream.headNow();
    await this.until(() => changes.offset >= end);
    for (let left = changes.bytes; left > 0;) {
      const frames = changes.take(WINDOW_BYTES);
      left -= frames.length;
      await this.send(frames);
    }
    await this.link.step('SYNC');
    this.recordContact();
  }

  private async catchUp(): Promise<void> {
    const { uptimeMs } = this.acceptor.host.clock;
    this.enter('replicating');
    for (let round = 1; ; round++) {
      const begunMs = uptimeMs();
      await this.sendChanges();
      if (uptimeMs() - begunMs < round * ROUND_MS) return;
    }
  }

  // ---- switch

  /**
   * Persists a SwitchIntent, then transfers ownership. The intent survives this process, so that after a restart or a
   * failover the source knows that the target may claim the slots (resumed-switch.ts).
   */
  private async switchOwnership(): Promise<void> {
    const { acceptor, plan } = this;
    const note = { plan, maxEpoch: this.view.currentEpoch + EPOCH_MARGIN };
    const slots: SlotRange[] = [[this.slots[0][0], this.slots[0][0]]];
    try {
      await askWorker(acceptor, { type: 'mark', slots, note: formatSwitchIntent(note) });
      await Promise.all([askWorker(acceptor, { type: 'sync', slots }), this.awaitReplicas()]);
      await this.catchUp();
      await this.handOver(note);
    } finally {
      // Delete the marker only if this node kept the slot. The marker of a lost slot is deleted together with its keys.
      if (ownsAll(this.view.nodes[0], slots)) await askWorker(acceptor, { type: 'unmark', slots });
    }
  }

  private async handOver(note: SwitchIntent): Promise<void> {
    const { table } = this.acceptor.features.cluster!;
    const ownerSwitch = new OwnerSwitch(this.acceptor, note, this.link);
    this.enter('failover-paused');
    this.link.limitWaiting();
    table.holdCommands(this.slots);
    try {
      await this.awaitLastCommand();
      await this.sendChanges();
      this.throwIfStopped();
      this.throwIfLeaving();
      this.endChanges();
      this.enter('failover-granted');
      await ownerSwitch.decide();
    } finally {
      table.releaseCommands(this.slots);
    }
    await ownerSwitch.confirm();
  }

  /**
   * Waits for the commands that acquired their latches before the slots were held, and for the blocked clients that
   * those commands wake (rule "serve before release").
   */
  private async awaitLastCommand(): Promise<void> {
    const { access } = this.acceptor;
    let isSettled = false;
    for (; ; await this.idle()) {
      await underAllLatchesSoon(access, () => {
        isSettled = access.headers.every(({ i32 }) => (i32[SHARD.interest] & INTEREST.settling) === 0);
      });
      if (isSettled) return;
    }
  }
}
