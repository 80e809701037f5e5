/** Progress of loading the data, for INFO: sums over the shard headers. */
import { SHARD_F64, type ShardHeader } from './shared-memory.ts';

export interface LoadProgress {
  /** The start of loading, monotonic ms. */
  beganMs: number;
  /** Bytes of files to load, and bytes loaded so far. */
  totalBytes: number;
  loadedBytes: number;
}

/** Resets the progress counters of a shard before a worker loads it from `totalBytes` bytes of files. */
export function beginShardLoad(header: ShardHeader, nowMs: number, totalBytes: number): void {
  header.f64[SHARD_F64.loadBeganMs] = nowMs;
  header.f64[SHARD_F64.loadTotalBytes] = totalBytes;
  header.f64[SHARD_F64.loadedBytes] = 0;
}

/** Adds `bytes` to the number of bytes loaded for this shard. */
export function recordLoaded(header: ShardHeader, bytes: number): void {
  header.f64[SHARD_F64.loadedBytes] += bytes;
}

/** Sums the progress of all shards, using non-atomic reads. */
export function loadProgress(headers: readonly ShardHeader[]): LoadProgress {
  const progress = { beganMs: 0, totalBytes: 0, loadedBytes: 0 };
  for (const { f64 } of headers) {
    progress.beganMs = Math.max(progress.beganMs, f64[SHARD_F64.loadBeganMs]);
    progress.totalBytes += f64[SHARD_F64.loadTotalBytes];
    progress.loadedBytes += f64[SHARD_F64.loadedBytes];
  }
  return progress;
}
