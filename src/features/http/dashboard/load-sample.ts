/**
 * A column of the charts, and how it follows from two moments. The server computes those of the last hour, and the page
 * the newer ones.
 */

/** The server's counts since its start, without what the dashboard itself has caused, and its present sizes. */
export interface Totals {
  readonly timeMs: number;
  readonly commands: number;
  readonly hits: number;
  readonly misses: number;
  readonly errors: number;
  readonly evicted: number;
  readonly expired: number;
  /** The bytes from and to clients. */
  readonly received: number;
  readonly sent: number;
  /** The bytes that maxmemory counts, and those that the process holds. */
  readonly memory: number;
  readonly resident: number;
  readonly clients: number;
  /**
   * Calls of all commands by the time that they took: the longest time of each step, and how many calls fell into it.
   */
  readonly latency: readonly (readonly [micros: number, calls: number])[];
}

export const MEASURES = [
  ...(['commands', 'median', 'p99', 'p999', 'memory', 'resident', 'hitRatio'] as const),
  ...(['received', 'sent', 'clients', 'errors', 'evicted', 'expired'] as const),
];
export type Measure = (typeof MEASURES)[number];

/** Counts are per second. A value is null if there is nothing to show, such as the latency while no command ran. */
export type Sample = { readonly timeMs: number } & { readonly [Name in Measure]: number | null };

/** Returns a sample with the values that `read` gives. `index` is the position in MEASURES. */
export function sampleOf(timeMs: number, read: (index: number) => number | null): Sample {
  return { timeMs, ...Object.fromEntries(MEASURES.map((name, index) => [name, read(index)])) } as Sample;
}

/** Returns a sample that makes a gap in the charts. */
export function emptySample(timeMs: number): Sample {
  return sampleOf(timeMs, () => null);
}

/** Returns at least 0.001, so that a rate can always be divided by it. */
export function secondsBetween(before: Totals, now: Totals): number {
  return Math.max(0.001, (now.timeMs - before.timeMs) / 1000);
}

/**
 * Returns the growth of a count, or 0 if it has fallen. CONFIG RESETSTAT does that, and so does a request of the
 * dashboard that ends between two readings.
 */
export function grownBy(before: number, now: number): number {
  return Math.max(0, now - before);
}

/** Returns the rates per second and the latencies in µs between two moments, with the time and the sizes of `now`. */
export function sampleBetween(before: Totals, now: Totals): Sample {
  const seconds = secondsBetween(before, now);
  const rate = (name: Exclude<keyof Totals, 'latency'>) => grownBy(before[name], now[name]) / seconds;
  const lookups = rate('hits') + rate('misses');
  const [median, p99, p999] = percentilesBetween(before, now, [0.5, 0.99, 0.999]);
  const { timeMs, memory, resident, clients } = now;
  return {
    timeMs,
    memory,
    resident,
    clients,
    median,
    p99,
    p999,
    commands: rate('commands'),
    received: rate('received'),
    sent: rate('sent'),
    errors: rate('errors'),
    evicted: rate('evicted'),
    expired: rate('expired'),
    hitRatio: lookups === 0 ? null : rate('hits') / lookups,
  };
}

/**
 * Returns, for each share, the time in µs that this share of the calls did not exceed. All are null if there was no
 * call.
 */
export function percentilesBetween(before: Totals, now: Totals, shares: readonly number[]): (number | null)[] {
  const earlier = new Map(before.latency);
  const steps = now.latency
    .map(([micros, calls]) => ({ micros, calls: grownBy(earlier.get(micros) ?? 0, calls) }))
    .sort((a, b) => a.micros - b.micros);
  const total = steps.reduce((sum, { calls }) => sum + calls, 0);
  if (total === 0) return shares.map(() => null);
  return shares.map((share) => {
    let seen = 0;
    const step = steps.find(({ calls }) => (seen += calls) >= share * total - 1e-6);
    return (step ?? steps[steps.length - 1]).micros;
  });
}
