/**
 * A scalable cuckoo filter (Fan et al., 2014) with fingerprints of one byte; 0 marks an empty slot. The byte array of
 * the sketch is the concatenation of the sub-filters, each `expansion` times as large as the one before.
 *
 * The hash function and the order in which slots are searched, evicted and compacted are those that reproduce the bytes
 * of filters recorded from Redis.
 */
import type { Budget } from '../../../engine/api/budget.ts';
import { MurmurHash64 } from '../../../storage/types/hyper-log-log/murmur-hash.ts';
import { PAGE_BYTES, type Sketch, type SketchView } from '../sketch.ts';
import type { SketchCells } from '../sketch-draft.ts';
import type { SketchShape } from '../sketch-type.ts';

/** The fields of the sketch, in the order of Redis's format. `buckets` is the size of the first sub-filter. */
export const CUCKOO = {
  filters: 0,
  buckets: 1,
  items: 2,
  deletes: 3,
  bucketSize: 4,
  iterations: 5,
  expansion: 6,
} as const;
export type CuckooHeader = Record<keyof typeof CUCKOO, number>;

export const MAX = { capacity: 2 ** 30, bucketSize: 255, iterations: 65535, expansion: 32768, filters: 65535 };
/** A deletion compacts the filter once the deletions since the last compaction exceed this share of the items. */
const COMPACTED_SHARE = 0.1;
/** A compaction stops after this much work. The limit is a constant, so that a replay stops at the same slot. */
const MAX_COMPACTION_WORK = 2 ** 24;
const WORK_PER_BUCKET = 4;
/** A compaction skips empty pages at so little cost that it can reach the end of the largest filter. */
const WORK_PER_EMPTY_PAGE = 256;
const EMPTY_PAGE = Buffer.alloc(PAGE_BYTES);

const hasher = new MurmurHash64(0);

/** Returns the least power of two that is at least `n`, and 0 for 0. */
export function ceilPowerOfTwo(n: number): number {
  return n <= 1 ? n : 2 ** (32 - Math.clz32(n - 1));
}

/** Returns the fields of a filter by name, in the order of CUCKOO. */
export function headerOf(sketch: SketchView): CuckooHeader {
  return Object.fromEntries(Object.entries(CUCKOO).map(([name, field]) => [name, sketch.get(field)])) as CuckooHeader;
}

/** Validates a header from a file or a client. It does not limit the size of the filter. */
export function isValidHeader(header: CuckooHeader): boolean {
  const { filters, buckets, bucketSize, iterations, expansion } = header;
  const isUpTo = (value: number, max: number): boolean => value >= 1 && value <= max;
  return (
    Object.values(header).every(Number.isSafeInteger) &&
    isUpTo(filters, expansion === 0 ? 1 : MAX.filters) &&
    isUpTo(buckets, MAX.capacity) &&
    isUpTo(bucketSize, MAX.bucketSize) &&
    isUpTo(iterations, MAX.iterations) &&
    expansion <= MAX.expansion &&
    [buckets, expansion].every((n) => n === ceilPowerOfTwo(n))
  );
}

/** Returns the size in bytes of each sub-filter. */
export function filterSizes({ filters, buckets, bucketSize, expansion }: CuckooHeader): number[] {
  const sizes = [buckets * bucketSize];
  while (sizes.length < filters) sizes.push(sizes.at(-1)! * expansion);
  return sizes;
}

/** Returns the shape of a filter with this header and empty slots. */
export function cuckooShape(header: CuckooHeader): SketchShape {
  const fields = Object.keys(CUCKOO).map((name) => header[name as keyof CuckooHeader]);
  return { fields, bytes: filterSizes(header).reduce((sum, size) => sum + size) };
}

/**
 * Returns an upper bound on the work of inserting `items` items. A new sub-filter takes at least one bucket of them.
 */
export function maxInsertionWork({ filters, bucketSize, iterations, expansion }: CuckooHeader, items: number): number {
  const maxFilters = filters + (expansion === 0 ? 0 : Math.ceil(items / bucketSize));
  return items * (4 * maxFilters + 2 * iterations + 2) * (WORK_PER_BUCKET + bucketSize);
}

