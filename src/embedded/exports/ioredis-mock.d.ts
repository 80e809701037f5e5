import { type ClusterOptions, Redis as RealRedis, type RedisOptions } from 'ioredis';

export { Command, Pipeline, ReplyError, ScanStream } from 'ioredis';

/** The options of ioredis, plus the options of ioredis-mock. */
export interface MockOptions extends RedisOptions {
  /**
   * The initial keys. An array becomes a list, a Set a set, a Map of `{ score }` a sorted set, and a plain object a
   * hash. Strings, numbers and Buffers become strings.
   *
   * @example
   * new Redis({ data: { greeting: 'hello', 'user:1': { name: 'Ada' }, jobs: ['a', 'b'] } });
   */
  data?: Record<string, unknown>;
  /** The value of the `notify-keyspace-events` setting, such as `'KEA'`. Notifications are disabled by default. */
  notifyKeyspaceEvents?: string;
}

/**
 * A drop-in replacement for ioredis-mock: the real ioredis client, connected to an embedded server on this thread.
 * Clients with the same host and port share their data. The server follows fake timers, and clients need not be closed.
 *
 * @throws `SKEIN_INVALID_OPTION` (a TypeError) if `data` contains a value that Redis cannot store.
 * @example
 * jest.mock('ioredis', () => require('skein-server/ioredis-mock'));
 * const Redis = require('ioredis');
 *
 * const redis = new Redis({ data: { greeting: 'hello' } });
 * await redis.get('greeting'); // 'hello'
 */
export declare class Redis extends RealRedis {
  constructor(options?: MockOptions);
  constructor(portOrUrl: number | string, options?: MockOptions);
  constructor(port: number, host: string, options?: MockOptions);
  /** True while the client is connecting or connected. False as soon as `quit()` or `disconnect()` is called. */
  readonly connected: boolean;
  /** Creates another client with the same options. It is the name of `duplicate()` in ioredis-mock before version 7. */
  createConnectedClient(override?: MockOptions): Redis;
}

/**
 * A replacement for the Cluster class of ioredis. As in ioredis-mock, it is a single client that stores all keys.
 *
 * @example
 * const cluster = new Cluster([{ host: 'localhost', port: 7000 }]);
 * await cluster.set('greeting', 'hello');
 */
export declare class Cluster extends Redis {
  constructor(
    nodes?: readonly (string | number | MockOptions)[],
    options?: ClusterOptions & { redisOptions?: MockOptions },
  );
  /** Returns an independent client for the address of each startup node. With `'slave'`, returns an empty array. */
  nodes(role?: 'all' | 'master' | 'slave'): Redis[];
}

export { Redis as default };
