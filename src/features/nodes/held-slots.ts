/**
 * Finds the slots and databases in which a cluster node stores keys. Call these functions while holding all latches, or
 * while no command runs.
 */
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SLOTS } from '../../storage/keyspace/slot.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';

/** Returns the slots that contain keys in database 0, in ascending order. */
export function slotsWithKeys({ spaces, shardOfSlot }: ShardAccess): number[] {
  const slots: number[] = [];
  for (let slot = 0; slot < SLOTS; slot++) if (spaces[shardOfSlot[slot]].slots!.root(0, slot) !== 0) slots.push(slot);
  return slots;
}

/** Returns the first database other than 0 that contains keys, or -1. Cluster clients could not access such keys. */
export function databaseWithKeys({ spaces }: ShardAccess): number {
  for (let db = 1; db < spaces[0].databases; db++) if (spaces.some((ks) => ks.count(db) > 0)) return db;
  return -1;
}

/**
 * Returns the keyspace entry of `key` in database 0, or 0 if the key is missing. The caller needs only the latch of the
 * key's shard.
 */
export function entryOf(ks: Keyspace, key: Buffer): Handle {
  return ks.find(0, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
}
