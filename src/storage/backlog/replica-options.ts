/** What a replica tells about itself with REPLCONF, before it asks for the data. */
export interface ReplicaOptions {
  /** Where it listens. `ip` '': at the address of its connection. */
  ip: string;
  port: number;
  /** It can take a snapshot of unknown length (`capa eof`). */
  takesMarkedEnd: boolean;
  /** It understands the id in +CONTINUE (`capa psync2`). */
  takesNewId: boolean;
  /** It is a Skein, and reads types that Redis 7.0 does not know (`capa skein`). */
  isSkein: boolean;
  /** It wants the snapshot, but no stream: a backup (`rdb-only`). */
  isRdbOnly: boolean;
  /** What the snapshot contains (`rdb-filter-only`). */
  content: 'all' | 'functions' | 'nothing';
}

export function defaultReplicaOptions(): ReplicaOptions {
  return {
    ip: '',
    port: 0,
    takesMarkedEnd: false,
    takesNewId: false,
    isSkein: false,
    isRdbOnly: false,
    content: 'all',
  };
}

/** Where a replica wants to continue (PSYNC): it has the history `id` up to `position`. */
export interface SyncRequest {
  readonly id: string;
  readonly position: number;
}
