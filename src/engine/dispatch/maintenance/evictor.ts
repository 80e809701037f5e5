/**
 * Evicts keys while the data exceeds maxmemory or the memory available in the container, or while the keys of a memory
 * rule exceed that rule's limit. Runs before commands, without their latches.
 *
 *   sample keys of several shards (KeySampler) ──► delete the best candidate of all shards: DEL in the journal, event `evicted`
 *
 * Invariant 1: the evictor at most spins for a latch, and holds one at a time for a few microseconds. If a latch stays
 *              busy or the time limit is reached, the command proceeds and a periodic task continues the eviction. That
 *              task yields the CPU between runs, because the OS can preempt a constantly running thread at any point,
 *              even while it holds a latch that other threads are waiting for.
 * Invariant 2: large values and flushed databases are freed incrementally. Until they are freed, no key is evicted and
 *              no write is rejected. A write that would otherwise be rejected frees them itself, however long that
 *              takes.
 * Invariant 3: a busy shard is skipped only if memory is urgently needed. The busiest shard often has the best
 *              candidates, and the other shards would lose their frequently used keys instead.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Args } from '../../../resp/args.ts';
import { CHOICE, type EvictionPolicy } from '../../../storage/keyspace/eviction-policy.ts';
import { LIFECYCLE_EVENT } from '../../../storage/keyspace/key-events.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { LOADING_BITS, PROCESS, STATE, WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { FREE_WORK, type MemoryAvailability, type ShardLimits } from '../../api/budget.ts';
import type { Command } from '../../api/command.ts';
import type { OperationContext } from '../../api/operation-context.ts';
import { recordDeletion } from '../../api/records/value-record.ts';
import type { MemoryRules } from '../../api/rules/memory-rules.ts';
import { FLAG } from '../../api/spec/spec.ts';
import { COUNTER } from '../../stats/server-counters.ts';
import type { MemoryBudget, MemoryLimit } from '../memory/memory-budget.ts';
import type { Executor } from '../run/executor.ts';
import { KeySampler, MAX_SAMPLES } from './key-sampler.ts';

/** Evicting somewhat more than needed frees enough memory for several commands. */
const MAX_SPARE_BYTES = 1024;
const SPARE_SHARE = 1024;
/**
 * How long a write retries the busy latch of a shard whose deleted values it needs to free. After that, the write runs
 * even though the limit is exceeded.
 */
const BUSY_TIMEOUT_MS = 10;
/**
 * The fraction by which secondary indexes may exceed a memory limit, because they are updated after the writes. Without
 * this allowance, a server at its limit could not answer queries.
 */
const DERIVED_SHARE = 1 / 16;
/** The assumed upper bound of the index memory for each key that is waiting to be indexed. */
const DERIVED_BYTES_PER_KEY = 64 * 1024;
/** The maximum time that a write spends indexing pending keys before it runs. */
const HELP_MS = 10;
/**
 * After an indexing step with at least this much work, writes stop indexing for BACKOFF_FACTOR times the time spent, so
 * that other clients are served. The threshold measures work, not time: otherwise a thread that the OS had preempted
 * would also back off while writes fill the memory.
 */
const HARD_STEP_WORK = FREE_WORK / 8;
const BACKOFF_FACTOR = 4;
/** The fraction of a memory limit that a single value may use. Tables and block size rounding need the rest. */
const VALUE_SHARE = 15 / 16;
const RULE_HEADROOM_SHARE = 1 / 128;
const NO_LIMIT = Number.POSITIVE_INFINITY;

// These are the outcomes of an attempt to evict.
const EVICTED = 0;
const BUSY = 1;
const NOTHING = 2;
/** Evictable keys may exist, but the samples have not found one yet. */
const SEARCHING = 3;

/**
 * Returns how much of `bytes` a memory rule evicts for in advance. A small rule would otherwise lose most of its keys.
 */
function headroomOf(limit: MemoryLimit, bytes: number): number {
  return Math.min(bytes, limit.maxBytes * RULE_HEADROOM_SHARE);
}

