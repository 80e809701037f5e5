/**
 * State of snapshots and journal rewrites: numbers in shared memory. The acceptor and FLUSHALL write them, all threads
 * read them (INFO, LASTSAVE, the check before a write).
 */
export const SAVE = {
  /** The unix ms of the last successful snapshot, or of the server's start before the first one. */
  lastSaveMs: 0,
  /** 1 if the last snapshot failed. */
  failed: 1,
  /** The monotonic ms when the current snapshot began, or 0 if there is none. */
  begunMs: 2,
  /** The duration of the last snapshot, or -1 if there was none. */
  lastSeconds: 3,
  /** The counter `changes` at the last successful snapshot. */
  changesThen: 4,
  /** Number of successful snapshots. */
  saves: 5,
  /** Highest copy-on-write memory during the last snapshot. */
  lastKeptBytes: 6,
  /** These four mean for journal rewrites what `failed`, `begunMs`, `lastSeconds` and `saves` mean for snapshots. */
  rewriteFailed: 7,
  rewriteBegunMs: 8,
  rewriteLastSeconds: 9,
  rewrites: 10,
  /** 1 if a rewrite is scheduled to start after the current snapshot. */
  rewriteScheduled: 11,
  /** The total size of the journals' RDB base files. */
  baseBytes: 12,
  /**
   * 1 if the current snapshot or rewrite must be cancelled. Any thread may set it; it is cleared when the snapshot or
   * rewrite has ended.
   */
  stop: 13,
  /** The number of keys in the current snapshot. */
  keysTotal: 14,
  /** Current copy-on-write memory. */
  keptBytes: 15,
  /** The setting rdb-key-save-delay. */
  keyDelayMicros: 16,
  /** Keys of the last RDB file that was loaded: added, and skipped because they had expired. */
  loadedKeys: 17,
  expiredKeys: 18,
  /** 1 if the current snapshot must not wait for the readers of its pipe, but continue in `SavePipe.overflow`. */
  overflows: 19,
  /** The total size of the increments before the current ones. They exist until a rewrite has finished. */
  closedIncrementBytes: 20,
  /** The SAVER of the running save of the RDB file, from its snapshot point on. */
  saver: 21,
  /** 1 if FLUSHALL has ended that save. Set and cleared under all latches. */
  superseded: 22,
  /** A checksum of the path of the RDB file that the acceptor has locked (`isSnapshotClaimed`). */
  claimedPath: 23,
  /** 1 if FLUSHALL could not replace the RDB file, and the acceptor has not tried yet. */
  owedByFlush: 24,
  /** The first of MAX_WRITERS counters, one per writer thread, of the keys written so far in the current snapshot. */
  keysDone: 25,
} as const;
/** Who waits for a save: a client (SAVE, SHUTDOWN), or nobody. */
export const SAVER = { none: 0, client: 1, background: 2 } as const;
/** The maximum number of threads that write one snapshot. More threads would only wait for the disk. */
export const MAX_WRITERS = 4;
const SAVE_WORDS = SAVE.keysDone + MAX_WRITERS;

/** Returns the number of keys of the current snapshot that are written. */
export function writtenKeys(saves: Float64Array): number {
  return saves.subarray(SAVE.keysDone).reduce((sum, keys) => sum + keys);
}

/** Allocates the Float64 numbers of SAVE. `nowMs` (unix ms) counts as the time of the last save. */
export function createSaveState(nowMs: number): SharedArrayBuffer {
  const memory = new SharedArrayBuffer(SAVE_WORDS * 8);
  const words = new Float64Array(memory);
  words[SAVE.lastSaveMs] = nowMs;
  words[SAVE.lastSeconds] = -1;
  words[SAVE.rewriteLastSeconds] = -1;
  return memory;
}
