/**
 * Which worker owns each shard, and how many workers there are. Only the acceptor writes this table.
 *
 * An owner maintains its shards and gets the commands that are forwarded to them. The latch protects the data, so a
 * thread that still sees the previous owner does no harm, and a move copies nothing.
 *
 * Invariant 1: every owner is in service. Workers 0 to `inService` - 1 are in service; a running worker with a higher
 *              number retires.
 */

const IN_SERVICE = 0;
const MOVES = 1;
/** One word per worker: 1 while its thread runs. */
const RUNNING = 16;
const FIRST_OWNER = RUNNING + 64;

/** Creates the table of owners. At the start the shards go to the workers in turn. */
export function createShardOwners(shards: number, workers: number): SharedArrayBuffer {
  const memory = new SharedArrayBuffer((FIRST_OWNER + shards) * 4);
  const words = new Int32Array(memory);
  words[IN_SERVICE] = workers;
  words.fill(1, RUNNING, RUNNING + workers);
  for (let shard = 0; shard < shards; shard++) words[FIRST_OWNER + shard] = shard % workers;
  return memory;
}

/**
 * Returns the owner of each shard for a new number of workers. All then have as many shards, or one more. A shard stays
 * if it can, because connections and cluster clients follow it.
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

  /** Returns the workers in service, then those that retire. */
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
    // This order keeps invariant 1 for threads that read meanwhile.
    Atomics.store(words, IN_SERVICE, Math.max(inService, this.inService));
    for (let shard = 0; shard < ofShard.length; shard++)
      if (Atomics.exchange(ofShard, shard, owners[shard]) !== owners[shard]) words[MOVES]++;
    Atomics.store(words, IN_SERVICE, inService);
  }
}
