/** The public types of an embedded replica. They are published together with everything that this file imports. */

/**
 * The `replica` option of `createServer()`, for a server with `replicaof`.
 *
 * @example
 * const server = await createServer({
 *   replicaof: 'redis://redis.example.org:6379',
 *   replica: { waitForSync: false, timeout: 2000 },
 * });
 */
export interface ReplicaOptions {
  /**
   * Whether `createServer()` waits for the initial sync. If false, it resolves without waiting, and reads throw
   * `SKEIN_NOT_SYNCED` until the sync is complete.
   *
   * @default true
   */
  waitForSync?: boolean;
  /**
   * The timeout in milliseconds for connecting to the master, for the master's reply, and for a write to be replicated
   * back to this replica.
   *
   * @default 10000
   */
  timeout?: number;
}

/** The replication state at one point in time, as returned by `server.replica.status()`. */
export interface ReplicaStatus {
  /**
   * The state of the replication link. `stopped` means that a write from the master could not be applied to this
   * replica. `none` means that the server is closed, or no longer a replica after REPLICAOF NO ONE.
   */
  link: 'up' | 'connecting' | 'syncing' | 'down' | 'stopped' | 'none';
  /** The master's address as `host:port`, or null if there is no master. */
  master: string | null;
  /** Whether the replica holds a copy of the master's data. While false, reads throw `SKEIN_NOT_SYNCED`. */
  hasData: boolean;
  /** The replication ID of the history that the replica follows, or null before the first sync. */
  replicationId: string | null;
  /** The replication offset: the number of bytes of that history that the replica has applied. */
  offset: number;
  /**
   * The milliseconds since data was last received from the master, or null if none was received yet. An idle master
   * sends a PING every ten seconds by default.
   */
  silentMs: number | null;
  /** The most recent error of the replication link, or null. It is not cleared when the link recovers. */
  lastError: (Error & { code: string }) | null;
}

/** How far the replica was behind its master, as returned by `caughtUp()`. */
export interface ReplicaLag {
  /**
   * The number of bytes that the replica had not yet applied when the master reported its offset. Null if the replica
   * followed a different replication ID at that time.
   */
  bytes: number | null;
  /** The milliseconds from querying the master until the replica had caught up, including one round trip. */
  ms: number;
}

/** The options of `caughtUp()`. */
export interface CatchUpOptions {
  /** The timeout in milliseconds. Defaults to the `replica.timeout` option of the server. */
  timeout?: number;
  /** Aborts the wait. The promise then rejects with the signal's reason. */
  signal?: AbortSignal;
}

/**
 * The replication link of a server that was created with `replicaof`: `server.replica`.
 *
 * @example
 * const { db, replica } = await createServer({ replicaof: 'redis://redis.example.org:6379' });
 * replica?.on('failure', (error) => console.error(error.message));
 * db.get('flag'); // reads the local copy
 * await db.async.set('flag', 'on'); // writes to the master
 */
export interface SkeinReplica {
  /**
   * Returns the current replication state, without contacting the master.
   *
   * @example
   * const isHealthy = replica.status().link === 'up';
   */
  status(): ReplicaStatus;
  /**
   * Resolves when `db` reflects every write that the master had acknowledged to any client before this call.
   *
   * @throws `SKEIN_REPLICA_BEHIND` if the replica does not catch up within the timeout.
   * @throws `SKEIN_HISTORY_CHANGED` if a failover may have lost some of these writes.
   * @throws `SKEIN_MASTER_UNREACHABLE`, `SKEIN_MASTER_DENIED` or `SKEIN_NOT_MASTER` if the master cannot be queried.
   * @example
   * await replica.caughtUp({ timeout: 1000 });
   * const price = db.hget('product:1', 'price');
   */
  caughtUp(options?: CatchUpOptions): Promise<ReplicaLag>;
  /**
   * Adds a listener for `up`, emitted when the replica starts following the master, or for `down`, emitted when it
   * stops.
   *
   * @example
   * replica.on('down', () => console.warn('Reads may be stale'));
   */
  on(event: 'up' | 'down', listener: () => void): this;
  /** Adds a listener for `failure`, emitted when the link fails, and again for each failed reconnection attempt. */
  on(event: 'failure', listener: (error: Error & { code: string }) => void): this;
  /** Adds a listener for the next `up` or `down` event only. */
  once(event: 'up' | 'down', listener: () => void): this;
  /** Adds a listener for the next `failure` event only. */
  once(event: 'failure', listener: (error: Error & { code: string }) => void): this;
  /** Removes a listener for `up` or `down`. */
  off(event: 'up' | 'down', listener: () => void): this;
  /** Removes a listener for `failure`. */
  off(event: 'failure', listener: (error: Error & { code: string }) => void): this;
}
