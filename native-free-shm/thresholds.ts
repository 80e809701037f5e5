/** The thresholds of this directory, which imports nothing from the server. See src/thresholds.ts for the rules. */
export const SHM_THRESHOLDS = {
  /** A hash table grows above this many entries per bucket. `HashTable.growthBytes` relies on at least 4. */
  entriesPerBucket: 9,
  /** The number of a pool's first segment with data. From 32 on, handles are negative. */
  firstSegment: 1,
  /** Smaller buffers are allocated without a check. From this size on, the check is cheap compared with filling one. */
  checkedBufferBytes: 8 * 2 ** 20,
};
