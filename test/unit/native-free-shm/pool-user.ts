/**
 * Performs random allocations and releases in an arena of a shared pool. Every block is filled with a pattern, which
 * reveals a page that is allocated twice or returned to the pool too early.
 */
import { Arena, createArenaIn } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { checkMemory } from '../../../native-free-shm/memory/memory-checker.ts';
import type { DiscardPages, PoolMemory } from '../../../native-free-shm/memory/page-pool.ts';

const SIZES = [48, 700, 5000, 16_000, 20_000, 65_536, 300_000];

/** Simulates the OS discarding pages, by filling them with zeros. */
export const zeroPages: DiscardPages = (bytes) => bytes.fill(0) !== null;

export class PoolUser {
  readonly memory;
  readonly arena: Arena;
  private readonly blocks: { handle: Handle; fill: number }[] = [];
  private readonly random: () => number;

  constructor(pool: PoolMemory, random: () => number) {
    this.memory = createArenaIn(pool);
    this.arena = new Arena(this.memory);
    this.random = random;
  }

  /**
   * Reserves space for some blocks, calls `meanwhile`, and then allocates the blocks. Returns false if the pool was
   * full.
   */
  grow(meanwhile = () => {}): boolean {
    const bytes = SIZES[this.random() % SIZES.length];
    const count = 1 + (this.random() % 6);
    if (!this.arena.reserve(count * bytes, bytes)) return false;
    meanwhile();
    for (let i = 0; i < count; i++) {
      const block = { handle: this.arena.allocate(bytes), fill: 1 + (this.random() % 255) };
      this.bytesOf(block.handle).fill(block.fill);
      this.blocks.push(block);
    }
    return true;
  }

  /** Releases up to `count` blocks. Throws if one has lost its pattern. */
  shrink(count: number): void {
    for (; count > 0 && this.blocks.length > 0; count--) {
      const [{ handle, fill }] = this.blocks.splice(this.random() % this.blocks.length, 1);
      const bytes = this.bytesOf(handle);
      if (!bytes.equals(Buffer.alloc(bytes.length, fill))) throw new Error(`block ${handle} was overwritten`);
      this.arena.release(handle);
    }
  }

  /**
   * Throws if `checkMemory` finds corruption or a different number of live blocks. No other thread may use the pool
   * during the check.
   */
  check(): void {
    if (checkMemory(this.memory).liveBlocks !== this.blocks.length) throw new Error('the arena has other blocks');
  }

  /** Releases everything. */
  finish(): void {
    this.shrink(Infinity);
    this.arena.returnFreePages();
  }

  private bytesOf(handle: Handle): Buffer {
    return this.arena.bytesOf(handle, this.arena.blockBytes(handle));
  }
}
