/**
 * The target side of a slot migration: executes the steps of CLUSTER IMPORTSLOTS in order, and deletes the imported
 * keys if it does not obtain the slots.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { FLAG } from '../bus/packet.ts';
import { BusStatus } from '../bus-status.ts';
import { ImportFrames } from './import-frames.ts';
import { askWorker, cleanUpMarkedSlots } from './import-marks.ts';
import { MigrationError, MigrationJob, nodeOf, ownsAll, ownsAny } from './migration-job.ts';
import type { ImportClient, ImportStep, MigrationPlan } from './migration-messages.ts';

const WATCH_MS = 50;

/**
 * Hides the slots from clients while their keys are only a copy. The import stops if `client` disconnects, or sends
 * nothing for repl-timeout.
 */
export class SlotImport extends MigrationJob {
  private readonly client: ImportClient;
  private readonly frames = new ImportFrames();
  /** Resolves when all steps enqueued so far have finished. */
  private steps: Promise<unknown> = Promise.resolve();
  private openSteps = 0;
  /**
   * The time since the last step. It is accumulated per watch interval instead of read from the clock, so that a stall
   * of this process does not count as a timeout of the source.
   */
  private silentMs = 0;
  /** The time at which the claim was announced, on the monotonic clock. */
  private claimedMs = 0;
  private isConfirmed = false;
  private wake: () => void = () => {};

  constructor(acceptor: Acceptor, plan: MigrationPlan, client: ImportClient) {
    super(acceptor, plan, 'IMPORT', 'receiving-snapshot');
    this.client = client;
  }

  override checkView(): void {
    const source = nodeOf(this.view, this.plan.source);
    if ((this.view.nodes[0].flags & FLAG.master) === 0) this.stop('A failover occurred during slot import');
    else if (!ownsAll(source, this.slots)) this.stop('Slots are no longer owned by source node');
  }

  protected override async work(): Promise<void> {
    const table = this.acceptor.features.cluster!.table;
    table.hidden.add(this.slots);
    while (!this.isOver()) await this.nextWatch();
    const isHolding = this.state === 'failover-granted';
    this.enter('cleaning-up');
    await this.steps;
    const isOwner = isHolding && ownsAny(this.view.nodes[0], this.slots);
    if (isOwner) table.hidden.remove(this.slots);
    if (isHolding) table.releaseCommands(this.slots);
    await cleanUpMarkedSlots(this.acceptor, this.slots, this.view.nodes[0].slots);
    if (isOwner) return;
    table.hidden.remove(this.slots);
    throw new MigrationError('The slot claim of this node was overridden by a newer config epoch');
  }

  private nextWatch(): Promise<void> {
    this.silentMs = this.openSteps > 0 ? 0 : this.silentMs + WATCH_MS;
    return new Promise((resolve) => {
      this.wake = resolve;
      this.acceptor.host.after(WATCH_MS, resolve);
    });
  }

  private isOver(): boolean {
    const { settings, clientRecords } = this.acceptor;
    if (clientRecords.read(this.client.record)?.id !== this.client.id) this.stop('Connection lost to source');
    if (this.silentMs > settings.number('repl-timeout') * 1000)
      this.stop('Timeout waiting for the source (repl-timeout)');
    if (this.errorText !== null || this.isConfirmed) return true;
    if (this.state !== 'failover-granted' || this.openSteps > 0) return false;
    if (!ownsAny(this.view.nodes[0], this.slots)) return true;
    const timeoutMs = settings.number('cluster-node-timeout');
    // Without END, serve the slots only after the node timeout, and only if a majority of the masters has responded
    // since the claim. The source may have died, which is safe because it serves nothing until it has asked for the
    // outcome (resumed-switch.ts). But this node may instead be partitioned: then no node has received the claim, and
    // the source will override it.
    const { clock } = this.acceptor.host;
    const claimedUnixMs = this.claimedMs + clock.wallMs() - clock.monotonicMs();
    return this.silentMs > timeoutMs && this.hasMajoritySince(claimedUnixMs + timeoutMs / 2);
  }

