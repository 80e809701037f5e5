/**
 * The shared memory of all journals: control words, and for each shard a chain of blocks with the record bytes that
 * are not in the shard's file yet.
 *
 *   control   global words 4 KiB │ area of shard 0 │ area of shard 1 │ …
 *   area      SHARD_BYTE: cache lines of 64 bytes, each written by one role │ block table
 *   chain     blocks from the same page pool as the shard's data
 *
 * A *position* counts the record bytes of a shard since the data set was created; it needs up to 53 bits. The byte at
 * position p is in block table[floor(p / blockBytes) mod blocks], at offset p mod blockBytes, so every thread can
 * locate every byte.
 *
 *                     floor                     filed              written       head      end
 *   blocks  ───────────┬─────────────────────────┬──────────────────┬─────────────┬──────────┬──────────
 *           reusable   │ in the file, not reused │ in the flush log │ published   │ staged   │ free
 *
 * Invariant 1: synced ≤ durable ≤ filed ≤ written ≤ head. Records between synced and durable are on stable storage only
 *              in the commit log. All five positions only increase while the journal is open.
 * Invariant 2: all five positions are operation boundaries, so no reader sees an incomplete record or operation.
 * Invariant 3: the blocks of [filed, head) are neither reused nor changed.
 * Invariant 4: the words of the appender and of the chain are used only under the shard's latch, except headLow,
 *              firstRecord and hasTransaction.
 * Invariant 5: head − written is less than 2^32, so the low 32 bits of the head (headLow) are enough for readers.
 */

import {
  type ChainWords,
  createChainPool,
  initChain,
  resetChain,
} from '../../../native-free-shm/memory/block-chain.ts';
import type { PoolMemory } from '../../../native-free-shm/memory/page-pool.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { createChangeTables } from './change-table.ts';

const GLOBAL_BYTES = 4096;
const DATA_OFFSET = 1024;

