/** The options that a replica announces with REPLCONF before it sends PSYNC. */
import type { PeerDialectName } from '../../storage/keyspace/rdb/dialects.ts';
export interface ReplicaOptions {
  /** The address on which the replica listens. An `ip` of '' means the peer address of its connection. */
  ip: string;
  port: number;
  /** True if the replica accepts a snapshot of unknown length that ends with an EOF marker (`capa eof`). */
  supportsEofMarker: boolean;
  /** True if the replica understands the replication id in +CONTINUE (`capa psync2`). */
  supportsPsync2: boolean;
  /**
   * True if the replica is a Skein server (`capa skein`), which can read every dialect and the wrapped records. Other
   * replicas are called *foreign*.
   */
  isSkein: boolean;
  /** True if the replica understands the dialect field appended to +FULLRESYNC and +CONTINUE (`capa dialect`). */
  supportsDialect: boolean;
  /** True if the replica also understands the Redis version field after the dialect (`capa origin`). */
  supportsOrigin: boolean;
  /**
   * The dialect inferred from a foreign replica's handshake, or null. Redis before 8.0 sends nothing that identifies
   * it.
   */
  dialect: PeerDialectName | null;
  /** True if the replica wants only the snapshot and no replication stream, as for a backup (`rdb-only`). */
  isRdbOnly: boolean;
  /** True if the replica only stores the stream, so that it can never replace its master (`capa archive`). */
  isArchiver: boolean;
  /** What the snapshot contains (`rdb-filter-only`). */
  content: 'all' | 'functions' | 'nothing';
}

/** Returns the options of a replica that has sent no REPLCONF. */
export function defaultReplicaOptions(): ReplicaOptions {
  return {
    ip: '',
    port: 0,
    supportsEofMarker: false,
    supportsPsync2: false,
    isSkein: false,
    supportsDialect: false,
    supportsOrigin: false,
    dialect: null,
    isRdbOnly: false,
    isArchiver: false,
    content: 'all',
  };
}

/** Returns true for a replica that consumes the replication stream and is not a Skein server. */
export function isForeignReplica({ isSkein, isRdbOnly }: ReplicaOptions): boolean {
  return !isSkein && !isRdbOnly;
}

/**
 * The arguments of PSYNC: the replica has the history with replication id `id` up to offset `position`, and wants to
 * continue from there.
 */
export interface SyncRequest {
  readonly id: string;
  readonly position: number;
}
