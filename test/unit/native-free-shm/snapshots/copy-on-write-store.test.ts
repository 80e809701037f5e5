import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Arena, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import { type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import {
  CopyOnWriteStore,
  createCopyOnWriteMemory,
  SnapshotView,
} from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { HashTable } from '../../../../native-free-shm/tables/hash-table.ts';
import { TableWalk } from '../../../../native-free-shm/tables/table-walk.ts';

const ENTRY_BYTES = 32;

/** A table of numbers with values, in an arena with a CopyOnWriteStore. */
class NumberTable {
  readonly memory = createArenaMemory(1 << 24);
  readonly oldMemory = createCopyOnWriteMemory(this.memory.pool);
  readonly arena = new Arena(this.memory);
  readonly snapshot = new CopyOnWriteStore(this.oldMemory, this.arena);
  readonly table = new HashTable(this.arena, 16, 28);
  readonly root = this.table.create();
  readonly model = new Map<number, number>();
  private readonly key = Buffer.alloc(4);

  find(key: number): Handle {
    this.key.writeInt32LE(key, 0);
    return this.table.find(this.root, Math.imul(key, 0x9e3779b1), this.key, 0, 4);
  }

  set(key: number, value: number): void {
    let entry = this.find(key);
    this.model.set(key, value);
    if (entry !== 0) {
      this.arena.willChange(entry);
      this.arena.i32[segmentOf(entry)][wordIndex(entry) + 5] = value;
      return;
    }
    entry = this.arena.allocate(ENTRY_BYTES);
    const i32 = this.arena.i32[segmentOf(entry)];
    const w = wordIndex(entry);
    const hash = Math.imul(key, 0x9e3779b1);
    i32.set([hash, 4, 0, 0, key, value], w);
    this.table.insert(this.root, hash, entry);
  }

  remove(key: number): void {
    const entry = this.find(key);
    this.model.delete(key);
    if (entry === 0) return;
    this.table.remove(this.root, Math.imul(key, 0x9e3779b1), entry);
    this.arena.release(entry);
  }

  /** The table as the snapshot shows it. */
  seen(): Map<number, number> {
    const view = new SnapshotView(this.arena, this.snapshot);
    const walk = new TableWalk(view.another());
    const seen = new Map<number, number>();
    walk.start(this.root);
    for (let entry = walk.next(); entry !== 0; entry = walk.next()) {
      view.open(entry);
      const w = view.byte >> 2;
      expect(seen.has(view.i32[w + 4])).toBe(false);
      seen.set(view.i32[w + 4], view.i32[w + 5]);
    }
    return seen;
  }
}

const change = fc.oneof(
  { weight: 3, arbitrary: fc.record({ op: fc.constant('set' as const), key: fc.nat(300), value: fc.nat() }) },
  { weight: 2, arbitrary: fc.record({ op: fc.constant('remove' as const), key: fc.nat(300), value: fc.constant(0) }) },
);
type Change = { op: 'set' | 'remove'; key: number; value: number };

function apply(numbers: NumberTable, changes: readonly Change[]): void {
  for (const { op, key, value } of changes) {
    if (op === 'set') numbers.set(key, value);
    else numbers.remove(key);
  }
}

describe('a snapshot', () => {
  test('shows the table as it was at the beginning, whatever changes later, and frees everything', async () => {
    await fc.assert(
      fc.property(
        fc.array(change, { maxLength: 400 }),
        fc.array(change, { maxLength: 400 }),
        fc.array(change, { maxLength: 200 }),
        (before, first, second) => {
          const numbers = new NumberTable();
          apply(numbers, before);
          for (const later of [first, second]) {
            const then = new Map(numbers.model);
            numbers.snapshot.begin();
            apply(numbers, later);
            expect(numbers.seen()).toEqual(then);
            numbers.snapshot.end();
            while (numbers.snapshot.clear(3));
            expect(numbers.snapshot.keptBytes()).toBe(0);
            expect(numbers.snapshot.inUse()).toBe(false);
            numbers.table.check(numbers.root);
          }
          for (const key of [...numbers.model.keys()]) numbers.remove(key);
          while (numbers.table.releaseStep(numbers.root, 100, () => {}));
          expect(checkMemory(numbers.memory).liveBlocks).toBe(0);
          expect(checkMemory(numbers.oldMemory.store).liveBlocks).toBe(0);
        },
      ),
      { numRuns: 60 },
    );
  });

  test('counts the bytes that it retains', () => {
    const numbers = new NumberTable();
    apply(
      numbers,
      Array.from({ length: 200 }, (_, key) => ({ op: 'set' as const, key, value: 1 })),
    );
    numbers.snapshot.begin();
    const empty = numbers.snapshot.keptBytes();
    numbers.set(1, 2);
    const oneCopy = numbers.snapshot.keptBytes() - empty;
    numbers.set(1, 3);
    expect(numbers.snapshot.keptBytes() - empty).toBe(oneCopy);
    expect(oneCopy).toBeGreaterThanOrEqual(ENTRY_BYTES);
    numbers.remove(2);
    expect(numbers.snapshot.keptBytes() - empty).toBeGreaterThan(oneCopy + ENTRY_BYTES);
  });

  test('returns all its pages to the pool when it is cleared', () => {
    const numbers = new NumberTable();
    const { snapshot } = numbers;
    numbers.set(1, 1);
    snapshot.begin();
    numbers.set(1, 2);
    snapshot.end();
    expect(snapshot.store.holdsPages).toBe(true);
    while (snapshot.clear(100));
    expect(snapshot.store.holdsPages).toBe(false);
  });

  test('cannot begin twice', () => {
    const numbers = new NumberTable();
    numbers.snapshot.begin();
    expect(() => numbers.snapshot.begin()).toThrow('has not been cleared');
  });
});