/** Int32 words of the global area. */
export const GLOBAL = {
  /**
   * Counters of the operations that have entered and left an epoch (epochs.ts). `epochLeft` has one word for each
   * epoch. With Raft, only cross-shard transactions enter, and epoch 0 is never closed, so equal
   * counters mean that no transaction is partly published.
   */
  epochEntered: 0,
  epochLeft: 1,
  /**
   * The lock for writing files: 0 if free, 1 if held, 2 if held while a thread waits. It protects the words up to
   * `flushErrno`, the members of the flush, and the shards' words for their files.
   */
  flush: 16,
  /** 1 while a closed epoch has not been written. `closedEntered` is that epoch's final `epochEntered`. */
  hasClosedEpoch: 17,
  closedEntered: 18,
  /** A seqlock counter that is odd while a joint flush updates the written and filed positions. */
  flushVersion: 19,
  /** The shard and the level of the last written anchor (joint-flush.ts), or NO_ANCHOR. Its end is in GLOBAL_F64. */
  anchorShard: 20,
  anchorLevel: 21,
  /** The plan of the running flush. `flushLinksAnchor` is 1 if its anchor must link to the previous one. */
  flushEpoch: 24,
  flushLevel: 25,
  flushCount: 26,
  flushRingCount: 27,
  flushLinksAnchor: 28,
  /** The numbers of batches that no thread has begun to write, and that have not been written yet. */
  flushUnclaimed: 29,
  flushUnfinished: 30,
  /** The system's error number if a write of the running flush has failed, or 0. */
  flushErrno: 31,
  /** Bits of JOURNAL_STATE: the disk errors because of which writes are rejected. */
  state: 32,
  /** The system's error number for `state`, and the shard in which it occurred. */
  errno: 33,
  brokenShard: 34,
  /** 1 if a thread has requested a group commit. */
  syncWanted: 48,
  /** 1 when the journal thread has been asked to finish, and 2 when it has finished. */
  stop: 49,
  /** Threads that wait for a durable position, as two bit sets: 0 … 31 and 32 … 63. */
  waiters: 64,
  /** A word that is always 0. Threads call Atomics.wait on it to sleep briefly. */
  napping: 50,
  /** The lock for group commits, also acquired to open and close journals: 0 if free, 1 if held. */
  round: 51,
  /**
   * 1 if any durability rule has a policy that requires fsync, so keys in any shard may need one
   * (rule "durability by key").
   */
  rulesRequireSync: 52,
  /** The doorbell of the journal thread. */
  bell: 80,
  /** The length of the flush log's pass, or 0, and its last checksum (flush-log.ts). `flush` protects them. */
  flushLogEnd: 96,
  flushLogCrc: 97,
  /** The Float64 index of the first SYNC_STATISTIC word. */
  statistics: 96,
  /**
   * The number of running sync lanes, and a flag that is 1 if a group commit could have used more lanes
   * (sync-lanes.ts).
   */
  lanesRunning: 53,
  lanesWanted: 54,
  /**
   * The file descriptor of the commit log plus 1 (commit-log.ts). It is 0 if there is no log, or -1 if the previous log
   * is no longer needed.
   */
  commitLog: 55,
  /** 1 if the commit log or the flush log could have been used, which asks the acceptor to create their file. */
  commitLogWanted: 56,
  /** The system's error number of a failed write to the commit log that has not been reported, or 0. */
  commitLogErrno: 57,
  /** 1 if a rewrite has asked the journal thread to postpone its next periodic group commit. */
  gapWanted: 58,
  /** Whether a restart would load the records that count as durable, as a value of DATA_SET. */
  dataSet: 59,
  /** The words of the sync lanes. */
  lanes: 256,
  /** The statistics of disk-waits.ts, after the words of MAX_LANES lanes. */
  diskWaits: 768,
} as const;
/** Float64 words of the global area. */
export const GLOBAL_F64 = { anchorEnd: 11, commitLogEnd: 104 } as const;
/** The byte offset of the members of the running flush in the global area, one byte for each of up to 256 shards. */
export const FLUSH_MEMBERS_BYTE = 512;
export const LANE_WORDS = 32;
const MAX_LANES = 16;

/** Float64 words from GLOBAL.statistics on. Written during group commits. */
export const SYNC_STATISTIC = {
  rounds: 0,
  syncs: 1,
  lastSyncMs: 2,
  longestSyncMs: 3,
  commits: 4,
  syncMs: 5,
} as const;

/** Values of GLOBAL.dataSet. */
export const DATA_SET = {
  inPlace: 0,
  /** The journals write to a data set that is not in place yet. */
  provisional: 1,
  /** The journals were closed without writing or syncing their last records. */
  discarded: 2,
} as const;

/** Bits of GLOBAL.state. */
export const JOURNAL_STATE = {
  /** A write to a journal file failed. The bytes stay in memory, and the journal thread tries again. */
  writeFailed: 1,
  /**
   * An fsync failed. Writes are rejected until all data has been written to new files (journal-renewal.ts), or until a
   * restart.
   */
  syncFailed: 2,
} as const;

/**
 * The fsync policy of a journal (appendfsync). With `no` the kernel decides when to flush; with `none` the shard has no
 * journal.
 */
export const POLICY = { none: 0, no: 1, everysec: 2, always: 3 } as const;
export type Policy = (typeof POLICY)[keyof typeof POLICY];
/** The name of each policy, indexed by its value. */
export const POLICY_NAMES: readonly string[] = Object.keys(POLICY);

