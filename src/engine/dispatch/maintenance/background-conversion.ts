/**
 * The background work of string-compression and list-compress-depth: runs a pass over a shard whose strings or lists
 * are not in the wanted form (conversion-pass.ts, list-conversion-pass.ts), retires the dictionaries that are no longer
 * useful, and frees the retired ones.
 */

import { ConversionPass, targetOf } from '../../../storage/keyspace/compression/conversion-pass.ts';
import { COUNT, LISTS } from '../../../storage/keyspace/compression/frame-counts.ts';
import {
  ListConversionPass,
  listTargetOf,
  needsListConversion,
} from '../../../storage/keyspace/compression/list-conversion-pass.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import { INTEREST, LOADING_BITS, SHARD } from '../../../storage/shard/shared-memory.ts';
import { SLOT, STATE } from '../../../storage/types/compression/dictionary-store.ts';
import { MAX_FAILURES } from '../../../storage/types/compression/dictionary-trainer.ts';
import type { MemoryBudget } from '../memory/memory-budget.ts';
import { type ActiveDefrag, maxBlocksPerStep } from './active-defrag.ts';
import { ConversionRoom, hasSpareRoom } from './conversion-room.ts';

/** No new step starts after this time. */
const TICK_MS = 1;
/** The interval between the ticks of a pass, which thus takes about a quarter of the thread's time. */
export const CONVERSION_INTERVAL_MS = 4;
/**
 * A pass is repeated after MIN_REST_MS at the earliest. Unless it has visited all strings, its rest also lasts this
 * many times as long as it took, so that repetitions take at most a twelfth of the thread's time.
 */
const REST_FACTOR = 2;
const MIN_REST_MS = 1000;
/** A dictionary with a greater share of its scope's values belongs to a kind that is still in use. */
const LIVE_SHARE = 1 / 64;

export interface BackgroundConversionDeps {
  access: ShardAccess;
  memory: MemoryBudget;
  defrag: ActiveDefrag;
  /** Returns true if this thread owns the shard. */
  owns: (shard: number) => boolean;
  /** Brings this thread's ACL users up to date. */
  syncUsers: () => void;
  /** Brings this thread's memory rules up to date. Called under a latch. */
  syncRules: () => void;
  uptimeMs: () => number;
}

interface Run {
  readonly shard: number;
  readonly pass: ConversionPass | ListConversionPass;
  readonly beganMs: number;
}

/** Converts the shards that one thread owns. The owner of shard 0 also looks after the dictionaries. */
export class BackgroundConversion {
  private readonly deps: BackgroundConversionDeps;
  /**
   * The passes in progress, by id: the shard for its strings, and the shard plus the number of shards for its lists.
   * The first entry runs the next step.
   */
  private readonly runs = new Map<number, Run>();
  /** By id, the uptime before which no pass is repeated. */
  private readonly restsUntilMs: Float64Array;
  /** By id, the memory that the passes for the current target may use. */
  private readonly rooms: ConversionRoom[];
  /** By shard, the target of the last pass over its lists. */
  private readonly listTargets: Float64Array;
  /** By serial number of a retired slot, the first shard that may still need it. */
  private checkedShards = new Map<number, number>();
  private erasedGeneration = 0;

  constructor(deps: BackgroundConversionDeps) {
    this.deps = deps;
    this.restsUntilMs = new Float64Array(2 * deps.access.spaces.length);
    this.rooms = Array.from(this.restsUntilMs, () => new ConversionRoom(deps.memory));
    this.listTargets = new Float64Array(deps.access.spaces.length);
  }

