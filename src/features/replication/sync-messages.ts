/** Messages between acceptor and workers during the full synchronization of a replica (src/features/replication/replica/README.md). */
import type { PipeMemory } from '../../../native-free-shm/broadcast-pipe.ts';
import type { StreamPlace } from '../../storage/backlog/stream-place.ts';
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
  problem: string;
  /**
   * `cut`: the transfer was broken off. `large`: only a file can bring this snapshot. `unsupported`: the snapshot is sound, but has data that
   * this server does not know or has no room for.
   */
  cause: 'cut' | 'large' | 'unsupported' | 'other';
}

/** Worker `part` is one of `of` that load (data-set/load-shares.ts). */
export interface LoadShare {
  part: number;
  of: number;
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
  place: StreamPlace;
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
  | { kind: 'sync-ended'; failure: SyncFailure | null };

export type SyncFromWorker =
  /** Answer: `sync-ended`. */
  ({ kind: 'begin-sync' } & SyncOrder) | { kind: 'sync-loaded'; outcome: SyncLoaded } | { kind: 'data-swapped' };
