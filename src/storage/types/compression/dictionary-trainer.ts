/**
 * Chooses the dictionary for a value, and builds new dictionaries from the values that pass through.
 *
 * Each dictionary holds one *kind* of value, and a value gets the dictionary that contains most of its *probes*: evenly
 * spaced strings of 8 bytes. So the sizes hardly depend on whether kinds arrive one after another, or mixed as in a
 * load. Nothing depends on time, so a load learns as fast as it stores.
 *
 * A candidate takes its first sample as its *seed*, and then only similar samples. Once it is full, it is tried on
 * further samples, and becomes active if it makes them clearly smaller. Otherwise it starts again. Each scope has two
 * *lanes* with one candidate each: one samples the values that no dictionary covers, and one looks for a better
 * dictionary for the others. A lane samples less and less often while it finds nothing.
 */
import { THRESHOLDS } from '../../../thresholds.ts';
import { type DictionaryStore, filterHash, SLOT, type Slot, STATE } from './dictionary-store.ts';
import { type Lz77Encoder, MAX_LZ77_BYTES } from './lz77.ts';

/** The scope of values that must not be sampled, nor compressed with a dictionary. */
export const NO_SCOPE = -1;

/** Divides the keys into *scopes*. A dictionary is only used for the scope that it was sampled from. */
export interface ScopeRules {
  /** A hash of the rules. Dictionaries of other rules are not used. */
  readonly id: number;
  /** The number of active dictionaries that each scope may keep. */
  readonly maxDictionaries: number;
  /** Which keys have a scope, for INFO. */
  readonly coverage: 'all' | 'per-acl-pattern' | 'partial' | 'none';
  /** Returns the scope of key buf[start, end), or NO_SCOPE. */
  scopeOf(db: number, buf: Buffer, start: number, end: number): number;
}

export const MAX_DICTIONARIES = 16;
export const ONE_SCOPE: ScopeRules = { id: 0, maxDictionaries: MAX_DICTIONARIES, coverage: 'all', scopeOf: () => 0 };

const PROBES = 16;
/** A dictionary covers a value if it contains this many probes. Up to a tenth of the probes are false positives. */
const COVERED_PROBES = 8;
/** A sample is similar to the seeds if they contain this many probes. */
const SIMILAR_PROBES = 3;
/**
 * After this many dissimilar samples in a row, the next becomes another seed, so that the candidate fills. A kind that
 * has recurred gets more time, because a dictionary of two kinds serves both worse.
 */
const PATIENCE = { afterSeed: 64, afterSimilar: 512 } as const;
/** A trial fails after a run of unsuitable samples that is this many times as long as a trial, as after a new kind. */
const MAX_SKIPPED_RUN = 4;
/** The share of the compressed bytes that a candidate must save. */
const MIN_SAVING = 1 / 8;
/**
 * A trial goes on for up to this many times its length while the candidate saves enough, but less than CLEAR_SAVING.
 * Trials never cease, so otherwise a useless candidate would pass by chance, and each write would have to choose.
 */
const MAX_TRIAL_EXTENSION = 8;
const CLEAR_SAVING = 1 / 4;

const UNCOVERED = 0;
const COVERED = 1;
/**
 * By lane: the mean distance between two samples, how much it grows with each failed candidate, and its maximum. A
 * candidate costs as much time as compressing 500 records, and one for covered values rarely passes.
 */
const FIRST_INTERVAL = [1, 2];
const INTERVAL_PER_FAILURE = [0.5, 8];
const MAX_INTERVAL = [64, 256];
/** With this many failures, both lanes are at their maximum. */
export const MAX_FAILURES = 128;
/**
 * Probes cost a fifth as much as compressing a record. So while all values are covered, the distance between two
 * searches for an uncovered one grows by this much with each search, up to a maximum.
 */
const QUIET_INTERVAL = { growth: 1 / 8, max: 16 } as const;
/** The number of values after which a lane that got no slot asks again. */
const RETRY_INTERVAL = 1024;