  /** Does the work that is due. Returns true if a pass has advanced. The thread must hold no latch. */
  tick(): boolean {
    const { access, owns, syncUsers, uptimeMs } = this.deps;
    const { compressor } = access;
    const { generation } = compressor.store;
    if (generation !== this.erasedGeneration) compressor.eraseBuffers();
    this.erasedGeneration = generation;
    if (compressor.isOn || access.limits.listCompressDepth !== 0) syncUsers();
    if (owns(0)) this.maintainDictionaries();
    this.plan();
    this.planLists();
    const beganMs = uptimeMs();
    let hasAdvanced = false;
    // A Map iterator also visits reinserted entries, so deleting and reinserting each pass yields a round robin.
    let idleTurns = 0;
    for (const [id, run] of this.runs) {
      if (idleTurns >= this.runs.size || uptimeMs() - beganMs >= TICK_MS) break;
      this.runs.delete(id);
      this.runs.set(id, run);
      const mayStep = this.mayStep(run);
      idleTurns = mayStep && this.tryStep(id, run) ? 0 : idleTurns + 1;
      hasAdvanced ||= mayStep;
    }
    return hasAdvanced;
  }

  /** Starts the passes over strings that are needed, and cancels those that are outdated. */
  private plan(): void {
    const { access, owns } = this.deps;
    const { compressor } = access;
    const target = targetOf(compressor);
    const retired = compressor.store.list(STATE.retired);
    for (const ks of access.spaces) {
      const { shard } = ks;
      if (!owns(shard) || this.runs.get(shard)?.pass.target !== target) this.runs.delete(shard);
      if (!owns(shard) || this.runs.has(shard)) continue;
      const { words } = ks.frameCounts!;
      const isNew = words[COUNT.converted] !== target;
      // A pass misses the strings for which it has no memory, and those that move behind its cursor.
      const hasMissed = compressor.isOn
        ? retired.some((slot) => words[COUNT.bySlot + slot] > 0)
        : words[COUNT.strings] > 0;
      const room = this.rooms[shard];
      if (isNew || !hasMissed) room.reset();
      if (isNew || (hasMissed && !ks.hasDropped && this.mayRepeat(shard)))
        this.begin(shard, shard, new ConversionPass(ks, isNew, room));
    }
  }

  /** Works like `plan` for lists. */
  private planLists(): void {
    const { access, owns } = this.deps;
    const target = listTargetOf(access.limits);
    for (const ks of access.spaces) {
      const { shard } = ks;
      const id = access.spaces.length + shard;
      const { words } = ks.frameCounts!;
      const isNeeded = needsListConversion(words[COUNT.convertedLists], ks.values.compressedNodes.values, target);
      if (!owns(shard) || !isNeeded || this.runs.get(id)?.pass.target !== target) this.runs.delete(id);
      if (!owns(shard) || this.runs.has(id)) continue;
      // Lists that grow from now on are plain, so an earlier depth needs a pass if it returns.
      if (target === 0) words[COUNT.convertedLists] = 0;
      const isRepeated = this.listTargets[shard] === target;
      this.listTargets[shard] = target;
      if (!isRepeated || words[COUNT.convertedLists] === LISTS.outdated) this.rooms[id].reset();
      if (isNeeded && (!isRepeated || this.mayRepeat(id)))
        this.begin(id, shard, new ListConversionPass(ks, this.rooms[id]));
    }
  }

  private mayRepeat(id: number): boolean {
    return this.deps.uptimeMs() >= this.restsUntilMs[id] && !this.rooms[id].isExhausted;
  }

  private begin(id: number, shard: number, pass: Run['pass']): void {
    this.rooms[id].beginPass();
    this.runs.set(id, { shard, pass, beganMs: this.deps.uptimeMs() });
  }

  private mayStep({ shard, pass }: Run): boolean {
    const { access, defrag, memory } = this.deps;
    // Each conversion leaves a hole in a slab, so the resident memory would grow if the pass ran ahead.
    if (!defrag.mayMove(shard) || defrag.isBehind(shard)) return false;
    const hasStrings = access.spaces[shard].frameCounts!.words[COUNT.strings] > 0;
    const needsMemory = pass.target === 0 && (pass instanceof ListConversionPass || hasStrings);
    return !needsMemory || hasSpareRoom(memory, memory, 0);
  }

