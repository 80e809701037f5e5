/** What a replica tells about itself with REPLCONF, before it asks for the data. */
export interface ReplicaOptions {
  /** Where it listens. An `ip` of '' means the address of its connection. */
  ip: string;
  port: number;
  /** True if it can take a snapshot of unknown length (`capa eof`). */
  takesMarkedEnd: boolean;
  /** True if it understands the id in +CONTINUE (`capa psync2`). */
  takesNewId: boolean;
  /** True if it is a Skein, and reads types that Redis 7.0 does not know (`capa skein`). */
  isSkein: boolean;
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
    isRdbOnly: false,
    content: 'all',
  };
}

/** Where a replica wants to continue (PSYNC): it has the history `id` up to `position`. */
export interface SyncRequest {
  readonly id: string;
  readonly position: number;
}
