/**
 * The shared slot table stores which node serves each slot, and which slots are held (their writes, or all their
 * commands, must wait). Each worker routes by its own copy (slot-view.ts).
 *
 *   layout   a SlotLayout as JSON
 *   holds    Int32: change counter | total number of holds | per slot: write holds (low 16 bits), command holds (high 16 bits)
 *
 * A change takes no latch. It increments the generation of the state word, so every command that has not acquired its
 * latches yet passes the gate again. Once a thread has acquired a shard's latch after the change, the last command
 * admitted to that shard under the old table has completed.
 */

import { createGrowingMemory } from '../../../../native-free-shm/growing-memory.ts';
import { DOORBELL_WORDS, Doorbell } from '../../../../native-free-shm/sync/doorbell.ts';
import { SharedJson } from '../../../../native-free-shm/sync/shared-json.ts';
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import { NodeListCodec } from '../../../storage/keyspace/slot-text.ts';
import { HIDDEN_SLOTS_BYTES, HiddenSlots } from '../../../storage/shard/hidden-slots.ts';
import { ShardOwners } from '../../../storage/shard/shard-owners.ts';
import { FIRST_WORKER, PROCESS, type SharedMemory, STATE_GENERATION } from '../../../storage/shard/shared-memory.ts';

type Ranges = readonly (readonly [first: number, last: number])[];

export interface SlotNode {
  id: string;
  ip: string;
  hostname: string;
  /** The ports for clients, or 0 where there is none. */
  port: number;
  tlsPort: number;
  /** The ID of the node's master, or null if the node is a master. */
  master: string | null;
  slots: Ranges;
}

export interface SlotLayout {
  /** True if cluster_state is ok. */
  isUp: boolean;
  /** The first element is this node. */
  nodes: readonly SlotNode[];
  migrating: readonly (readonly [slot: number, target: string])[];
  importing: readonly (readonly [slot: number, source: string])[];
}

const CHANGES = 0;
const ALL_HOLDS = 1;
const FIRST_SLOT = 2;
const FULL_HOLD = 1 << 16;

/** Maximum size of the layout. It is sufficient for one node per slot, each with names of maximum length. */
const SLOT_LAYOUT_BYTES = 16 * 2 ** 20;

export interface SlotTableMemory {
  layout: SharedArrayBuffer;
  holds: SharedArrayBuffer;
  hidden: SharedArrayBuffer;
}

/** Creates the memory of a table in which no slot has an owner. */
export function createSlotTable(): SlotTableMemory {
  return {
    layout: createGrowingMemory(SLOT_LAYOUT_BYTES),
    holds: new SharedArrayBuffer((FIRST_SLOT + SLOTS) * 4),
    hidden: new SharedArrayBuffer(HIDDEN_SLOTS_BYTES),
  };
}

/** One thread's access to the shared slot table. Each change of the layout or the holds wakes all running workers. */
export class SlotTable {
  readonly hidden: HiddenSlots;
  private readonly json: SharedJson<SlotLayout>;
  private readonly holds: Int32Array;
  private readonly process: Int32Array;
  private readonly owners: ShardOwners;

  /** Opens the table. Any thread can do so, also one without a thread number. */
  constructor(memory: SlotTableMemory, shared: Pick<SharedMemory, 'process' | 'owners'>) {
    this.json = new SharedJson<SlotLayout>(memory.layout, new NodeListCodec());
    this.holds = new Int32Array(memory.holds);
    this.hidden = new HiddenSlots(memory.hidden);
    this.process = new Int32Array(shared.process);
    this.owners = new ShardOwners(shared.owners);
  }

  /** A counter that is incremented by every change of the layout or the holds. */
  get version(): number {
    return Atomics.load(this.holds, CHANGES);
  }

  /** Returns the layout, or null before the first `publish`, when no slot is served. */
  layout(): SlotLayout | null {
    return this.json.read();
  }

  publish({ isUp, nodes, migrating, importing }: SlotLayout): void {
    const brief = nodes.map(({ id, ip, hostname, port, tlsPort, master, slots }) => {
      return { id, ip, hostname, port, tlsPort, master, slots };
    });
    if (!this.json.write({ isUp, nodes: brief, migrating, importing })) throw new Error('the slot table is full');
    this.announce();
  }

  /**
   * Makes client writes to these slots wait until `releaseWrites`. Holds are counted, so each call needs its own
   * release. Expiry, eviction and FLUSHALL are not affected.
   */
  holdWrites(slots: Ranges): void {
    this.addHolds(slots, 1);
  }

  releaseWrites(slots: Ranges): void {
    this.addHolds(slots, -1);
  }

  /** Like `holdWrites`, but reads also wait, until `releaseCommands`. */
  holdCommands(slots: Ranges): void {
    this.addHolds(slots, FULL_HOLD);
  }

  releaseCommands(slots: Ranges): void {
    this.addHolds(slots, -FULL_HOLD);
  }

  /** Returns the held slots. The value is true if all commands wait, and false if only writes wait. */
  heldSlots(): Map<number, boolean> {
    const held = new Map<number, boolean>();
    if (Atomics.load(this.holds, ALL_HOLDS) === 0) return held;
    for (let slot = 0; slot < SLOTS; slot++) {
      const holds = this.holds[FIRST_SLOT + slot];
      if (holds !== 0) held.set(slot, holds >= FULL_HOLD);
    }
    return held;
  }

  private addHolds(slots: Ranges, step: number): void {
    for (const [first, last] of slots) {
      for (let slot = first; slot <= last; slot++) Atomics.add(this.holds, FIRST_SLOT + slot, step);
      Atomics.add(this.holds, ALL_HOLDS, Math.sign(step) * (last - first + 1));
    }
    this.announce();
  }

  private announce(): void {
    Atomics.add(this.holds, CHANGES, 1);
    Atomics.add(this.process, PROCESS.state, STATE_GENERATION);
    for (const worker of this.owners.running()) this.wakeWorker(worker);
  }

  readonly wakeWorker = (worker: number): void => {
    new Doorbell(this.process, PROCESS.doorbells + (FIRST_WORKER + worker) * DOORBELL_WORDS).ring();
  };
}
