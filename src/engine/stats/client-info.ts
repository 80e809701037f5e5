/** The types of the data written to and read from a client's record (client-records.ts). */

/** The strings that a client can set. They are latin1, and are truncated to the size of their field in the record. */
export interface ClientTexts {
  name?: string;
  libName?: string;
  libVersion?: string;
}

export interface ClientOpening {
  id: number;
  addr: string;
  laddr: string;
  fd: number;
  nowMs: number;
  isUnixSocket?: boolean;
}

/** A consistent copy of a record. */
export interface ClientInfo {
  record: number;
  id: number;
  addr: string;
  laddr: string;
  name: string;
  libName: string;
  libVersion: string;
  user: string;
  userNumber: number;
  fd: number;
  createdMs: number;
  lastMs: number;
  flags: number;
  db: number;
  resp: number;
  commandId: number;
  channels: number;
  patterns: number;
  shardChannels: number;
  /**
   * The id of the client that receives this client's invalidations: 0 for the client itself, or -1 if tracking is off.
   */
  redirect: number;
  /** The number of commands since MULTI, or -1 outside of MULTI. */
  queued: number;
  queuedBytes: number;
  watched: number;
  /** True if a watched key has changed. */
  watchBroken: boolean;
  queryBytes: number;
  queryFreeBytes: number;
  argumentBytes: number;
  outputBytes: number;
  totalBytes: number;
  /** Totals since the connection was opened. `commands` includes the commands inside transactions and scripts. */
  readBytes: number;
  sentBytes: number;
  commands: number;
}

/** The values reported by INFO clients. */
export interface ClientSummary {
  /** The value of connected_clients. */
  connected: number;
  blocked: number;
  subscribers: number;
  monitors: number;
  watching: number;
  maxQueryBytes: number;
  maxOutputBytes: number;
  /** The age of the oldest transaction whose client has yet to send EXEC, or 0. */
  oldestMultiMs: number;
  /** The largest input of one client that waits behind a blocked command. */
  maxBlockedQueryBytes: number;
}

/** Memory of a connection, as in CLIENT LIST. */
export interface ClientBuffers {
  /** Input that is not processed yet. */
  queryBytes: number;
  /** The part of the input buffer that is allocated but unused. */
  queryFreeBytes: number;
  /** The size of the arguments of a parked command. */
  argumentBytes: number;
  /** Replies that the kernel has not accepted yet, including those that wait for the journal. */
  outputBytes: number;
}
