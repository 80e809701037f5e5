/**
 * How long the shards were busy with commands, in shared memory.
 *
 *   Float64:  [ thread 0: microseconds of shard 0, 1, … | a free cache line ] [ thread 1 … ] …
 *
 * It comes from the timed commands, of which each counts for the others that it represents
 * (src/engine/dispatch/command-timing.ts). So it is an estimate, and an untimed command costs nothing. Each thread
 * writes its own part only.
 */
const LINE_DOUBLES = 16;

export interface ShardLoadsMemory {
  words: SharedArrayBuffer;
  shards: number;
}

/** The buffer need not begin on a cache line, so a line lies between the parts of two threads. */
function partDoubles(shards: number): number {
  return shards + LINE_DOUBLES;
}

/** Allocates the shared busy times for this many shards and writing threads. */
export function createShardLoads(shards: number, threads: number): ShardLoadsMemory {
  return { words: new SharedArrayBuffer(partDoubles(shards) * threads * 8), shards };
}

/** Adds up how long one thread holds each shard, and reads the sums of all threads. */
export class ShardLoads {
  private readonly all: Float64Array;
  private readonly own: Float64Array;
  private readonly stride: number;

  /** `thread` selects the part that this object writes to. */
  constructor(memory: ShardLoadsMemory, thread: number) {
    this.stride = partDoubles(memory.shards);
    this.all = new Float64Array(memory.words);
    this.own = this.all.subarray(thread * this.stride, thread * this.stride + memory.shards);
  }

  /** Records that a command held the first `count` of `shards` for `micros`. */
  add(shards: Int32Array, count: number, micros: number): void {
    for (let i = 0; i < count; i++) this.own[shards[i]] += micros;
  }

  /** Returns the estimated busy time of a shard since the start. */
  busyMicros(shard: number): number {
    let sum = 0;
    for (let at = shard; at < this.all.length; at += this.stride) sum += this.all[at];
    return sum;
  }
}
