/** What a replica tells about itself with REPLCONF, before it asks for the data. */
import type { PeerDialectName } from '../keyspace/rdb/dialects.ts';
export interface ReplicaOptions {
  /** Where it listens. An `ip` of '' means the address of its connection. */
  ip: string;
  port: number;
  /** True if it can take a snapshot of unknown length (`capa eof`). */
  takesMarkedEnd: boolean;
  /** True if it understands the id in +CONTINUE (`capa psync2`). */
  takesNewId: boolean;
  /**
   * True if it is a Skein, which reads every dialect and the wrapped records (`capa skein`). Other replicas are called
   * foreign.
   */
  isSkein: boolean;
  /** True if it understands the stream's dialect behind +FULLRESYNC and +CONTINUE (`capa dialect`). */
  takesDialect: boolean;
  /** True if it also understands the version of Redis behind that (`capa origin`). */
  takesOrigin: boolean;
  /** What a foreign replica has shown of its dialect. Redis before 8.0 shows nothing. */
  dialect: PeerDialectName | null;
  /** True if it wants the snapshot, but no stream: a backup (`rdb-only`). */
  isRdbOnly: boolean;
  /** What the snapshot contains (`rdb-filter-only`). */
  content: 'all' | 'functions' | 'nothing';
}

/** Returns the options of a replica that has sent no REPLCONF. */
export function defaultReplicaOptions(): ReplicaOptions {
  return {
    ip: '',
    port: 0,
    takesMarkedEnd: false,
    takesNewId: false,
    isSkein: false,
    takesDialect: false,
    takesOrigin: false,
    dialect: null,
    isRdbOnly: false,
    content: 'all',
  };
}

/** Returns true for a replica that follows the stream and is not a Skein. */
export function isForeignReplica({ isSkein, isRdbOnly }: ReplicaOptions): boolean {
  return !isSkein && !isRdbOnly;
}

/** Where a replica wants to continue (PSYNC): it has the history `id` up to `position`. */
export interface SyncRequest {
  readonly id: string;
  readonly position: number;
}
