/**
 * The shared memory for the dashboard's statistics. Without an HTTP port nothing writes to it, so the operating system
 * allocates no physical pages for it.
 */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/** The time between two samples of the history. */
export const HISTORY_STEP_MS = 4000;
/** The size of each buffer: large enough for its contents, and for `sparseBytes` to exclude it from huge pages. */
const PART_BYTES = 128 * 1024;

export interface HttpMemory {
  /** See load-history.ts. */
  readonly history: SharedArrayBuffer;
  /** See dashboard-load.ts. */
  readonly dashboardLoad: SharedArrayBuffer;
}

/** Allocates the zeroed buffers. Call it once per server, so that all workers share the same statistics. */
export function createHttpMemory(): HttpMemory {
  return { history: sparseBytes(PART_BYTES), dashboardLoad: sparseBytes(PART_BYTES) };
}
