/** Selects keys for eviction by sampling. */

import { copyInto } from '../../../../native-free-shm/bytes.ts';
import type { Handle, HandleArray } from '../../../../native-free-shm/memory/handle.ts';
import { CHOICE, type EvictionPolicy } from '../../../storage/keyspace/eviction-policy.ts';
import { USAGE } from '../../../storage/keyspace/key-usage.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { isMarkerKey, isSessionKey } from '../../../storage/keyspace/own-keys.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import type { RuleLimit, RuleLimits } from '../memory/memory-budget.ts';

/** The maximum number of keys per sample. Larger samples would not improve the selection. */
export const MAX_SAMPLES = 64;
/**
 * The number of evictions that share one sampling pass. Nearly every sampled key causes a cache miss, and the CPU can
 * overlap many misses only if no other work comes between them.
 */
const EVICTIONS_PER_SAMPLING = 8;
/**
 * A sampling pass draws its keys in this many parts, each from one shard. More parts would cost more latch
 * acquisitions. With fewer, a pass could consist of frequently used keys only, if those share a hash tag.
 */
const PARTS_PER_SAMPLING = 4;
/** The max number of samples, of MAX_SAMPLES keys each, in one search for keys that the rules allow to evict. */
const SEARCHES = 4;
/** If this many samples per key in a database yield no evictable key, the database is assumed to contain none. */
const SAMPLES_PER_KEY = 10;

/**
 * Finds the keys to evict for one memory limit: samples one shard at a time, and keeps the best candidates across all
 * shards. There is one instance per limit. It does not delete keys itself.
 */
export class KeySampler {
  readonly pool = new EvictionPool();
  private readonly ctx: OperationContext;
  /** The memory rule whose keys are sampled. If null, any key whose policy allows eviction is eligible. */
  private readonly own: RuleLimit | null;
  private readonly sampled = new Int32Array(MAX_SAMPLES) as HandleArray;
  /** By shard: the result of `plan`, the weights from which it is drawn, and the result of `sizeOf`. */
  private readonly quotas: number[];
  private readonly weights: number[];
  private readonly sizes: number[];
  private policy: EvictionPolicy = { choice: CHOICE.none, onlyVolatile: false, usage: USAGE.recency };
  /** The usage mode (LRU or LFU) in which the pool's candidates were scored. */
  private usageMode: number = USAGE.recency;
  /** The number of further evictions that the last sampling pass covers. */
  private prepared = 0;
  /** The result of `load`, which is stored only so that the loop is not optimized away. */
  touched = 0;
  /** The number of keys sampled since an evictable key was last found. */
  private missed = 0;
  /** True once a sample has contained a key that is never evicted. From then on, samples are filtered by `search`. */
  private hasSeenProtectedKey = false;

  constructor(ctx: OperationContext, own: RuleLimit | null) {
    this.ctx = ctx;
    this.own = own;
    this.quotas = ctx.spaces.map(() => 0);
    this.sizes = ctx.spaces.map(() => 0);
    this.weights = ctx.spaces.map(() => 0);
  }

  get choice(): number {
    return this.policy.choice;
  }

  setPolicy(policy: EvictionPolicy): void {
    const { mode } = this.ctx.ks.usage;
    const { choice, onlyVolatile } = this.policy;
    // Scores of different policies cannot be compared.
    if (choice !== policy.choice || onlyVolatile !== policy.onlyVolatile || mode !== this.usageMode) this.pool.clear();
    this.policy = policy;
    this.usageMode = mode;
  }

  /** Returns true if a sampling pass (`plan`, `sample` …, `endPass`) must run before the next eviction. */
  needsSamples(): boolean {
    return --this.prepared < 0 || this.pool.isEmpty;
  }

