/**
 * Computes one chart sample from two readings of the server's counters. The server computes the samples of the last
 * hour, and the page computes newer samples.
 */

/** The server's cumulative counters, excluding the dashboard's own load, and its current gauges (memory, clients). */
export interface Totals {
  readonly timeMs: number;
  readonly commands: number;
  readonly hits: number;
  readonly misses: number;
  readonly errors: number;
  readonly evicted: number;
  readonly expired: number;
  /** The bytes received from and sent to clients. */
  readonly received: number;
  readonly sent: number;
  /** The memory that counts towards maxmemory, and the resident set size of the process, in bytes. */
  readonly memory: number;
  readonly resident: number;
  readonly clients: number;
  /**
   * The latency histogram of all commands: the upper bound of each bucket in µs, and the number of calls in that
   * bucket.
   */
  readonly latency: readonly (readonly [micros: number, calls: number])[];
}

export const MEASURES = [
  ...(['commands', 'median', 'p99', 'p999', 'memory', 'resident', 'hitRatio'] as const),
  ...(['received', 'sent', 'clients', 'errors', 'evicted', 'expired'] as const),
];
export type Measure = (typeof MEASURES)[number];

/**
 * Counters are converted to rates per second. A value is null if it is undefined, such as the latency while no command
 * ran.
 */
export type Sample = { readonly timeMs: number } & { readonly [Name in Measure]: number | null };

/** Returns a sample with the values that `read` gives. `index` is the position in MEASURES. */
export function sampleOf(timeMs: number, read: (index: number) => number | null): Sample {
  return { timeMs, ...Object.fromEntries(MEASURES.map((name, index) => [name, read(index)])) } as Sample;
}

/** Returns a sample whose values are all null, which the charts draw as a gap. */
export function emptySample(timeMs: number): Sample {
  return sampleOf(timeMs, () => null);
}

/** Returns the elapsed seconds, but at least 0.001, so that the result is always a valid divisor. */
export function secondsBetween(before: Totals, now: Totals): number {
  return Math.max(0.001, (now.timeMs - before.timeMs) / 1000);
}

/**
 * Returns the increase of a counter, or 0 if it has decreased. A counter can decrease after CONFIG RESETSTAT, and when
 * a dashboard request completes between two readings and its load is subtracted.
 */
export function grownBy(before: number, now: number): number {
  return Math.max(0, now - before);
}

/**
 * Returns the rates per second and the latencies in µs between two readings. The timestamp and the gauges are those of
 * `now`.
 */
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
 * Returns the latency percentile in µs for each fraction in `shares` (such as 0.99), over the calls between two
 * readings. All results are null if there were no calls.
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
