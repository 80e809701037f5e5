/**
 * Tracks the *hidden* slots, whose keys are being imported or deleted. These keys are a copy of another node's keys.
 * They neither expire nor are evicted, because that node may have changed them since. KEYS, SCAN, RANDOMKEY and DBSIZE
 * ignore them.
 *
 *   Int32   a reference count for each slot │ the sum of all counts
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Keyspace } from '../keyspace/keyspace.ts';
import { SLOTS, slotOf } from '../keyspace/slot.ts';

type Ranges = readonly (readonly [first: number, last: number])[];

const SUM = SLOTS;
export const HIDDEN_SLOTS_BYTES = (SLOTS + 1) * 4;

/** A reference count in shared memory for each hidden slot. Each `add` must be matched by a `remove`. */
export class HiddenSlots {
  private readonly counts: Int32Array;

  constructor(memory: SharedArrayBuffer) {
    this.counts = new Int32Array(memory);
  }

  /** Increments the reference count of each slot. Any thread may call it, without holding latches. */
  add(slots: Ranges, step = 1): void {
    for (const [first, last] of slots) {
      for (let slot = first; slot <= last; slot++) Atomics.add(this.counts, slot, step);
      Atomics.add(this.counts, SUM, step * (last - first + 1));
    }
  }

  remove(slots: Ranges): void {
    this.add(slots, -1);
  }

  /**
   * Returns true if the entry's slot is hidden. The latch must be held. May load the key of the entry into the
   * registers of `ks`.
   */
  hasEntry(ks: Keyspace, h: Handle): boolean {
    if (this.counts[SUM] === 0) return false;
    ks.key(h);
    return this.counts[slotOf(ks.kBuf, ks.kStart, ks.kEnd)] !== 0;
  }

  /** Returns the number of keys in hidden slots. All latches must be held. */
  countKeys(spaces: readonly Keyspace[], shardOfSlot: Uint8Array): number {
    if (this.counts[SUM] === 0) return 0;
    let keys = 0;
    for (let slot = 0; slot < SLOTS; slot++)
      if (this.counts[slot] !== 0) keys += spaces[shardOfSlot[slot]].slots!.count(0, slot);
    return keys;
  }
}