/** One thread's list of the slots of a scope. */
class Scope {
  /** The newest first. */
  readonly active: Slot[] = [];
  /** By lane: the number of the candidate or 0, and the number of values until the next sample. */
  readonly candidates = [0, 0];
  readonly countdowns = [0, 0];
  /** The least mean distance between two searches for an uncovered value. See QUIET_INTERVAL. */
  quietInterval = 0;
}

/** Each thread has one trainer. In a server, it is called under the latch of a shard. */
export class DictionaryTrainer {
  private readonly store: DictionaryStore;
  private readonly encoder: Lz77Encoder;
  private readonly scopes = new Map<number, Scope>();
  /** Stands for all scopes without a slot, so that `scopes` is bounded. */
  private unknown = new Scope();
  private rules = ONE_SCOPE;
  private version = Number.NaN;
  private readonly probes = new Int32Array(PROBES);
  /** The number of probes in the dictionary that `best` has returned. */
  private score = 0;
  private random = 1;

  constructor(store: DictionaryStore, encoder: Lz77Encoder) {
    this.store = store;
    this.encoder = encoder;
  }

  /**
   * Returns the dictionary for the value that the encoder has loaded, or null. It may overwrite the encoder's output.
   */
  choose(rules: ScopeRules, id: number): Slot | null {
    if (this.store.version !== this.version || rules !== this.rules) this.listScopes(rules);
    const scope = this.scopes.get(id) ?? this.unknown;
    const { active, countdowns } = scope;
    const isDue = Math.min(--countdowns[UNCOVERED], --countdowns[COVERED]) <= 0;
    if (!isDue && active.length <= 1) return active.length === 0 ? null : active[0];
    const best = this.best(active);
    if (!isDue) return best;
    const own = this.score < COVERED_PROBES ? UNCOVERED : COVERED;
    scope.quietInterval =
      own === UNCOVERED ? 0 : Math.min(scope.quietInterval + QUIET_INTERVAL.growth, QUIET_INTERVAL.max);
    for (let lane = UNCOVERED; lane <= COVERED; lane++) {
      if (countdowns[lane] > 0) continue;
      const least = lane === UNCOVERED ? scope.quietInterval : 0;
      const interval = Math.max(this.intervalOf(scope.candidates[lane], lane), least);
      // A random distance does not resonate with kinds that alternate.
      countdowns[lane] = this.randomBelow(Math.ceil(2 * interval));
      if (lane !== own || active.length > rules.maxDictionaries || !this.store.tryLock()) continue;
      if (this.store.version === this.version) this.sample(scope, id, lane, best);
      this.store.unlock();
    }
    return best;
  }

  private listScopes(rules: ScopeRules): void {
    const { store, scopes } = this;
    this.version = store.version;
    this.rules = rules;
    this.unknown = new Scope();
    scopes.clear();
    for (const number of store.list(STATE.candidate, STATE.active)) {
      if (store.get(number, SLOT.rules) !== rules.id) continue;
      const id = store.get(number, SLOT.scope);
      const scope = scopes.get(id) ?? new Scope();
      scopes.set(id, scope);
      if (store.stateOf(number) === STATE.active) scope.active.push(store.slot(number));
      else scope.candidates[store.get(number, SLOT.lane)] = number;
    }
  }

  private intervalOf(candidate: number, lane: number): number {
    const failures = candidate === 0 ? 0 : this.store.get(candidate, SLOT.failures);
    return Math.min(FIRST_INTERVAL[lane] + failures * INTERVAL_PER_FAILURE[lane], MAX_INTERVAL[lane]);
  }

  /** A xorshift generator. */
  private randomBelow(limit: number): number {
    let x = this.random;
    x ^= x << 13;
    x ^= x >>> 17;
    this.random = x ^ (x << 5);
    return (this.random >>> 8) % limit;
  }

