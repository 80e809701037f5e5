/** Candidates for eviction. */

import { copyInto } from '../../../../native-free-shm/bytes.ts';

const CANDIDATES = 16;
const FIRST_KEY_BYTES = 64;

export interface Candidate {
  /** A key with a higher score is evicted earlier. */
  score: number;
  shard: number;
  db: number;
  hash: number;
  key: Buffer;
  keyBytes: number;
}

/**
 * The best eviction candidates that a thread has sampled across all shards, like Redis's eviction pool. Keys are
 * copied, because an entry can be moved or deleted at any time. A higher score is a better candidate. Call `wants`
 * before `offer`, which does not check the score.
 */
export class EvictionPool {
  /** The first `count` elements are sorted by ascending score. The remaining elements are unused. */
  private readonly candidates: Candidate[] = Array.from({ length: CANDIDATES }, () => ({
    score: 0,
    shard: 0,
    db: 0,
    hash: 0,
    key: Buffer.alloc(FIRST_KEY_BYTES),
    keyBytes: 0,
  }));
  private count = 0;

  get isEmpty(): boolean {
    return this.count === 0;
  }

  /** Returns false if the pool is full of better candidates. */
  wants(score: number): boolean {
    return this.count < CANDIDATES || score > this.candidates[0].score;
  }

  /** Adds the key buf[start, end) as a candidate. The caller must have checked `wants(score)`. */
  offer(score: number, shard: number, db: number, hash: number, buf: Buffer, start: number, end: number): void {
    const { candidates } = this;
    const isFull = this.count === CANDIDATES;
    // If the pool is full, overwrite its worst candidate.
    const index = isFull ? 0 : this.count++;
    const own = candidates[index];
    own.score = score;
    own.shard = shard;
    own.db = db;
    own.hash = hash;
    own.keyBytes = end - start;
    if (own.key.length < own.keyBytes) own.key = Buffer.alloc(own.keyBytes);
    copyInto(own.key, 0, buf, start, own.keyBytes);
    this.sort(index);
  }

  private sort(index: number): void {
    const { candidates, count } = this;
    const own = candidates[index];
    let i = index;
    for (; i + 1 < count && candidates[i + 1].score < own.score; i++) candidates[i] = candidates[i + 1];
    for (; i > 0 && candidates[i - 1].score > own.score; i--) candidates[i] = candidates[i - 1];
    candidates[i] = own;
  }

  /** Removes and returns the best candidate, which is valid until the next `offer`. */
  take(): Candidate | null {
    return this.count === 0 ? null : this.candidates[--this.count];
  }

  clear(): void {
    this.count = 0;
  }
}
