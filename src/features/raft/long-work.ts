/**
 * To copy, read or sum a log entry of a gigabyte takes longer than an election timeout. Such work goes in slices, and
 * between them the Raft thread shows the other members that it is alive.
 */
const SLICE_BYTES = 2 ** 20;

let showLife = (): void => {};

/**
 * Sets what the calling thread runs between two slices. `run` is called in the middle of a turn, so it must not change
 * a region.
 */
export function betweenSlices(run: () => void): void {
  showLife = run;
}

/**
 * Calls `work` for each slice of the range [0, bytes), and the function given to `betweenSlices` between them. It is
 * synchronous.
 */
export function inSlices(bytes: number, work: (start: number, end: number) => void): void {
  for (let start = 0; start < bytes; start += SLICE_BYTES) {
    if (start > 0) showLife();
    work(start, Math.min(start + SLICE_BYTES, bytes));
  }
}
