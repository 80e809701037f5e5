import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Arena, ArenaFullError, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { createPoolMemory, type DiscardPages, PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { seeded } from '../entry-fixture.ts';
import { poolOfOneSegment } from '../one-segment.ts';
import { PoolUser, zeroPages } from '../pool-user.ts';

const MIB = 2 ** 20;

/** Lets three arenas work in one small pool, which is prefaulted and purged meanwhile. */
function shareAPool(seed: number, discard: DiscardPages): void {
  const random = seeded(seed);
  const memory = createPoolMemory(32 * MIB, MIB);
  const pool = PagePool.of(memory);
  const users = [0, 1, 2].map(() => new PoolUser(memory, random));
  for (let step = 1; step <= 600; step++) {
    const user = users[random() % users.length];
    if (!user.grow()) user.shrink(60);
    user.shrink(random() % 6);
    if (random() % 4 === 0) pool.purge(1 + (random() % MIB), discard);
    if (random() % 16 === 0) pool.prefault(1 + (random() % MIB));
    if (random() % 64 === 0) user.arena.returnFreePages();
    if (step % 100 === 0) user.check();
  }
  for (const user of users) user.finish();
  expect(pool.sizes().usedBytes).toBe(0);
  while (pool.purge(MIB, discard) > 0);
  expect(pool.residentBytes()).toBe(0);
  expect(checkMemory(users[0].memory).freeRuns).toBe(pool.u8.length - 1);
}

it('arenas that share a pool keep their blocks while pages move between them and go back to the system', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 2 ** 31 - 1 }), (seed) => shareAPool(seed, zeroPages)),
    { numRuns: 6 },
  );
});

it('a planted fault is detected: a live page is returned to the system', () => {
  const onePageMore: DiscardPages = ({ buffer, byteOffset, length }) =>
    zeroPages(new Uint8Array(buffer, byteOffset, Math.min(length + 4096, buffer.byteLength - byteOffset)));
  expect(() => shareAPool(1, onePageMore)).toThrow(/was overwritten|was written/);
});

it('reserved memory can be allocated even if another arena takes every free page meanwhile', () => {
  const memory = createPoolMemory(24 * MIB);
  const user = new PoolUser(memory, seeded(2));
  const greedy = new Arena(createArenaIn(memory));
  const taken: Handle[] = [];
  const takeAll = (): void => {
    for (let block = greedy.allocatePrivate(20_000); block !== 0; block = greedy.allocatePrivate(20_000))
      taken.push(block);
  };
  let granted = 0;
  while (user.grow(takeAll)) granted++;
  expect(granted).toBeGreaterThan(2);
  for (const block of taken) greedy.unpin(block);
  greedy.freeOrphans();
  expect(user.grow()).toBe(true);
  user.check();
});

it.each([13, 20, 30])('a reservation stays valid after a later one of %i MiB has failed', (mebibytes) => {
  const memory = createPoolMemory(24 * MIB);
  const [arena, greedy] = [0, 1].map(() => new Arena(createArenaIn(memory)));
  expect([arena.reserve(2 * MIB), arena.reserve(mebibytes * MIB, MIB)]).toEqual([true, false]);
  while (greedy.allocatePrivate(20_000) !== 0);
  for (let bytes = 0; bytes < 2 * MIB; bytes += 17) arena.allocate(17);
});

it('a long reservation succeeds although clean and dirty runs alternate', () => {
  const arena = new Arena(createArenaIn(createPoolMemory(24 * MIB)));
  const blocks = Array.from({ length: 23 }, () => arena.allocate(MIB));
  for (const block of blocks.filter((_, n) => n % 2 === 0)) arena.release(block);
  while (arena.pool.purge(MIB, () => true) > 0);
  for (const block of blocks.filter((_, n) => n % 2 === 1)) arena.release(block);
  expect(arena.reserve(4 * MIB)).toBe(true);
});

it('pages that one arena frees are reused by the next, so resident memory does not grow', () => {
  const memory = poolOfOneSegment(256 * MIB);
  for (const bytes of [100, 3000, 100_000, 100, 16 * MIB]) {
    const arena = new Arena(createArenaIn(memory));
    const blocks: Handle[] = [];
    while (arena.liveBytes() < 16 * MIB && arena.reserve(bytes)) blocks.push(arena.allocate(bytes));
    for (const block of blocks) arena.release(block);
    arena.returnFreePages();
  }
  expect(PagePool.of(memory).residentBytes()).toBeLessThan(17 * MIB);
});

it('a block that is a little longer than the one just freed gets its pages', () => {
  const arena = new Arena(createArenaIn(poolOfOneSegment(256 * MIB)));
  for (const mebibytes of [50, 51, 52]) arena.release(arena.allocate(mebibytes * MIB));
  expect(arena.pool.residentBytes()).toBe(52 * MIB);
});

it('only arenas created with usesSpare can allocate spare pages', () => {
  const memory = createPoolMemory(8 * MIB, 16 * MIB);
  const [data, store] = [false, true].map((usesSpare) => new Arena(createArenaIn(memory, usesSpare)));
  data.allocate(7 * MIB);
  expect([data.reserve(MIB), store.reserve(MIB)]).toEqual([false, true]);
  store.release(store.allocate(2 * MIB));
  store.returnFreePages();
  expect(() => data.allocate(2 * MIB)).toThrow(ArenaFullError);
});

it('trim releases a large reservation, and an arena cannot release the long block of another', () => {
  const memory = poolOfOneSegment(64 * MIB);
  const [one, other] = [0, 1].map(() => new Arena(createArenaIn(memory)));
  expect([one.reserve(25 * MIB), other.reserve(25 * MIB)]).toEqual([true, false]);
  one.trim();
  expect(other.reserve(25 * MIB)).toBe(true);
  expect(() => one.release(other.allocate(MIB))).toThrow(/not a live block/);
});

it('pages stay dirty if returning them to the operating system fails', () => {
  const arena = new Arena(createArenaIn(createPoolMemory(8 * MIB)));
  arena.release(arena.allocate(MIB));
  expect([arena.pool.purge(MIB, () => false), arena.pool.sizes().dirtyBytes]).toEqual([0, MIB]);
});

it('three threads share a pool without losing a page or a byte', async () => {
  const pool = createPoolMemory(40 * MIB);
  const steps = 2000 * Number(process.env['SKEIN_STRESS_SECONDS'] ?? 1);
  const entry = new URL('page-pool-stress-thread.ts', import.meta.url);
  const threads = [1, 2, 3].map(
    (n) => new Worker(entry, { workerData: { pool, steps, seed: seedOf('POOL_SEED') + n } }),
  );
  expect(await Promise.all(threads.map((thread) => once(thread, 'exit')))).toEqual([[0], [0], [0]]);
  expect(PagePool.of(pool).sizes().usedBytes).toBe(0);
  expect(checkMemory(createArenaIn(pool)).freeRuns).toBe(2);
});
