/**
 * The shared memory of the dashboard's figures. Nothing writes to it without an HTTP port, so the system then gives it
 * no pages.
 */
import { sparseBytes } from '../../../native-free-shm/shared-bytes.ts';

/** The time between two samples of the history. */
export const HISTORY_STEP_MS = 4000;
/** Each part has this size, which is enough for its numbers and lets `sparseBytes` keep it out of huge pages. */
const PART_BYTES = 128 * 1024;

export interface HttpMemory {
  /** See load-history.ts. */
  readonly history: SharedArrayBuffer;
  /** See dashboard-load.ts. */
  readonly dashboardLoad: SharedArrayBuffer;
}

/** Returns new, zeroed memory. Call it once per server, so that all workers share the same figures. */
export function createHttpMemory(): HttpMemory {
  return { history: sparseBytes(PART_BYTES), dashboardLoad: sparseBytes(PART_BYTES) };
}
