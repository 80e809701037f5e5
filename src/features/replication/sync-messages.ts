/** Messages between acceptor and workers for replication (src/features/replication/replica/README.md). */
import type { PipeMemory } from '../../../native-free-shm/sync/broadcast-pipe.ts';
import type { LoadShare } from '../../server/threads/thread-messages.ts';
import type { ReplicaRef } from '../../storage/backlog/replica-table.ts';
import type { StreamPosition } from '../../storage/backlog/stream-position.ts';
import type { SumShare } from '../../storage/files/rdb/rdb-input.ts';
import type { RdbLoaded } from '../../storage/files/rdb/rdb-load.ts';
import type { PeerDialectName } from '../../storage/keyspace/rdb/dialects.ts';
import type { ReplicaOptions } from './replica-options.ts';

/**
 * Where the master's snapshot is read from: the path of a complete file, or a pipe that delivers the bytes as they
 * arrive.
 */
export type SyncSource = string | PipeMemory;

export interface FullSyncRequest {
  /** The master's address, in the form of the setting replicaof. */
  master: string;
  source: SyncSource;
  /** The replication ID and the offset to which the snapshot corresponds. */
  id: string;
  offset: number;
  dialect: PeerDialectName;
  /** If true, the old data stays until the new data is complete. */
  keepsOld: boolean;
}

export interface SyncFailure {
  errorText: string;
  /**
   * `cut`: the transfer was interrupted. `large`: an entry is too large for a diskless load, so the snapshot must be
   * received as a file. `unsupported`: the snapshot is valid, but contains data that this server does not support or
   * has no capacity for.
   */
  cause: 'cut' | 'large' | 'unsupported' | 'other';
}

export interface SyncLoadRequest {
  source: SyncSource;
  share: LoadShare;
  sumShare: SumShare;
  freesFirst: boolean;
}

export type SyncLoaded = { loaded: RdbLoaded; libraries: string[] } | SyncFailure;

/** The state that is activated together with the keys in the hidden databases. */
export interface DataSwap {
  position: StreamPosition;
  /** The code of each function library, in latin1. */
  libraries: string[];
}

export type SyncToWorker =
  /** Loads a share of the shards into the hidden databases. The answer is `sync-loaded`. */
  | ({ kind: 'load-sync' } & SyncLoadRequest)
  /** Tells worker 0 to replace the visible databases with the hidden ones. The answer is `data-swapped`. */
  | ({ kind: 'swap-data' } & DataSwap)
  | { kind: 'sync-ended'; failure: SyncFailure | null }
  /**
   * The role may have changed. Worker 0 connects to or disconnects from the master according to the setting replicaof.
   */
  | { kind: 'follow'; hasNewMaster: boolean }
  /** The next step in the full synchronization of the replica whose connection has the id `client`. */
  | { kind: 'sync-step'; client: number; step: SyncStep };

export type SyncFromWorker =
  /** Asks the acceptor to load the master's snapshot. The answer is `sync-ended`. */
  | ({ kind: 'begin-sync' } & FullSyncRequest)
  | { kind: 'sync-loaded'; outcome: SyncLoaded }
  | { kind: 'data-swapped' }
  | { kind: 'full-sync'; replica: WaitingReplica }
  /** A replica has come online, disconnected, or changed its apply error state. */
  | { kind: 'replicas-changed' }
  /**
   * During FAILOVER: the new master has accepted this server as its replica if `errorText` is empty. Otherwise
   * `errorText` is the reason for the failure.
   */
  | { kind: 'handed-over'; errorText: string };

export type ReplicationRequest =
  /** Stands for FAILOVER, or for FAILOVER ABORT if `order` is null. */
  | { kind: 'failover'; order: FailoverRequest | null }
  /** The setting replicaof, or a related setting such as replica-read-only, has changed. */
  | { kind: 'replicate' };

/** A replica that needs a snapshot. */
export interface WaitingReplica extends ReplicaRef {
  readonly worker: number;
  readonly options: ReplicaOptions;
}

/**
 * A step of a full synchronization. `cut` (the snapshot point) comes first, then `file` or `pipe`. A `file` after
 * `pipe` contains the rest of the snapshot. `failed` can come at any time.
 */
export type SyncStep =
  | { kind: 'cut'; id: string; offset: number; historyName: string; dialect: PeerDialectName }
  /** The receiving worker takes ownership of `fd`, and must close it. */
  | { kind: 'file'; fd: number; bytes: number }
  | { kind: 'pipe'; pipe: PipeMemory; reader: number }
  | { kind: 'failed'; errorText: string };

export interface FailoverRequest {
  /**
   * Replicas that may become the master: the ids of their connections, and their addresses as in the setting replicaof.
   */
  readonly candidates: readonly { client: number; address: string }[];
  /** The max time to wait for a replica, or 0 to wait forever. */
  readonly timeoutMs: number;
  /** If true, the first candidate becomes the master after the timeout, even if it lacks changes. */
  readonly force: boolean;
}
