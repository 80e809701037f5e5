import { expect, test } from 'vitest';
import { Arena, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import { LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { OrderedTree } from '../../../../native-free-shm/tables/ordered-tree.ts';
import { TreeWalk } from '../../../../native-free-shm/tables/tree-walk.ts';

test('a walk returns the elements of a tree of any size in order', () => {
  const arena = new Arena(createArenaMemory(1 << 24));
  const tree = new OrderedTree<number>(arena, { compare: () => 0 });
  const root = tree.create();
  const walk = new TreeWalk(new LiveView(arena));
  const model: number[] = [];
  for (let size = 0; size < 3000; size++) {
    if (size % 211 === 0 || size < 70) {
      walk.start(root);
      const met: number[] = [];
      for (let entry = walk.next(); entry !== 0; entry = walk.next()) {
        met.push(entry);
      }
      expect(walk.count).toBe(size);
      expect(met).toEqual([...model].sort((a, b) => a - b));
    }
    // Insert each number once, in a scrambled order.
    const entry = 1 + ((size * 7919) % 3001);
    tree.insert(root, entry * 0.5, entry);
    model.push(entry);
  }
  walk.start(0);
  expect(walk.next()).toBe(0);
});
