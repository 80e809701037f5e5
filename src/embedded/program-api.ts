/** The types of the package's API. The package ships them, with all that this file imports. */
import type { Db } from './db/db-api.ts';
import type { ReplicaOptions, SkeinReplica } from './replica/replica-api.ts';
import type { ServerSettings } from './server-settings.ts';

export interface ServerOptions extends ServerSettings {
  /** Gets each line of the log. Without it and without `logfile` there is none. */
  log?: (line: string) => void;
  /**
   * Runs the server in a thread of its own, which answers while your code computes. It starts later and takes more
   * memory, but commands take none of your thread's time. Default: false.
   */
  ownThread?: boolean;
  /**
   * With 'fake-timers' the server's time follows the fake timers of Vitest, Jest, node:test or Sinon whenever they
   * replace `Date`, and is the system's otherwise. Default: 'system'.
   */
  clock?: 'system' | 'fake-timers';
  /**
   * If another process has opened `dir` first: the ms for which it may be silent, because its event loop is blocked,
   * before calls fail. Default: 5000.
   */
  ownerTimeout?: number;
  /** How a server with `replicaof` waits for its master. */
  replica?: ReplicaOptions;
}

export interface SkeinServer extends AsyncDisposable {
  /**
   * For any client: `redis://127.0.0.1:49152`, with the password if `requirepass` is set. It throws with `port: false`.
   */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The data, with a synchronous method for each command: `db.set('k', 'v', { ex: 60 })`. */
  readonly db: Db;
  /** The link to the master, or null if the server was created without `replicaof`. */
  readonly replica: SkeinReplica | null;
  readonly clock: ServerClock;
  /** Resolves when the server has ended. Rejects with the cause if it ended by itself because of a failure. */
  readonly closed: Promise<void>;
  /**
   * Opens a connection without a socket: write commands in RESP, and read the replies. The server treats it like any
   * other client, also in its limits and its login. Throws if the server has ended.
   */
  connect(): import('node:stream').Duplex;
  /**
   * Returns what a worker thread needs for `attach()`. Pass it as `workerData` or in a message, to any number of
   * threads and without a transfer list. Throws SKEIN_SERVER_CLOSED if the server has ended.
   */
  share(): SharedServer;
  /** Deletes all keys of all databases and, as FLUSHALL does, all search indexes. */
  flush(): Promise<void>;
  /** Keeps all keys and search indexes as they are now, for `restore`. */
  snapshot(): Promise<ServerSnapshot>;
  /**
   * Replaces all keys and search indexes by those of a snapshot, which may come from another server. Keys that expire
   * live as long as they had to live at the time of the snapshot. Connections, settings and functions stay as they are.
   */
  restore(snapshot: ServerSnapshot): Promise<void>;
  /** Disconnects all clients and gives everything back. With a journal or save points, the data is on disk then. */
  close(): Promise<void>;
}

/**
 * The server's time. Each change resolves when the server has done what is due by then. A step forward lets time pass:
 * keys expire, and blocked commands end at their timeouts. A step back changes only the date, and what has expired
 * stays gone.
 */
export interface ServerClock {
  /** Unix time in ms. */
  now(): number;
  /** Lets `ms` pass at once. Rejects with a RangeError if it is negative. */
  advance(ms: number): Promise<void>;
  /** Sets the date, given as a Date or as Unix time in ms. The clock runs on from there, unless it is frozen. */
  set(time: number | Date): Promise<void>;
  /** Stops the clock, now or at `time`. Only `advance` and `set` move it then. */
  freeze(time?: number | Date): Promise<void>;
  /** Lets a frozen clock run on from the time that it shows. */
  unfreeze(): Promise<void>;
  /** Undoes all of the above: the time is that of the system, or of the fake timers, again. */
  reset(): Promise<void>;
}

/** A server as other threads of the process know it. It has no methods: give it to `attach()`. */
export interface SharedServer {
  /** The version of the package. */
  readonly skein: string;
}

/** The keys of a server at one moment. */
export interface ServerSnapshot {
  readonly keys: number;
}

/** Options that connect ioredis to a server without a socket. */
export interface IoredisOptions {
  /** ioredis asks for a class with private members, which no other type than `never` can stand for. */
  Connector: new (
    options: unknown,
  ) => never;
}

/** Options that connect node-redis to a server without TCP. */
export interface NodeRedisOptions {
  socket: { path: string; tls: false };
}

/**
 * Options of redis-memory-server that have a meaning here. There is no program, so `binary` and `spawn` are ignored.
 */
export interface RedisMemoryServerOptions {
  instance?: { port?: number | null; ip?: string; args?: string[] };
  binary?: object;
  spawn?: object;
  autoStart?: boolean;
}

export interface RedisInstance {
  ip: string;
  port: number;
}
