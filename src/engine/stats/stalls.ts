/** The causes of stalls and their counters. src/server/worker/stall-meter.ts measures the stalls. */

/** A worker is *stalled* if its event loop is this late, or a command waits this long for a latch or a snapshot. */
export const STALL_MS = 100;

/** INFO and the metrics show these names; docs/guide/diagnosis.md explains them. */
export const STALL_CAUSES = [
  'command',
  'disk',
  'gc',
  'snapshot',
  'cpu_quota',
  'cpu_contention',
  'suspended',
  'other',
] as const;
export type StallCause = (typeof STALL_CAUSES)[number];

/** For each cause, the number of stalls and their total duration. */
export const STALL_COUNTERS = STALL_CAUSES.flatMap((cause) => [`stalls_${cause}`, `stallMs_${cause}`] as const);
