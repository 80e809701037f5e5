/**
 * The shared memory of the keys and of the threads' coordination. The acceptor creates it and posts it to the other
 * threads.
 *
 *   process words (Int32)    state bits, latch priority, heartbeats and doorbells of all threads    one for the process
 *   slot map                 the shard of each hash slot                                         one for the process
 *   pool                     the pages of data, snapshots, journals and the replication stream      one for the process, or a few
 *   shard header             latch, poison, newest time                                             one per shard
 *   shard roots              table and heap roots per database, dropped tables                      one per shard
 *   shard arena              data                                                                   one per shard
 *   shard interest           watches and blocked clients, with their own arena                      one per shard
 *   shard index              a secondary index and the keys that it must read, with their own arena one per shard
 *   shard snapshot           old bytes that a snapshot needs                                        one per shard
 *
 * This memory describes a shard completely, so any thread can serve any key. Sockets, timers and files are not here.
 */

import { type ArenaMemory, createArenaIn } from '../../../native-free-shm/memory/arena.ts';
import { createPoolMemory } from '../../../native-free-shm/memory/page-pool.ts';
import {
  type CopyOnWriteMemory,
  createCopyOnWriteMemory,
} from '../../../native-free-shm/snapshots/copy-on-write-store.ts';
import { SNAPSHOT_GAUGE_WORDS } from '../../../native-free-shm/snapshots/snapshot-memory-gauge.ts';
import { DOORBELL_WORDS } from '../../../native-free-shm/sync/doorbell.ts';
import { HEARTBEAT_WORDS } from '../../../native-free-shm/sync/heartbeats.ts';
import { LATCH_WORDS } from '../../../native-free-shm/sync/latch.ts';
import { LATCH_PRIORITY_WORDS } from '../../../native-free-shm/sync/latch-priority.ts';
import { READER_FLAGS_WORDS } from '../../../native-free-shm/sync/reader-flags.ts';
import { createKeyIndexMemory, type KeyIndexMemory } from '../keyspace/key-index.ts';
import { createKeySizes } from '../keyspace/key-sizes.ts';
import { rootsBytes } from '../keyspace/keyspace.ts';
import { createSlotMap } from '../keyspace/slot.ts';
import { createInterestMemory, type InterestMemory } from './interest-memory.ts';
import { spareBytes } from './pool-capacity.ts';
import { createShardOwners } from './shard-owners.ts';
import { createVersionMemory } from './shard-versions.ts';

/** Thread numbers are 1..63; areas with an entry per thread have this many. */
const THREAD_NUMBERS = 64;

/** The max length of the text of each kind of rules. */
export const RULES_TEXT_BYTES = 4092;
const RULES_WORDS = 1 + RULES_TEXT_BYTES / 4;
const RULES_AT =
  16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS + 1) * THREAD_NUMBERS + SNAPSHOT_GAUGE_WORDS;

