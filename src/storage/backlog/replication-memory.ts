/**
 * The shared memory of replication: the replication stream, its replication ids, and the table of replicas.
 *
 *   control    lock, database │ positions │ ids │ feeding workers │ a master's positions │ replicas │ block table
 *   pool       the blocks of the chain (native-free-shm/memory/block-chain.ts)
 *
 * A position is a *replication offset*: the number of bytes in the stream before it.
 *
 * Invariant 1: everything except the replica table is read and changed under the lock. The lock is acquired after any
 *              latches, and is held only to copy bytes.
 */
import { type ChainWords, createChainPool, initChain } from '../../../native-free-shm/memory/block-chain.ts';
import type { PoolMemory } from '../../../native-free-shm/memory/page-pool.ts';
import { sparseBytes, wordsOf } from '../../../native-free-shm/shared-bytes.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { APPLY_ERROR_BYTES } from './apply-error.ts';
import { LINK_NOTIFIER_BYTES } from './link-notifier.ts';
import { createMarksMemory } from './stream-marks.ts';

const BLOCK_BYTES = 256 * 1024;
const SEGMENT_BYTES = 2 ** 30;
/**
 * The maximum size of the chain. It must hold all bytes that replicas may still need, plus the records of one
 * operation.
 */
const MAX_BYTES = 4 * SEGMENT_BYTES - BLOCK_BYTES;

export const ID_DIGITS = 40;
export const MAX_REPLICAS = 64;
export const REPLICA_WORDS = 82;

/** The states of a replica's connection to its master. */
export const LINK = { none: 0, connecting: 1, syncing: 2, connected: 3, down: 4, handshake: 5 } as const;

/** The phases of the FAILOVER command (src/features/replication/master/failover.ts). */
export const FAILOVER = { none: 0, waiting: 1, handingOver: 2 } as const;

/** The size of LinkState at the start of the `link` memory. The LinkNotifier follows it. */
export const LINK_STATE_BYTES = 64;
const FIRST_DOUBLE = 4;
const IDS_BYTE = 128;
const FEEDERS_BYTE = 256;
const MASTER_DOUBLE = 64;
const REPLICAS_BYTE = 640;
const TABLE_BYTE = REPLICAS_BYTE + MAX_REPLICAS * REPLICA_WORDS * 4;

export interface ReplicationMemory {
  control: SharedArrayBuffer;
  /** See link-state.ts. */
  link: SharedArrayBuffer;
  /** See apply-error.ts. */
  applyError: SharedArrayBuffer;
  pool: PoolMemory;
  /** See stream-marks.ts. */
  marks: SharedArrayBuffer;
  blockBytes: number;
  blocks: number;
  workers: number;
}

/**
 * Creates the replication memory with the replication id `id`. The stream allocates at most `maxBytes` from `pool`, or
 * from a private pool if none is given.
 */
export function createReplicationMemory(
  workers: number,
  id: string,
  maxBytes: number,
  pool?: PoolMemory,
): ReplicationMemory {
  const blocks = Math.floor(Math.min(maxBytes, MAX_BYTES) / BLOCK_BYTES);
  const bytes = blocks * BLOCK_BYTES;
  const control = sparseBytes(TABLE_BYTE + blocks * 4);
  const memory = {
    control,
    link: sparseBytes(LINK_STATE_BYTES + LINK_NOTIFIER_BYTES),
    applyError: sparseBytes(APPLY_ERROR_BYTES),
    pool: pool ?? createChainPool({ blockBytes: BLOCK_BYTES, blocks }, 1),
    marks: createMarksMemory(bytes),
    blockBytes: BLOCK_BYTES,
    blocks,
    workers,
  };
  const words = new StreamWords(memory);
  words.ids.write(id + '0'.repeat(ID_DIGITS), 'latin1');
  words.f64[words.head] = THRESHOLDS.firstPosition;
  words.f64[words.secondOffset] = -1;
  words.f64[words.slowest] = words.f64[words.slowestCandidate] = words.f64[words.exported] = Number.POSITIVE_INFINITY;
  words.i32[words.db] = -1;
  initChain(words);
  return memory;
}

