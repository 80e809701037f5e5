/** Messages between acceptor and workers for replication (src/features/replication/replica/README.md). */
import type { PipeMemory } from '../../../native-free-shm/broadcast-pipe.ts';
import type { LoadShare } from '../../server/threads/thread-messages.ts';
import type { ReplicaOptions } from '../../storage/backlog/replica-options.ts';
import type { ReplicaPlace } from '../../storage/backlog/replica-table.ts';
import type { StreamPosition } from '../../storage/backlog/stream-place.ts';
import type { SumShare } from '../../storage/files/rdb-input.ts';
import type { RdbLoaded } from '../../storage/files/rdb-load.ts';
import type { JournalStart } from '../../storage/journal/journal-memory.ts';

/** The path of a complete file, or a pipe that brings the bytes as they arrive. */
export type SyncSource = string | PipeMemory;

export interface SyncOrder {
  /** As the setting replicaof. */
  master: string;
  source: SyncSource;
  /** The snapshot has the state at this offset of this history. */
  id: string;
  offset: number;
  /** The old data stays until the new data is complete. */
  keepsOld: boolean;
}

export interface SyncFailure {
  errorText: string;
  /**
   * `cut`: the transfer was broken off. `large`: only a file can bring this snapshot. `unsupported`: the snapshot is sound, but has data that
   * this server does not know or has no room for.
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

/** What belongs to the keys in the hidden databases. */
export interface DataSwap {
  place: StreamPosition;
  /** Codes of the function libraries, latin1. */
  libraries: string[];
  /** By shard: the new file of its journal. Empty: the journals stay as they are. */
  journals: JournalStart[];
}

export type SyncToWorker =
  /** Load a share of the shards into the hidden databases. Answer: `sync-loaded`. */
  | ({ kind: 'load-sync' } & SyncLoadRequest)
  /** For worker 0: the hidden databases replace the visible ones. Answer: `data-swapped`. */
  | ({ kind: 'swap-data' } & DataSwap)
  | { kind: 'sync-ended'; failure: SyncFailure | null }
  /** The role may have changed: worker 0 follows the setting replicaof. */
  | { kind: 'follow'; hasNewMaster: boolean }
  /** The next step in the full synchronization of the replica whose connection has the id `client`. */
  | { kind: 'sync-step'; client: number; step: SyncStep };

export type SyncFromWorker =
  /** Answer: `sync-ended`. */
  | ({ kind: 'begin-sync' } & SyncOrder)
  | { kind: 'sync-loaded'; outcome: SyncLoaded }
  | { kind: 'data-swapped' }
  | { kind: 'full-sync'; replica: WaitingReplica }
  /** A replica is online, or has gone. */
  | { kind: 'replicas-changed' }
  /** During a failover: the new master has accepted this server as its replica, or `errorText` says why not. */
  | { kind: 'handed-over'; errorText: string };

export type ReplicationRequest =
  /** FAILOVER; null: FAILOVER ABORT. */
  | { kind: 'failover'; order: FailoverOrder | null }
  /** The settings replicaof or replica-read-only have changed. */
  | { kind: 'replicate' };

/** A replica that needs a snapshot. */
export interface WaitingReplica extends ReplicaPlace {
  readonly worker: number;
  readonly options: ReplicaOptions;
}

/** `cut`, then `file` or `pipe`. `failed` can come at any time. */
export type SyncStep =
  | { kind: 'cut'; id: string; offset: number; historyName: string }
  /** The worker closes the file. */
  | { kind: 'file'; fd: number; bytes: number }
  | { kind: 'pipe'; pipe: PipeMemory; reader: number }
  | { kind: 'failed'; errorText: string };

export interface FailoverOrder {
  /** Replicas that may become the master: the ids of their connections, and their addresses as in the setting replicaof. */
  readonly candidates: readonly { client: number; address: string }[];
  /** 0: for ever. */
  readonly timeoutMs: number;
  /** After the timeout the first candidate becomes the master, even if it lacks changes. */
  readonly force: boolean;
}
