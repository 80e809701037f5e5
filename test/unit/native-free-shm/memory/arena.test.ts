import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Arena, ArenaFullError, createArenaMemory } from '../../../../native-free-shm/memory/arena.ts';
import { byteIndex, type Handle, segmentOf, wordIndex } from '../../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { MAX_POOL_BYTES } from '../../../../native-free-shm/memory/pool-segments.ts';
import { CLASS_BYTES, MAX_SMALL_BYTES } from '../../../../native-free-shm/memory/size-classes.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;

interface Block {
  handle: Handle;
  bytes: number;
  fill: number;
}

/** Writes a pattern over the whole block and remembers it. */
function fill(arena: Arena, handle: Handle, bytes: number, value: number): Block {
  const start = byteIndex(handle);
  arena.buf[segmentOf(handle)].fill(value, start, start + bytes);
  return { handle, bytes, fill: value };
}

function expectUntouched(arena: Arena, block: Block): void {
  const start = byteIndex(block.handle);
  const bytes = arena.buf[segmentOf(block.handle)].subarray(start, start + block.bytes);
  expect(bytes.every((byte) => byte === block.fill)).toBe(true);
}

describe('arena', () => {
  it('never lets blocks overlap, and counts correctly, for any mix of allocations and releases', async () => {
    const size = fc.oneof(
      { weight: 6, arbitrary: fc.integer({ min: 0, max: 600 }) },
      { weight: 3, arbitrary: fc.integer({ min: 500, max: MAX_SMALL_BYTES + 100 }) },
      { weight: 1, arbitrary: fc.integer({ min: MAX_SMALL_BYTES, max: 300_000 }) },
    );
    const step = fc.oneof(
      fc.record({ bytes: size, times: fc.integer({ min: 1, max: 40 }) }),
      fc.record({ release: fc.nat(), times: fc.integer({ min: 1, max: 60 }) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const memory = createArenaMemory(24 * MIB);
        const arena = new Arena(memory);
        const blocks: Block[] = [];
        let serial = 0;
        for (const s of steps) {
          for (let i = 0; i < s.times; i++) {
            if ('bytes' in s) {
              if (arena.liveBytes() > 12 * MIB) break;
              const handle = arena.allocate(s.bytes);
              expect(arena.blockBytes(handle)).toBeGreaterThanOrEqual(s.bytes);
              blocks.push(fill(arena, handle, arena.blockBytes(handle), ++serial & 255));
            } else if (blocks.length > 0) {
              const [block] = blocks.splice(s.release % blocks.length, 1);
              expectUntouched(arena, block);
              arena.release(block.handle);
            }
          }
        }
        const report = checkMemory(memory);
        expect(report.liveBytes).toBe(blocks.reduce((sum, block) => sum + block.bytes, 0));
        expect(report.liveBlocks).toBe(blocks.length);
        for (const block of blocks) {
          expectUntouched(arena, block);
          arena.release(block.handle);
        }
        expect(checkMemory(memory)).toMatchObject({
          liveBytes: 0,
          liveBlocks: 0,
          slabs: 0,
          freeRuns: arena.u8.length - 1,
        });
        expect(arena.liveBytes()).toBe(0);
      }),
      { numRuns: 40 },
    );
  });

  it('uses every page and reuses freed ones', () => {
    const memory = createArenaMemory(2 * MIB);
    const arena = new Arena(memory);
    const handles: Handle[] = [];
    expect(() => {
      for (;;) handles.push(arena.allocate(48));
    }).toThrow(ArenaFullError);
    expect(handles.length).toBe(32 * Math.floor(65536 / 48));
    expect(new Set(handles).size).toBe(handles.length);
    expect(checkMemory(memory).liveBytes).toBe(handles.length * 48);
    for (const handle of handles) arena.release(handle);
    expect(checkMemory(memory).freeRuns).toBe(1);
    expect(arena.usedPageBytes()).toBe(0);
    expect(arena.pool.residentBytes()).toBe(32 * 65536);
  });

  it('serves values of 512 MiB from several segments', () => {
    const memory = createArenaMemory(3 * GIB);
    const arena = new Arena(memory);
    // Only five blocks fit in 3 GiB, because half of the first GiB consists of segments shorter than 512 MiB.
    const handles = [1, 2, 3, 4, 5].map(() => arena.allocate(512 * MIB));
    expect(new Set(handles.map((handle) => segmentOf(handle)))).toEqual(new Set([1, 2, 3]));
    expect(() => arena.allocate(512 * MIB)).toThrow(ArenaFullError);
    expect(() => arena.allocate(2 * GIB)).toThrow(ArenaFullError);
    for (const handle of handles) arena.release(handle);
    expect(checkMemory(memory)).toMatchObject({ liveBlocks: 0, freeRuns: 3 });
  });

  it('counts the free pages of all segments for a reservation, and refuses one that does not fit', () => {
    const memory = createArenaMemory(4 * GIB);
    const arena = new Arena(memory);
    const first = [arena.allocate(700 * MIB), arena.allocate(700 * MIB)];
    expect(arena.usedPageBytes()).toBe(1400 * MIB);
    expect(arena.reserve(500 * MIB)).toBe(true);
    first.push(arena.allocate(900 * MIB));
    expect(arena.reserve(2 * GIB, 700 * MIB)).toBe(false);
    for (const handle of first) arena.release(handle);
    expect(checkMemory(memory)).toMatchObject({ liveBlocks: 0, freeRuns: 3, freePages: (3 * GIB) / 4096 });
  });

  it('reaches the last of 64 segments with negative handles', () => {
    const memory = createArenaMemory(MAX_POOL_BYTES);
    const arena = new Arena(memory);
    const handles: Handle[] = [];
    for (const pages of memory.pool.segmentPages.slice(1)) handles.push(arena.allocate(pages * 4096 - 65536));
    expect(handles.filter((handle) => handle < 0).length).toBe(32);
    const small: Handle[] = [];
    for (let i = 0; i < 200; i++) small.push(arena.allocate(16000));
    for (const handle of small) arena.u8[segmentOf(handle)][byteIndex(handle)] = 1;
    expect(small.some((handle) => handle < 0)).toBe(true);
    expect(checkMemory(memory).liveBlocks).toBe(263);
    for (const handle of [...handles, ...small]) arena.release(handle);
    expect(checkMemory(memory)).toMatchObject({ liveBlocks: 0, freeRuns: 63 });
    expect(() => createArenaMemory(MAX_POOL_BYTES + 1)).toThrow(RangeError);
  });

  it('rejects handles that are not live blocks', () => {
    const arena = new Arena(createArenaMemory(MIB));
    const small = arena.allocate(100);
    const other = arena.allocate(100);
    const long = arena.allocate(40_000);
    expect(() => arena.release(0)).toThrow(/not a live block/);
    expect(() => arena.release((small + 1) as Handle)).toThrow(/not a live block/);
    expect(() => arena.release((other + 7) as Handle)).toThrow(/not a live block/);
    expect(() => arena.release((long + 256) as Handle)).toThrow(/not a live block/);
    expect(() => arena.release((long + 1) as Handle)).toThrow(/not a live block/);
    arena.release(small);
    expect(() => arena.release(small)).toThrow(/not a live block/);
    arena.release(long);
    expect(() => arena.release(long)).toThrow(/not a live block/);
    expect(() => arena.blockBytes(long)).toThrow(/not a live block/);
    arena.release(other);
    expect(() => arena.release(other)).toThrow(/not a live block/);
  });

  it('does not mistake the bytes of a live block for the mark of a free one', () => {
    const memory = createArenaMemory(MIB);
    const arena = new Arena(memory);
    const kept = arena.allocate(32);
    const handle = arena.allocate(32);
    arena.release(handle);
    const words = arena.i32[segmentOf(handle)];
    const mark = words[wordIndex(handle) + 1];
    expect(arena.allocate(32)).toBe(handle);
    words[wordIndex(handle) + 1] = mark;
    arena.release(handle);
    arena.release(kept);
    expect(checkMemory(memory).liveBlocks).toBe(0);
  });

  it('fits accepts a length of the same size class, or from half to all of a long block', () => {
    const arena = new Arena(createArenaMemory(4 * MIB));
    const small = arena.allocate(40);
    expect([32, 33, 48, 49].map((bytes) => arena.fits(small, bytes))).toEqual([false, true, true, false]);
    const long = arena.allocate(100_000);
    expect(arena.blockBytes(long)).toBe(102_400);
    expect([51_199, 51_200, 102_400, 102_401].map((bytes) => arena.fits(long, bytes))).toEqual([
      false,
      true,
      true,
      false,
    ]);
  });

  it('wastes at most an eighth of a block above 512 bytes and 15 bytes below, up to 4 KiB', () => {
    const arena = new Arena(createArenaMemory(8 * MIB));
    for (let bytes = 1; bytes <= 4096; bytes += 7) {
      const handle = arena.allocate(bytes);
      expect(arena.blockBytes(handle) - bytes).toBeLessThanOrEqual(bytes <= 512 ? 15 : bytes / 8);
      arena.release(handle);
    }
    expect(CLASS_BYTES.every((bytes) => bytes % 16 === 0)).toBe(true);
  });

  it('allocateZeroed clears a reused block, and each mutation is counted', () => {
    const arena = new Arena(createArenaMemory(MIB));
    const first = arena.allocate(5000);
    fill(arena, first, arena.blockBytes(first), 7);
    arena.release(first);
    const before = arena.mutations;
    const zeroed = arena.allocateZeroed(5000);
    expect(zeroed).toBe(first);
    const start = byteIndex(zeroed);
    expect(arena.u8[1].subarray(start, start + 5000).every((byte) => byte === 0)).toBe(true);
    arena.willChange(zeroed);
    arena.release(zeroed);
    expect(arena.mutations).toBe(before + 3);
    expect(arena.pool.capacityBytes).toBe(MIB);
  });
});
