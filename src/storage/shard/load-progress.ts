/** Progress of loading the data, for INFO: sums over the shard headers. */
import { SHARD_F64, type ShardHeader } from './shared-memory.ts';

export interface LoadProgress {
  /** The start of loading, monotonic ms. */
  beganMs: number;
  /** Bytes of files to load, and bytes loaded so far. */
  totalBytes: number;
  loadedBytes: number;
}

/** Resets the progress, before the owner loads a shard from `totalBytes` bytes of files. */
export function beginShardLoad(header: ShardHeader, nowMs: number, totalBytes: number): void {
  header.f64[SHARD_F64.loadBeganMs] = nowMs;
  header.f64[SHARD_F64.loadTotalBytes] = totalBytes;
  header.f64[SHARD_F64.loadedBytes] = 0;
}

/** Notes that the owner has loaded `bytes` more bytes. */
export function recordLoaded(header: ShardHeader, bytes: number): void {
  header.f64[SHARD_F64.loadedBytes] += bytes;
}

/** Sums over all shards, by plain reads. */
export function loadProgress(headers: readonly ShardHeader[]): LoadProgress {
  const progress = { beganMs: 0, totalBytes: 0, loadedBytes: 0 };
  for (const { f64 } of headers) {
    progress.beganMs = Math.max(progress.beganMs, f64[SHARD_F64.loadBeganMs]);
    progress.totalBytes += f64[SHARD_F64.loadTotalBytes];
    progress.loadedBytes += f64[SHARD_F64.loadedBytes];
  }
  return progress;
}
