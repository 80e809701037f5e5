/** The state of the graph cache in shared memory. The acceptor writes it; HNSW builders and INFO read it. */

declare module '../../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    /** Indexed by CACHE_STATE. */
    vectors?: Float64Array;
  }
}

export const CACHE_STATE = {
  /** The number of saved graphs, and the sum of their file sizes. */
  files: 0,
  fileBytes: 1,
  /** The number of vectors whose links were restored since the start. */
  restoredVectors: 2,
  /** The number of changes to graphs that no file contains, at the last check. */
  unsavedChanges: 3,
  /** 1 if the last attempt to save a graph failed. */
  hasFailed: 4,
} as const;

/** Returns the zeroed state, in memory that all threads share. */
export function createCacheState(): Float64Array {
  return new Float64Array(new SharedArrayBuffer(8 * Object.keys(CACHE_STATE).length));
}
