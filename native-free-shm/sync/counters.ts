/*
 * Counters: each thread has its own, any thread reads the sum. Counting is a plain `row[INDEX]++`, not atomic.
 *
 * Layout (Float64Array, one row per thread and per kind, each row rounded up to 128 bytes):
 *
 *   row t            0 ≤ t < threads   the counts of thread t         written by thread t only
 *   row threads + t                    its baseline, see reset()      written by any thread
 *
 * Invariant 1: a count has one writer. A reader sees a recent value: an aligned 8-byte access is one instruction on the
 *              64-bit machines that Node runs on, so it is never torn (the language alone would not guarantee it).
 * Invariant 2: rows never share a cache line.
 * Invariant 3: a reset changes the baseline, never the count, so it cannot lose an increment.
 */

const LINE_DOUBLES = 16;

/** What other threads need to attach; can be sent with postMessage. */
export type CountersMemory = SharedArrayBuffer;

/** Named counters in shared memory. Each thread counts in its own row, and any thread reads the sums. */
export class Counters<Name extends string = string> {
  readonly names: readonly Name[];
  readonly threads: number;
  private readonly rows: Float64Array;
  private readonly rowDoubles: number;
  private readonly indexes: ReadonlyMap<string, number>;

  /** Returns the bytes of memory that `threads` threads need for the counters `names`. */
  static bytes(names: readonly string[], threads: number): number {
    return rowDoubles(names.length) * 8 * threads * 2;
  }

  static createMemory(names: readonly string[], threads: number): CountersMemory {
    return new SharedArrayBuffer(Counters.bytes(names, threads));
  }

  /** `memory` has at least Counters.bytes(names, threads) zero bytes; `names` are equal in all threads. */
  constructor(memory: CountersMemory, names: readonly Name[], threads: number) {
    const bytes = Counters.bytes(names, threads);
    if (memory.byteLength < bytes)
      throw new RangeError(`${bytes} bytes of counters do not fit into ${memory.byteLength}`);
    this.names = names;
    this.threads = threads;
    this.rowDoubles = rowDoubles(names.length);
    this.rows = new Float64Array(memory, 0, bytes / 8);
    this.indexes = new Map(names.map((name, index) => [name, index]));
    if (this.indexes.size !== names.length) throw new Error('two counters have the same name');
  }

  /** Returns the row of `thread`, which only that thread may write: `row[counters.index('x')]++`. */
  own(thread: number): Float64Array {
    if (!(thread >= 0 && thread < this.threads)) throw new RangeError(`no row of counters for thread ${thread}`);
    const start = thread * this.rowDoubles;
    return this.rows.subarray(start, start + this.names.length);
  }

  /** Returns the index of `name` in a row. */
  index(name: Name): number {
    const index = this.indexes.get(name);
    if (index === undefined) throw new Error(`no counter ${name}`);
    return index;
  }

  /** Returns the sum over all threads since the last reset. */
  sum(name: Name): number {
    const index = this.index(name);
    let sum = 0;
    for (let thread = 0; thread < this.threads; thread++) sum += this.sinceReset(thread, index);
    return sum;
  }

  /** Returns the count of each thread since the last reset. */
  perThread(name: Name): number[] {
    const index = this.index(name);
    return Array.from({ length: this.threads }, (_, thread) => this.sinceReset(thread, index));
  }

  /** Restarts `name` at 0 for every reader. Any thread may call it. */
  reset(name: Name): void {
    const index = this.index(name);
    for (let thread = 0; thread < this.threads; thread++) {
      this.rows[(this.threads + thread) * this.rowDoubles + index] = this.rows[thread * this.rowDoubles + index];
    }
  }

  private sinceReset(thread: number, index: number): number {
    return this.rows[thread * this.rowDoubles + index] - this.rows[(this.threads + thread) * this.rowDoubles + index];
  }
}

function rowDoubles(names: number): number {
  return Math.max(1, Math.ceil(names / LINE_DOUBLES)) * LINE_DOUBLES;
}
