/**
 * The shared memory for the keys and for coordination between threads. The acceptor creates it and posts it to the
 * other threads.
 *
 *   one per process
 *     process words    Int32: state bits, latch priority, heartbeats and doorbells of all threads
 *     slot map         the shard of each hash slot
 *     pool             pages for data, snapshots, journals and the replication stream (several on large machines)
 *   one per shard
 *     header           latch, poisoned flag, newest time
 *     roots            hash table and expiry heap roots per database, dropped tables
 *     arena            data
 *     interest         watches and blocked clients, in a separate arena
 *     index            a secondary index and the keys that it has yet to index, in a separate arena
 *     snapshot         copy-on-write data for a running snapshot
 *
 * This memory describes a shard completely, so any thread can serve any key. Sockets, timers and files are not stored
 * here.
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
import { LATCH_QUEUE_WORDS } from '../../../native-free-shm/sync/latch-queue.ts';
import { READER_FLAGS_WORDS } from '../../../native-free-shm/sync/reader-flags.ts';
import { SPIN_LIMITS_WORDS } from '../../../native-free-shm/sync/spin-limits.ts';
import { TICKET_LOCK_WORDS } from '../../../native-free-shm/sync/ticket-lock.ts';
import { createFrameCounts } from '../keyspace/compression/frame-counts.ts';
import { createKeyIndexMemory, type KeyIndexMemory } from '../keyspace/key-index.ts';
import { createKeySizes } from '../keyspace/key-sizes.ts';
import { rootsBytes } from '../keyspace/keyspace.ts';
import { createSlotMap } from '../keyspace/slot.ts';
import { createDictionaryMemory, type DictionaryMemory } from '../types/compression/dictionary-store.ts';
import { createInterestMemory, type InterestMemory } from './interest-memory.ts';
import { spareBytes } from './pool-capacity.ts';
import { createShardOwners } from './shard-owners.ts';
import { createVersionMemory } from './shard-versions.ts';

/** The number of entries in per-thread areas. Thread numbers range from 1 to 63. */
const THREAD_NUMBERS = 64;

/** The maximum length in bytes of the value of each rules setting (rules-text.ts). */
export const RULES_TEXT_BYTES = 4092;
const RULES_WORDS = 1 + RULES_TEXT_BYTES / 4;
const RULES_AT =
  16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS + 1) * THREAD_NUMBERS + SNAPSHOT_GAUGE_WORDS;

/** Indexes into the process words. The areas used by native-free-shm are aligned to cache lines. */
export const PROCESS = {
  /**
   * Bits of STATE, which cause commands to be rejected or delayed. The gate reads the word, and it is read again under
   * the latch (rule "decide under the latch").
   */
  state: 0,
  /** 1 while DEBUG SET-SKIP-CHECKSUM-VALIDATION 1 is in effect. */
  checksumsSkipped: 1,
  /** 1 while DEBUG SET-ACTIVE-EXPIRE 0 is in effect. */
  expiryPaused: 2,
  /** Bits of NOTIFY, which say that changes to any key must be reported to some listener. Changed under all latches. */
  notify: 3,
  /**
   * The version word of the durability rules (rule "durability by key"), which includes a flag for whether any exist.
   * Changed under all latches.
   */
  durabilityRules: 6,
  /** The same as `durabilityRules`, for the memory rules. */
  memoryRules: 9,
  /**
   * A hash of the identity of the directory in which the journals were last opened
   * (src/server/persistence/directory-claim.ts), or 0 if there is none.
   */
  claimedDirectory: 7,
  /** 1 if a thread is in idle mode because no commands are arriving (src/server/threads/idle-mode.ts). */
  idle: 10,
  /**
   * 1 from the time a shutdown is requested, including while the server is still handing over its duties. The acceptor
   * writes it.
   */
  stopping: 12,
  /** The monotonic time in seconds from which the LRU and LFU clocks of keys are derived (keyspace/key-usage.ts). */
  usageSeconds: 13,
  /** 1 once OBJECT VERSION, CLIENT SNAPSHOT or a history rule has been used (rule "versions miss no change"). */
  versioning: 14,
  /** The same as `durabilityRules`, for the history rules. */
  historyRules: 15,
  /** The end of CLIENT PAUSE in monotonic ms, or 0: a Float64 in two words. The acceptor writes it. */
  pauseEndMs: 4,
  /** The priority state for operations that failed to acquire their latches (rule "wait without latches"). */
  latchPriority: 16,
  /** One doorbell per thread number. */
  doorbells: 16 + LATCH_PRIORITY_WORDS,
  /** One cache line per thread number for its heartbeat. */
  heartbeats: 16 + LATCH_PRIORITY_WORDS + DOORBELL_WORDS * THREAD_NUMBERS,
  /** One word per thread number: a wrapping count of the connections that the worker has closed. */
  finished: 16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS) * THREAD_NUMBERS,
  /** Memory that snapshots use, see native-free-shm/snapshots/snapshot-memory-gauge.ts. */
  snapshotMemory: 16 + LATCH_PRIORITY_WORDS + (DOORBELL_WORDS + HEARTBEAT_WORDS + 1) * THREAD_NUMBERS,
  /** The length and text of the durability rules, see rules-text.ts. */
  rulesText: RULES_AT,
  /** The same for the memory rules. */
  memoryRulesText: RULES_AT + RULES_WORDS,
  historyRulesText: RULES_AT + 2 * RULES_WORDS,
  /** The ticket lock that allows one stepped copy at a time (src/engine/dispatch/waiting/stepped-copy.ts). */
  copyLock: RULES_AT + 3 * RULES_WORDS,
  /** The lock for taking tickets, and the threads that sleep for them (native-free-shm/sync/latch-queue.ts). */
  latchQueue: RULES_AT + 3 * RULES_WORDS + TICKET_LOCK_WORDS,
  /** The unit of all spin limits (native-free-shm/sync/spin-limits.ts). */
  spinLimits: RULES_AT + 3 * RULES_WORDS + TICKET_LOCK_WORDS + LATCH_QUEUE_WORDS,
} as const;
const PROCESS_WORDS = PROCESS.spinLimits + SPIN_LIMITS_WORDS;