/** Byte offsets in the area of a shard. */
const SHARD_BYTE = {
  // Used by the appending thread, under the latch.
  headLow: 0,
  db: 4,
  head: 8,
  unsyncedSince: 16,
  generation: 28,
  // For each of the two epochs: the position of its first record in this shard, or NO_RECORDS, and 1 if one of its
  // records belongs to a cross-shard transaction. The joint flush that writes the epoch resets the words.
  firstRecord: 32,
  hasTransaction: 48,
  // Used by the block chain, under the latch.
  floorBlock: 64,
  topBlock: 72,
  // Used by joint flushes.
  filedLow: 128,
  writtenLow: 132,
  written: 136,
  fileBytes: 144,
  // The end position of the batch that is being written.
  batchEnd: 152,
  batches: 160,
  fd: 168,
  salt: 172,
  writeError: 180,
  writeStart: 184,
  // Used by group commits.
  durable: 192,
  synced: 200,
  syncingSince: 208,
  durableBytes: 216,
  syncs: 224,
  syncMs: 232,
  // In a separate cache line, because it changes rarely.
  policy: 256,
  // 1 if the next group commit must sync this shard, even with the policy `everysec` or `no`.
  syncRequested: 320,
  // Used by joint flushes: the size of the batch that is being written, with its header, and for each POLICY the end of
  // the last batch of that level.
  batchBytes: 384,
  levelEnd: 392,
  filed: 424,
  // The `safe` position of the batch that will file the flush log.
  loggedSafe: 432,
} as const;

/** The value of `firstRecord` if the epoch has no unwritten record in the shard. */
export const NO_RECORDS = -1;
export const NO_ANCHOR = -1;

export interface JournalMemory {
  control: SharedArrayBuffer;
  /** The pool that each shard's blocks come from. */
  pools: readonly PoolMemory[];
  /** The change tables of all shards (change-table.ts). */
  changes: SharedArrayBuffer;
  shards: number;
  blockBytes: number;
  blocks: number;
  backlogBytes: number;
  /** The maximum number of sync lanes (sync-lanes.ts). */
  lanes: number;
  /**
   * True if Raft makes the data durable (DurabilityProvider in src/server/main/feature.ts). The journals then have
   * no files. The Raft thread uses the journal thread's doorbell, copies the records into log entries, and
   * advances the positions.
   */
  hasDurabilityProvider: boolean;
  /**
   * True if slots are assigned to shards round-robin (createSlotMap). Every new data set must record this in its
   * manifest.
   */
  isStriped: boolean;
}

export interface JournalMemoryOptions {
  /** The page pool of each shard. If omitted, the journals share a private pool. */
  pools?: readonly PoolMemory[];
  /** The size of a block, a power of two. */
  blockBytes?: number;
  /**
   * The maximum number of record bytes that a shard can keep in memory, a multiple of blockBytes. All records of one
   * operation must fit.
   */
  chainBytes?: number;
  /** Writes to a shard wait while more than this many published bytes have not been written. */
  backlogBytes?: number;
  lanes?: number;
  hasDurabilityProvider?: boolean;
  isStriped?: boolean;
}

const SEGMENT_BYTES = 2 ** 30;

/**
 * Creates the memory of `shards` journals. They start closed, unless Raft is on. The OS commits the
 * memory on first use.
 */
export function createJournalMemory(shards: number, options: JournalMemoryOptions = {}): JournalMemory {
  const blockBytes = options.blockBytes ?? THRESHOLDS.journalBlockBytes;
  const chainBytes = options.chainBytes ?? 4 * SEGMENT_BYTES - blockBytes;
  const backlogBytes = options.backlogBytes ?? 64 * 1024 * 1024;
  if ((blockBytes & (blockBytes - 1)) !== 0 || blockBytes < 64 || blockBytes > SEGMENT_BYTES)
    throw new RangeError(`the journal block size must be a power of two from 64 to 2^30, got ${blockBytes}`);
  if (chainBytes % blockBytes !== 0 || chainBytes >= 2 ** 32)
    throw new RangeError(
      `the journal chain size must be a multiple of the block size and below 2^32, got ${chainBytes}`,
    );
  const { lanes = 0, hasDurabilityProvider = false } = options;
  if (lanes > MAX_LANES) throw new RangeError(`at most ${MAX_LANES} sync lanes are supported, got ${lanes}`);
  const blocks = chainBytes / blockBytes;
  const pools = options.pools ?? new Array(shards).fill(createChainPool({ blockBytes, blocks }, shards));
  const control = new SharedArrayBuffer(GLOBAL_BYTES + shards * areaBytes(blocks));
  const i32 = new Int32Array(control);
  i32[GLOBAL.epochEntered] = i32[GLOBAL.epochLeft] = THRESHOLDS.firstEpochCount;
  const changes = createChangeTables(shards);
  const memory: JournalMemory = {
    control,
    pools,
    changes,
    shards,
    blockBytes,
    blocks,
    backlogBytes,
    lanes,
    hasDurabilityProvider,
    isStriped: options.isStriped === true,
  };
  for (let shard = 0; shard < shards; shard++) {
    const words = new JournalWords(memory, shard);
    words.i32[words.fd] = -1;
    words.f64.fill(NO_RECORDS, words.firstRecord, words.firstRecord + 2);
    initChain(words);
    if (hasDurabilityProvider)
      setStart(memory, words, {
        position: THRESHOLDS.firstPosition,
        fd: -1,
        fileBytes: 0,
        salt: 0,
        policy: POLICY.always,
      });
  }
  return memory;
}

