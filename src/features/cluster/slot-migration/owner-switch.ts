/**
 * The source node's side of the ownership switch (rule "one node serves a moving slot"). After TAKE, the target may
 * claim the slots at any time, even after a restart. So the source cannot simply time out: it must either learn of the
 * claim or make the claim impossible.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView } from '../bus/bus-types.ts';
import { FLAG } from '../bus/packet.ts';
import { intersect, normalize } from '../bus/slot-ranges.ts';
import { ImportLink } from './import-link.ts';
import type { SwitchIntent } from './import-marks.ts';
import { MigrationError, nodeOf, ownsAll, ownsAny, POLL_MS } from './migration-job.ts';
import type { MigrationPlan } from './migration-messages.ts';

const ASK_MS = 100;

/**
 * Single use: call `decide`, then `confirm` if `decide` succeeds. The caller must hold the commands of the slots
 * (`SlotTable.holdCommands`) during `decide`.
 */
export class OwnerSwitch {
  private readonly acceptor: Acceptor;
  private readonly plan: MigrationPlan;
  private readonly slots: SlotRange[];
  private readonly maxEpoch: number;
  private link: ImportLink | null;
  /** The error of the first step that has failed. */
  private errorText: string | null = null;
  /** True if the target has replied that it will not claim the slots. */
  private isRefused = false;
  private isDecided = false;

  /** TAKE is sent on `link`. Pass null to resume a switch for which an earlier process may have sent TAKE. */
  constructor(acceptor: Acceptor, { plan, maxEpoch }: SwitchIntent, link: ImportLink | null) {
    this.acceptor = acceptor;
    this.plan = plan;
    this.slots = normalize(plan.slots);
    this.maxEpoch = maxEpoch;
    this.link = link;
  }

  private get view(): BusView {
    return this.acceptor.features.cluster!.view;
  }

  /**
   * Resolves when the target owns the slots. Rejects with MigrationError when it is certain that the target will not
   * get them.
   */
  async decide(): Promise<void> {
    this.acceptor.host.watch(this.askTarget());
    try {
      await this.awaitOwner();
    } catch (error) {
      this.link?.close();
      throw error;
    } finally {
      this.isDecided = true;
    }
  }

  /**
   * Sends END, which lets the target serve the slots. If END does not arrive, the target starts serving after the node
   * timeout.
   */
  async confirm(): Promise<void> {
    const end = (link: ImportLink): Promise<string> => link.step('END');
    // Retry once on a new connection, because the old connection may have broken unnoticed.
    if ((await this.attempt(end)) === null) await this.attempt(end);
    this.link?.close();
  }

  private async askTarget(): Promise<void> {
    const { host } = this.acceptor;
    if (this.link === null)
      this.errorText = 'A restart or a failover of the source has interrupted the ownership transfer';
    else await this.attempt((link) => link.step('TAKE', [this.view.currentEpoch, this.maxEpoch]));
    for (await host.pause(ASK_MS); !this.isDecided; await host.pause(ASK_MS))
      if ((await this.attempt((link) => link.describe('OUTCOME'))) === '+KEPT') this.isRefused = true;
  }

  /** Runs a step and returns its reply, or null if it fails. After a failure, the next step opens a new connection. */
  private async attempt(step: (link: ImportLink) => Promise<string>): Promise<string | null> {
    const target = nodeOf(this.view, this.plan.target);
    if (target === undefined) return null;
    const link = (this.link ??= new ImportLink(this.acceptor, this.plan, target));
    link.limitWaiting();
    try {
      return await step(link);
    } catch (error) {
      if (!(error instanceof MigrationError)) throw error;
      this.errorText ??= error.message;
      link.close();
      if (this.link === link) this.link = null;
      return null;
    }
  }

  private async awaitOwner(): Promise<void> {
    const { host, settings } = this.acceptor;
    for (let aliveMs = host.clock.uptimeMs(); ownsAny(this.view.nodes[0], this.slots); await host.pause(POLL_MS)) {
      if (this.isRefused)
        throw new MigrationError(
          this.errorText ?? 'The slot claim of the target was overridden by a newer config epoch',
        );
      const target = nodeOf(this.view, this.plan.target);
      if (target !== undefined && (target.flags & FLAG.failed) === 0) aliveMs = host.clock.uptimeMs();
      // The target has failed. Wait one node timeout before overriding its claim: within that time, any node that
      // received the claim informs this node.
      else if (host.clock.uptimeMs() - aliveMs > settings.number('cluster-node-timeout'))
        await this.outbid(this.maxEpoch);
    }
    if (!ownsAll(nodeOf(this.view, this.plan.target), this.slots))
      throw new MigrationError('Slots are no longer owned by myself');
  }

  /**
   * Takes a configEpoch above the highest that the failed target was allowed to use. The target may have saved a claim
   * on disk, and the higher epoch overrides that claim.
   */
  private async outbid(epoch: number): Promise<void> {
    const slots = intersect(this.slots, this.view.nodes[0].slots);
    const reply = await this.acceptor.features.cluster!.command({
      name: 'take-slots',
      slots,
      node: this.plan.source,
      epoch,
    });
    if (!('error' in reply)) throw new MigrationError('The target has failed during the ownership transfer');
  }
}
