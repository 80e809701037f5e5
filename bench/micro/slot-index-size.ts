/** Bytes per key of the index by hash slot, for a node with two shards and a third of the slots: `node bench/micro/slot-index-size.ts`. */
import { NO_EXPIRY } from '../../src/storage/keyspace/entry.ts';
import { SLOTS, slotOf } from '../../src/storage/keyspace/slot.ts';
import { ShardAccess } from '../../src/storage/shard/shard-access.ts';
import { createSharedMemory } from '../../src/storage/shard/shared-memory.ts';

const SIZES = [10_000, 100_000, 300_000, 1_000_000, 2_000_000, 5_000_000];

const sizes = { shards: 2, workers: 1, databases: 1, arenaBytes: 2 ** 30 };
const shared = createSharedMemory({ ...sizes, hasSlotIndex: true, isStriped: true, hashKey: [1, 2] });
const { spaces, shardOfSlot } = new ShardAccess(shared, 1, 1);
const key = Buffer.alloc(4);
let [keys, name] = [0, 0];
for (const size of SIZES) {
  while (keys < size) {
    // consecutive numbers would fill the slots more evenly than real keys do
    key.writeInt32LE(Math.imul(++name, 0x9e3779b1));
    const slot = slotOf(key, 0, key.length);
    if (slot >= SLOTS / 3) continue;
    const ks = spaces[shardOfSlot[slot]];
    ks.setString(0, ks.hasher.hash(key, 0, key.length), key, 0, key.length, key, 0, 1, NO_EXPIRY, 0);
    keys++;
  }
  const bytes = spaces.reduce((sum, ks) => sum + ks.slots!.bytes, 0);
  console.log(`${keys} keys: ${bytes} bytes, ${(bytes / keys).toFixed(1)} per key`);
}
