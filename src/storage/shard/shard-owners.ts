/**
 * The table of which worker owns each shard, and how many workers are in service. Only the acceptor writes it.
 *
 * An owner runs the maintenance of its shards and executes the runs that rings carry to it. The data is protected by
 * the latch rather than by ownership, so a thread that still sees the previous owner does no harm, and changing the
 * owner copies no data.
 *
 * Invariant 1: every owner is in service. Workers 0 to `inService` - 1 are in service; a running worker with a higher
 *              number is retiring.
 */

const IN_SERVICE = 0;
const MOVES = 1;
/** The index of the first per-worker word. Each word is 1 while that worker's thread is running. */
const RUNNING = 16;
const FIRST_OWNER = RUNNING + 64;

/** Creates the table of owners. Initially the shards are assigned to the workers round-robin. */
export function createShardOwners(shards: number, workers: number): SharedArrayBuffer {
  const memory = new SharedArrayBuffer((FIRST_OWNER + shards) * 4);
  const words = new Int32Array(memory);
  words[IN_SERVICE] = workers;
  words.fill(1, RUNNING, RUNNING + workers);
  for (let shard = 0; shard < shards; shard++) words[FIRST_OWNER + shard] = shard % workers;
  return memory;
}

/**
 * Rebalances the shards over a new number of workers, and returns the new owner of each shard. The workers' shard
 * counts then differ by at most one. A shard keeps its owner where possible, because connections and cluster clients
 * follow it to a new owner.
 */
export function spreadShards(owners: readonly number[], workers: number): number[] {
  const counts = Array.from({ length: workers }, (_, worker) => owners.filter((owner) => owner === worker).length);
  return owners.map((from) => {
    const to = counts.indexOf(Math.min(...counts));
    if (from < workers) {
      if (counts[from] <= counts[to] + 1) return from;
      counts[from]--;
    }
    counts[to]++;
    return to;
  });
}

/** One thread's view of the table from `createShardOwners`. It needs no latch. */
export class ShardOwners {
  /** The worker that owns each shard. Do not write to it. */
  readonly ofShard: Int32Array;
  private readonly words: Int32Array;

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, FIRST_OWNER);
    this.ofShard = new Int32Array(memory, FIRST_OWNER * 4);
  }

  /** The number of workers that own shards and get new connections. */
  get inService(): number {
    return Atomics.load(this.words, IN_SERVICE);
  }

  /** How often a shard has changed its owner. */
  get moves(): number {
    return this.words[MOVES];
  }

  isRunning(worker: number): boolean {
    return worker >= 0 && this.words[RUNNING + worker] === 1;
  }

  /** Returns the numbers of all running workers: first those in service, then those that are retiring. */
  running(): number[] {
    const workers = [];
    for (let worker = 0; worker < FIRST_OWNER - RUNNING; worker++) if (this.isRunning(worker)) workers.push(worker);
    return workers;
  }

  setRunning(worker: number, runs: boolean): void {
    Atomics.store(this.words, RUNNING + worker, Number(runs));
  }

  /** Sets the owner of each shard and the number of workers in service. */
  change(owners: ArrayLike<number>, inService = this.inService): void {
    const { words, ofShard } = this;
    // Raising the count first and lowering it last preserves Invariant 1 for concurrent readers.
    Atomics.store(words, IN_SERVICE, Math.max(inService, this.inService));
    for (let shard = 0; shard < ofShard.length; shard++)
      if (Atomics.exchange(ofShard, shard, owners[shard]) !== owners[shard]) words[MOVES]++;
    Atomics.store(words, IN_SERVICE, inService);
  }
}