  /**
   * Begins a pass with `samples` keys per eviction, and returns how many keys to sample in each shard. The shards are
   * drawn by systematic sampling with probability proportional to size, so every key is equally likely to be sampled,
   * however the keys are distributed. Needs no latch.
   */
  plan(samples: number, rules: RuleLimits): readonly number[] {
    const { ctx, quotas, weights } = this;
    const isRandom = this.choice === CHOICE.random;
    // Earlier candidates would bias random eviction toward old keys, and the next keys to expire are sampled again.
    if (this.choice !== CHOICE.usage) this.pool.clear();
    this.prepared = 0;
    const parts = isRandom ? 1 : PARTS_PER_SAMPLING;
    const keysPerPart = Math.min((isRandom ? 1 : samples) * EVICTIONS_PER_SAMPLING, MAX_SAMPLES) / parts;
    weights.fill(0);
    // Memory rules count only bytes. Weighting by bytes overrates a shard with a few large values, and estimating keys
    // from bytes underrates a shard with a large protected value. So each method draws half of the parts.
    const total = this.addWeights(rules, false) + (rules.limits.length > 0 ? this.addWeights(rules, true) : 0);
    const interval = total / parts;
    let point = (ctx.random32() / 2 ** 32) * interval;
    for (let shard = 0, drawn = 0; shard < ctx.shards; point -= weights[shard++])
      for (quotas[shard] = 0; point < weights[shard] && drawn < parts; point += interval, drawn++)
        quotas[shard] += keysPerPart;
    return quotas;
  }

  /** Marks the pass as complete, so that its candidates serve the next evictions. */
  endPass(): void {
    this.prepared = EVICTIONS_PER_SAMPLING - 1;
  }

  /** Adds each shard's share of the evictable keys or bytes to `weights`. Returns the sum of the shares: 1 or 0. */
  private addWeights(rules: RuleLimits, inBytes: boolean): number {
    const { ctx, sizes, weights } = this;
    let total = 0;
    for (const ks of ctx.spaces) total += sizes[ks.shard] = ctx.leads(ks.shard) ? this.sizeOf(ks, rules, inBytes) : 0;
    if (total <= 0) return 0;
    for (let shard = 0; shard < ctx.shards; shard++) weights[shard] += sizes[shard] / total;
    return 1;
  }

  /** Returns the number or the bytes of a shard's evictable keys. With memory rules, both are estimates. */
  private sizeOf(ks: Keyspace, { limits }: RuleLimits, inBytes: boolean): number {
    let keys = 0;
    let eligible = 0;
    for (const db of ks.openDatabases) {
      keys += ks.count(db);
      eligible += this.policy.onlyVolatile ? ks.expiries.count(db) : ks.count(db);
    }
    // Without the latch, the counts of a table that is being freed can be any number.
    if (keys <= 0 || eligible <= 0) return 0;
    if (limits.length === 0) return eligible;
    const evictable = this.evictableBytes(ks, limits);
    // The share of keys with an expiry time is known only for the whole shard, and says little about one rule's keys.
    if (inBytes) return evictable * (this.own === null ? eligible / keys : 1);
    let bytes = ks.accounts.bytesOf(-1);
    for (const { rule } of limits) bytes += ks.accounts.bytesOf(rule);
    return bytes > 0 ? (eligible * evictable) / bytes : 0;
  }

  /**
   * Samples up to `max` keys of each database of a shard into the pool. Returns false if the shard is assumed to
   * contain no evictable key.
   */
  sample(ks: Keyspace, max: number, rules: RuleLimits): boolean {
    const hasRules = rules.limits.length > 0;
    if (hasRules && this.evictableBytes(ks, rules.limits) <= 0) return false;
    let found = false;
    for (const db of ks.openDatabases) {
      if (this.own !== null && this.own.db >= 0 && this.own.db !== db) continue;
      const keys = this.policy.onlyVolatile ? ks.expiries.count(db) : ks.count(db);
      if (keys === 0) continue;
      const count =
        hasRules || this.hasSeenProtectedKey ? this.search(ks, db, keys, max, rules) : this.fill(ks, db, keys, max);
      if (count > 0) this.missed = 0;
      found ||= count > 0 || (keys > MAX_SAMPLES && this.missed <= SAMPLES_PER_KEY * keys);
      this.load(ks, count);
      for (let i = 0; i < count; i++) this.offer(ks, db, this.sampled[i]);
    }
    return found;
  }

  /** Prefetches the sampled entries into the CPU cache. */
  private load(ks: Keyspace, count: number): void {
    let bits = 0;
    for (let i = 0; i < count; i++) bits ^= ks.clockOf(this.sampled[i]);
    // The compiler would remove a loop without a result.
    this.touched = bits;
  }

  /** Returns the bytes of the shard's keys that the policies may evict, without regard to expiry times. */
  private evictableBytes({ accounts }: Keyspace, limits: readonly RuleLimit[]): number {
    if (this.own !== null) return accounts.bytesOf(this.own.rule);
    let bytes = accounts.bytesOf(-1);
    for (const { rule, policy } of limits) if (policy?.choice !== CHOICE.none) bytes += accounts.bytesOf(rule);
    return bytes;
  }

