/**
 * The time that each shard has spent executing commands, and the utilization of its latch, in shared memory.
 *
 *   words:         [ thread 0: busy µs of shard 0, 1, … | held µs of shard 0, 1, … | a free cache line ] [ thread 1 … ]
 *   utilizations:  [ shard 0, 1, … ]   written by the acceptor
 *
 * The times are extrapolated from the sampled commands (src/engine/dispatch/account/command-timing.ts), so they are
 * estimates, and untimed commands have no overhead. Each thread writes only its own section.
 */
const LINE_DOUBLES = 16;
/** The utilization of a latch is its average over at least this long. */
const UTILIZATION_MS = 1500;

export interface ShardLoadsMemory {
  words: SharedArrayBuffer;
  utilizations: SharedArrayBuffer;
  shards: number;
}

/**
 * Returns the number of doubles per thread, including padding that prevents false sharing. A full cache line of padding
 * is needed because the buffer may not be aligned to a cache line.
 */
function partDoubles(shards: number): number {
  return 2 * shards + LINE_DOUBLES;
}

/** Allocates the shared busy times for this many shards and writing threads. */
export function createShardLoads(shards: number, threads: number): ShardLoadsMemory {
  const words = new SharedArrayBuffer(partDoubles(shards) * threads * 8);
  return { words, utilizations: new SharedArrayBuffer(shards * 8), shards };
}

/** Adds up how long one thread holds each shard, and reads the sums of all threads. */
export class ShardLoads {
  private readonly all: Float64Array;
  private readonly own: Float64Array;
  private readonly utilizations: Float64Array;
  private readonly stride: number;
  private readonly shards: number;
  /** The recent results of `heldMicros`, oldest first. */
  private readonly samples: { nowMs: number; held: number[] }[] = [];

  /** `thread` selects the part that this object writes to. */
  constructor(memory: ShardLoadsMemory, thread: number) {
    this.stride = partDoubles(memory.shards);
    this.all = new Float64Array(memory.words);
    this.own = this.all.subarray(thread * this.stride, thread * this.stride + 2 * memory.shards);
    this.utilizations = new Float64Array(memory.utilizations);
    this.shards = memory.shards;
  }

  /** Records that a command held a shard for `micros`. */
  add(shard: number, micros: number): void {
    this.own[shard] += micros;
  }

  /** Records that this thread held a shard's latch exclusively for `micros`. */
  addHeld(shard: number, micros: number): void {
    this.own[this.shards + shard] += micros;
  }

  /** Returns the estimated time since the start for which commands have held a shard's latch exclusively. */
  heldMicros(shard: number): number {
    return this.busyMicros(this.shards + shard);
  }

  /** Returns the share of the recent time, from 0 to 1, for which commands have held a shard's latch exclusively. */
  utilization(shard: number): number {
    return this.utilizations[shard];
  }

  /** Updates the utilizations. Only one thread may call it, and `nowMs` is monotonic. */
  sample(nowMs: number): void {
    const { samples } = this;
    const held = Array.from({ length: this.shards }, (_, shard) => this.heldMicros(shard));
    samples.push({ nowMs, held });
    while (samples.length > 1 && nowMs - samples[1].nowMs >= UTILIZATION_MS) samples.shift();
    const micros = 1000 * (nowMs - samples[0].nowMs);
    if (micros <= 0) return;
    // A long command is added when it ends, and a sample counts for many calls, so the ratio can exceed 1.
    for (let shard = 0; shard < this.shards; shard++)
      this.utilizations[shard] = Math.min(1, (held[shard] - samples[0].held[shard]) / micros);
  }

  /** Returns the estimated busy time of a shard since the start. */
  busyMicros(shard: number): number {
    let sum = 0;
    for (let at = shard; at < this.all.length; at += this.stride) sum += this.all[at];
    return sum;
  }
}
