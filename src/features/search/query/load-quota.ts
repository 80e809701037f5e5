/**
 * Keeps the fields that a ranked query loads near the output limit of its client.
 *
 * A hit's fields are loaded while its shard is latched, before it is known whether the hit will be in the reply. So
 * fields beyond the limit do not prove that the reply is too long. The query then finishes its ranking without loading,
 * and runs again knowing the keys of the reply. Each result comes from one pass, so each hit is a version that matched.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../search-call.ts';

const MIN_QUOTA_BYTES = 2 ** 20;
/** Concurrent writes can change the keys of the reply again. A quota that grows by this factor ends the retries. */
const QUOTA_GROWTH = 4;
const WORK_PER_HIT = 32;

/** Ends the loading of a hit that may not be needed. */
export class QuotaExceeded extends Error {}

/** The bytes of field names and values that one pass has loaded. */
export class LoadQuota {
  /** The keys that the previous pass has selected for the reply, with the most bytes that were loaded of each. */
  private readonly selected: Map<string, number>;
  private readonly checkSelected: (bytes: number) => void;
  private selectedBytes = 0;
  /** What remains for the other keys. It is -Infinity once a hit has not fitted. */
  private freeBytes: number;

  /** Without arguments there is no limit. */
  constructor(
    freeBytes = Number.POSITIVE_INFINITY,
    selected = new Map<string, number>(),
    checkSelected: (bytes: number) => void = () => {},
  ) {
    this.freeBytes = freeBytes;
    this.selected = selected;
    this.checkSelected = checkSelected;
  }

  mayLoad(key: string): boolean {
    return this.freeBytes >= 0 || this.selected.has(key);
  }

  /** Returns true if a hit may grow to `bytes`. For a selected key it throws the error of the reply limit instead. */
  admits(key: string, bytes: number): boolean {
    const counted = this.selected.get(key);
    if (counted !== undefined) this.checkSelected(this.selectedBytes - counted + bytes);
    else if (bytes > this.freeBytes) this.freeBytes = Number.NEGATIVE_INFINITY;
    return this.mayLoad(key);
  }

  /** Works like `admits`, but throws QuotaExceeded in place of returning false. */
  check(key: string, bytes: number): void {
    if (!this.admits(key, bytes)) throw new QuotaExceeded();
  }

  /** Counts a loaded hit. A selected key counts once, although both searches of FT.HYBRID can load it. */
  add(key: string, bytes: number): void {
    const counted = this.selected.get(key);
    if (counted === undefined) this.freeBytes -= bytes;
    else if (bytes > counted) {
      this.selectedBytes += bytes - counted;
      this.selected.set(key, bytes);
    }
  }

  /** Returns the bytes of a hit that a better hit has displaced. */
  remove(key: string, bytes: number): void {
    if (!this.selected.has(key)) this.freeBytes += bytes;
  }
}

/** The ranks [first, end) of the hits that a reply shows. */
export interface ReplyRange {
  readonly first: number;
  readonly end: number;
  /** False if the reply can be shorter than the fields of these hits, as with SUMMARIZE. */
  readonly isVerbatim: boolean;
}

/**
 * Runs `search`, whose hits come best first, until all hits in `range` are loaded, and returns its last result. A null
 * range loads all hits. Throws the error of the reply limit.
 */
export function* withLoadQuota<Result extends { hits: readonly { key: string; isLoaded: boolean }[] }>(
  budget: Budget,
  range: ReplyRange | null,
  search: (quota: LoadQuota) => Steps<Result>,
): Steps<Result> {
  if (range === null) return yield* search(new LoadQuota());
  const { heapBytes } = budget;
  const checkSelected = range.isVerbatim ? (bytes: number) => budget.checkReply(bytes) : undefined;
  let quotaBytes = Math.max(budget.maxReplyBytes, MIN_QUOTA_BYTES);
  for (let selected = new Map<string, number>(); ; budget.releaseTo(heapBytes)) {
    const result = yield* search(new LoadQuota(quotaBytes, selected, checkSelected));
    const shown = result.hits.slice(range.first, range.end);
    if (shown.every(({ isLoaded }) => isLoaded)) return result;
    if (selected.size > 0) quotaBytes *= QUOTA_GROWTH;
    selected = new Map();
    for (const { key } of shown) {
      selected.set(key, 0);
      if (budget.needsPause(WORK_PER_HIT)) yield NO_LATCH;
    }
  }
}