  /** Computes the probes, and returns the newest of the dictionaries that contain most of them. */
  private best(active: readonly Slot[]): Slot | null {
    const { probes } = this;
    const { inputView, length } = this.encoder;
    const span = Math.max(length - 8, 0);
    for (let i = 0; i < PROBES; i++) probes[i] = filterHash(inputView, (((i + 0.5) * span) / PROBES) | 0);
    let best: Slot | null = null;
    this.score = 0;
    for (let i = 0; i < active.length; i++) {
      const score = active[i].filter.count(probes);
      if (best !== null && score <= this.score) continue;
      best = active[i];
      this.score = score;
    }
    return best;
  }

  /** Offers the value to the candidate of a lane. The lock is held, and `scope` is up to date. */
  private sample(scope: Scope, id: number, lane: number, best: Slot | null): void {
    const { store } = this;
    const number = scope.candidates[lane] || store.allocate(this.rules.id, id, lane);
    if (number === 0) scope.countdowns[lane] = RETRY_INTERVAL;
    else if (store.get(number, SLOT.filled) < THRESHOLDS.dictionaryBytes) this.fill(store.slot(number));
    else this.tryOut(scope, lane, store.slot(number), best);
  }

  private fill(candidate: Slot): void {
    const { store } = this;
    const { number, filter, seedFilter } = candidate;
    const { input, inputView, length } = this.encoder;
    const filled = store.get(number, SLOT.filled);
    const isSeed = seedFilter.count(this.probes) < SIMILAR_PROBES;
    if (isSeed && store.add(number, SLOT.patience, -1) >= 0) return;
    const bytes = Math.min(length, THRESHOLDS.dictionaryBytes - filled);
    candidate.write(filled, input.subarray(0, bytes));
    for (let at = 0; at + 8 <= bytes; at++) {
      const hash = filterHash(inputView, at);
      filter.add(hash);
      if (isSeed) seedFilter.add(hash);
    }
    store.set(number, SLOT.filled, filled + bytes);
    store.set(number, SLOT.patience, isSeed ? PATIENCE.afterSeed : PATIENCE.afterSimilar);
  }

  /**
   * Compares a full candidate with the best active dictionary, if the value is of its kind and would get it. A trial
   * only on the values that suit it best would admit more dictionaries for a kind, which cost time and save nothing.
   */
  private tryOut(scope: Scope, lane: number, candidate: Slot, best: Slot | null): void {
    const { store, encoder } = this;
    const { number } = candidate;
    if (candidate.filter.count(this.probes) >= Math.max(this.score, SIMILAR_PROBES)) {
      store.add(number, SLOT.tried, 1);
      store.set(number, SLOT.skipped, 0);
      store.add(number, SLOT.bytesBefore, encoder.encode(best, 0, MAX_LZ77_BYTES));
      store.add(number, SLOT.bytesAfter, encoder.encode(candidate, 0, MAX_LZ77_BYTES));
    }
    const trials = store.get(number, SLOT.tried) / THRESHOLDS.dictionaryTrialValues;
    const saving = 1 - store.get(number, SLOT.bytesAfter) / store.get(number, SLOT.bytesBefore);
    const isPassing = trials >= 1 && saving >= MIN_SAVING;
    const isComplete = isPassing ? saving >= CLEAR_SAVING || trials >= MAX_TRIAL_EXTENSION : trials >= 1;
    if (!isComplete && store.add(number, SLOT.skipped, 1) <= MAX_SKIPPED_RUN * THRESHOLDS.dictionaryTrialValues) return;
    if (isComplete && isPassing) {
      this.activate(scope, lane, number);
    } else {
      candidate.erase();
      for (let word: number = SLOT.filled; word <= SLOT.bytesAfter; word++) store.set(number, word, 0);
      store.set(number, SLOT.failures, Math.min(store.get(number, SLOT.failures) + 1, MAX_FAILURES));
    }
  }

  private activate(scope: Scope, lane: number, number: number): void {
    const { store } = this;
    store.publish(number, STATE.active);
    store.allocate(this.rules.id, store.get(number, SLOT.scope), lane);
    // The data has changed, so the other lane may also find more.
    const other = scope.candidates[UNCOVERED + COVERED - lane];
    if (other !== 0) store.set(other, SLOT.failures, 0);
  }
}
