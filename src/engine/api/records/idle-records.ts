/**
 * The commands in a master's stream or an AOF that change no data, and that every reader of records may ignore.
 * Any other command, including an unknown one, counts as a change.
 *
 * Valkey propagates SETSLOT, and for SHUTDOWN FAILOVER a FAILOVER that names its successor. SYNCSLOTS reports the
 * progress of moving slots, whose keys and deletions arrive as separate commands.
 */
export const IDLE_RECORDS: ReadonlySet<string> = new Set([
  ...['ping', 'publish', 'spublish', 'replconf', 'psync', 'sync'],
  ...['cluster|setslot', 'cluster|failover', 'cluster|syncslots'],
]);
