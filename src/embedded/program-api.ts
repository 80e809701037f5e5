/** The public types of the package. They are published together with everything that this file imports. */
import type { Db } from './db/db-api.ts';
import type { ReplicaOptions, SkeinReplica } from './replica/replica-api.ts';
import type { ServerSettings } from './server-settings.ts';

/**
 * The options of `createServer()`: the settings of skein.conf under their own names, plus the options below. The
 * settings for worker threads, the I/O backend, process management and Raft are not supported.
 *
 * @example
 * const server = await createServer({
 *   port: 6380,
 *   maxmemory: '64mb',
 *   'maxmemory-policy': 'allkeys-lru',
 *   log: (line) => process.stdout.write(line),
 * });
 */
export interface ServerOptions extends ServerSettings {
  /** Called with each line of the server log, unless `logfile` is set. With neither, nothing is logged. */
  log?: (line: string) => void;
  /**
   * Runs the server on a dedicated worker thread, so that it keeps serving clients while your code blocks the event
   * loop, and their commands use none of your thread's time. Startup is slower and needs more memory.
   *
   * @default false
   */
  ownThread?: boolean;
  /**
   * Runs the server of `dir` in a background process, which all processes with that `dir` share. Your application can
   * then restart without loading the data again. The process closes the server and exits `idleTimeout` milliseconds
   * after the last process has left, by default after one minute.
   *
   * @default false
   */
  background?: boolean | { idleTimeout?: number };
  /**
   * The source of the server's time. With 'fake-timers', the server follows the fake timers of Vitest, Jest, node:test
   * or Sinon whenever they replace `Date`, and uses the system clock otherwise.
   *
   * @default 'system'
   */
  clock?: 'system' | 'fake-timers';
  /**
   * Applies if another process already owns `dir`: how long, in milliseconds, that process may be unresponsive (for
   * example because its event loop is blocked) before calls fail with `SKEIN_OWNER_TIMEOUT` or `SKEIN_OUTCOME_UNKNOWN`.
   *
   * @default 5000
   */
  ownerTimeout?: number;
  /** Controls how a server created with `replicaof` waits for its master. Requires `replicaof`. */
  replica?: ReplicaOptions;
}

/**
 * A running server, as returned by `createServer()`. Close it with `close()` or `await using`.
 *
 * @example
 * await using server = await createServer();
 * server.db.set('greeting', 'hello'); // directly, without a client
 * const client = new Redis(server.url); // or with any Redis client
 * await client.get('greeting'); // 'hello'
 * await client.quit();
 */
export interface SkeinServer extends AsyncDisposable {
  /**
   * The connection URL for any Redis client, such as `redis://127.0.0.1:49152`. It includes `password`.
   *
   * @throws `SKEIN_INVALID_STATE` if the server does not listen on a port (`port: false`).
   */
  readonly url: string;
  /** The IP address at which clients reach the server: `127.0.0.1` unless `bind` is set. */
  readonly host: string;
  /** The TCP port that the server listens on, or 0 if it has none. */
  readonly port: number;
  /**
   * The password for clients of the port, or '' if they need none. It is `requirepass`, which a server with `dir`
   * generates at each start unless you specify it.
   */
  readonly password: string;
  /**
   * Database 0, with a synchronous method for each command.
   *
   * @example
   * server.db.set('session:7', 'ada', { ex: 60 });
   * server.db.get('session:7'); // 'ada'
   */
  readonly db: Db;
  /** The status and events of replication, or null if the server was created without `replicaof`. */
  readonly replica: SkeinReplica | null;
  /** Controls the server's time, for example to test key expiry without waiting. */
  readonly clock: ServerClock;
  /**
   * Resolves when the server has stopped. Rejects with `SKEIN_SERVER_FAILED` if a failure stopped it. If the server
   * fails and this property was never read, a process warning is emitted.
   *
   * @example
   * server.closed.catch((error) => console.error('The server failed:', error.message));
   */
  readonly closed: Promise<void>;
  /**
   * Opens a connection that needs no TCP port. Write RESP commands to the stream and read the replies from it. The
   * server treats the connection like any other client, including client limits and a password that you have set.
   * A generated password is not needed.
   *
   * @throws `SKEIN_SERVER_CLOSED` if the server is closed.
   * @example
   * const stream = server.connect();
   * stream.on('data', (reply) => console.log(String(reply))); // +PONG
   * stream.write('PING\r\n');
   */
  connect(): import('node:stream').Duplex;
  /**
   * Returns the handle that a worker thread passes to `attach()`. Send it as `workerData` or in a message, to any
   * number of threads. No transfer list is needed.
   *
   * @throws `SKEIN_SERVER_CLOSED` if the server is closed.
   * @throws `SKEIN_UNSUPPORTED_RUNTIME` on Bun and Deno.
   * @throws `SKEIN_INVALID_STATE` with `background`, or if this process joined another process's `dir`.
   * @example
   * new Worker('./worker.js', { workerData: server.share() });
   */
  share(): SharedServer;
  /**
   * Deletes all keys in all databases and all search indexes, like FLUSHALL.
   *
   * @throws `SKEIN_SERVER_CLOSED` if the server is closed, or `READONLY` on a read-only replica.
   * @example
   * beforeEach(() => server.flush());
   */
  flush(): Promise<void>;
  /**
   * Takes an in-memory copy of all keys and search index definitions, for use with `restore()`. No file is written.
   *
   * @throws `SKEIN_SERVER_CLOSED` if the server is closed.
   * @throws `SKEIN_INVALID_STATE` with `background`, or if this process joined another process's `dir`.
   * @example
   * server.db.hset('user:1', { name: 'Ada' });
   * const fixture = await server.snapshot();
   */
  snapshot(): Promise<ServerSnapshot>;
  /**
   * Replaces all keys and search indexes with those of a snapshot, which may come from another server. Each key gets
   * the time to live that it had when the snapshot was taken. Connections, settings and functions are not affected.
   *
   * @throws `SKEIN_INVALID_ARGUMENT` if `snapshot` is not a result of `snapshot()`.
   * @throws `SKEIN_SERVER_CLOSED` if the server is closed, or `READONLY` on a read-only replica.
   * @throws `SKEIN_INVALID_STATE` with `background`, or if this process joined another process's `dir`.
   * @example
   * const fixture = await server.snapshot();
   * beforeEach(() => server.restore(fixture));
   */
  restore(snapshot: ServerSnapshot): Promise<void>;
  /**
   * Writes all databases and functions to the RDB file `path`, while clients keep writing. The file has every write
   * that was acknowledged before the call. An existing file is replaced only after the checksum has been verified.
   * `skein restore` turns the file into a data directory. The default user must be allowed to run PSYNC.
   *
   * @throws `SKEIN_SAVE_FAILED` if the file could not be written, or if the existing file has over four times as much
   * data. That file is then kept, and the new backup is `path` with the suffix `.smaller`.
   * @example
   * await server.backup('backup.rdb');
   */
  backup(path: string): Promise<void>;
  /**
   * Waits for pending non-blocking `db.async` calls, disconnects all clients, and releases the server's ports, threads
   * and files. If the AOF or save points are enabled, the data is on disk when the promise resolves. Calling it again
   * is harmless.
   *
   * @throws `SKEIN_SAVE_FAILED` if the data could not be saved. The server is closed nevertheless.
   * @example
   * afterAll(() => server.close());
   */
  close(): Promise<void>;
}

