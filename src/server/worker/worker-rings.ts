/** A worker's ends of the rings to the other workers. */
import { RingReader, RingWriter } from '../../../native-free-shm/sync/ring.ts';
import type { WorkerRings } from '../../engine/dispatch/rings/ring-transport.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { FIRST_WORKER } from '../../storage/shard/shared-memory.ts';
import type { Rings } from '../threads/thread-messages.ts';

/**
 * The maximum message size, which fits the longest value plus its framing. Rings fragment messages that exceed their
 * capacity.
 */
const MAX_MESSAGE_BYTES = 1 << 30;

/**
 * A worker's ring writers (`to`) and readers (`from`), indexed by the other worker's number, with null where there is
 * no ring.
 */
export class RingEnds implements WorkerRings {
  readonly worker: number;
  readonly to: (RingWriter | null)[] = [];
  readonly from: (RingReader | null)[] = [];
  private readonly access: ShardAccess;

  constructor(worker: number, access: ShardAccess, rings: Rings) {
    this.worker = worker;
    this.access = access;
    this.add(rings);
  }

  /** Opens the rings of the workers that are new in `rings`. */
  add(rings: Rings): void {
    for (let other = this.to.length; other < rings.length; other++) {
      const doorbell = this.access.doorbells[FIRST_WORKER + other];
      const [to, from] = [rings[this.worker][other], rings[other][this.worker]];
      this.to.push(to && new RingWriter(to, doorbell, MAX_MESSAGE_BYTES));
      this.from.push(from && new RingReader(from, doorbell, MAX_MESSAGE_BYTES));
    }
  }

  wakeSelf(): void {
    this.access.wakeWorker(this.worker);
  }
}