interface Eviction {
  readonly limit: MemoryLimit;
  readonly keys: KeySampler;
}

/** Evicts keys on one thread, to keep the data within maxmemory and the limits of memory rules. */
export class Evictor implements ShardLimits {
  /** True with the setting `replica-ignore-maxmemory no`. */
  evictsOnReplica = false;
  /** The setting maxmemory-samples. */
  samples = 5;
  /** The maximum time for which eviction may delay a command, in ms. */
  timeoutMs = 0.5;
  /** True if more memory must be freed. `ensureCapacity` should then be called again in about a millisecond. */
  isBehind = false;
  /**
   * Set by a feature with secondary indexes. Runs one step of indexing pending keys, and returns false if it could not.
   */
  indexSome: (() => boolean) | null = null;
  private backoffUntilMs = 0;
  private readonly executor: Executor;
  private readonly ctx: OperationContext;
  private readonly budget: MemoryBudget;
  private readonly uptimeMs: () => number;
  private readonly recordMs: (ms: number) => void;
  /** The eviction state for maxmemory. */
  private readonly general: Eviction;
  private policy: EvictionPolicy | null = null;
  /** The eviction state for each memory rule. */
  private byRule: readonly Eviction[] = [];
  private rules: MemoryRules | null = null;
  /** The shard whose latch is held, or -1. */
  private entered = -1;

  /** `recordMs` is called with the duration of each eviction cycle. */
  constructor(executor: Executor, uptimeMs: () => number, recordMs: (ms: number) => void) {
    this.executor = executor;
    this.ctx = executor.ctx;
    this.budget = executor.memory;
    this.general = { limit: executor.memory, keys: new KeySampler(this.ctx, null) };
    this.uptimeMs = uptimeMs;
    this.recordMs = recordMs;
  }

  /** Sets the maxmemory policy, which also applies to memory rules that have no policy of their own. */
  setPolicy(policy: EvictionPolicy): void {
    this.policy = policy;
    this.budget.canEvict = policy.choice !== CHOICE.none;
    this.general.keys.setPolicy(policy);
    this.followRules(true);
  }

  /**
   * Applies changes of the memory rules. `all` is true if the maxmemory policy changed, so every rule must be updated.
   */
  followRules(all: boolean): void {
    const { ctx, budget } = this;
    ctx.refreshRules();
    const hasChanged = budget.rules.follow(ctx.memoryRules);
    if (hasChanged) this.byRule = budget.rules.limits.map((limit) => ({ limit, keys: new KeySampler(ctx, limit) }));
    this.rules = ctx.memoryRules;
    if (!hasChanged && !all) return;
    for (const [i, { keys, limit }] of this.byRule.entries()) {
      keys.setPolicy(budget.rules.limits[i].policy ?? this.policy!);
      limit.canEvict = keys.choice !== CHOICE.none;
    }
  }

  /**
   * Like `ensureCapacity`, before a client's command in database `db`. Does nothing for reads, except stepped reads,
   * which may build an index.
   */
  ensureCapacityFor(command: Command, args: Args, db: number): void {
    if ((command.flagBits & FLAG.readonly) !== 0 && !command.hasSteps) return;
    if (this.indexSome !== null && (command.flagBits & FLAG.denyoom) !== 0) this.helpIndexes(this.indexSome);
    this.ensureCapacity();
    if (!this.isBehind) return;
    // The commands of a script or a transaction are checked under its latches, where it is too late to free memory.
    const isCompound = command.isScript || command.runsTransaction;
    if (!isCompound && (command.flagBits & FLAG.denyoom) === 0) return;
    const { budget } = this;
    this.freeWhile(
      () =>
        (!budget.canEvict && budget.isExceeded()) ||
        (isCompound ? budget.rules.hasFullLimit() : budget.rules.fullLimit(command, args, db) !== null),
    );
  }

