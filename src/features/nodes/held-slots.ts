/** Where the keys of a cluster node are. Call these under all latches, or while no command runs. */
import type { Keyspace } from '../../storage/keyspace/keyspace.ts';
import { SLOTS } from '../../storage/keyspace/slot.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';

/** Returns the slots that have keys in database 0, ascending. */
export function slotsWithKeys({ spaces, shardOfSlot }: ShardAccess): number[] {
  const slots: number[] = [];
  for (let slot = 0; slot < SLOTS; slot++) if (spaces[shardOfSlot[slot]].slots!.root(0, slot) !== 0) slots.push(slot);
  return slots;
}

/** Returns the first database besides 0 that has keys, or -1. Clients of a cluster could not reach them. */
export function databaseWithKeys({ spaces }: ShardAccess): number {
  for (let db = 1; db < spaces[0].databases; db++) if (spaces.some((ks) => ks.count(db) > 0)) return db;
  return -1;
}

/** Returns the entry of a key in database 0, or 0. The latch of its shard is enough. */
export function entryOf(ks: Keyspace, key: Buffer): number {
  return ks.find(0, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
}
