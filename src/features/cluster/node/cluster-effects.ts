/**
 * Applies the decisions of the cluster protocol to this server: changes its role, pauses writes for a manual failover,
 * and deletes the keys of lost slots.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import { LOADING_BITS } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { Address } from '../bus/packet.ts';
import { replicationAddress } from './bus-settings.ts';

const LOAD_POLL_MS = 10;

/**
 * Runs on the acceptor, and delegates key deletion to worker 0. Lost slots stay hidden from clients until their keys
 * are deleted.
 */
export class ClusterEffects {
  /** Resolves when the keys of all slots lost so far have been deleted. */
  keysDropped: Promise<unknown> = Promise.resolve();
  private readonly acceptor: Acceptor;

  constructor(acceptor: Acceptor) {
    this.acceptor = acceptor;
  }

  follow(master: Address): Promise<void> {
    return this.setMaster(replicationAddress(this.acceptor.settings, master));
  }

  async promote(dropsData: boolean): Promise<void> {
    // Wait for a running load to finish: the snapshot would overwrite the first writes accepted as master.
    while ((this.acceptor.access.stateBits() & LOADING_BITS) !== 0) await this.acceptor.host.pause(LOAD_POLL_MS);
    await this.setMaster('');
    if (!dropsData) return;
    this.dropKeys('all');
    await this.keysDropped;
  }

  private async setMaster(address: string): Promise<void> {
    const { settings, stream, host, features } = this.acceptor;
    const { role, replicaWatch } = features.replication!;
    if (address === settings.text('replicaof')) return;
    stream.link.reset();
    settings.change(() => new Map([['replicaof', address]]));
    await role.follow();
    await replicaWatch.countGoodReplicas(host.clock.monotonicMs());
  }

  /**
   * Starts deleting the keys of these slots, or all data. The deletion runs concurrently with later outputs, because a
   * new slot table must not wait for millions of keys.
   */
  dropKeys(slots: SlotRange[] | 'all'): void {
    const { supervisor, features } = this.acceptor;
    const { table } = features.cluster!;
    const hidden = slots === 'all' ? [] : slots;
    table.hidden.add(hidden);
    this.keysDropped = this.keysDropped.then(async () => {
      const done = supervisor.next(0, 'slots-dropped');
      supervisor.send(0, { kind: 'drop-slots', slots });
      await done;
      table.hidden.remove(hidden);
    });
  }

  /** Pauses writes for a manual failover, and returns the final offset of the replication stream. */
  async pauseWrites(): Promise<number> {
    const { stream, clientPause } = this.acceptor;
    stream.failover = FAILOVER.waiting;
    await clientPause.hold(this);
    await clientPause.waitForMoves(() => stream.failover === FAILOVER.waiting);
    // Wait for the deletion of lost slots, which continues during a pause. Otherwise the next master would keep the
    // remaining keys.
    await this.keysDropped;
    return stream.headNow();
  }

  resumeWrites(): void {
    this.acceptor.stream.failover = FAILOVER.none;
    this.acceptor.clientPause.release(this);
  }
}