  /**
   * Near a memory limit, indexes pending keys before a write runs. Otherwise writes would be accepted up to the limit,
   * leaving no memory for the index entries of the latest writes.
   */
  private helpIndexes(indexSome: () => boolean): void {
    if (!this.budget.isLimited || this.ctx.inScript || !this.isBacklogTooLong()) return;
    const beganMs = this.uptimeMs();
    if (beganMs < this.backoffUntilMs) return;
    do {
      this.ensureCapacity();
      if (!indexSome()) return;
      if (this.ctx.budget.work >= HARD_STEP_WORK) {
        const endMs = this.uptimeMs();
        this.backoffUntilMs = endMs + BACKOFF_FACTOR * (endMs - beganMs);
        return;
      }
    } while (this.uptimeMs() < beganMs + HELP_MS && this.isBacklogTooLong());
  }

  private isBacklogTooLong(): boolean {
    if (this.ctx.scripting!.store.definitionBytes === 0) return false;
    let bytes = 0;
    for (const { index } of this.ctx.spaces) bytes += (index?.pending ?? 0) * DERIVED_BYTES_PER_KEY;
    const isThreatened = (limit: MemoryLimit): boolean => limit.isExceeded(bytes - limit.maxBytes * DERIVED_SHARE);
    return bytes > 0 && (isThreatened(this.budget) || this.budget.rules.limits.some(isThreatened));
  }

  /** Evicts keys, if needed, until `bytes` more would fit. The caller holds no latch. */
  ensureCapacity(bytes = 0): void {
    this.isBehind = false;
    const { budget, ctx } = this;
    if (!budget.isLimited) return;
    const idleBits = LOADING_BITS | WAIT_BITS | (this.evictsOnReplica ? 0 : STATE.replica);
    // Do not evict while a script runs on this thread, because the script is using the command context.
    if (ctx.inScript || (ctx.process[PROCESS.state] & idleBits) !== 0) return;
    this.followRules(false);
    for (const eviction of this.byRule) {
      const ruleBytes = headroomOf(eviction.limit, bytes);
      if (eviction.limit.isExceeded(ruleBytes)) this.evictFor(eviction, ruleBytes);
    }
    if (budget.isExceeded(bytes)) this.evictFor(this.general, bytes);
  }

  private evictFor(eviction: Eviction, bytes: number): void {
    const { limit, keys } = eviction;
    limit.canEvict = keys.choice !== CHOICE.none;
    if (!limit.canEvict && !this.ctx.spaces.some((ks) => ks.hasDropped)) return;
    const began = this.uptimeMs();
    const spare = Math.min(MAX_SPARE_BYTES, limit.maxBytes / SPARE_SHARE);
    this.evictUntil(eviction, bytes + spare, began + this.timeoutMs);
    this.leave();
    this.recordMs(this.uptimeMs() - began);
  }

  /**
   * Returns true if `bytes` more bytes fit under every limit and no index has to catch up first. Evicts keys first if
   * necessary.
   */
  hasCapacity(bytes: number): boolean {
    if (!this.budget.isLimited) return true;
    if (this.isBacklogTooLong()) return false;
    if (!this.isBehind) this.ensureCapacity(bytes);
    const { budget } = this;
    for (const limit of budget.rules.limits)
      if (limit.isExceeded(limit.canEvict ? headroomOf(limit, bytes) : bytes)) return false;
    return !budget.isExceeded(bytes) && !budget.isContainerFull(bytes);
  }

  maxBytesOf(rule: number): number {
    const { budget } = this;
    if (!budget.isLimited) return NO_LIMIT;
    const ruleBytes = rule < 0 ? 0 : (this.ctx.memoryRules?.rules[rule]?.maxBytes ?? 0);
    return (
      VALUE_SHARE *
      Math.min(budget.maxBytes || NO_LIMIT, ruleBytes || NO_LIMIT, budget.container.limitBytes || NO_LIMIT)
    );
  }