function areaBytes(blocks: number): number {
  return roundUp(DATA_OFFSET + blocks * 4, 4096);
}

function roundUp(value: number, to: number): number {
  return Math.ceil(value / to) * to;
}

/** Converts between a double and its bits. Unlike `Number` and `BigInt`, that needs no call into V8's runtime. */
const BITS = new DataView(new ArrayBuffer(8));

/** A thread's access to the area of one shard: three typed arrays, and the index of each word in its array. */
export class JournalWords implements ChainWords {
  readonly shard: number;
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  readonly i64: BigInt64Array;
  // Int32
  readonly headLow: number;
  readonly db: number;
  readonly generation: number;
  readonly hasTransaction: number;
  readonly filedLow: number;
  readonly writtenLow: number;
  readonly fd: number;
  readonly salt: number;
  readonly writeError: number;
  readonly writeStart: number;
  readonly policy: number;
  readonly syncRequested: number;
  readonly blockTable: number;
  // Float64
  readonly head: number;
  readonly unsyncedSince: number;
  readonly floorBlock: number;
  readonly topBlock: number;
  readonly fileBytes: number;
  readonly batches: number;
  readonly syncingSince: number;
  readonly durableBytes: number;
  readonly syncs: number;
  readonly syncMs: number;
  readonly firstRecord: number;
  readonly batchEnd: number;
  readonly batchBytes: number;
  readonly levelEnd: number;
  readonly loggedSafe: number;
  // Float64, which other threads load and store atomically as the bits of a BigInt64
  readonly written: number;
  readonly filed: number;
  readonly durable: number;
  readonly synced: number;