/** Offsets in the process words; areas of native-free-shm begin on cache lines. */
export const PROCESS = {
  /**
   * Bits of STATE, which refuse or delay commands. Read by the gate and again under the latch
   * (rule "decide under the latch").
   */
  state: 0,
  /** It is 1 if DEBUG SET-SKIP-CHECKSUM-VALIDATION 1 is active. */
  checksumsSkipped: 1,
  /** It is 1 if DEBUG SET-ACTIVE-EXPIRE 0 is active. */
  expiryPaused: 2,
  /** Bits of NOTIFY: there are listeners for changes of any key. Changed under all latches. */
  notify: 3,
  /**
   * Version of the durability rules (rule "durability by key"), and whether there are any. Changed under all latches.
   */
  durabilityRules: 6,
  /** The same as `durabilityRules`, for the memory rules. */
  memoryRules: 9,
  /** The directory in which the journals were opened last (src/server/persistence/directory-claim.ts), 0 = none. */
  claimedDirectory: 7,
  /**
   * The work on all files of the data set that is in progress (src/server/persistence/data-set-lock.ts), 0 = none.
   * Taken by compare-exchange.
   */
  dataSetTurn: 8,
  /** It is 1 if a thread is in idle mode, because no commands come (src/server/threads/idle-mode.ts). */
  idle: 10,
  /**
   * It is 1 from the request to shut down, so also while the server still hands its duties over. The acceptor writes
   * it.
   */
  stopping: 12,
  /** The monotonic time in seconds that the use of keys is recorded by (keyspace/key-usage.ts). */
  usageSeconds: 13,
  /** It is 1 if OBJECT VERSION, CLIENT SNAPSHOT or a history rule has been used (rule "versions miss no change"). */
  versioning: 14,
  /** The same as `durabilityRules`, for the history rules. */
  historyRules: 15,
  /** The end of CLIENT PAUSE in monotonic ms, or 0: a Float64 in two words. The acceptor writes it. */
  pauseEndMs: 4,
  /** Priority of operations that could not get their latches (rule "wait without latches"). */
  latchPriority: 16,
  /** One doorbell per thread number. */
  doorbells: 16 + LATCH_PRIORITY_WORDS,
  /** One heartbeat line per thread number. */
  heartbeats: 16 + LATCH_PRIORITY_WORDS + DOORBELL_WORDS * THREAD_NUMBERS,
  /** One word per thread number: connections that this worker has closed (wraps). */
  finished: 16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS) * THREAD_NUMBERS,
  /** Memory that snapshots use, see native-free-shm/snapshots/snapshot-memory-gauge.ts. */
  snapshotMemory: 16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS + 1) * THREAD_NUMBERS,
  /** The length and text of the durability rules, see rules-text.ts. */
  rulesText: RULES_AT,
  /** The same for the memory rules. */
  memoryRulesText: RULES_AT + RULES_WORDS,
  historyRulesText: RULES_AT + 2 * RULES_WORDS,
} as const;
const PROCESS_WORDS = PROCESS.historyRulesText + RULES_WORDS;

/**
 * The thread number of the acceptor. Worker i has FIRST_WORKER + i, the journal thread the number after the workers.
 */
export const ACCEPTOR = 1;
export const FIRST_WORKER = 2;

/** Bits of the process state word. */
export const STATE = {
  loading: 1,
  /** A write or fsync of the journal failed: writes are refused with MISCONF. */
  diskBroken: 2,
  shuttingDown: 4,
  /** CLIENT PAUSE WRITE: commands that may write wait, and keys do not expire. */
  pausedWrites: 8,
  /** CLIENT PAUSE ALL: every command waits. */
  pausedAll: 16,
  /** The last background snapshot failed: with stop-writes-on-bgsave-error writes are refused with MISCONF. */
  saveFailed: 32,
  /** Snapshots use all the memory that they may: writes wait (rule "announce before changing"). Set by any thread. */
  snapshotFull: 64,
  /**
   * Another thread has run a script or function for longer than busy-reply-threshold. Each worker detects this itself.
   */
  scriptBusy: 128,
  functionBusy: 256,
  /** There are fewer good replicas than min-replicas-to-write: writes are refused with NOREPLICAS. */
  fewReplicas: 512,
  /** This server is a replica: keys expire when its master says so. */
  replica: 1024,
  /** A replica that refuses writes of clients. */
  readOnly: 2048,
  /** A replica without its master, with `replica-serve-stale-data no`: most commands are refused with MASTERDOWN. */
  stale: 4096,
  /** A replica loads a snapshot beside the data that it serves. Commands with the flag no_async_loading are refused. */
  asyncLoading: 8192,
  /**
   * This node may be unable to run some commands, reads too: each must pass Placement.admit. It can stay set for ever.
   */
  asksPlacement: 16384,
  /**
   * A replica loads a small snapshot. Commands wait and get no LOADING, because Redis loads it between two commands.
   */
  briefLoad: 32768,
} as const;
/**
 * The upper half of PROCESS.state is a generation. It is incremented when facts change that commands were admitted by,
 * such as the rights of users: commands that do not have their latches yet then pass the gate again. It needs no latch:
 * what checks the state word before the change holds its latches already, so later commands see its effect.
 */