/** Returns the hash that selects the other bucket of a fingerprint. Applying it twice gives `hash` again. */
function alternate(hash: number, fingerprint: number): number {
  return hash ^ Math.imul(fingerprint, 0x5bd1e995);
}

/** Operations on one filter. `select` chooses the item on which `has`, `count`, `insert` and `remove` work. */
export class CuckooFilter<Cells extends SketchCells = Sketch> {
  readonly sketch: Cells;
  private readonly bucketSize: number;
  private readonly expansion: number;
  private readonly budget: Budget;
  // ---- the selected item
  private fingerprint = 0;
  private hash = 0;
  // ---- the current sub-filter: its offset in the byte array, and its number of buckets
  private start = 0;
  private buckets = 0;

  /** The methods add their work to `budget`, but never throw. */
  constructor(sketch: Cells, budget: Budget) {
    this.sketch = sketch;
    this.budget = budget;
    this.bucketSize = sketch.get(CUCKOO.bucketSize);
    this.expansion = sketch.get(CUCKOO.expansion);
  }

  select(buf: Buffer, start: number, end: number): void {
    hasher.hash(buf, start, end);
    // The 64-bit hash modulo 255 is the sum of its halves modulo 255.
    this.fingerprint = (((hasher.high >>> 0) + (hasher.low >>> 0)) % 255) + 1;
    this.hash = hasher.low;
  }

  // ---- sub-filters and buckets

  private openFirst(): void {
    this.start = 0;
    this.buckets = this.sketch.get(CUCKOO.buckets);
  }

  private openNext(): void {
    this.start += this.buckets * this.bucketSize;
    this.buckets *= this.expansion;
  }

  private openLast(): void {
    this.openFirst();
    if (this.expansion > 1) for (let i = this.sketch.get(CUCKOO.filters); i > 1; i--) this.buckets *= this.expansion;
    this.start = this.sketch.bytes - this.buckets * this.bucketSize;
  }

  /** Returns false if the current sub-filter is the first. */
  private openPrevious(): boolean {
    if (this.start === 0) return false;
    this.buckets /= this.expansion;
    this.start -= this.buckets * this.bucketSize;
    return true;
  }

  private bucketAt(hash: number): number {
    this.budget.work += WORK_PER_BUCKET + this.bucketSize;
    return this.start + (hash & (this.buckets - 1)) * this.bucketSize;
  }

  /** Returns the offset of the first slot that contains `value` in the bucket of `hash`, or -1. */
  private findInBucket(hash: number, value: number): number {
    const first = this.bucketAt(hash);
    for (let at = first; at < first + this.bucketSize; at++) if (this.sketch.byte(at) === value) return at;
    return -1;
  }

  /** Searches both buckets of the selected item in the current sub-filter. */
  private findInFilter(value: number): number {
    const at = this.findInBucket(this.hash, value);
    return at >= 0 ? at : this.findInBucket(alternate(this.hash, this.fingerprint), value);
  }

  /** Searches the buckets of the selected item in all sub-filters, the newest first. */
  private find(value: number): number {
    this.openLast();
    let at = this.findInFilter(value);
    while (at < 0 && this.openPrevious()) at = this.findInFilter(value);
    return at;
  }

  // ---- items

  has(): boolean {
    return this.find(this.fingerprint) >= 0;
  }

  /** Returns how often the item's fingerprint occurs in its buckets. */
  count(): number {
    let count = 0;
    this.openLast();
    do {
      for (const first of new Set([this.bucketAt(this.hash), this.bucketAt(alternate(this.hash, this.fingerprint))]))
        for (let at = first; at < first + this.bucketSize; at++) if (this.sketch.byte(at) === this.fingerprint) count++;
    } while (this.openPrevious());
    return count;
  }

  /** Adds the item. Returns false, with the filter unchanged, if it needs another sub-filter. */
  insert(): boolean {
    const at = this.find(0);
    if (at >= 0) this.sketch.setByte(at, this.fingerprint);
    else if (!this.insertByEviction()) return false;
    this.addTo(CUCKOO.items, 1);
    return true;
  }

