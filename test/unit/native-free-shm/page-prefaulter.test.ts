import { describe, expect, it, vi } from 'vitest';
import { Arena, createArenaMemory } from '../../../native-free-shm/arena.ts';
import { PagePrefaulter } from '../../../native-free-shm/page-prefaulter.ts';

const MIB = 2 ** 20;
const GIB = 2 ** 30;
const PAGE_BYTES = 4096;

function setUp(bytes: number): { arena: Arena; ahead: PagePrefaulter } {
  const memory = createArenaMemory(bytes);
  const arena = new Arena(memory);
  return { arena, ahead: new PagePrefaulter(memory, arena.i32) };
}

/** Runs all steps; returns their number. */
function finish(ahead: PagePrefaulter): number {
  let steps = 0;
  for (; ahead.wanted; steps++) ahead.step();
  return steps;
}

/** Page faults of this process while the block's pages are written to. */
function faultsOf(arena: Arena, handle: number, bytes: number): number {
  const before = process.resourceUsage().minorPageFault;
  const start = (handle & 0x3ffffff) << 4;
  for (let at = 0; at < bytes; at += PAGE_BYTES) arena.u8[handle >>> 26][start + at] = 1;
  return process.resourceUsage().minorPageFault - before;
}

/** The max page faults for a prefaulted 4 MiB block. Without prefaulting, memory that is new to the process takes 1024. */
const FEW = 200;

/** The pages that are touched while `act` runs, as segment and number. */
function touchedPages(arena: Arena, act: () => void): Set<string> {
  const touches = vi.spyOn(Atomics, 'or');
  try {
    act();
    const pages = touches.mock.calls.map(([words, index]) => {
      const segment = arena.i32.indexOf(words as unknown as Int32Array);
      return `${segment} ${Math.floor((Number(index) * 4) / PAGE_BYTES)}`;
    });
    return new Set(pages.filter((page) => !page.startsWith('-1 ')));
  } finally {
    touches.mockRestore();
  }
}

function pagesOf(handle: number, bytes: number): string[] {
  const first = ((handle & 0x3ffffff) << 4) / PAGE_BYTES;
  return Array.from({ length: bytes / PAGE_BYTES }, (_, n) => `${handle >>> 26} ${Math.floor(first) + n}`);
}

describe('the page prefaulter', () => {
  it('touches exactly the pages that are allocated next', () => {
    const { arena, ahead } = setUp(64 * MIB);
    ahead.prepare(8 * MIB);
    let steps = 0;
    const touched = touchedPages(arena, () => {
      steps = finish(ahead);
    });
    expect([steps, touched.size]).toEqual([4, (8 * MIB) / PAGE_BYTES]);
    const first = arena.allocate(4 * MIB);
    const second = arena.allocate(3 * MIB);
    expect(pagesOf(first, 4 * MIB).filter((page) => !touched.has(page))).toEqual([]);
    expect(pagesOf(second, 3 * MIB).filter((page) => !touched.has(page))).toEqual([]);
    expect(faultsOf(arena, first, 4 * MIB)).toBeLessThan(FEW);
    expect(faultsOf(arena, second, 3 * MIB)).toBeLessThan(FEW);
  });

  it('continues in the next segment', () => {
    const { arena, ahead } = setUp(GIB + 64 * MIB);
    arena.allocate(GIB - 3 * MIB);
    ahead.prepare(8 * MIB);
    finish(ahead);
    const rest = arena.allocate(2 * MIB);
    const next = arena.allocate(4 * MIB);
    expect([rest >>> 26, next >>> 26]).toEqual([0, 1]);
    expect(faultsOf(arena, rest, 2 * MIB)).toBeLessThan(FEW);
    expect(faultsOf(arena, next, 4 * MIB)).toBeLessThan(FEW);
  });

  it('touches in proportion to recent use', () => {
    const { arena, ahead } = setUp(256 * MIB);
    ahead.plan();
    expect(ahead.wanted).toBe(false);
    ahead.prepare(1);
    expect(finish(ahead)).toBe(1);
    arena.allocate(6 * MIB);
    ahead.plan();
    expect(finish(ahead)).toBe(6);
    ahead.plan();
    expect(ahead.wanted).toBe(false);
    arena.allocate(6 * MIB);
    ahead.plan();
    expect(finish(ahead)).toBe(3);
  });

  it('stops at the end of the arena', () => {
    const { arena, ahead } = setUp(8 * MIB);
    arena.allocate(7 * MIB);
    ahead.prepare(64 * MIB);
    finish(ahead);
    ahead.plan();
    expect(ahead.wanted).toBe(false);
  });

  it('does not change memory in use', () => {
    const { arena, ahead } = setUp(64 * MIB);
    ahead.prepare(16 * MIB);
    const handles = Array.from({ length: 200 }, () => arena.allocate(48 * 1024));
    for (const handle of handles) {
      const start = (handle & 0x3ffffff) << 4;
      arena.buf[handle >>> 26].fill(handle & 255, start, start + 48 * 1024);
    }
    finish(ahead);
    for (const handle of handles) {
      const start = (handle & 0x3ffffff) << 4;
      const bytes = arena.buf[handle >>> 26].subarray(start, start + 48 * 1024);
      expect(bytes.every((byte) => byte === (handle & 255))).toBe(true);
      arena.release(handle);
    }
    expect(arena.liveBytes()).toBe(0);
  });
});
