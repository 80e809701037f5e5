import { expect, it } from 'vitest';
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import { PoolMaintainer } from '../../../../native-free-shm/memory/pool-maintainer.ts';
import { poolOfOneSegment } from '../one-segment.ts';

const MIB = 2 ** 20;

function setUp(canDiscard = true) {
  const arena = new Arena(createArenaIn(poolOfOneSegment(256 * MIB)));
  const keeper = new PoolMaintainer(arena.pool, () => (canDiscard ? () => true : null));
  /**
   * Plans the pool's maintenance at `uptimeMs`, runs all its steps, and returns the MiB that are free but still
   * resident.
   */
  const work = (uptimeMs: number, maxGrowthBytes = Infinity): number => {
    for (keeper.plan(uptimeMs, maxGrowthBytes); keeper.hasWork;) keeper.step();
    return arena.pool.sizes().dirtyBytes / MIB;
  };
  return { arena, work };
}

it('prefaults in proportion to the growth, and those pages are allocated next', () => {
  const { arena, work } = setUp();
  arena.allocate(200 * MIB);
  expect(work(0, 0)).toBe(0);
  arena.allocate(3 * MIB);
  expect(work(100)).toBe(6);
  const residentBytes = arena.pool.residentBytes();
  arena.allocate(5 * MIB);
  expect(arena.pool.residentBytes()).toBe(residentBytes);
  expect(work(200)).toBeGreaterThanOrEqual(10);
});

it('prefaults no more than the data may grow or a sixteenth of it, and stops at the end of the pool', () => {
  const { arena, work } = setUp();
  arena.allocate(96 * MIB);
  expect(work(0, 4 * MIB)).toBe(4);
  arena.allocate(32 * MIB);
  expect(work(100)).toBeOneOf([8, 10]);
  arena.allocate(122 * MIB);
  expect(work(200)).toBe(6);
});

it('returns pages to the OS after two seconds without use, and keeps those that were reused meanwhile', () => {
  const { arena, work } = setUp();
  arena.release(arena.allocate(100 * MIB));
  expect(work(2000)).toBe(100);
  arena.release(arena.allocate(30 * MIB));
  expect(work(3900)).toBe(100);
  expect(work(4000)).toBe(32);
  expect(work(6000)).toBe(2);
});

it('keeps all pages if the process cannot return memory to the OS', () => {
  const { arena, work } = setUp(false);
  arena.release(arena.allocate(100 * MIB));
  expect([work(2000), work(4000), work(6000)]).toEqual([100, 100, 100]);
});