/**
 * The thread number of the acceptor. Worker i has the number FIRST_WORKER + i, and the journal thread has the first
 * number after the workers.
 */
export const ACCEPTOR = 1;
export const FIRST_WORKER = 2;

/** Bits of the process state word. */
export const STATE = {
  loading: 1,
  /** A write or fsync of the journal failed, so writes fail with MISCONF. */
  diskBroken: 2,
  /**
   * The data is final, so writes wait until their connection closes or the shutdown fails. Redis reads no commands at
   * this stage, and clients that reconnect after a close treat an error reply as fatal.
   */
  shuttingDown: 4,
  /** CLIENT PAUSE WRITE: commands that may write wait, and keys do not expire. */
  pausedWrites: 8,
  /** CLIENT PAUSE ALL: every command waits. */
  pausedAll: 16,
  /** The last background save failed, so with stop-writes-on-bgsave-error writes fail with MISCONF. */
  saveFailed: 32,
  /**
   * Snapshots have reached their memory limit, so writes wait (rule "announce before changing"). Any thread may set
   * this bit.
   */
  snapshotFull: 64,
  /**
   * Another thread has run a script or function for longer than busy-reply-threshold. Each worker detects this itself.
   */
  scriptBusy: 128,
  functionBusy: 256,
  /** There are fewer good replicas than min-replicas-to-write, so writes fail with NOREPLICAS. */
  fewReplicas: 512,
  /** This server is a replica, so expired keys are deleted only on its master's command. */
  replica: 1024,
  /** This server is a read-only replica, so writes from clients are rejected. */
  readOnly: 2048,
  /**
   * This server is a replica with `replica-serve-stale-data no` whose master link is down, so most commands fail with
   * MASTERDOWN.
   */
  stale: 4096,
  /**
   * This replica is loading a snapshot while it still serves its old data. Commands with the no_async_loading flag are
   * rejected.
   */
  asyncLoading: 8192,
  /**
   * This node may be unable to serve some commands, including reads, so each command must pass Placement.admit. The bit
   * may stay set permanently.
   */
  asksPlacement: 16384,
  /**
   * This replica is loading a small snapshot. Commands wait instead of failing with LOADING, because Redis loads such a
   * snapshot between two commands.
   */
  briefLoad: 32768,
} as const;
/**
 * The increment of the generation counter in the upper half of PROCESS.state. The generation advances whenever
 * something changes that admission depends on, such as ACL permissions. Commands that have not acquired their latches
 * yet are then checked by the gate again. The increment needs no latch: a command that checked the state word before
 * the change already holds its latches, so later commands see its effect.
 */
export const STATE_GENERATION = 1 << 16;
/** The bits of the generation. */
export const GENERATION_BITS = ~(STATE_GENERATION - 1);
/**
 * The bits that are stored in PROCESS.state. `diskBroken` is not among them, because it is derived from the journal's
 * state.
 */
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
/** The bits that may stay set permanently. */
export const ROLE_BITS = STATE.replica | STATE.readOnly | STATE.asksPlacement;
/** While one of these bits is set, most commands fail with BUSY. */
export const BUSY_BITS = STATE.scriptBusy | STATE.functionBusy;
/** With one of these bits some or all commands wait, and keys do not expire. */
export const PAUSE_BITS = STATE.pausedWrites | STATE.pausedAll;
/** With one of these bits some commands wait. */
export const WAIT_BITS = PAUSE_BITS | STATE.snapshotFull | STATE.briefLoad | STATE.shuttingDown;
/** While one of these bits is set, the gate rejects or delays some commands (src/engine/dispatch/admit/gate.ts). */
export const GATE_BITS = STATE_GENERATION - 1;
/** The same as GATE_BITS, for commands that only read. */
export const READ_GATE_BITS =
  STATE.loading | STATE.briefLoad | STATE.pausedAll | STATE.stale | STATE.asksPlacement | BUSY_BITS;

