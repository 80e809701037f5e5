import { type ClusterOptions, Redis as RealRedis, type RedisOptions } from 'ioredis';

export { Command, Pipeline, ReplyError, ScanStream } from 'ioredis';

export interface MockOptions extends RedisOptions {
  /**
   * Keys to begin with. An array is a list, a Set is a set, a Map of `{ score }` is a sorted set, and any other object
   * is a hash.
   */
  data?: Record<string, unknown>;
  /** The setting notify-keyspace-events. */
  notifyKeyspaceEvents?: string;
}

/** ioredis, connected to a server in this thread. Clients with the same host and port share their data. */
export declare class Redis extends RealRedis {
  constructor(options?: MockOptions);
  constructor(portOrUrl: number | string, options?: MockOptions);
  constructor(port: number, host: string, options?: MockOptions);
  readonly connected: boolean;
  createConnectedClient(override?: MockOptions): Redis;
}

/** One client with all keys. Its nodes are clients of their own addresses. */
export declare class Cluster extends Redis {
  constructor(
    nodes?: readonly (string | number | MockOptions)[],
    options?: ClusterOptions & { redisOptions?: MockOptions },
  );
  nodes(role?: 'all' | 'master' | 'slave'): Redis[];
}

export { Redis as default };
