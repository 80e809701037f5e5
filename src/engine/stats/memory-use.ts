/**
 * A breakdown of the process's resident memory, for INFO and MEMORY. The numbers are read without latches, so different
 * shards are sampled at slightly different times.
 *
 *   rss   | runtime | logs, old bytes | resident                                   |
 *                                     | active                             | dirty |
 *                                     | blocks of data | free in slabs     |
 */
import type { PagePool } from '../../../native-free-shm/memory/page-pool.ts';
import type { InfoSource, InfoSpace } from './info-source.ts';

/** Returns the distinct page pools of the shards. */
export function poolsOf({ spaces }: Pick<InfoSource, 'spaces'>): PagePool[] {
  return [...new Set(spaces.map(({ arena }) => arena.pool))];
}

/** Returns the size of a database's hash table in one shard. A table that is dropped during the read counts as 0. */
export function tableBytes(space: InfoSpace, db: number): number {
  const root = space.root(db);
  const bytes = root === 0 ? 0 : space.table.bytes(root);
  // Check the root again: if the table was dropped during the read, its block may already contain other data.
  return space.root(db) === root ? bytes : 0;
}

/** Returns the size of a shard's index by hash slot, or 0 if it has none. */
export function slotIndexBytes(space: InfoSpace): number {
  return space.slots?.bytes ?? 0;
}

/** A measurement of the memory usage at construction time. All sizes are in bytes. */
export class MemoryUse {
  readonly rss: number;
  /** The blocks of keys, values and their tables. */
  readonly dataBytes: number = 0;
  /** The free blocks in the slabs of the data. Defragmentation reduces them. */
  readonly slabFreeBytes: number = 0;
  /** The pages used by journals, the replication stream, and the old versions that snapshots retain. */
  readonly logBytes: number;
  /** The free pages that are resident. */
  readonly dirtyBytes: number = 0;
  /** The journal records that have not been written to their files yet. */
  readonly journalBytes: number = 0;
  /** The buffers that maxmemory does not count: unwritten records and the replication stream. */
  readonly notCountedBytes: number;
  /** Redis's used_memory: everything that counts towards maxmemory, plus `notCountedBytes`. */
  readonly usedBytes: number;

  constructor(source: Pick<InfoSource, 'spaces' | 'journals' | 'replication' | 'usedBytes' | 'machine'>) {
    this.rss = source.machine.residentBytes();
    for (const { arena, index } of source.spaces) {
      this.dataBytes += arena.liveBytes() + (index?.arena.liveBytes() ?? 0);
      this.slabFreeBytes += arena.usedPageBytes() + (index?.arena.usedPageBytes() ?? 0);
    }
    this.slabFreeBytes = Math.max(this.slabFreeBytes - this.dataBytes, 0);
    let pageBytes = 0;
    for (const pool of poolsOf(source)) {
      const { usedBytes, dirtyBytes } = pool.sizes();
      pageBytes += usedBytes;
      this.dirtyBytes += dirtyBytes;
    }
    this.logBytes = Math.max(pageBytes - this.dataBytes - this.slabFreeBytes, 0);
    for (const journal of source.journals) this.journalBytes += Math.max(journal.head() - journal.filed(), 0);
    const { backlog, replicas } = source.replication.keptBytes();
    this.notCountedBytes = this.journalBytes + backlog + replicas;
    this.usedBytes = source.usedBytes() + this.notCountedBytes;
  }

  get activeBytes(): number {
    return this.dataBytes + this.slabFreeBytes;
  }

  get residentBytes(): number {
    return this.activeBytes + this.dirtyBytes;
  }

  /**
   * The resident memory outside the pool: the code of Node.js, the heaps of its threads, buffers of connections, and
   * fixed tables.
   */
  get runtimeBytes(): number {
    return Math.max(this.rss - this.residentBytes - this.logBytes, 0);
  }

  /**
   * The resident size without fragmentation, which is the denominator of mem_fragmentation_ratio. Redis divides by
   * used_memory, which includes its few megabytes of runtime. Skein's runtime memory is included here for the same
   * effect: the ratio is 1 for an empty server, above 1.5 if memory is wasted, and below 1 if data is swapped out.
   */
  get neededBytes(): number {
    return this.runtimeBytes + this.logBytes + this.dataBytes;
  }
}

/** Adds up a number of each item, such as the bytes of each shard. */
export function sum<T>(items: readonly T[], of: (item: T) => number): number {
  let total = 0;
  for (const item of items) total += of(item);
  return total;
}
