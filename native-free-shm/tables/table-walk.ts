/**
 * Iterates over the entries of a HashTable through a BlockView. The table, as seen through that view, must not change
 * during the iteration.
 */

import type { Handle } from '../memory/handle.ts';
import type { BlockView } from '../snapshots/block-view.ts';
import { HANDLES, OVERFLOW, SLOTS } from './bucket-chains.ts';
import { COUNT, DIRECTORY, DIRECTORY_PAGES, MASK, PAGE_BUCKETS_SHIFT, SPLIT } from './hash-table.ts';

const BUCKET_SHIFT = 4;
const PAGE_BUCKETS_MASK = 1023;

/** Iterates over a hash table in bucket order. Call `start`, then `next` until it returns 0. */
export class TableWalk {
  /** Number of entries and buckets. */
  count = 0;
  buckets = 0;
  private readonly blocks: BlockView;
  private directory: Handle = 0;
  private hasPages = false;
  private mask = 0;
  private bucket = 0;
  private endBucket = 0;
  /** Position of the walk: block, first word of the bucket in it, next slot. */
  private block: Handle = 0;
  private word = 0;
  private slot = 0;

  /** `blocks` must not be shared with other readers. */
  constructor(blocks: BlockView) {
    this.blocks = blocks;
  }

  /** Starts a walk; root 0 is an empty table. */
  start(root: Handle): void {
    this.count = 0;
    this.buckets = this.endBucket = 0;
    this.bucket = -1;
    this.block = 0;
    if (root === 0) return;
    const blocks = this.blocks;
    blocks.open(root);
    const { i32 } = blocks;
    const at = blocks.byte >> 2;
    this.directory = i32[at + DIRECTORY] as Handle;
    if (this.directory === 0) return;
    this.count = i32[at + COUNT];
    this.mask = i32[at + MASK];
    this.buckets = this.endBucket = this.mask + 1 + i32[at + SPLIT];
    this.hasPages = i32[at + DIRECTORY_PAGES] !== 0;
  }

  /** Returns the index of the home bucket for this hash. */
  bucketOf(hash: number): number {
    const divided = hash & ((this.mask << 1) | 1);
    return divided < this.buckets ? divided : hash & this.mask;
  }

  /** Limits the walk to this bucket. Call it after `start`. */
  onlyBucket(bucket: number): void {
    this.bucket = bucket - 1;
    this.endBucket = Math.min(bucket + 1, this.buckets);
    this.block = 0;
  }

  /** Returns the next entry, or 0 at the end. */
  next(): Handle {
    const blocks = this.blocks;
    for (;;) {
      if (this.block === 0 && !this.openBucket()) return 0;
      blocks.open(this.block);
      const { i32 } = blocks;
      const at = (blocks.byte >> 2) + this.word;
      // A bucket's entries are contiguous from slot 0, so an empty slot marks the end of the bucket.
      const entry = this.slot < SLOTS ? (i32[at + HANDLES + this.slot] as Handle) : 0;
      if (entry !== 0) {
        this.slot++;
        return entry;
      }
      this.block = i32[at + OVERFLOW] as Handle;
      this.word = 0;
      this.slot = 0;
    }
  }

  private openBucket(): boolean {
    if (++this.bucket >= this.endBucket) return false;
    this.block = this.directory;
    if (this.hasPages) {
      this.blocks.open(this.directory);
      this.block = this.blocks.i32[(this.blocks.byte >> 2) + (this.bucket >>> PAGE_BUCKETS_SHIFT)] as Handle;
    }
    this.word = (this.bucket & PAGE_BUCKETS_MASK) << BUCKET_SHIFT;
    this.slot = 0;
    return true;
  }
}
