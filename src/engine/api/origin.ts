/**
 * Where the commands of an operation come from. The origin determines their clock, and whether they can be rejected.
 */
export interface Origin {
  /** True if the commands are persisted records. They run on a dedicated executor without sinks or clients. */
  readonly replaysRecords: boolean;
  /**
   * True if the commands have already run on an upstream server that this server follows. That server decides when keys
   * expire, so the commands see expired keys as still present.
   */
  readonly obeysUpstream: boolean;
  /**
   * The major version of the Redis server that originally ran the records, for commands whose result depends on the
   * version. It is 0 for Skein and Valkey records, for an unknown version, and for client commands.
   */
  readonly redisVersion: number;
}

/** A client, or this server itself. */
export const FROM_CLIENT: Origin = { replaysRecords: false, obeysUpstream: false, redisVersion: 0 };
/** A file that is loaded while no command runs. No key expires, because the records run at time 0. */
export const FROM_FILE: Origin = { replaysRecords: true, obeysUpstream: false, redisVersion: 0 };
/** A replicated log that is applied while clients read. */
export const FROM_LOG: Origin = { replaysRecords: true, obeysUpstream: true, redisVersion: 0 };
/** Records from another server. They are also written to this server's journals. */
export const FROM_SERVER: Origin = { replaysRecords: false, obeysUpstream: true, redisVersion: 0 };
