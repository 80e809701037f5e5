/**
 * Estimates `avg_ttl` of INFO: ShardMaintenance samples expiry times under the latch, INFO reads the results in the
 * shard headers.
 */
import type { Keyspace } from '../keyspace/keyspace.ts';
import { SHARD_F64, type ShardHeader } from './shared-memory.ts';

/**
 * The number of expiry times sampled in each database. If a database has no more keys with a TTL than this, the average
 * is exact.
 */
const SAMPLES = 16;
const PAUSE_MS = 100;

/** Updates a shard's average TTL estimates if they are older than PAUSE_MS. The caller must hold the latch. */
export function estimateLifetimes(ks: Keyspace, { f64 }: ShardHeader, nowMs: number): void {
  if (nowMs < f64[SHARD_F64.lifetimesMs] + PAUSE_MS) return;
  f64[SHARD_F64.lifetimesMs] = nowMs;
  for (const db of ks.openDatabases) f64[SHARD_F64.firstLifetime + db] = averageLifetime(ks, db, nowMs);
}

function averageLifetime(ks: Keyspace, db: number, nowMs: number): number {
  const keys = ks.expiries.count(db);
  if (keys === 0) return 0;
  const samples = Math.min(keys, SAMPLES);
  let sum = 0;
  for (let i = 0; i < samples; i++) {
    // The samples are spread evenly over the expiry heap, because earlier expiry times gather at its front.
    const expiry = ks.expiries.expiryAt(db, Math.floor(((i + 0.5) * keys) / samples));
    sum += Math.max(0, expiry - nowMs);
  }
  return sum / samples;
}

/** Returns the average time to live in a database over all shards, in ms, or 0 if no key has an expiry time. */
export function lifetimeOf(db: number, spaces: readonly Keyspace[], headers: readonly ShardHeader[]): number {
  let keys = 0;
  let sum = 0;
  for (const [shard, ks] of spaces.entries()) {
    const here = ks.expiries.count(db);
    keys += here;
    sum += here * headers[shard].f64[SHARD_F64.firstLifetime + db];
  }
  return keys === 0 ? 0 : Math.round(sum / keys);
}
