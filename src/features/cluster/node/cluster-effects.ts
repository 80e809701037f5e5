/**
 * Applies the decisions of the bus to this server: its role, the pause of a manual failover, and the keys of lost
 * slots.
 */

import { pause } from '../../../env/pauses.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { FAILOVER } from '../../../storage/backlog/replication-memory.ts';
import { LOADING_BITS } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { Address } from '../bus/packet.ts';
import { replicationAddress } from './bus-settings.ts';

const LOAD_POLL_MS = 10;

/** Runs on the acceptor, and has worker 0 delete the keys. Their slots stay hidden until they are gone. */
export class ClusterEffects {
  /** Resolves when the keys of all slots that were lost so far are gone. */
  keysDropped: Promise<unknown> = Promise.resolve();
  private readonly acceptor: Acceptor;

  constructor(acceptor: Acceptor) {
    this.acceptor = acceptor;
  }

  follow(master: Address): Promise<void> {
    return this.setMaster(replicationAddress(this.acceptor.settings, master));
  }

  async promote(dropsData: boolean): Promise<void> {
    // A snapshot that is being loaded would replace the first writes of this master.
    while ((this.acceptor.access.stateBits() & LOADING_BITS) !== 0) await pause(LOAD_POLL_MS);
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
   * Deletes the keys of these slots, or all data. It runs beside later outputs: a new slot table must not wait for
   * millions of keys.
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

  /** Pauses writes, and returns the offset at which the stream stands still. */
  async pauseWrites(): Promise<number> {
    const { stream, clientPause } = this.acceptor;
    stream.failover = FAILOVER.waiting;
    await clientPause.hold(this);
    await clientPause.waitForMoves(() => stream.failover === FAILOVER.waiting);
    // These deletions go on in a pause, and the next master would keep the rest of the keys.
    await this.keysDropped;
    return stream.headNow();
  }

  resumeWrites(): void {
    this.acceptor.stream.failover = FAILOVER.none;
    this.acceptor.clientPause.release(this);
  }
}