  roomFor(rule: number): MemoryAvailability {
    const { budget } = this;
    if (!budget.isLimited) return 'now';
    if (this.leavesEvictionToSource) return budget.isContainerFull() ? 'none' : 'now';
    this.followRules(false);
    const general = budget.isContainerFull() || this.isFarOver(budget) ? this.capacityAfterEviction(budget) : 'now';
    const limit = rule < 0 ? undefined : budget.rules.limits[rule];
    const own = limit !== undefined && this.isFarOver(limit) ? this.capacityAfterEviction(limit) : 'now';
    return general === 'none' || own === 'now' ? general : own;
  }

  refusalOf(rule: number): string | null {
    return this.budget.rules.refusalOf(rule);
  }

  /** True if this node follows another node in all shards, and so stores whatever that node has. */
  private get leavesEvictionToSource(): boolean {
    const { ctx } = this;
    if ((ctx.process[PROCESS.state] & STATE.replica) !== 0) return !this.evictsOnReplica;
    return ctx.placement !== null && !ctx.spaces.some(({ shard }) => ctx.leads(shard));
  }

  private isFarOver(limit: MemoryLimit): boolean {
    return limit.maxBytes !== 0 && limit.isExceeded(-limit.maxBytes * DERIVED_SHARE);
  }

  private capacityAfterEviction(limit: MemoryLimit): MemoryAvailability {
    if (this.ctx.spaces.some((ks) => ks.hasDropped)) return 'soon';
    // A transaction cannot wait for evictions, so it may continue until it reaches twice the limit.
    return limit.canEvict && !(this.ctx.isCompound && limit.isExceeded(-limit.maxBytes)) ? 'soon' : 'none';
  }

  private evictUntil({ limit, keys }: Eviction, bytes: number, endMs: number): void {
    for (let evictions = 1; limit.isExceeded(bytes); evictions++) {
      let outcome = this.freeDropped();
      const hasFreed = outcome === EVICTED;
      if (outcome === NOTHING && limit.canEvict) outcome = this.evictOne(keys, limit);
      if (outcome === NOTHING) limit.canEvict = false;
      if (outcome === NOTHING) return;
      const isPause = hasFreed || evictions % THRESHOLDS.evictionsPerAcquisition === 0;
      if (isPause) this.leave();
      if (outcome === BUSY || (isPause && this.uptimeMs() > endMs)) {
        this.isBehind = true;
        return;
      }
    }
  }

  // ---- latches

  private enter(shard: number): boolean {
    if (this.entered === shard) return true;
    this.leave();
    const { ctx, executor } = this;
    if (!executor.tryShard(shard, true)) return false;
    if (!ctx.isSettling(shard)) {
      ctx.beginBackground(0, executor.time.enter(), false);
      // Stop if the memory rules changed, because the new rules may protect the sampled keys.
      if (ctx.memoryRules === this.rules) this.entered = shard;
    }
    if (this.entered < 0) executor.latched.release();
    return this.entered >= 0;
  }

  private leave(): void {
    if (this.entered < 0) return;
    this.executor.publishBackground();
    this.executor.latched.release();
    this.entered = -1;
  }

  // ---- freeing

  /**
   * Frees some blocks of previously deleted values. Returns EVICTED if it freed any, BUSY if their shards are busy, and
   * NOTHING if there are none. This also runs during a snapshot: if the memory stayed in use until the snapshot ended,
   * all other keys would be evicted instead.
   */
  private freeDropped(): number {
    let outcome = NOTHING;
    for (const ks of this.ctx.spaces) {
      if (!ks.hasDropped) continue;
      outcome = BUSY;
      if (!this.enter(ks.shard)) continue;
      ks.freeDropped(THRESHOLDS.evictedBlocksPerCheck);
      return EVICTED;
    }
    return outcome;
  }

  /** Frees deleted values until `isFull` returns false or none is left. Other threads get the latches in between. */
  private freeWhile(isFull: () => boolean): void {
    let progressMs = this.uptimeMs();
    while (isFull()) {
      const outcome = this.freeDropped();
      this.leave();
      if (outcome === EVICTED) progressMs = this.uptimeMs();
      else if (outcome === NOTHING || this.uptimeMs() - progressMs > BUSY_TIMEOUT_MS) return;
    }
  }