/** A thread's views of the control memory, and the index of each word in its array. */
export class StreamWords implements ChainWords {
  readonly i32: Int32Array;
  readonly f64: Float64Array;
  // Int32
  readonly lock = 0;
  /** The database of the last record, or -1 if the next one begins with SELECT. */
  readonly db = 1;
  /** 1 if changes are recorded in the stream. */
  readonly isOpen = 4;
  /** 1 if this server is a replica, so its stream is a copy of its master's. */
  readonly follows = 5;
  /** Incremented each time the chain is emptied. */
  readonly era = 7;
  /** One of FAILOVER. This word is located after the first group of Float64 words. */
  readonly failover = 24;
  /** One more than the highest number of a worker that has ever served a replica. */
  readonly feedersEnd = 25;
  /** The index of the stream's dialect in PEER_DIALECT_NAMES. */
  readonly dialect = 26;
  /** 1 if the dialect changed together with the id, so the history under the second id uses a different dialect. */
  readonly hasNewDialect = 27;
  /** The number of wrapped records (readable only by Skein replicas) not yet reported as lost for foreign replicas. */
  readonly wrapped = 28;
  /** 1 while this server has no stream because other nodes control the data (StreamLog.isStandby). */
  readonly isStandby = 29;
  /** 1 if Redis and Valkey are taken to have the modules whose commands they are sent. */
  readonly assumesModules = 30;
  readonly feeders = FEEDERS_BYTE / 4;
  readonly replicas = REPLICAS_BYTE / 4;
  readonly blockTable = TABLE_BYTE / 4;
  // Float64
  /** The position after the last byte. */
  readonly head = FIRST_DOUBLE;
  /** The position at which the current history began to be recorded. */
  readonly start = FIRST_DOUBLE + 1;
  readonly floorBlock = FIRST_DOUBLE + 2;
  readonly topBlock = FIRST_DOUBLE + 3;
  /**
   * The offset up to which a replica with the second (previous) replication id may continue, or -1 if there is no
   * second id.
   */
  readonly secondOffset = FIRST_DOUBLE + 4;
  /** The greatest offset whose acknowledgement a client waits for. */
  readonly awaited = FIRST_DOUBLE + 5;
  /** The position after the last data change. Only PING and GETACK can follow it. */
  readonly changed = MASTER_DOUBLE;
  /** The position after the last GETACK. */
  readonly asked = MASTER_DOUBLE + 1;
  /** How many bytes before the head are retained for replicas that reconnect (repl-backlog-size). */
  readonly backlogBytes = MASTER_DOUBLE + 2;
  /** The lowest cursor of all replicas, or Infinity if there is none. */
  readonly slowest = MASTER_DOUBLE + 3;
  /** The deadline, in monotonic ms, of a shutdown that is waiting for replicas, or 0 if there is none. */
  readonly shutdownMs = MASTER_DOUBLE + 4;
  /** The lowest position that a slot migration still reads, or Infinity if there is none. */
  readonly exported = MASTER_DOUBLE + 5;
  /** Like `slowest`, without archivers. */
  readonly slowestCandidate = MASTER_DOUBLE + 6;
  /** A position within the last operation of which foreign replicas get only a part, or 0. */
  readonly omitted = MASTER_DOUBLE + 7;
  /** The lowest base (ReplicaTable.setBase) of all foreign replicas that may continue this history, or Infinity. */
  readonly lowestBase = MASTER_DOUBLE + 8;
  /** A position within the last operation that needs a module, or 0. */
  readonly moduleWrite = MASTER_DOUBLE + 9;
  /** A position within the last operation that omitted data which a newer dialect has, or 0. */
  readonly newerData = MASTER_DOUBLE + 10;
  /** Until this time, in monotonic ms, foreign servers of unknown version are refused because of such data. */
  readonly refusalEndMs = MASTER_DOUBLE + 11;
  /** The current and the second replication id, as latin1. */
  readonly ids: Buffer;

  constructor({ control }: ReplicationMemory) {
    this.i32 = wordsOf(control);
    this.f64 = new Float64Array(control, 0, TABLE_BYTE / 8);
    this.ids = Buffer.from(control, IDS_BYTE, ID_DIGITS * 2);
  }
}
