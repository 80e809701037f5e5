/** The types of an embedded replica. The package ships them, with all that this file imports. */

export interface ReplicaOptions {
  /**
   * With false, `createServer()` resolves at once, and reads throw SKEIN_NOT_SYNCED until the master's data is here.
   * Default: true.
   */
  waitForSync?: boolean;
  /**
   * The max wait in ms for a connection to the master, for its reply, and for a write to arrive here. Default: 10000.
   */
  timeout?: number;
}

export interface ReplicaStatus {
  /**
   * `stopped`: a write of the master cannot be applied here. `none`: after REPLICAOF NO ONE, and after the server's
   * end.
   */
  link: 'up' | 'connecting' | 'syncing' | 'down' | 'stopped' | 'none';
  /** `host:port`, or null without a master. */
  master: string | null;
  /** False while there is no copy of the master's data, so that reads throw SKEIN_NOT_SYNCED. */
  hasData: boolean;
  /**
   * The history that the copy follows, and the bytes of it that have been applied. The id is null before the first
   * sync.
   */
  replicationId: string | null;
  offset: number;
  /** The ms since the master's last byte, or null before its first. An idle master sends a PING every ten seconds. */
  silentMs: number | null;
  /** The last failure of the link. It stays when the link is up again. */
  lastError: (Error & { code: string }) | null;
}

/** How far the copy was behind its master. */
export interface ReplicaLag {
  /** The bytes that were missing when the master's answer came, or null if the copy followed another history then. */
  bytes: number | null;
  /** The time from the question to the master until the copy had all of them. It includes one round trip. */
  ms: number;
}

export interface CatchUpOptions {
  /** In ms. Default: the `timeout` of the replica. */
  timeout?: number;
  signal?: AbortSignal;
}

/** The link of a server that was created with `replicaof`. */
export interface SkeinReplica {
  status(): ReplicaStatus;
  /**
   * Resolves when `db` shows every write that the master had confirmed to any client before this call. Rejects with
   * SKEIN_REPLICA_BEHIND after the timeout, with SKEIN_HISTORY_CHANGED if a failover may have lost some of these
   * writes, and with the error of the connection to the master.
   */
  caughtUp(options?: CatchUpOptions): Promise<ReplicaLag>;
  /**
   * `up`: the copy follows the master. `down`: it has ceased to. `failure`: a connection has failed, also each new
   * attempt.
   */
  on(event: 'up' | 'down', listener: () => void): this;
  on(event: 'failure', listener: (error: Error & { code: string }) => void): this;
  once(event: 'up' | 'down', listener: () => void): this;
  once(event: 'failure', listener: (error: Error & { code: string }) => void): this;
  off(event: 'up' | 'down', listener: () => void): this;
  off(event: 'failure', listener: (error: Error & { code: string }) => void): this;
}
