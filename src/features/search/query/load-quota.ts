/**
 * Bounds the field data that a ranked query loads to roughly the client's output limit.
 *
 * A hit's fields are loaded while its shard's latch is held, before it is known whether the hit will be in the reply.
 * Exceeding the limit therefore does not prove that the reply is too long. In that case the query finishes ranking
 * without loading more fields, and then runs again with the keys of the reply known. The result always comes from a
 * single pass, so each hit is a version of the document that matched.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { NO_LATCH, type Steps } from '../search-call.ts';

const MIN_QUOTA_BYTES = 2 ** 20;
/**
 * Concurrent writes can change the reply's keys between passes. Each further pass multiplies the quota by this factor,
 * so that the retries terminate.
 */
const QUOTA_GROWTH = 4;
const WORK_PER_HIT = 32;

/** Thrown to abort loading a hit that exceeds the quota and may not be needed for the reply. */
export class QuotaExceeded extends Error {}

/** Tracks the bytes of field names and values that one pass has loaded. */
export class LoadQuota {
  /** The keys that the previous pass selected for the reply, each with the largest size loaded for it in this pass. */
  private readonly selected: Map<string, number>;
  private readonly checkSelected: (bytes: number) => void;
  private selectedBytes = 0;
  /** The remaining quota for keys that are not selected. Becomes -Infinity once a hit does not fit. */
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

  /**
   * Returns true if the fields of a hit may grow to `bytes`. A selected key is always admitted, unless the reply limit
   * is exceeded, which throws.
   */
  admits(key: string, bytes: number): boolean {
    const counted = this.selected.get(key);
    if (counted !== undefined) this.checkSelected(this.selectedBytes - counted + bytes);
    else if (bytes > this.freeBytes) this.freeBytes = Number.NEGATIVE_INFINITY;
    return this.mayLoad(key);
  }

  /** Like `admits`, but throws QuotaExceeded instead of returning false. */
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

  /** Refunds the bytes of a hit that a better hit has displaced. */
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
 * Repeats `search`, which must return its hits best first, until all hits in `range` are loaded, and returns the last
 * result. A null `range` loads all hits in one pass. Throws if the reply limit is exceeded.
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
