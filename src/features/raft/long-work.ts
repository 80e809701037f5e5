/**
 * Copying, reading or checksumming a gigabyte-sized log entry takes longer than an election timeout. Such work is split
 * into slices. Between them, the Raft thread resends its last heartbeats (as a leader) or responses (as a follower), so
 * that the other members know it is alive.
 */
const SLICE_BYTES = 2 ** 20;

/**
 * The callback that runs between two slices, or undefined if no heartbeats are due, as in a tool or during startup. The
 * callback is called in the middle of a region's turn, so it must not modify a region.
 */
export type OnSlice = (() => void) | undefined;

/** Synchronously calls `work` for each slice of the range [0, bytes), and calls `onSlice` between slices. */
export function inSlices(bytes: number, onSlice: OnSlice, work: (start: number, end: number) => void): void {
  for (let start = 0; start < bytes; start += SLICE_BYTES) {
    if (start > 0) onSlice?.();
    work(start, Math.min(start + SLICE_BYTES, bytes));
  }
}

/** For work with steps of its own: calls `onSlice` if the step [start, end) has left a slice. */
export function afterProgress(start: number, end: number, onSlice: OnSlice): void {
  if (Math.floor(start / SLICE_BYTES) !== Math.floor(end / SLICE_BYTES)) onSlice?.();
}