  /** Fills `sampled`, with all of the database's `keys` if they are at most `max`. Returns the number of entries. */
  private fill(ks: Keyspace, db: number, keys: number, max: number): number {
    const { sampled, ctx } = this;
    if (!this.policy.onlyVolatile) return ks.sampleEntries(db, ctx.random32(), sampled, max);
    if (this.choice === CHOICE.expiry && max < MAX_SAMPLES) {
      // The earliest expiry times are at the front of the heap.
      const count = Math.min(keys, max);
      for (let i = 0; i < count; i++) sampled[i] = ks.expiries.entryAt(db, i);
      return count;
    }
    if (keys <= max) {
      // The start is random, because `search` keeps only the first keys.
      const first = ctx.random32() % keys;
      for (let i = 0; i < keys; i++) sampled[i] = ks.expiries.entryAt(db, (first + i) % keys);
      return keys;
    }
    for (let i = 0; i < max; i++) sampled[i] = ks.expiries.entryAt(db, ctx.random32() % keys);
    return max;
  }

  /**
   * Works like `fill`, but keeps only keys that the rules allow to evict. One sample covers a small database, so if
   * that yields nothing, the database has no such key.
   */
  private search(ks: Keyspace, db: number, keys: number, max: number, rules: RuleLimits): number {
    const { sampled } = this;
    let kept = 0;
    for (let left = keys > MAX_SAMPLES ? SEARCHES : 1; left > 0 && kept === 0; left--) {
      const count = this.fill(ks, db, keys, MAX_SAMPLES);
      this.missed += count;
      for (let k = 0; k < count && kept < max; k++)
        if (this.isAllowed(ks, db, sampled[k], rules)) sampled[kept++] = sampled[k];
    }
    return kept;
  }

  /**
   * Returns true if the policies may evict this key. Ask again before it is evicted: PERSIST, or new rules, may protect
   * it now.
   */
  isAllowed(ks: Keyspace, db: number, h: Handle, rules: RuleLimits): boolean {
    if (this.policy.onlyVolatile && ks.expiryOf(h) < 0) return false;
    ks.key(h);
    if (this.isProtected(ks, db, h)) return false;
    if (rules.limits.length === 0) return true;
    const limit = rules.limitOf(db, ks.kBuf, ks.kStart, ks.kEnd);
    if (this.own !== null) return limit === this.own;
    const policy = limit?.policy ?? this.policy;
    return policy.choice !== CHOICE.none && (!policy.onlyVolatile || ks.expiryOf(h) >= 0);
  }

  /**
   * Returns true if the key that `ks.key` has loaded must never be evicted. For example, evicting a CLIENT ONCE session
   * could let a request run twice, and evicting a history would make its key return wrong past values.
   */
  private isProtected(ks: Keyspace, db: number, h: Handle): boolean {
    const { kBuf, kStart, kEnd } = ks;
    const isProtected =
      isSessionKey(kBuf, kStart, kEnd) ||
      isMarkerKey(kBuf, kStart, kEnd) ||
      this.ctx.versions!.belongsToHistory(db, kBuf, kStart, kEnd) ||
      this.ctx.isHidden(ks, h);
    this.hasSeenProtectedKey ||= isProtected;
    return isProtected;
  }

  /** Returns true if the key was used since it was sampled. Then it becomes a candidate again with its new score. */
  wasUsed(ks: Keyspace, h: Handle, candidate: Candidate): boolean {
    if (this.choice === CHOICE.random || this.scoreOf(ks, h) >= Math.floor(candidate.score)) return false;
    this.offer(ks, candidate.db, h);
    return true;
  }

  private offer(ks: Keyspace, db: number, h: Handle): void {
    // A random fraction breaks ties between the integer scores. The pool would prefer the shard that is sampled first.
    const score = this.scoreOf(ks, h) + this.ctx.random32() / 2 ** 33;
    if (!this.pool.wants(score)) return;
    ks.key(h);
    this.pool.offer(score, ks.shard, db, ks.hashOf(h), ks.kBuf, ks.kStart, ks.kEnd);
  }

  private scoreOf(ks: Keyspace, h: Handle): number {
    if (this.choice === CHOICE.random) return this.ctx.random32();
    if (this.choice === CHOICE.expiry) return -ks.expiryOf(h);
    return ks.usage.mode === USAGE.frequency ? -ks.frequency(h) : ks.idleSeconds(h);
  }
}

// ---- the eviction pool
//
// Candidates for eviction.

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
class EvictionPool {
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