/**
 * Controls the server's time. Each change resolves once the server has processed everything that became due. Moving the
 * clock forward expires keys and times out blocked commands. Moving it backward changes only the date: expired keys do
 * not return.
 *
 * With `background`, and in a process that joined another process's `dir`, every change rejects with
 * `SKEIN_INVALID_STATE`.
 *
 * @example
 * server.db.set('session', 'ada', { ex: 60 });
 * await server.clock.advance(61_000);
 * server.db.get('session'); // null
 */
export interface ServerClock {
  /** Returns the server's current Unix time in milliseconds. */
  now(): number;
  /**
   * Moves the clock forward by `ms` milliseconds, without waiting.
   *
   * @throws `SKEIN_OUT_OF_RANGE` (a RangeError) if `ms` is negative or the result is not a valid date.
   * @example
   * await server.clock.advance(24 * 3600 * 1000); // one day
   */
  advance(ms: number): Promise<void>;
  /**
   * Sets the clock to a Date or a Unix time in milliseconds. The clock keeps running from there, unless it is frozen.
   *
   * @throws `SKEIN_OUT_OF_RANGE` (a RangeError) if `time` is invalid or before 1970.
   * @example
   * await server.clock.set(new Date('2030-01-01T00:00:00Z'));
   */
  set(time: number | Date): Promise<void>;
  /**
   * Stops the clock at `time` (a Date or a Unix time in milliseconds), or by default at the current time. Only
   * `advance()` and `set()` move a frozen clock.
   *
   * @throws `SKEIN_OUT_OF_RANGE` (a RangeError) if `time` is invalid or before 1970.
   * @example
   * await server.clock.freeze();
   * server.db.set('k', 'v', { px: 500 });
   * server.db.pttl('k'); // exactly 500
   */
  freeze(time?: number | Date): Promise<void>;
  /** Restarts a frozen clock from the time at which it stands. */
  unfreeze(): Promise<void>;
  /**
   * Undoes `advance()`, `set()` and `freeze()`, so that the server follows the system clock or the fake timers again.
   */
  reset(): Promise<void>;
}

/**
 * An opaque handle to a server, returned by `server.share()`. Send it to a worker thread of the same process, and pass
 * it to `attach()` there.
 */
export interface SharedServer {
  /** The version of skein-server that created the handle. `attach()` requires the same version. */
  readonly skein: string;
}

/** An in-memory copy of a server's data, returned by `server.snapshot()` and accepted by `server.restore()`. */
export interface ServerSnapshot {
  /** The number of keys in the snapshot, across all databases. */
  readonly keys: number;
}

/** The ioredis options returned by `ioredisOptions()`, which connect a client to the server without a socket. */
export interface IoredisOptions {
  /**
   * The custom connector for ioredis. The instance type is `never` because ioredis expects a class with private
   * members, to which no other type is assignable.
   */
  Connector: new (
    options: unknown,
  ) => never;
}

/** The node-redis options returned by `nodeRedisOptions()`, which connect a client to the server without TCP. */
export interface NodeRedisOptions {
  /** The path of the server's private Unix socket, or of its named pipe on Windows. */
  socket: { path: string; tls: false };
}

/** The options of the redis-memory-server package that `RedisMemoryServer` accepts. */
export interface RedisMemoryServerOptions {
  /**
   * `port` is the preferred TCP port; a free port is used if it is omitted or in use. `ip` is the address to bind, by
   * default `127.0.0.1`. `args` contains redis-server arguments, such as `['--requirepass', 'secret']`.
   */
  instance?: { port?: number | null; ip?: string; args?: string[] };
  /** Ignored, because no binary is downloaded. */
  binary?: object;
  /** Ignored, because no process is spawned. */
  spawn?: object;
  /**
   * Starts the server immediately instead of on first use.
   *
   * @default false
   */
  autoStart?: boolean;
}

/** The IP address and TCP port of a running `RedisMemoryServer`. */
export interface RedisInstance {
  ip: string;
  port: number;
}
