/** Deletes the keys of slots that another node serves. */

import type { Deletion } from '../../server/worker/shard-steps.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { markerKey } from '../../storage/keyspace/own-keys.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { entryOf } from '../nodes/held-slots.ts';

/**
 * As in Redis, the deletion ignores a write pause: later cluster updates wait for the deletion, and one of them may be
 * the update that ends the pause.
 */
const DELETION: Deletion = { db: 0, event: null, waitBits: () => STATE.snapshotFull };

/**
 * Deletes the keys of `slots`, and returns their number. `shouldContinue` is called under the latch before each step;
 * if it returns false, the rest of that slot is skipped.
 */
export async function deleteSlotKeys(
  { access, executor, shardSteps }: WorkerThread,
  slots: Iterable<number>,
  shouldContinue: (slot: number) => boolean = () => true,
): Promise<number> {
  let total = 0;
  for (const slot of slots) {
    const key = markerKey(slot);
    for (let deleted = THRESHOLDS.keysPerStep; deleted > 0; total += deleted) {
      deleted = await shardSteps.delete(access.shardOfSlot[slot], DELETION, (ks) => {
        // A replica deletes nothing itself, because its keys must mirror its master's.
        if ((access.stateBits() & STATE.replica) !== 0 || !shouldContinue(slot)) return [];
        const entries = Array.from(ks.slots!.entries(0, slot, THRESHOLDS.keysPerStep, executor.ctx.random32()));
        // Delete the marker key last, so that the deletion is resumed after a restart.
        const marker = entries.length > 1 ? entryOf(ks, key) : 0;
        return entries.filter((h) => h !== marker);
      });
    }
  }
  return total;
}

/** Deletes the marker keys of these slots, which makes the remaining keys this node's own data instead of a copy. */
export async function deleteMarkers({ access, shardSteps }: WorkerThread, slots: Iterable<number>): Promise<void> {
  for (const slot of slots) {
    const key = markerKey(slot);
    await shardSteps.delete(access.shardOfSlot[slot], DELETION, (ks) => {
      const marker = entryOf(ks, key);
      return marker === 0 || (access.stateBits() & STATE.replica) !== 0 ? [] : [marker];
    });
  }
}