  constructor(memory: JournalMemory, shard: number) {
    if (!(shard >= 0 && shard < memory.shards)) throw new RangeError(`there is no journal for shard ${shard}`);
    this.shard = shard;
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control);
    this.i64 = new BigInt64Array(memory.control);
    const base = GLOBAL_BYTES + shard * areaBytes(memory.blocks);
    const word = (byte: number): number => (base + byte) / 4;
    const long = (byte: number): number => (base + byte) / 8;
    this.headLow = word(SHARD_BYTE.headLow);
    this.db = word(SHARD_BYTE.db);
    this.generation = word(SHARD_BYTE.generation);
    this.hasTransaction = word(SHARD_BYTE.hasTransaction);
    this.filedLow = word(SHARD_BYTE.filedLow);
    this.writtenLow = word(SHARD_BYTE.writtenLow);
    this.fd = word(SHARD_BYTE.fd);
    this.salt = word(SHARD_BYTE.salt);
    this.writeError = word(SHARD_BYTE.writeError);
    this.writeStart = word(SHARD_BYTE.writeStart);
    this.policy = word(SHARD_BYTE.policy);
    this.syncRequested = word(SHARD_BYTE.syncRequested);
    this.blockTable = word(DATA_OFFSET);
    this.head = long(SHARD_BYTE.head);
    this.unsyncedSince = long(SHARD_BYTE.unsyncedSince);
    this.floorBlock = long(SHARD_BYTE.floorBlock);
    this.topBlock = long(SHARD_BYTE.topBlock);
    this.fileBytes = long(SHARD_BYTE.fileBytes);
    this.batches = long(SHARD_BYTE.batches);
    this.syncingSince = long(SHARD_BYTE.syncingSince);
    this.durableBytes = long(SHARD_BYTE.durableBytes);
    this.syncs = long(SHARD_BYTE.syncs);
    this.syncMs = long(SHARD_BYTE.syncMs);
    this.firstRecord = long(SHARD_BYTE.firstRecord);
    this.written = long(SHARD_BYTE.written);
    this.filed = long(SHARD_BYTE.filed);
    this.loggedSafe = long(SHARD_BYTE.loggedSafe);
    this.batchEnd = long(SHARD_BYTE.batchEnd);
    this.batchBytes = long(SHARD_BYTE.batchBytes);
    this.levelEnd = long(SHARD_BYTE.levelEnd);
    this.durable = long(SHARD_BYTE.durable);
    this.synced = long(SHARD_BYTE.synced);
  }

  /**
   * Reads a position that another thread may change. Everything that was written before the position was stored is
   * visible.
   */
  loadPosition(index: number): number {
    BITS.setBigInt64(0, Atomics.load(this.i64, index), true);
    return BITS.getFloat64(0, true);
  }

  /** Stores a position without the check of `storePosition`. */
  resetPosition(index: number, position: number): void {
    BITS.setFloat64(0, position, true);
    Atomics.store(this.i64, index, BITS.getBigInt64(0, true));
  }

  /** Returns the age of the oldest unsynced record, or 0 if there is none. `nowMs` is monotonic. */
  unsyncedAgeMs(nowMs: number): number {
    const since = this.f64[this.syncingSince] || this.f64[this.unsyncedSince];
    return since === 0 ? 0 : nowMs - since;
  }

  /** Returns true if the joint flush of `epoch` must write to this shard's file. */
  isMember(epoch: number): boolean {
    return this.f64[this.firstRecord + epoch] !== NO_RECORDS && this.i32[this.fd] >= 0;
  }

  /** Advances any position but the head. Only one thread at a time may advance each of them. */
  storePosition(index: number, position: number): void {
    this.assertAdvance(index, position);
    this.resetPosition(index, position);
  }

  /**
   * Asserts Invariant 1. Other threads can only raise the limit, so a race causes no false alarm. The synced position
   * is also limited by the filed position, because `storeDurable` stores it before the durable position.
   */
  private assertAdvance(index: number, position: number): void {
    const from = this.f64[index];
    const limit =
      index === this.written
        ? this.loadHead(from)
        : this.loadPosition(index === this.filed ? this.written : this.filed);
    if (position >= from && position <= limit) return;
    const name = (['written', 'filed', 'durable', 'synced'] as const).find((one) => this[one] === index);
    throw new Error(
      `Journal invariant violated: the ${name} position of shard ${this.shard} is ${position}, not in [${from}, ${limit}]`,
    );
  }

  /** Works like `storeDurable` for a journal that is opened or skips records, where Invariant 1 does not hold yet. */
  resetDurable(position: number): void {
    this.resetPosition(this.synced, position);
    this.resetPosition(this.durable, position);
  }

  /** Advances the written position past records that are only in the flush log. */
  storeLogged(position: number): void {
    this.storePosition(this.written, position);
    Atomics.store(this.i32, this.writtenLow, position | 0);
  }

  /** Advances the written and the filed position. */
  storeWritten(position: number): void {
    this.storeLogged(position);
    this.storePosition(this.filed, position);
    Atomics.store(this.i32, this.filedLow, position | 0);
  }

  storeDurable(position: number): void {
    this.storePosition(this.synced, position);
    this.storePosition(this.durable, position);
  }

  /**
   * Returns the head without requiring the latch. All bytes before the head are visible to the caller. The head is
   * reconstructed from its low 32 bits and `written`, which must be loaded first so that the head is never below it
   * (Invariant 5).
   */
  loadHead(written = this.loadPosition(this.written)): number {
    return written + ((Atomics.load(this.i32, this.headLow) - (written | 0)) >>> 0);
  }
}