  /** Makes room in the last sub-filter by moving fingerprints to their other buckets. Writes only if that succeeds. */
  private insertByEviction(): boolean {
    const { sketch } = this;
    const iterations = sketch.get(CUCKOO.iterations);
    const changes = new Map<number, number>();
    let { hash, fingerprint } = this;
    this.openLast();
    for (let step = 0; step < iterations; step++) {
      const at = this.bucketAt(hash) + (step % this.bucketSize);
      const evicted = changes.get(at) ?? sketch.byte(at);
      changes.set(at, fingerprint);
      fingerprint = evicted;
      hash = alternate(hash, fingerprint);
      const free = this.findInBucket(hash, 0);
      if (free < 0) continue;
      for (const [slot, value] of changes.set(free, fingerprint)) sketch.setByte(slot, value);
      return true;
    }
    return false;
  }

  /** Removes one occurrence of the item. Returns false if there is none. */
  remove(this: CuckooFilter): boolean {
    const { sketch } = this;
    const at = this.find(this.fingerprint);
    if (at < 0) return false;
    sketch.setByte(at, 0);
    this.addTo(CUCKOO.items, -1);
    this.addTo(CUCKOO.deletes, 1);
    const isSparse = sketch.get(CUCKOO.deletes) > sketch.get(CUCKOO.items) * COMPACTED_SHARE;
    if (isSparse && sketch.get(CUCKOO.filters) > 1) this.compact(false);
    return true;
  }

  /** Changes a counter. It saturates, because a loaded filter can have counters that do not match its slots. */
  private addTo(field: number, change: number): void {
    this.sketch.set(field, Math.min(Math.max(this.sketch.get(field) + change, 0), Number.MAX_SAFE_INTEGER));
  }

  // ---- growing and shrinking

  /** Returns the size that the filter has after `grow`, which is the current size if it is not scalable. */
  grownBytes(): number {
    this.openLast();
    return this.sketch.bytes + this.buckets * this.expansion * this.bucketSize;
  }

  grow(): void {
    this.sketch.resize(this.grownBytes());
    this.addTo(CUCKOO.filters, 1);
  }

  /**
   * Moves fingerprints into older sub-filters, and drops the empty sub-filters at the end. Unless `isThorough`, it
   * stops at the first sub-filter that it cannot empty. It allocates less than every write command has reserved.
   */
  compact(this: CuckooFilter, isThorough: boolean): void {
    const { sketch } = this;
    let bytes = sketch.bytes;
    const maxWork = this.budget.work + MAX_COMPACTION_WORK;
    for (this.openLast(); this.start > 0 && this.budget.work < maxWork; this.openPrevious()) {
      const isEmptied = this.moveToOlderFilters(maxWork);
      if (!isEmptied && !isThorough) break;
      if (!isEmptied || this.start + this.buckets * this.bucketSize < bytes) continue;
      bytes = this.start;
      this.addTo(CUCKOO.filters, -1);
    }
    if (bytes < sketch.bytes) sketch.resize(bytes);
    sketch.set(CUCKOO.deletes, 0);
  }

  /** Moves each fingerprint of the current sub-filter to the oldest one with room. Returns true if none is left. */
  private moveToOlderFilters(this: CuckooFilter, maxWork: number): boolean {
    const { sketch, start, buckets, bucketSize } = this;
    const end = start + buckets * bucketSize;
    let [at, isEmptied] = [start, true];
    for (; at < end && this.budget.work++ < maxWork; at++) {
      if (at % PAGE_BYTES === 0 && sketch.part(at, end).equals(EMPTY_PAGE)) {
        this.budget.work += WORK_PER_EMPTY_PAGE;
        at += PAGE_BYTES - 1;
      }
      this.fingerprint = sketch.byte(at);
      if (this.fingerprint === 0) continue;
      this.hash = Math.floor((at - start) / bucketSize);
      let free = -1;
      for (this.openFirst(); free < 0 && this.start < start; this.openNext()) free = this.findInFilter(0);
      isEmptied &&= free >= 0;
      if (free < 0) continue;
      sketch.setByte(free, this.fingerprint);
      sketch.setByte(at, 0);
    }
    [this.start, this.buckets] = [start, buckets];
    return isEmptied && at === end;
  }
}
