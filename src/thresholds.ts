/**
 * The sizes and counts at which the core switches to another path, such as working in steps. They are not settings, and
 * the server never changes them. The simulator lowers them, so that a kilobyte takes the paths of a gigabyte
 * (test/simulation/server/thresholds.ts). Features and native-free-shm, which the layers keep apart from the core, each
 * have a table of the same kind.
 *
 * The build replaces each `THRESHOLDS.name` with its value, and refuses any other use (build/inline-thresholds.ts).
 *
 * Read a threshold where it is used, or in a constructor. A constant of a module keeps the value of this file, so it
 * may only be a capacity that also suffices for a lower threshold.
 */
export const THRESHOLDS = {
  // ---- reply buffers

  /** The initial size of a ReplyWriter's buffer, which is enough for the replies of most quanta. */
  replyBufferBytes: 256 * 1024,
  /** A larger reply buffer is replaced as soon as it is empty, so that one large reply does not pin its memory. */
  keptReplyBytes: 4 * 1024 * 1024,
  /** After `takeOver`, a ReplyWriter stays in the same buffer if at least this much is free. */
  worthKeepingReplyBytes: 64 * 1024,

  // ---- keys and values

  /**
   * Copies of more bytes are performed outside the latch where possible (rule "nothing fails under a latch"). It must
   * be at least MAX_SMALL_BYTES, because only a long block of an arena can be pinned.
   */
  latchedCopyBytes: 1 << 16,
  /** Values with more blocks are freed in steps, smaller ones at once. */
  blocksFreedAtOnce: 64,
  /** The budget of each step in which a write frees garbage. */
  freedPerWriteStep: 32,
  /** By how much the memory of the process may grow while garbage waits to be freed. */
  garbageLimitBytes: 16 * 2 ** 20,
  /** An arena's growth is checked in units of this size, because the check reads the words of all shards. */
  garbageCheckBytes: 64 * 1024,
  /** The maximum number of flushed tables that wait to be freed. Any additional table is freed synchronously. */
  droppedTables: 64,
  /** A flush frees this many buckets between two checks of the garbage limit. */
  droppedBucketsPerStep: 64,
  /** One step of a value's copy takes this many bytes of a string, so that it holds the latch only briefly. */
  copiedBytesPerStep: 32 * 1024,
  /** The same limit for the elements of a collection. */
  copiedElementsPerStep: 64,
  /** Shorter DUMP payloads are deserialized in one step. */
  longPayloadBytes: 64 * 1024,
  /** One step checksums or copies this many bytes of a long payload. */
  checkedPayloadBytesPerStep: 64 * 1024,
  /** One step deserializes this many bytes of a long payload, which costs more per byte. */
  readPayloadBytesPerStep: 8 * 1024,
  /** A part of a value ends after the element that takes it to this size. */
  minPartBytes: 64 * 1024,
  /** A long element is split into parts of this size, so that every part is a short record. */
  maxPartBytes: 256 * 1024,
  /** A list node is compressed only if its block shrinks by this much. Below 0, even short nodes are compressed. */
  minSavedNodeBytes: 16,
  /** A sorted set that loses at least this many elements may be rebuilt from the rest. Fewer are removed one by one. */
  minRemovedForCopy: 1024,
  /**
   * Defragmentation does not move a consumer with more pending entries, because every entry refers to the consumer and
   * all would have to be updated in one step.
   */
  maxPendingToMove: 64,
  /**
   * The maximum number of expired fields that one command deletes, to bound its latency. Any remaining expired fields
   * are invisible to the command, and maintenance deletes them later.
   */
  expiredFieldsPerCommand: 1024,

  // ---- compressed strings

  /** Shorter strings gain too little, because a block's size is a multiple of 16 bytes. */
  minCompressedBytes: 64,
  /**
   * Longer strings are compressed with Zstandard, without a dictionary and without a latch. From this size on, it makes
   * HTML pages smaller than the LZ77 codec does, and takes less time.
   */
  lz77StringBytes: 16 * 1024,
  /** A long string is compressed in chunks of this size, each of which takes about 0.1 ms to decompress. */
  compressedChunkBytes: 128 * 1024,
  /** The bytes of samples in a dictionary, at most DICTIONARY_BYTES. */
  dictionaryBytes: 56 * 1024,
  /** The number of values on which a new dictionary is tried. */
  dictionaryTrialValues: 32,

  // ---- records

  /** The maximum number of members that one record of SPOP removes. */
  membersPerRecord: 1024,
  /** The maximum number of stream ids in one record. */
  idsPerRecord: 1000,
  /** Shorter records fit into the space that the executor reserves for every write. */
  longRecordBytes: 512 * 1024,
  /**
   * Longer arguments are written to the replication stream directly from their own buffer if possible, without a staged
   * copy.
   */
  stagedArgumentBytes: 2 ** 20,
  /**
   * A value with a longer DUMP payload is journalled in parts. A shorter value gets a RESTORE, which Redis can read.
   */
  recordPayloadBytes: 64 * 2 ** 20,
  /**
   * An operation that changes more keys of a shard is treated as changing all of the shard's keys. This bounds memory
   * and the time under the latch.
   */
  namedKeys: 1024,
  /** The arrays of staged records are freed after an operation with more records. */
  keptRecords: 1024,

  // ---- journals and files

  /** The size of a journal's blocks, a power of two. */
  journalBlockBytes: 256 * 1024,
  /**
   * Journal batches up to this size are copied into one buffer with their header, which is cheaper than a vectored
   * write.
   */
  copiedBatchBytes: 16 * 1024,
  /** The maximum number of a journal's buffers per writev call. The system limit (IOV_MAX) is 1024. */
  buffersPerWrite: 512,
  /**
   * The largest commit that goes through the commit log. Writing more a second time takes longer than syncing the
   * shards' files.
   */
  loggedCommitBytes: 256 * 1024,
  /** The size of the commit log. A commit that does not fit syncs the shards' files instead. */
  commitLogBytes: 2 ** 20,
  /** The size of the flush log. A full one is written to the shards' files. */
  flushLogBytes: 512 * 1024,
  /**
   * The record bytes that a flush may put into the flush log, for each write that it saves and in total. Writing more a
   * second time takes longer than that write.
   */
  loggedBytesPerWrite: 2048,
  loggedFlushBytes: 64 * 1024,
  /** The flush log's file is created after this many flushes could have used it, which a quiet server seldom has. */
  flushesWithoutLog: 1024,
  /**
   * Without syncs, any batch of an AOF file may have to be dropped. The scan keeps one summary for this many batches,
   * so that its memory stays a small fraction of the file's size.
   */
  batchesPerRange: 256,
  /**
   * The distance between the scan's checkpoints, and so about the most durable bytes that count as possibly unsynced.
   */
  scanCheckpointBytes: 64 * 1024,
  /** A replay yields after this many records, so that its thread can serve clients. */
  replayedRecordsPerStep: 16,
  /** The survey of an RDB file yields after this many entries. */
  surveyedEntriesPerStep: 64,
  /** The work budget of one step of an RDB load. A plain string costs 1, and any other entry COST_OF_OTHERS. */
  loadCostPerStep: 512,
  /** One step of an RDB load adds this many buckets to a table that it presizes. */
  presizedBucketsPerStep: 2048,

  // ---- snapshots

  /** A snapshot writes this many elements between two clock readings, after each of which it may release its latch. */
  snapshotElementsPerClockRead: 16,
  /** How many buckets of the copy-on-write store are freed between two clock readings. */
  snapshotBucketsPerClockRead: 32,
  /**
   * The chunk size of RDB output. Checksumming and writing a chunk take about 0.1 ms, so other threads soon get the
   * core.
   */
  rdbChunkBytes: 64 * 1024,
  /** The chunk size of a snapshot that is written as RESTORE commands. */
  restoreChunkBytes: 64 * 1024,
  /**
   * The bytes between two incremental syncs, as in Redis. A single sync of a large file occupies the disk for seconds,
   * and writes to the AOF can block meanwhile.
   */
  rdbBytesPerSync: 4 * 1024 * 1024,
  /**
   * The data size from which copy-on-write memory is prefaulted. With less data, a snapshot finishes before clients
   * notice it.
   */
  prefaultedDataBytes: 64 * 1024 * 1024,
  /**
   * One helper thread is started per this much data. With less, its memory and its startup and JIT time do not pay off.
   */
  bytesPerSnapshotHelper: 128 * 1024 * 1024,
  /**
   * After this many attempts, a snapshot's thread requests latch priority. Workers with slow commands pass the priority
   * to each other, and the latch is then never available without it.
   */
  napsBeforePriority: 32,

  // ---- pipeline batches

  /** The maximum number of commands parsed ahead, and thus of a pipeline batch. */
  pipelineCommands: 128,
  /** A sorted batch stops as soon as it can once its replies and its deferred records exceed this size. */
  sortedOutputBytes: 1 << 20,
  /**
   * Beyond this many commands, parsing stops at a command that cannot join a pipeline batch. Such a command may park
   * the client, and the commands after it are then parsed again.
   */
  unbatchedCommands: 32,
  /**
   * With a memory limit, a sorted batch stays admitted until it has allocated this much. Only commands such as SETBIT
   * get there, which could otherwise exceed the limit many times over.
   */
  admittedBatchBytes: 4 << 20,
  /**
   * The maximum length of a shared or exclusive batch, which must end while other threads still spin for its latches.
   */
  latchedBatchCommands: 32,
  /** This many consecutive reads, or single-shard commands, are worth a latch acquisition of their own. */
  ownBatchCommands: 16,
  /**
   * With fewer shards, multi-key commands are not split. Splitting costs up to a tenth more CPU time, and with two
   * shards a batch would still hold each latch for long.
   */
  minSplitShards: 3,
  /** Limits the arguments of all multi-key commands of a batch, and thus the time for which it holds its latches. */
  savedArguments: 384,
  /** The initial capacity of the list of replies that acknowledge a change. */
  firstReplyOffsets: 1024,

  // ---- commands that wait or work in steps

  /** A step that is able to yield should do so after this much work, which takes a few tenths of a millisecond. */
  workPerStep: 2 ** 17,
  /** A waiting command requests priority for its latches after this number of failed attempts. */
  attemptsBeforePriority: 8,
  /** The maximum number of watches that EXEC removes while it holds its latches. */
  latchedWatches: 64,
  /** The maximum number of waiter queue entries removed per latch acquisition. */
  waitersPerStep: 8,
  /** A value that uses less memory is copied in one step, which takes a few milliseconds at most. */
  steppedCopyBytes: 256 * 1024,
  /** A copy that uses less memory is journalled by the handler as one record, which Redis can also read. */
  copyInPartsBytes: 2 ** 20,
  /**
   * No part of a copy is added while this many bytes are unwritten, because later writes of other clients wait for
   * them.
   */
  unwrittenPartBytes: 2 ** 20,
  /**
   * After this many restarts of a copy, the handler does the remaining work in one step, so that the command finishes.
   */
  copyRestarts: 3,
  /** Smaller values get no special handling: an extra copy is negligible compared with the process's base memory. */
  hugeValueBytes: 16 * 2 ** 20,
  /** Smaller copies of old values are cheap to recreate, so together they are limited to SMALL_COPIES_BYTES. */
  largeOldCopyBytes: 16 * 1024,
  /** This many steps of an old value's copy run immediately. A value that needs more is copied between commands. */
  oldCopyStepsAtOnce: 8,
  /** The number of old block versions that one step frees after a read view has ended. */
  collectedVersionsPerStep: 64,
  /** Background work on the keys of a shard handles this many per latch acquisition. It must be at least 2. */
  keysPerStep: 64,

  // ---- maintenance

  /** Entries removed, or buckets rehashed, per acquisition of the latch. */
  maintenanceSteps: 32,
  /** The number of blocks that eviction frees between two checks of the used memory. */
  evictedBlocksPerCheck: 64,
  /** The number of evictions after which the latch is released for other threads and the time limit is checked. */
  evictionsPerAcquisition: 8,
  /** The maximum number of blocks that defragmentation visits per latch acquisition, in some tens of microseconds. */
  defragBlocksPerStep: 128,
  /**
   * The same limit during a snapshot, when moving a block can take far longer: the move modifies a page of a table or
   * heap, and copy-on-write then copies the whole page.
   */
  defragCapturedBlocksPerStep: 16,
  /** A rough estimate of how much one step of defragmentation can add to the memory retained by snapshots. */
  defragStepBytes: 2 ** 20,

  // ---- connections

  /** The number of a connection's commands between two readings of the clock (rule "time per shard"). */
  commandsPerClockRead: 64,
  /**
   * A parked connection keeps reading until it holds this much input. Bytes that stay in the kernel can be lost when
   * the client resets the connection.
   */
  readAheadBytes: 64 * 1024,
  /**
   * An output of at least this size is sent immediately if it depends on nothing, because copying it would cost more
   * than an extra wake-up of the client.
   */
  longOutputBytes: 32 * 1024,
  /** Staged outputs are sent early once they exceed this total size, because more would not fit into the CPU caches. */
  stagedOutputBytes: 128 * 1024,
  /** The same for outputs that need writes to the AOF first. The reply buffer then stays small enough to be reused. */
  undrainedOutputBytes: 512 * 1024,
  /**
   * With this many writes of a socket in flight, further output is queued, because each write keeps several objects and
   * a whole reply buffer alive.
   */
  unfinishedWrites: 16,
  /**
   * The maximum size of one write to another server, which bounds the time spent on encryption. The timeout restarts
   * after each write.
   */
  linkWriteBytes: 256 * 1024,
  /** A synchronous call of the library throws SKEIN_MUST_WAIT if it cannot start within this time. */
  synchronousWaitMs: 5000,

  // ---- initial values. A test starts them just below 2^31 or 2^32 (rule "counters outlast 32 bits")

  /** The first byte position of a new journal, stream of changes or event log. */
  firstPosition: 0,
  /** The initial value of client ids and of the versions of hashes. */
  firstCount: 0,
  /** The initial count of the operations in an epoch, a multiple of 4. */
  firstEpochCount: 0,
};