/** The state of a journal when it is opened. */
export interface JournalStart {
  /** The position of the next record byte. Everything before it is durable. */
  position: number;
  /** The file descriptor, and the size of the file in bytes, which is the offset of the next batch. */
  fd: number;
  fileBytes: number;
  /** The salt of the file's checksums. */
  salt: number;
  policy: Policy;
}

/**
 * Runs `change` while holding the group commit lock and the joint flush lock. Blocks until it has acquired them, at
 * most for the duration of an fsync. `i32` is the array that GLOBAL indexes.
 */
export function exclusively(i32: Int32Array, change: () => void): void {
  const words = [GLOBAL.round, GLOBAL.flush];
  for (const word of words)
    while (Atomics.compareExchange(i32, word, 0, 1) !== 0) {
      Atomics.wait(i32, GLOBAL.napping, 0, 0.05);
    }
  try {
    change();
  } finally {
    for (const word of words) releaseWord(i32, word);
  }
}

/** Releases a lock in GLOBAL, and wakes the threads waiting for it (Journal.whenDrainFree). */
export function releaseWord(i32: Int32Array, word: number): void {
  if (Atomics.exchange(i32, word, 0) === 2) Atomics.notify(i32, word);
}

/**
 * Opens the journal of a shard. Call it either before other threads use the journal, or under the shard's latch after
 * the records of all shards have been filed. If the journal was open before, the new position must equal its head,
 * because drains, pending replies and the change table still refer to positions.
 */
export function openJournal(memory: JournalMemory, shard: number, start: JournalStart): void {
  const words = new JournalWords(memory, shard);
  exclusively(words.i32, () => setStart(memory, words, start));
}

/**
 * Works like `openJournal` for all shards atomically, and discards their unwritten records. If the shards were reopened
 * one by one, a joint flush in between could write some records of an epoch whose other records were discarded.
 */
export function reopenJournals(memory: JournalMemory, starts: readonly JournalStart[]): void {
  const shards = starts.map((_, shard) => new JournalWords(memory, shard));
  exclusively(shards[0].i32, () => {
    for (const words of shards) setStart(memory, words, starts[words.shard]);
  });
}

function setStart(memory: JournalMemory, words: JournalWords, start: JournalStart): void {
  const { i32, f64 } = words;
  i32[words.db] = -1;
  f64[words.head] = start.position;
  f64[words.unsyncedSince] = 0;
  f64[words.syncingSince] = 0;
  i32[words.generation]++;
  resetChain(memory.pools[words.shard], memory, words, start.position);
  i32[words.fd] = start.fd;
  i32[words.salt] = start.salt | 0;
  i32[words.writeError] = 0;
  f64[words.fileBytes] = f64[words.durableBytes] = start.fileBytes;
  // Stops using both logs, because the new file may be in another directory.
  Atomics.store(i32, GLOBAL.commitLog, 0);
  i32[GLOBAL.flushLogEnd] = 0;
  i32[words.policy] = start.policy;
  f64.fill(NO_RECORDS, words.firstRecord, words.firstRecord + 2);
  i32.fill(0, words.hasTransaction, words.hasTransaction + 2);
  f64.fill(0, words.levelEnd, words.levelEnd + POLICY_NAMES.length);
  i32[GLOBAL.anchorShard] = NO_ANCHOR;
  words.resetDurable(start.position);
  for (const index of [words.written, words.filed]) words.resetPosition(index, start.position);
  for (const index of [words.filedLow, words.writtenLow, words.headLow]) Atomics.store(i32, index, start.position | 0);
}