  private evictOne(keys: KeySampler, limit: MemoryLimit): number {
    const { pool } = keys;
    const { rules } = this.budget;
    let outcome = keys.needsSamples() ? this.sampleShards(keys, limit) : EVICTED;
    if (outcome === BUSY) return BUSY;
    if (outcome === EVICTED) outcome = SEARCHING;
    for (let candidate = pool.take(); candidate !== null; candidate = pool.take()) {
      const { shard } = candidate;
      if (!this.enter(shard)) {
        if (!this.isUrgent(limit)) return BUSY;
        outcome = BUSY;
        continue;
      }
      if (!this.ctx.leads(shard)) continue;
      const ks = this.ctx.spaces[shard];
      const h = ks.find(candidate.db, candidate.hash, candidate.key, 0, candidate.keyBytes);
      if (h === 0 || !keys.isAllowed(ks, candidate.db, h, rules) || keys.wasUsed(ks, h, candidate)) continue;
      if (this.ctx.records.isBehind(shard, this.ctx.monotonicMs)) return BUSY;
      this.remove(ks, candidate.db, h);
      return EVICTED;
    }
    return outcome;
  }

  private remove(ks: Keyspace, db: number, h: Handle): void {
    const { ctx } = this;
    ks.key(h);
    recordDeletion(ctx.recordOnEntry(ks, db, h, 2), ks.kBuf, ks.kStart, ks.kEnd);
    ks.key(h);
    ctx.signalKeyEvent(ks, db, ks.kBuf, ks.kStart, ks.kEnd, LIFECYCLE_EVENT.evicted);
    const isIndexed = db === 0 && ks.index?.followsType(ks.typeOf(h)) === true;
    const indexedKey = isIndexed ? Buffer.from(ks.kBuf.subarray(ks.kStart, ks.kEnd)) : null;
    ks.remove(db, h);
    if (indexedKey !== null) ks.index!.dropKey?.(indexedKey);
    ctx.counters[COUNTER.evictedKeys]++;
  }

  /** Returns true if the limit is far exceeded, or the container's limit is about to reject writes. */
  private isUrgent(limit: MemoryLimit): boolean {
    const { evictAbove, refuseAbove } = this.budget.container;
    return this.isFarOver(limit) || this.budget.isContainerFull(Math.max(refuseAbove - evictAbove, 0) / 2);
  }

  /** Runs a sampling pass. Returns EVICTED if it found candidates, BUSY if it needs a busy shard, otherwise NOTHING. */
  private sampleShards(keys: KeySampler, limit: MemoryLimit): number {
    const { ctx, budget } = this;
    const quotas = keys.plan(this.samples, budget.rules);
    let hasFound = false;
    for (let shard = 0; shard < ctx.shards; shard++) {
      if (quotas[shard] === 0) continue;
      if (this.enter(shard)) hasFound = keys.sample(ctx.spaces[shard], quotas[shard], budget.rules) || hasFound;
      else if (!this.isUrgent(limit)) return BUSY;
    }
    if (!hasFound) return this.sampleAnyShard(keys);
    keys.endPass();
    return EVICTED;
  }

  /** Like `sampleShards`, if the drawn shards had no candidates: tries all shards until one has some. */
  private sampleAnyShard(keys: KeySampler): number {
    const { ctx, budget } = this;
    const { shards } = ctx;
    const first = ctx.random32() % shards;
    let outcome = NOTHING;
    for (let i = 0; i < shards; i++) {
      const shard = (first + i) % shards;
      if (!ctx.leads(shard)) continue;
      if (!this.enter(shard)) outcome = BUSY;
      else if (keys.sample(ctx.spaces[shard], Math.min(this.samples, MAX_SAMPLES), budget.rules)) return EVICTED;
    }
    return outcome;
  }
}
