/**
 * A model of workers that share shards. Each repeats: work without a latch, wait for the latch of a random key's shard, hold it.
 * It knows nothing of memory bandwidth, sockets, or the lock of the replication stream.
 */

/** The times of one command, in ns. */
export interface CommandTimes {
  readonly freeNs: number;
  readonly heldNs: number;
  /** What the hold takes longer if another worker has had the shard last, because its cache lines must move. */
  readonly transferNs: number;
}

const COMMANDS = 400_000;

/** Returns the shard of each of many commands. `skew` is the exponent of Zipf's law: 0 for uniform keys. */
export function shardSequence(shards: number, keys: number, skew: number): Uint8Array {
  const weights = new Float64Array(shards);
  for (let rank = 1; rank <= keys; rank++) weights[Math.floor(Math.random() * shards)] += rank ** -skew;
  const total = weights.reduce((sum, weight) => sum + weight);
  return Uint8Array.from({ length: COMMANDS }, () => {
    let shard = 0;
    for (let left = Math.random() * total; shard < shards - 1 && left >= weights[shard]; shard++)
      left -= weights[shard];
    return shard;
  });
}

/** Returns the commands per second of `workers` together. Waiting workers get a latch in the order of their arrival. */
export function simulate(workers: number, sequence: Uint8Array, times: CommandTimes): number {
  const arrivalNs = new Float64Array(workers);
  const freeAtNs = new Float64Array(256);
  const lastHolder = new Int32Array(256);
  for (const shard of sequence) {
    let worker = 0;
    for (let other = 1; other < workers; other++) if (arrivalNs[other] < arrivalNs[worker]) worker = other;
    const heldNs = times.heldNs + (lastHolder[shard] === worker ? 0 : times.transferNs);
    freeAtNs[shard] = Math.max(arrivalNs[worker], freeAtNs[shard]) + heldNs;
    lastHolder[shard] = worker;
    // With equal times the workers would fall into a step in which they never meet.
    arrivalNs[worker] = freeAtNs[shard] + times.freeNs * 2 * Math.random();
  }
  return (sequence.length * 1e9) / Math.max(...arrivalNs);
}

/** Returns the `transferNs`, in steps of 25, with which two workers reach at most `factor` × the rate of one. */
export function fittedTransferNs(
  times: Omit<CommandTimes, 'transferNs'>,
  sequence: Uint8Array,
  factor: number,
): number {
  const measured = (factor * 1e9) / (times.freeNs + times.heldNs);
  let transferNs = 0;
  while (simulate(2, sequence, { ...times, transferNs }) > measured) transferNs += 25;
  return transferNs;
}
