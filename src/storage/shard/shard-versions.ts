/**
 * Tracks whether the keys of a shard have changed, for OBJECT VERSION and CLIENT SNAPSHOT. The shard's latch must be
 * held.
 *
 *   Float64 words   BlockVersions │ era │ last epoch │ epoch of the last change to all keys │ … │ counters by key hash
 *
 * A version consists of the *era* and a counter. The era is a random number, so a version from another process, or from
 * data that has since been replaced, never recurs. The journal's change table cannot be used instead, because its
 * positions do not advance without a journal, and repeat after a crash.
 */
import type { Arena } from '../../../native-free-shm/memory/arena.ts';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';
import { BLOCK_VERSION_WORDS, BlockVersions } from '../../../native-free-shm/snapshots/block-versions.ts';
import type { CopyOnWriteStore } from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { HISTORY_GAP_WORDS, HistoryGaps } from './history-gaps.ts';

/** The number of counters, a power of two. Keys that share a counter share their version. */
const COUNTERS = 64 * 1024;
/**
 * The index of the era word. It is 0 while no client has been given a version, and changes are not counted during that
 * time.
 */
const ERA = BLOCK_VERSION_WORDS;
const LAST_EPOCH = ERA + 1;
const ALL_CHANGED = ERA + 2;
const FIRST_COUNTER = 16;
const FIRST_GAP = FIRST_COUNTER + COUNTERS;
/** A multiple of a cache line. */
const WORDS = FIRST_GAP + 8 * Math.ceil(HISTORY_GAP_WORDS / 8);

/** Creates the words of all shards. */
export function createVersionMemory(shards: number): SharedArrayBuffer {
  return sparseBytes(shards * WORDS * 8);
}

/** Returns this thread's view of each shard's versions. `arenas` and `files` are also indexed by shard. */
export function attachVersions(
  memory: SharedArrayBuffer,
  arenas: readonly Arena[],
  files: readonly CopyOnWriteStore[],
): ShardVersions[] {
  const words = arenas.map((_, shard) => new Float64Array(memory, shard * WORDS * 8, WORDS));
  return arenas.map(
    (arena, shard) => new ShardVersions(new BlockVersions(arena, files[shard], words, shard), words[shard]),
  );
}

/** Returns a random number from 1 to 2^52. */
export function newEra(random32: () => number): number {
  return (random32() >>> 12) * 2 ** 32 + random32() + 1;
}

/**
 * Counts the changes of one shard's keys by key hash, and tracks which keys have changed since each open snapshot
 * began.
 */
export class ShardVersions {
  readonly blocks: BlockVersions;
  readonly gaps: HistoryGaps;
  private readonly words: Float64Array;

  constructor(blocks: BlockVersions, words: Float64Array) {
    this.blocks = blocks;
    this.words = words;
    this.gaps = new HistoryGaps(words.subarray(FIRST_GAP));
  }

  markKey(hash: number): void {
    if (this.words[ERA] !== 0) this.words[FIRST_COUNTER + (hash & (COUNTERS - 1))]++;
    this.blocks.mark(hash);
  }

  markAllKeys(): void {
    this.words[ERA] = 0;
    this.words[ALL_CHANGED] = this.words[LAST_EPOCH];
  }

  /** Invalidates all versions and ends all client snapshots. Called when a load replaces the data. */
  reset(): void {
    this.markAllKeys();
    this.blocks.endAll();
  }

  versionOf(hash: number, random32: () => number): string {
    const { words } = this;
    words[ERA] ||= newEra(random32);
    return `${words[ERA].toString(36)}-${words[FIRST_COUNTER + (hash & (COUNTERS - 1))]}`;
  }

  /** False until `versionOf` has generated a random era. */
  get hasEra(): boolean {
    return this.words[ERA] !== 0;
  }

  /** The epoch of the newest snapshot so far. */
  get lastEpoch(): number {
    return this.words[LAST_EPOCH];
  }

  /** See BlockVersions.begin. */
  beginSnapshot(epoch: number, limitBytes: number): Handle {
    this.words[LAST_EPOCH] = epoch;
    return this.blocks.begin(epoch, limitBytes);
  }

  /** Returns true if a key with this hash, in any database, may have changed since an open snapshot began. */
  hasChanged(hash: number, epoch: number): boolean {
    return this.words[ALL_CHANGED] >= epoch || this.blocks.isMarked(hash, epoch);
  }
}
