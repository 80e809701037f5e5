/** Interleaves measurements, so that a change in the machine's speed affects all contenders equally. */

/** Returns the middle value, the mean of the middle two, or NaN without values. The array stays as it is. */
export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2;
}

/** Returns the median of each statistic over the rounds. */
export function mediansOf<F extends Readonly<Record<string, number>>>(rounds: readonly F[]): F {
  const names = Object.keys(rounds[0]);
  return Object.fromEntries(names.map((name) => [name, median(rounds.map((stats) => stats[name]))])) as F;
}

/**
 * Measures each contender once per round, rotating which contender goes first. Returns the results indexed by
 * contender, then by round.
 */
export async function runInterleaved<C, R>(
  all: readonly C[],
  rounds: number,
  once: (contender: C, round: number) => Promise<R>,
): Promise<R[][]> {
  const found = all.map((): R[] => []);
  for (let round = 0; round < rounds; round++)
    for (let turn = 0; turn < all.length; turn++) {
      const at = (round + turn) % all.length;
      found[at].push(await once(all[at], round));
    }
  return found;
}
