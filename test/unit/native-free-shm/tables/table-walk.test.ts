import { expect, test } from 'vitest';
import { Arena, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import { segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';

test('a walk returns every entry of a table of any size once', () => {
  const arena = new Arena(createArenaMemory(1 << 26));
  const table = new HashTable(arena, 16, 28);
  const root = table.create();
  const walk = new TableWalk(new LiveView(arena));
  const entries = new Set<number>();
  let seed = 1;
  walk.start(0);
  expect(walk.next()).toBe(0);
  for (let size = 0; size < 30_000; size++) {
    if (size % 997 === 0 || size < 40) {
      walk.start(root);
      const met: number[] = [];
      for (let entry = walk.next(); entry !== 0; entry = walk.next()) met.push(entry);
      expect(walk.count).toBe(entries.size);
      expect(met.length).toBe(entries.size);
      expect(met.every((entry) => entries.has(entry))).toBe(true);
    }
    const entry = arena.allocate(16);
    const at = wordIndex(entry);
    seed = Math.imul(seed, 1664525) + 1013904223;
    // some hashes share their low bits, so that buckets overflow
    const hash = size % 5 === 0 ? seed & ~0xfff : seed;
    arena.i32[segmentOf(entry)][at] = hash;
    arena.i32[segmentOf(entry)][at + 1] = 0;
    table.insert(root, hash, entry);
    entries.add(entry);
  }
});
