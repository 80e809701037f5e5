/**
 * Copying, reading or checksumming a gigabyte-sized log entry takes longer than an election timeout. Such work is split
 * into slices. Between them, the Raft thread resends its last heartbeats (as a leader) or responses (as a follower), so
 * that the other members know it is alive.
 */
import { FEATURE_THRESHOLDS } from '../thresholds.ts';

/**
 * The callback that runs between two slices, or undefined if no heartbeats are due, as in a tool or during startup. The
 * callback is called in the middle of a region's turn, so it must not modify a region.
 */
export type OnSlice = (() => void) | undefined;

/** Synchronously calls `work` for each slice of the range [0, bytes), and calls `onSlice` between slices. */
export function inSlices(bytes: number, onSlice: OnSlice, work: (start: number, end: number) => void): void {
  for (let start = 0; start < bytes; start += FEATURE_THRESHOLDS.raftSliceBytes) {
    if (start > 0) onSlice?.();
    work(start, Math.min(start + FEATURE_THRESHOLDS.raftSliceBytes, bytes));
  }
}

/** For work with steps of its own: calls `onSlice` if the step [start, end) has left a slice. */
export function afterProgress(start: number, end: number, onSlice: OnSlice): void {
  const sliceBytes = FEATURE_THRESHOLDS.raftSliceBytes;
  if (Math.floor(start / sliceBytes) !== Math.floor(end / sliceBytes)) onSlice?.();
}