  /** Returns true if a majority of the masters has answered a ping after this time. */
  private hasMajoritySince(unixMs: number): boolean {
    const { contacts } = new BusStatus(this.acceptor.memory.features.cluster!.status).stats;
    const [myself] = this.view.nodes;
    const voters = this.view.nodes.filter(({ slots }) => slots.length > 0);
    const heard = voters.filter((node) => node === myself || (contacts[node.id]?.pongReceived ?? 0) > unixMs);
    return 2 * heard.length > voters.length;
  }

  // ---- steps

  /** Runs `step` after all earlier steps. If it throws MigrationError, the import stops. */
  private enqueue(step: () => Promise<void> | void): Promise<void> {
    this.openSteps++;
    this.recordContact();
    const done = this.steps.then(step).finally(() => {
      this.openSteps--;
      this.silentMs = 0;
    });
    this.steps = done.catch((error: Error) => this.stop(error.message));
    return done;
  }

  begin(): Promise<void> {
    return this.enqueue(async () => {
      const { effects } = this.acceptor.features.cluster!;
      // Delete any stale keys in these slots first; they would otherwise become visible again.
      effects.dropKeys(this.slots);
      await effects.keysDropped;
      await askWorker(this.acceptor, { type: 'mark', slots: this.slots, note: '' });
    });
  }

  step(step: ImportStep): Promise<void> {
    return this.enqueue(() => {
      this.throwIfStopped();
      if (this.canStop === (step.type === 'end')) throw new MigrationError(`Unexpected step ${step.type}`);
      if (step.type === 'data') return this.apply(step.bytes);
      if (step.type === 'take') return this.claim(step.epoch, step.maxEpoch);
      if (step.type === 'sync') return this.sync();
      this.isConfirmed = true;
      this.wake();
    });
  }

  /**
   * Stops the import if that is still possible. When the promise resolves, this node has either claimed the slots or
   * never will.
   */
  settle(): Promise<unknown> {
    this.stop('The source has aborted the migration');
    // Wait for pending steps only if the claim has begun. A step that is blocked by a client pause on this node must
    // not delay the source's clients.
    return this.state === 'failover-granted' ? this.enqueue(() => {}) : Promise.resolve();
  }

  private apply(piece: Uint8Array): Promise<void> {
    return askWorker(this.acceptor, { type: 'apply', slots: this.slots, frames: this.frames.add(piece) });
  }

  /**
   * Syncs the imported keys to disk, regardless of appendfsync, and waits for the replicas. The keys must survive a
   * crash or a failover of this node, because the source will delete its copies.
   */
  private async sync(): Promise<void> {
    if (this.frames.isInRecord) throw new MigrationError('The last record is incomplete');
    this.enter('waiting-for-paused');
    await Promise.all([askWorker(this.acceptor, { type: 'sync', slots: this.slots }), this.awaitReplicas()]);
  }

  /**
   * Claims the slots on the cluster bus. Their commands wait until the source has accepted the claim, because the
   * source may have obtained a higher configEpoch in the meantime.
   */
  private async claim(epoch: number, maxEpoch: number): Promise<void> {
    const { cluster } = this.acceptor.features;
    const { slots, plan } = this;
    // Applying an empty chunk verifies that the marker still exists: FLUSHALL may have run since SYNC.
    await this.apply(new Uint8Array());
    this.throwIfStopped();
    this.throwIfLeaving();
    this.enter('failover-granted');
    this.acceptor.features.cluster!.table.holdCommands(slots);
    const reply = await cluster!.command({ name: 'take-slots', slots, node: plan.source, epoch, maxEpoch });
    this.claimedMs = this.acceptor.host.clock.monotonicMs();
    if ('error' in reply) this.errorText = reply.error.replace(/^ERR /, '');
    this.throwIfStopped();
  }
}
