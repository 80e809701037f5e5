/**
 * The drop-in for ioredis-mock: the real ioredis, connected to a server in this thread (mock-servers.ts).
 *
 * In a test the name 'ioredis' stands for this module itself. So ioredis is imported by the paths of its files, which no mock replaces.
 */
import type { Redis as RealRedis, RedisOptions } from 'ioredis';
import redisModule from 'ioredis/built/Redis.js';
import { connectorClass } from './ioredis-connector.ts';
import { commandsOfData } from './mock-data.ts';
import { mockServerAt } from './mock-servers.ts';

export interface MockOptions extends RedisOptions {
  data?: Record<string, unknown>;
  notifyKeyspaceEvents?: string;
}

/** Returns the default export of a compiled module. Node.js gives the whole module for it, and test runners and bundlers may not. */
export function defaultOf<T>(imported: T | { default: T }): T {
  return typeof imported === 'function' ? (imported as T) : (imported as { default: T }).default;
}

/** The types of ioredis call this method private. */
interface OptionParser {
  parseOptions(...args: unknown[]): void;
}

const Redis = defaultOf(redisModule) as unknown as new (
  ...args: unknown[]
) => Omit<RealRedis, 'duplicate'> & OptionParser;

export class RedisMock extends Redis {
  static createClient(...args: unknown[]): RedisMock {
    return new RedisMock(...args);
  }

  /** The constructor of ioredis calls this before it connects. */
  override parseOptions(...args: unknown[]): void {
    super.parseOptions(...args);
    const options: MockOptions = this.options;
    const { data, notifyKeyspaceEvents, keyPrefix, db } = options;
    const commands = commandsOfData(data ?? {}, keyPrefix ?? '');
    const address = options.path || `${options.host}:${options.port}`;
    const server = mockServerAt(address);
    server.prepare(db ?? 0, commands);
    const configured = notifyKeyspaceEvents ? server.setKeyspaceEvents(notifyKeyspaceEvents) : Promise.resolve();
    // The client reports the error when it connects.
    configured.catch(() => {});
    Object.assign(options, {
      Connector: connectorClass(() => configured.then(() => mockServerAt(address).connect())),
      // A duplicate must not put the data back.
      ...{ data: undefined, notifyKeyspaceEvents: undefined },
      // ioredis-mock is connected from the start, and lets everybody in.
      ...{ enableOfflineQueue: true, username: undefined, password: undefined },
    });
  }

  /** ioredis announces a status in the next tick, which never comes under Jest's fake timers: `await connect()` would hang. */
  setStatus(status: RealRedis['status'], detail?: unknown): void {
    this.status = status;
    void Promise.resolve().then(() => this.emit(status, detail));
  }

  get connected(): boolean {
    return !['wait', 'close', 'end'].includes(this.status);
  }

  duplicate(override?: MockOptions): RedisMock {
    return new RedisMock({ ...this.options, ...override });
  }

  /** The name for `duplicate` in ioredis-mock before version 7. */
  createConnectedClient(override?: MockOptions): RedisMock {
    return this.duplicate(override);
  }
}

/** As in ioredis-mock, a cluster is one client with all keys, and its nodes are clients of their own addresses. */
export class ClusterMock extends RedisMock {
  private readonly startupNodes: readonly unknown[];
  private clients: RedisMock[] | null = null;

  constructor(startupNodes: readonly unknown[] = [], options: { redisOptions?: MockOptions } = {}) {
    super(options.redisOptions);
    this.startupNodes = startupNodes;
  }

  nodes(role: 'all' | 'master' | 'slave' = 'all'): RedisMock[] {
    return role === 'slave' ? [] : (this.clients ??= this.startupNodes.map((node) => new RedisMock(node)));
  }
}