export const STATE_GENERATION = 1 << 16;
/** The bits of the generation. */
export const GENERATION_BITS = ~(STATE_GENERATION - 1);
/** What is stored in PROCESS.state. `diskBroken` comes from the journal. */
export const PROCESS_BITS =
  STATE.loading |
  STATE.shuttingDown |
  STATE.pausedWrites |
  STATE.pausedAll |
  STATE.saveFailed |
  STATE.snapshotFull |
  STATE.fewReplicas |
  STATE.replica |
  STATE.readOnly |
  STATE.stale |
  STATE.asyncLoading |
  STATE.asksPlacement |
  STATE.briefLoad |
  GENERATION_BITS;
export const LOADING_BITS = STATE.loading | STATE.asyncLoading;
/** The bits that can stay set for ever. */
export const ROLE_BITS = STATE.replica | STATE.readOnly | STATE.asksPlacement;
/** With one of these bits most commands get BUSY. */
export const BUSY_BITS = STATE.scriptBusy | STATE.functionBusy;
/** With one of these bits some or all commands wait, and keys do not expire. */
export const PAUSE_BITS = STATE.pausedWrites | STATE.pausedAll;
/** With one of these bits some commands wait. */
export const WAIT_BITS = PAUSE_BITS | STATE.snapshotFull | STATE.briefLoad;
/** With one of these bits the gate refuses or delays some commands (src/engine/dispatch/gate.ts). */
export const GATE_BITS = STATE_GENERATION - 1;
/** The same as GATE_BITS, for commands that only read. */
export const READ_GATE_BITS =
  STATE.loading | STATE.briefLoad | STATE.pausedAll | STATE.stale | STATE.asksPlacement | BUSY_BITS;

/**
 * Bits of SHARD.interest: a client waits for, watches or tracks a key of this shard. `settling`: a blocked client must
 * be served that needs another shard, whose latch was busy; until then only the operation that serves it runs here
 * (rule "serve before release"). `locks`: MIGRATE has locked a key (rule "a moving key does not change").
 */
export const INTEREST = { waiters: 1, watches: 2, tracking: 4, settling: 32, locks: 256 } as const;
/**
 * Bits of PROCESS.notify, apart from those of INTEREST: an operation reads both as one number. `localWrites` marks a
 * writable replica.
 */
export const NOTIFY = { keyspaceEvents: 8, stream: 64, localWrites: 128 } as const;

/** Int32 words of a shard header. */
export const SHARD = {
  /**
   * It is 1 if an operation failed after its first change (rule "half a change ends the process"). Its latch stays
   * taken.
   */
  poisoned: 32,
  /** Bits of INTEREST, set with the first registration and cleared with the last; both under the latch. */
  interest: 48,
  /**
   * The number of threads that have blocked clients to serve here while INTEREST.settling is set. It is used under the
   * latch.
   */
  settlers: 49,
  /** The latch, see native-free-shm/sync/latch.ts. */
  latch: 128,
} as const;
const SHARD_INT_WORDS = SHARD.latch + LATCH_WORDS;
/** Float64 words of a shard header, after the Int32 words. */
export const SHARD_F64 = {
  /** The newest time of any operation, unix ms (rule "time per shard"). */
  newestMs: 0,
  /**
   * Loading of the shard: start in monotonic ms, bytes to load, bytes loaded. Written by the acceptor, the last one by
   * the owner.
   */
  loadBeganMs: 1,
  loadTotalBytes: 2,
  loadedBytes: 3,
  /**
   * The unix ms of the last estimate of average lifetimes. From `firstLifetime` on follows that of each database, in ms
   * (lifetimes.ts). They are written under the latch.
   */
  lifetimesMs: 4,
  /**
   * The uptime in ms until which the shard of a replica or follower waits for deletions while it is ahead of the clock,
   * else 0 (shard-time.ts).
   */
  deletionTimeoutMs: 5,
  /**
   * How many ms the leader's clock was ahead of this node's in the last log entry. The thread that applies log entries
   * writes it.
   */
  leaderOffsetMs: 6,
  /** The unix ms to which the time was last set back by so much that histories began anew, or 0 if never. */
  setBackToMs: 7,
  firstLifetime: 8,
} as const;

