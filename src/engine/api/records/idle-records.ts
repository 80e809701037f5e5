/**
 * The commands in a replication stream or an AOF that change no data. A replica, the change feed, the loader and
 * `skein restore` may ignore them. Any other command, including an unknown one, counts as a change.
 *
 * Valkey propagates CLUSTER SETSLOT, and for SHUTDOWN FAILOVER a CLUSTER FAILOVER that names one of its own replicas.
 * CLUSTER SYNCSLOTS reports the progress of a slot migration, whose keys and deletions arrive as separate commands.
 */
export const IDLE_RECORDS: ReadonlySet<string> = new Set([
  ...['ping', 'publish', 'spublish', 'replconf', 'psync', 'sync'],
  ...['cluster|setslot', 'cluster|failover', 'cluster|syncslots'],
]);
