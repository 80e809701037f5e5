/**
 * Checks that a pool commits its segments on demand. A clone of the pool's memory stands for a thread that started
 * before the pool grew.
 */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { Arena, createArenaIn } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, segmentOf } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { createPoolMemory, PagePool } from '../../../../native-free-shm/memory/page-pool.ts';
import {
  CopyOnWriteStore,
  createCopyOnWriteMemory,
} from '../../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { committedBytes, refuseGrowth } from '../../../support/shared-buffers.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const LOG_BLOCK_PAGES = 64;

/** Returns a pool that contains 64 MiB of data and for which the OS denies any further memory. */
function refusedPool() {
  const memory = createPoolMemory(GIB, 256 * MIB);
  const arena = new Arena(createArenaIn(memory));
  const blocks = Array.from({ length: 64 }, () => arena.allocate(MIB));
  return { memory, arena, blocks, pool: arena.pool, allow: refuseGrowth(memory) };
}

it('commits almost no memory at first, and then at most about 2.5 times the live data', () => {
  const memory = createPoolMemory(50 * GIB, 256 * MIB);
  const arena = new Arena(createArenaIn(memory));
  expect(committedBytes(memory)).toBeLessThan(MIB / 16);
  while (arena.liveBytes() < 3 * GIB) {
    arena.allocate(4 * MIB);
    expect(committedBytes(memory)).toBeLessThan(2.52 * arena.liveBytes() + 32 * MIB);
  }
});

it('a long block opens only the segment that it fits into', () => {
  const memory = createPoolMemory(8 * GIB);
  new Arena(createArenaIn(memory)).allocate(200 * MIB);
  expect(Math.floor(committedBytes(memory) / MIB)).toBe(257);
});

it('prefaulting opens the next segment, so that no command has to', () => {
  const arena = new Arena(createArenaIn(createPoolMemory(GIB)));
  arena.allocate(16 * MIB);
  expect(arena.pool.prefault(MIB)).toBe(MIB);
});

it.each(['u8', 'i32', 'f64', 'buf', 'view'] as const)('the `%s` views see segments added by another thread', (kind) => {
  const memory = createArenaIn(createPoolMemory(GIB));
  const [early, other] = [new Arena(structuredClone(memory)), new Arena(memory)];
  for (const bytes of [16 * MIB, 64 * MIB, 16 * MIB]) {
    const handle = other.allocate(bytes);
    const { buffer, byteOffset, byteLength } = early[kind][segmentOf(handle)];
    new Uint8Array(buffer, byteOffset, byteLength)[byteIndex(handle) + bytes - 1] = 7;
    expect(other.bytesOf(handle, bytes).at(-1)).toBe(7);
  }
  expect(early[kind][4]).toBeUndefined();
});

it('a thread frees and pins blocks in segments that it has never seen', () => {
  const memory = createArenaIn(createPoolMemory(GIB));
  const [one, two, other] = [structuredClone(memory), structuredClone(memory), memory].map((its) => new Arena(its));
  const [long, short] = [other.allocate(16 * MIB), other.allocate(100)];
  one.pin(long);
  two.release(short);
  expect([other.isPinned(long), checkMemory(memory).liveBlocks]).toEqual([true, 1]);
});

it('threads that run out of pages at the same time lose no byte, and open no segment twice', async () => {
  const pool = createPoolMemory(2 * GIB);
  const ready = new Int32Array(new SharedArrayBuffer(4));
  const entry = new URL('pool-growth-thread.ts', import.meta.url);
  const threads = [1, 2, 3].map((fill) => new Worker(entry, { workerData: { pool, ready, fill, threads: 3 } }));
  expect(await Promise.all(threads.map((thread) => once(thread, 'exit')))).toEqual([[0], [0], [0]]);
  expect(checkMemory(createArenaIn(pool)).freePages).toBe((512 * MIB) / 4096);
});

it('a reservation fails while the OS denies memory, and succeeds once memory is available again', async () => {
  const { arena, allow } = refusedPool();
  expect(arena.reserve(1000)).toBe(false);
  allow();
  await waitUntil('the pool grows', () => arena.reserve(1000));
});

it('when the OS denies memory, logs still get spare pages, whatever snapshots use, until data is freed', () => {
  const { memory, arena, blocks, pool } = refusedPool();
  const store = new Arena(createArenaIn(memory, true));
  expect([pool.isTight, pool.shareBytes]).toEqual([false, Infinity]);
  while (store.reserve(MIB / 4)) store.allocate(MIB / 4);
  while (store.allocatePrivate(MIB / 4) !== 0);
  expect([pool.isTight, pool.shareBytes]).toEqual([true, 2 * MIB]);
  expect([7, 9].map((mebibytes) => pool.hasCapacityForLogs(mebibytes * MIB, LOG_BLOCK_PAGES))).toEqual([true, false]);
  for (let bytes = 0; bytes < 7 * MIB; bytes += MIB / 4) expect(pool.takeForLog(LOG_BLOCK_PAGES)).not.toBe(0);
  for (const block of blocks.slice(0, 16)) arena.release(block);
  pool.takeForLog(LOG_BLOCK_PAGES);
  expect(pool.isTight).toBe(false);
});

it('a pool reports isTight and fails reservations if the OS denies its first memory', () => {
  const memory = createPoolMemory(GIB, 256 * MIB);
  refuseGrowth(memory);
  expect([new Arena(createArenaIn(memory)).reserve(1000), PagePool.of(memory).isTight]).toEqual([false, true]);
});

it('when the OS denies memory, a snapshot copies blocks to spare pages, and aborts when they run out', () => {
  const { memory, arena, blocks } = refusedPool();
  const snapshot = new CopyOnWriteStore(createCopyOnWriteMemory(memory), arena);
  snapshot.begin();
  arena.release(blocks[0]);
  const usedBytes = arena.pool.sizes().usedBytes;
  expect(snapshot.hasGivenUp).toBe(false);
  for (const block of blocks.slice(1, 20)) arena.willChange(block);
  expect(snapshot.hasGivenUp).toBe(true);
  arena.release(blocks[20]);
  snapshot.end();
  while (snapshot.clear(100));
  expect(arena.liveBytes()).toBe(62 * MIB);
  expect(arena.pool.sizes().usedBytes).toBeLessThan(usedBytes - MIB);
  snapshot.begin();
  expect(snapshot.hasGivenUp).toBe(false);
});
