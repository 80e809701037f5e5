/** The server that first ran a sequence of commands. */
export interface Writer {
  /**
   * True for a server other than Skein. Its records omit the parameters that it took from its settings, so this server
   * uses its own settings, as a Redis replica does. Skein's records never depend on settings.
   */
  readonly isForeign: boolean;
  /**
   * The major version of the Redis server that originally ran the records, for commands whose result depends on the
   * version. It is 0 for Skein and Valkey records, for an unknown version, and for client commands.
   */
  readonly redisVersion: number;
}

/**
 * Where the commands of an operation come from. The origin determines their clock, and whether they can be rejected.
 */
export interface Origin extends Writer {
  /** True if the commands are persisted records. They run on a dedicated executor without sinks or clients. */
  readonly replaysRecords: boolean;
  /**
   * True if the commands have already run on an upstream server that this server follows. That server decides when keys
   * expire, so the commands see expired keys as still present.
   */
  readonly obeysUpstream: boolean;
  /** True if the records come from the journals of shards, and so use only their own keys (rule "closed records"). */
  readonly hasClosedRecords: boolean;
}

/** A client, or this server itself. */
export const FROM_CLIENT: Origin = {
  replaysRecords: false,
  obeysUpstream: false,
  hasClosedRecords: false,
  isForeign: false,
  redisVersion: 0,
};
/** A journal file that is loaded while no command runs. The records run at time 0. */
export const FROM_FILE: Origin = { ...FROM_CLIENT, replaysRecords: true, hasClosedRecords: true };
/** A replicated log that is applied while clients read. */
export const FROM_LOG: Origin = { ...FROM_FILE, obeysUpstream: true };
/** Records from another server. They are also written to this server's journals. */
export const FROM_SERVER: Origin = { ...FROM_CLIENT, obeysUpstream: true };
