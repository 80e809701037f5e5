/** The thresholds of the features, which the core must not name. See src/thresholds.ts for the rules. */
export const FEATURE_THRESHOLDS = {
  // ---- MIGRATE and slot migration

  /** One step serializes about this many bytes of a key that is migrated, so that it holds the latch only briefly. */
  dumpStepBytes: 16 * 1024,
  /** That size is checked after this many elements. */
  dumpElementsPerCheck: 16,
  /** The number of migrated keys that are unlocked per latch acquisition. */
  keyLocksPerStep: 1024,
  /** MIGRATE sends its keys in batches of about this size, which bounds their serialized copies. */
  migrateBatchBytes: 1 << 20,
  /** The maximum number of keys in such a batch. */
  migrateBatchKeys: 256,
  /** The size of the pipe through which the snapshot of migrating slots reaches the acceptor. */
  slotSnapshotPipeBytes: 4 * 2 ** 20,
  /** A slot migration reads this many bytes of the replication stream at a time, so that the event loop can run. */
  slotChangesTurnBytes: 512 * 1024,
  /**
   * The payload size of one DATA step. It stays below the minimum values of proto-max-bulk-len and
   * client-query-buffer-limit, even when two chunks wait in the target's query buffer.
   */
  slotDataBytes: 256 * 1024,
  /** The search for import markers reads this many slots each time it takes all latches. */
  markedSlotsPerStep: 256,

  // ---- replication

  /** The size of the pipe through which a diskless snapshot reaches the replicas' connections. */
  fullSyncPipeBytes: 4 * 2 ** 20,
  /** A master sends its snapshot and its stream in chunks of this size. */
  feedChunkBytes: 256 * 1024,
  /** After this many chunks, the feed yields to the event loop so that other clients are served. */
  feedChunksPerTurn: 16,
  /**
   * When more input from the master is waiting to be processed, the socket is paused and further data stays in the
   * kernel's buffer.
   */
  waitingMasterBytes: 2 ** 20,
  /**
   * The maximum length of a batch of the master's commands. It is larger than a client's batch under exclusive latches,
   * because the stream has the writes of all workers.
   */
  masterBatchCommands: 64,
  /** After this many consecutive commands that were batched, the next ones probably are batchable as well. */
  parallelStreak: 256,
  /** Less input is applied before another worker has woken up. One worker takes part for each such amount. */
  parallelBytesPerWorker: 16 * 1024,
  /** The budget of each step in which a full sync frees the old data. */
  syncFreedPerStep: 256,

  // ---- Raft

  /** Log entries are sent and applied in batches of about this size. */
  raftBatchBytes: 1 << 20,
  /** The flow-control window: a follower may have this many full-sized messages unacknowledged. */
  raftWindowMessages: 8,
  /** The maximum number of echoed timestamps whose commit index a follower has not applied yet. */
  raftWaitingStamps: 64,
  /**
   * The followers can commit without the leader's disk. This limit bounds the memory for log entries that the leader
   * has not persisted yet. It must exceed CACHED_BATCHES, because cached log entries count too.
   */
  raftUnstoredBatches: 64,
  /** One write of the log has up to this many batches, unless disk space is low. */
  raftBatchesPerWrite: 16,
  /** A member that starts reads its log in pieces of about this size. */
  raftRestoreBytes: 1 << 20,
  /** The maximum number of buffers in one writev call (IOV_MAX). */
  raftBuffersPerWrite: 1024,
  /** The maximum size of a log segment. The log is freed in whole segments. */
  raftSegmentBytes: 16 * 2 ** 20,
  /** While disk space is low, segments are small, so that a snapshot frees nearly all of the log. */
  raftSmallSegmentBytes: 2 ** 18,
  /** A longer write of the log goes to the thread pool, because it would delay heartbeats. */
  raftShortWriteBytes: 2 ** 20,
  /** Long work on a log entry is split into slices of this size, between which heartbeats are sent. */
  raftSliceBytes: 2 ** 20,
  /** Snapshots and long messages are sent in fragments of this size, which must not exceed MAX_FRAME_BYTES. */
  raftFragmentBytes: 256 * 1024,
  /** The Raft thread yields to the event loop after sending this many fragments. */
  raftBurstFragments: 8,
  /**
   * The maximum number of a snapshot's unacknowledged chunks. This bounds the receiver's memory, and the network queues
   * that heartbeats share.
   */
  raftSnapshotWindow: 16,
  /**
   * The receiver of a snapshot syncs periodically, because one sync of the whole file would delay those of the logs.
   */
  raftSnapshotChunksPerSync: 64,
  /** A forwarded client's next command waits while this many request bytes or more are outstanding. */
  relayWindowBytes: 1 << 20,
  /** The queue of forwarded requests is compacted only after this many have left it, to amortize the copy. */
  relayUnusedEntries: 1024,
  /**
   * Reading from a tunnel to the leader pauses while the client has more unsent output. So a slow replica lags in the
   * leader's backlog, where the leader's limits apply.
   */
  tunnelPauseBytes: 256 * 1024,
  /** A tunnel with more unsent bytes drops its client's requests, so that they cannot accumulate. */
  tunnelUnsentBytes: 64 * 1024,
  /** The maximum number of runs of replies that one link keeps for requests without records. */
  receiptRuns: 1024,

  // ---- JSON, search and vectors

  /** A longer JSON text is validated in steps of this size, so that other clients are served meanwhile. */
  jsonCheckBytesPerStep: 32 * 1024,
  /** A longer value raises the work limit of the command that reads it, and is announced before it is copied. */
  longIndexedValueBytes: 16 * 1024,
  /** In `eachHit`, a step ends once it has loaded this many bytes. */
  loadedHitBytesPerStep: 2 ** 20,
  /** A query yields after it has sorted this many hits. */
  sortedHitsPerStep: 1024,
  /**
   * A table of vectors gets its graph when a row with at least this number is written, and a search uses the graph once
   * this many rows are linked. It must be a multiple of GROUP_ROWS.
   */
  minGraphRows: 1024,
  /** The initial serial number of a shard's index partitions (rule "counters outlast 32 bits"). */
  firstIndexSerial: 0,
};
