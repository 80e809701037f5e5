/**
 * Copies the entries of a hash table to another table, which may be in another arena. Entries keep their stored hashes,
 * and are known to be distinct. They are copied in batches whose memory is loaded first, so that the CPU overlaps the
 * cache misses (group prefetching, Chen et al., 2004).
 */
import type { Arena } from '../memory/arena.ts';
import { byteIndex, type Handle, type HandleArray, segmentOf, wordIndex } from '../memory/handle.ts';
import type { HashTable } from './hash-table.ts';

const BATCH_ENTRIES = 64;
const BYTES_PER_STEP = 32 * 1024;
const BUCKETS_PER_STEP = 1024;
/** Longer blocks are copied by Buffer.copy, whose call costs more than a short loop. */
const MAX_LOOP_BYTES = 256;

/** Copies `block` from arena `from` to arena `to`, and returns the new handle. The memory must have been reserved. */
export function copyBlock(from: Arena, block: Handle, to: Arena): Handle {
  const bytes = from.blockBytes(block);
  const copy = to.allocate(bytes);
  if (bytes > MAX_LOOP_BYTES) {
    from.buf[segmentOf(block)].copy(
      to.buf[segmentOf(copy)],
      byteIndex(copy),
      byteIndex(block),
      byteIndex(block) + bytes,
    );
    return copy;
  }
  const source = from.i32[segmentOf(block)];
  const target = to.i32[segmentOf(copy)];
  const sourceAt = wordIndex(block);
  const targetAt = wordIndex(copy);
  for (let i = 0; i < bytes >> 2; i++) target[targetAt + i] = source[sourceAt + i];
  return copy;
}

/** Replaces each block of arena `from` by its copy in arena `to`, like `copyBlock`. */
export function copyBlocks(from: Arena, blocks: HandleArray, to: Arena): void {
  for (let i = 0; i < blocks.length; i++) blocks[i] = copyBlock(from, blocks[i], to);
}

/** The entries to copy: a started TableWalk or TreeWalk. */
interface EntryWalk {
  readonly count: number;
  next(): Handle;
}

/** Copies the entries of one kind of table. */
interface EntryCopier {
  /** Returns the memory that the blocks of a source entry use. */
  bytesOf(entry: Handle): number;
  /**
   * Replaces each source entry by its copy. The entries use `bytes` in total. Must first reserve the memory for the
   * copies and their insertion, and may throw then.
   */
  copyAll(entries: HandleArray, bytes: number): void;
}

/** Fills one empty table. */
export class TableCopy {
  /** Receives the prefetched words, so that the compiler cannot remove their loads. */
  seen = 0;
  /** The bytes of the entries that the current step has copied. */
  private stepBytes = 0;
  private readonly from: Arena;
  private readonly to: Arena;
  private readonly table: HashTable;
  private readonly root: Handle;
  private readonly entries = new Int32Array(BATCH_ENTRIES) as HandleArray;
  private readonly hashes = new Int32Array(BATCH_ENTRIES);
  private readonly buckets = new Int32Array(BATCH_ENTRIES) as HandleArray;

  /** `table` and `root` are the empty table in arena `to`. */
  constructor(from: Arena, to: Arena, table: HashTable, root: Handle) {
    this.from = from;
    this.to = to;
    this.table = table;
    this.root = root;
  }

  /** Inserts a copy of each entry of `walk`, and yields after a few KiB. A step needs the latches of both arenas. */
  *steps(walk: EntryWalk, copier: EntryCopier): Generator<void, void> {
    while (this.table.prepareStep(this.root, walk.count, BUCKETS_PER_STEP)) yield;
    for (let count = this.prefetch(walk); count > 0; count = this.prefetch(walk)) {
      for (let next = 0; next < count;) {
        next = this.insert(next, count, copier);
        if (this.stepBytes < BYTES_PER_STEP) continue;
        yield;
        this.stepBytes = 0;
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
    for (let i = 0; i < count; i++) hashes[i] = source[segmentOf(entries[i])][wordIndex(entries[i])];
    for (let i = 0; i < count; i++) buckets[i] = this.table.bucketOf(this.root, hashes[i]);
    let seen = 0;
    for (let i = 0; i < count; i++) seen ^= target[segmentOf(buckets[i])][wordIndex(buckets[i])];
    this.seen = seen & 1;
    return count;
  }

  /** Inserts the batch from index `first` on, until the step is full. Returns the next index. */
  private insert(first: number, count: number, copier: EntryCopier): number {
    const { entries, hashes, table, root } = this;
    let end = first;
    let bytes = 0;
    while (end < count && this.stepBytes + bytes < BYTES_PER_STEP) bytes += copier.bytesOf(entries[end++]);
    this.stepBytes += bytes;
    copier.copyAll(entries.subarray(first, end), bytes);
    for (let i = first; i < end; i++) table.insert(root, hashes[i], entries[i]);
    return end;
  }
}