  /** Runs one step. Returns false if the latch is busy or the pass has to wait. */
  private tryStep(id: number, { shard, pass, beganMs }: Run): boolean {
    const { access, defrag, syncRules, uptimeMs } = this.deps;
    const ks = access.spaces[shard];
    if (!access.latches[shard].acquireSpin()) return false;
    const mayMove = (access.headers[shard].i32[SHARD.interest] & INTEREST.settling) === 0 && defrag.mayMove(shard);
    if (mayMove) syncRules();
    if (mayMove && !pass.step(maxBlocksPerStep(ks.arena))) {
      if (pass instanceof ConversionPass) ks.frameCounts!.set(COUNT.converted, pass.target);
      this.runs.delete(id);
      const restMs = pass instanceof ConversionPass && pass.visitsAll ? 0 : REST_FACTOR * (uptimeMs() - beganMs);
      this.restsUntilMs[id] = uptimeMs() + Math.max(restMs, MIN_REST_MS);
    }
    access.latches[shard].release();
    if (pass instanceof ConversionPass) pass.convertLong();
    return mayMove;
  }

  // ---- dictionaries

  private maintainDictionaries(): void {
    const { store } = this.deps.access.compressor;
    this.forgetReplayedSamples();
    // Under the lock no thread is between retiring a slot and announcing that, nor freeing one.
    if (!store.tryLock()) return;
    const checkedShards = new Map<number, number>();
    for (const slot of store.list(STATE.retired)) {
      const serial = store.get(slot, SLOT.serial);
      const shard = this.firstShardThatNeeds(slot, serial);
      if (shard === this.deps.access.spaces.length) store.free(slot);
      else checkedShards.set(serial, shard);
    }
    this.checkedShards = checkedShards;
    this.retireUseless();
    store.unlock();
  }

  /** Retires all dictionaries once a load that has replayed a flush has ended. */
  private forgetReplayedSamples(): void {
    const { access } = this.deps;
    const flushed = access.spaces.filter((ks) => ks.frameCounts!.words[COUNT.hasReplayedFlush] !== 0);
    if (flushed.length === 0 || (access.stateBits() & LOADING_BITS) !== 0) return;
    // Only a load sets these words, so they need neither the latch nor the undo log.
    for (const ks of flushed) ks.frameCounts!.words[COUNT.hasReplayedFlush] = 0;
    access.compressor.store.retireAll();
  }

  /**
   * Returns the first shard that may still need a retired slot, or the number of shards. No value gets a retired
   * dictionary, so a shard that has been checked under its latch never needs it again.
   */
  private firstShardThatNeeds(slot: number, serial: number): number {
    const { spaces, latches } = this.deps.access;
    let shard = this.checkedShards.get(serial) ?? 0;
    for (; shard < spaces.length && latches[shard].acquireSpin(); shard++) {
      const ks = spaces[shard];
      const isNeeded = ks.frameCounts!.words[COUNT.bySlot + slot] > 0 || ks.arena.capturing();
      latches[shard].release();
      if (isNeeded) break;
    }
    return shard;
  }

  /** Retires the slots of outdated rules, and the least used dictionary of a scope that has no need or room for it. */
  private retireUseless(): void {
    const { compressor, spaces } = this.deps.access;
    const { store } = compressor;
    const slots = store.list(STATE.candidate, STATE.active);
    if (slots.length === 0) return;
    const rules = compressor.rules();
    const retire = (slot: number): void => store.set(slot, SLOT.state, STATE.retired);
    for (const slot of slots) if (store.get(slot, SLOT.rules) !== rules.id) retire(slot);
    const uses = (slot: number): number =>
      spaces.reduce((sum, ks) => sum + ks.frameCounts!.words[COUNT.bySlot + slot], 0);
    for (const scope of Map.groupBy(slots, (slot) => store.get(slot, SLOT.scope)).values()) {
      const active = scope.filter((slot) => store.stateOf(slot) === STATE.active);
      // The newest dictionary has had no time to get values.
      const [least] = active.slice(1).sort((a, b) => uses(a) - uses(b));
      if (least === undefined || (uses(least) > 0 && active.length <= rules.maxDictionaries)) continue;
      retire(least);
      // With more kinds than dictionaries, eager sampling would displace one after the other.
      if (uses(least) > LIVE_SHARE * active.reduce((sum, slot) => sum + uses(slot), 0))
        for (const slot of scope) store.set(slot, SLOT.failures, MAX_FAILURES);
    }
  }
}
