/**
 * Copies the entries of a hash table to another table, which may be in another arena. Entries keep their stored hashes,
 * and are known to be distinct. They are copied in batches whose memory is loaded first, so that the CPU overlaps the
 * cache misses (group prefetching, Chen et al., 2004).
 */
import type { Arena } from '../memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../memory/arena-layout.ts';
import type { HashTable } from './hash-table.ts';

const BATCH_ENTRIES = 64;
const BYTES_PER_STEP = 32 * 1024;
const BUCKETS_PER_STEP = 1024;
/** Longer blocks are copied by Buffer.copy, whose call costs more than a short loop. */
const MAX_LOOP_BYTES = 256;

/** Copies `block` from arena `from` to arena `to`, and returns the new handle. The memory must have been reserved. */
export function copyBlock(from: Arena, block: number, to: Arena): number {
  const bytes = from.blockBytes(block);
  const copy = to.allocate(bytes);
  if (bytes > MAX_LOOP_BYTES) {
    from.bytesOf(block, bytes).copy(to.bytesOf(copy, bytes));
    return copy;
  }
  const source = from.i32[block >>> SEGMENT_SHIFT];
  const target = to.i32[copy >>> SEGMENT_SHIFT];
  const sourceAt = (block & OFFSET_MASK) << 2;
  const targetAt = (copy & OFFSET_MASK) << 2;
  for (let i = 0; i < bytes >> 2; i++) target[targetAt + i] = source[sourceAt + i];
  return copy;
}

/** The entries to copy: a started TableWalk or TreeWalk. */
interface EntryWalk {
  readonly count: number;
  next(): number;
}

/** Fills one empty table. */
export class TableCopy {
  /** Receives the prefetched words, so that the compiler cannot remove their loads. */
  seen = 0;
  private readonly from: Arena;
  private readonly to: Arena;
  private readonly table: HashTable;
  private readonly root: number;
  private readonly entries = new Int32Array(BATCH_ENTRIES);
  private readonly hashes = new Int32Array(BATCH_ENTRIES);
  private readonly buckets = new Int32Array(BATCH_ENTRIES);

  /** `table` and `root` are the empty table in arena `to`. */
  constructor(from: Arena, to: Arena, table: HashTable, root: number) {
    this.from = from;
    this.to = to;
    this.table = table;
    this.root = root;
  }

  /**
   * Inserts the result of `copyEntry` for each entry of `walk`, and yields after a few KiB. Each step needs the latches
   * of both arenas. `copyEntry` must first reserve the memory for the copy and its insertion, and may throw then.
   */
  *steps(walk: EntryWalk, copyEntry: (entry: number) => number): Generator<void, void> {
    const { to, table, root } = this;
    while (table.prepareStep(root, walk.count, BUCKETS_PER_STEP)) yield;
    let endBytes = to.liveBytes() + BYTES_PER_STEP;
    for (let count = this.prefetch(walk); count > 0; count = this.prefetch(walk)) {
      for (let next = 0; next < count; ) {
        next = this.insert(next, count, endBytes, copyEntry);
        if (to.liveBytes() < endBytes) continue;
        yield;
        endBytes = to.liveBytes() + BYTES_PER_STEP;
      }
    }
  }

  /** Reads the next batch of entries, and loads their home buckets in the new table. Returns the number of entries. */
  private prefetch(walk: EntryWalk): number {
    const { entries, hashes, buckets } = this;
    const source = this.from.i32;
    const target = this.to.i32;
    let count = 0;
    while (count < BATCH_ENTRIES && (entries[count] = walk.next()) !== 0) count++;
    for (let i = 0; i < count; i++) hashes[i] = source[entries[i] >>> SEGMENT_SHIFT][(entries[i] & OFFSET_MASK) << 2];
    for (let i = 0; i < count; i++) buckets[i] = this.table.bucketOf(this.root, hashes[i]);
    let seen = 0;
    for (let i = 0; i < count; i++) seen ^= target[buckets[i] >>> SEGMENT_SHIFT][(buckets[i] & OFFSET_MASK) << 2];
    this.seen = seen & 1;
    return count;
  }

  /** Inserts the batch from index `next` on, until the arena has `endBytes` live bytes. Returns the next index. */
  private insert(next: number, count: number, endBytes: number, copyEntry: (entry: number) => number): number {
    for (; next < count && this.to.liveBytes() < endBytes; next++)
      this.table.insert(this.root, this.hashes[next], copyEntry(this.entries[next]));
    return next;
  }
}