/**
 * Bits of SHARD.interest. `waiters`, `watches` and `tracking`: a client is blocked on, watches or tracks a key of this
 * shard. `settling`: a blocked client is ready to be served but also needs another shard whose latch was busy; until it
 * has been served, only the operation that serves it may run on this shard (rule "serve before release"). `locks`:
 * MIGRATE or a stepped copy has locked a key (rule "a moving key does not change").
 */
export const INTEREST = { waiters: 1, watches: 2, tracking: 4, settling: 32, locks: 256 } as const;
/**
 * Bits of PROCESS.notify. They do not overlap those of INTEREST, because an operation ORs both words into one number.
 * `localWrites` marks a writable replica.
 */
export const NOTIFY = { keyspaceEvents: 8, stream: 64, localWrites: 128 } as const;

/**
 * The values of SHARD.openParts: whether the shard's journal has parts of a value without their end
 * (rule "parts count only with their end"). `writing`: a command is adding parts. `unowned`: the parts are from a
 * command that was cancelled, or from another node.
 */
export const OPEN_PARTS = { none: 0, writing: 1, unowned: 2 } as const;

/** Int32 words of a shard header. */
export const SHARD = {
  /**
   * 1 if an operation failed after its first change (rule "half a change ends the process"). The shard's latch is then
   * never released.
   */
  poisoned: 32,
  /** Bits of INTEREST, set with the first registration and cleared with the last; both under the latch. */
  interest: 48,
  /**
   * The number of threads that have blocked clients to serve on this shard while INTEREST.settling is set. Accessed
   * under the latch.
   */
  settlers: 49,
  /** One of OPEN_PARTS. Accessed under the latch. */
  openParts: 50,
  /**
   * While a stepped copy reads a value of this shard, whose blocks must not move: the handle of its key lock. Otherwise
   * 0. Accessed under the latch.
   */
  copySourceLock: 51,
  /** 1 if a write has overridden `copySourceLock` since the copy's last step. Accessed under the latch. */
  hasCopySourceChanged: 52,
  /** By how many steps writes are ahead of maintenance (maintenance-debt.ts). Accessed under the latch. */
  usedCredit: 53,
  /** While the latch's holder offers a run to the shard's owner: the offer (run-sender.ts). Otherwise 0. */
  offeredRun: 80,
  /** The latch, see native-free-shm/sync/latch.ts. */
  latch: 128,
} as const;
const SHARD_INT_WORDS = SHARD.latch + LATCH_WORDS;
/** Float64 words of a shard header, after the Int32 words. */
export const SHARD_F64 = {
  /** The latest time at which any operation has run on this shard, in Unix ms (rule "time per shard"). */
  newestMs: 0,
  /**
   * The shard's load progress: the start time in monotonic ms, the bytes to load, and the bytes loaded. The acceptor
   * writes the first two, and the loading worker the third.
   */
  loadBeganMs: 1,
  loadTotalBytes: 2,
  loadedBytes: 3,
  /**
   * The Unix time in ms at which the average TTLs were last estimated. The estimates, one per database and in ms, start
   * at `firstLifetime` (lifetimes.ts). All are written under the latch.
   */
  lifetimesMs: 4,
  /**
   * If the shard of a replica or follower has a time ahead of the local clock: the uptime in ms until which it waits
   * for the deletions of expired keys. Otherwise 0 (shard-time.ts).
   */
  deletionTimeoutMs: 5,
  /**
   * How many ms the leader's clock was ahead of this node's in the last log entry. The thread that applies log entries
   * writes it.
   */
  leaderOffsetMs: 6,
  /**
   * The Unix time in ms to which the shard's time was last set back far enough that key histories were restarted, or 0
   * if that never happened.
   */
  setBackToMs: 7,
  firstLifetime: 8,
} as const;

export interface ShardMemory {
  header: SharedArrayBuffer;
  roots: SharedArrayBuffer;
  /** A histogram of key sizes (key-sizes.ts). */
  sizes: SharedArrayBuffer;
  /** The counts of compressed strings (frame-counts.ts). */
  compression: SharedArrayBuffer;
  arena: ArenaMemory;
  /** The memory of a secondary index. */
  index: KeyIndexMemory;
  /** Watches and blocked clients. */
  interest: InterestMemory;
  /** The copy-on-write data for a running snapshot. */
  snapshot: CopyOnWriteMemory;
}

export interface SharedMemory {
  process: SharedArrayBuffer;
  shards: ShardMemory[];
  /** The secret key of the keyspace's hash function (HalfSipHash). */
  hashKey: [number, number];
  /** The maximum number of workers, which is the size of per-worker tables. `owners` says which workers are running. */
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
  /** The dictionaries of string-compression. */
  dictionaries: DictionaryMemory;
  /** True if each shard has a second index of its keys, by hash slot. */
  hasSlotIndex: boolean;
}

export interface SharedMemoryOptions {
  shards: number;
  /** The number of workers at the start. */
  workers: number;
  /** The maximum number of workers. The default is `workers`, so that no additional workers can start. */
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

/**
 * Creates the memory of all shards and the process words. The pools only reserve address space, so unused capacity
 * consumes no memory.
 */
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
      compression: createFrameCounts(),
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
    dictionaries: createDictionaryMemory(),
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