export interface ShardMemory {
  header: SharedArrayBuffer;
  roots: SharedArrayBuffer;
  /** The number of keys by size (key-sizes.ts). */
  sizes: SharedArrayBuffer;
  arena: ArenaMemory;
  /** The memory of a secondary index. */
  index: KeyIndexMemory;
  /** Watches and blocked clients. */
  interest: InterestMemory;
  /** Old bytes that a snapshot needs. */
  snapshot: CopyOnWriteMemory;
}

export interface SharedMemory {
  process: SharedArrayBuffer;
  shards: ShardMemory[];
  /** The key of the keyspace hash. */
  hashKey: [number, number];
  /** The number of entries in memory that has one per worker. `owners` says which workers run. */
  maxWorkers: number;
  databases: number;
  /** The shard of each hash slot, one byte per slot. */
  slots: SharedArrayBuffer;
  /** The owner of each shard (shard-owners.ts). */
  owners: SharedArrayBuffer;
  /** Versions of keys (shard-versions.ts). */
  versions: SharedArrayBuffer;
  /** The flags of threads that read shards without their latches (native-free-shm/sync/reader-flags.ts). */
  readers: SharedArrayBuffer;
  /** True if each shard has a second index of its keys, by hash slot. */
  hasSlotIndex: boolean;
}

export interface SharedMemoryOptions {
  shards: number;
  /** The number of workers at the start. */
  workers: number;
  /** The max number of workers. Without it no more workers can start. */
  maxWorkers?: number;
  /** The number of databases that clients can select. */
  databases: number;
  /** The number of databases including hidden ones (keyspace.ts). The default is `databases`. */
  rootCount?: number;
  /** See createSlotMap. */
  isStriped?: boolean;
  /** The address space for the data of the shards that share a pool, in bytes. */
  arenaBytes: number;
  /** The number of pools; the default is 1. See pool-capacity.ts. */
  pools?: number;
  hasSlotIndex?: boolean;
  hashKey: [number, number];
}

/** Creates the memory of all shards and the process words. The pools are only reserved, so their size costs nothing. */
export function createSharedMemory(options: SharedMemoryOptions): SharedMemory {
  const { arenaBytes } = options;
  const pools = Array.from({ length: options.pools ?? 1 }, () => createPoolMemory(arenaBytes, spareBytes(arenaBytes)));
  const shards: ShardMemory[] = [];
  for (let i = 0; i < options.shards; i++) {
    const pool = pools[i % pools.length];
    shards.push({
      header: new SharedArrayBuffer(SHARD_INT_WORDS * 4 + (SHARD_F64.firstLifetime + options.databases) * 8),
      roots: new SharedArrayBuffer(rootsBytes(options.rootCount ?? options.databases, options.hasSlotIndex)),
      sizes: createKeySizes(options.rootCount ?? options.databases),
      arena: createArenaIn(pool),
      index: createKeyIndexMemory(pool),
      interest: createInterestMemory(options.databases, options.shards),
      snapshot: createCopyOnWriteMemory(pool),
    });
  }
  const process = new SharedArrayBuffer(PROCESS_WORDS * 4);
  return {
    process,
    shards,
    hashKey: options.hashKey,
    maxWorkers: options.maxWorkers ?? options.workers,
    databases: options.databases,
    versions: createVersionMemory(options.shards),
    readers: new SharedArrayBuffer(READER_FLAGS_WORDS * 4),
    slots: createSlotMap(options.shards, options.isStriped),
    owners: createShardOwners(options.shards, options.workers),
    hasSlotIndex: options.hasSlotIndex === true,
  };
}

/** One thread's views of a shard header. */
export class ShardHeader {
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  constructor(header: SharedArrayBuffer) {
    this.i32 = new Int32Array(header, 0, SHARD_INT_WORDS);
    this.f64 = new Float64Array(header, SHARD_INT_WORDS * 4);
  }
}
