/**
 * The drop-in for ioredis-mock: the real ioredis, connected to a server in this thread (mock-servers.ts).
 *
 * In a test the name 'ioredis' stands for this module itself. So ioredis is imported by the paths of its files, which
 * no mock replaces.
 */
import type { Callback, Command, Redis as RealRedis, RedisOptions } from 'ioredis';
import redisModule from 'ioredis/built/Redis.js';
import { CallOrder } from './call-order.ts';
import { connectorClass } from './ioredis-connector.ts';
import { commandsOfData } from './mock-data.ts';
import { mockServerAt } from './mock-servers.ts';

export interface MockOptions extends RedisOptions {
  data?: Record<string, unknown>;
  notifyKeyspaceEvents?: string;
}

/**
 * Returns the default export of a compiled module. Node.js gives the whole module for it, and test runners and bundlers
 * may not.
 */
export function defaultOf<T>(imported: T | { default: T }): T {
  return typeof imported === 'function' ? (imported as T) : (imported as { default: T }).default;
}

/** The methods that the mock extends. The types of ioredis call the first one private. */
interface Overridden {
  parseOptions(...args: unknown[]): void;
  sendCommand(command: Command, stream?: unknown): unknown;
  connect(callback?: Callback<void>): Promise<void>;
  disconnect(reconnect?: boolean): void;
}

const Redis = defaultOf(redisModule) as unknown as new (
  ...args: unknown[]
) => Omit<RealRedis, 'duplicate' | keyof Overridden> & Overridden;

/** ioredis sends these itself while it connects, so they must not wait for that to end. */
const HANDSHAKE = new Set(['hello', 'auth', 'select', 'client', 'info', 'readonly', 'himport']);

const orders = new Map<string, CallOrder>();

function isOpen(status: RealRedis['status']): boolean {
  return status === 'connecting' || status === 'connect' || status === 'ready';
}

/** A client of ioredis. Clients with the same path, or the same host and port, share a server and its data. */
export class RedisMock extends Redis {
  /** These are only declared, because a field would be emptied after the constructor of ioredis has used it. */
  declare private order: CallOrder;
  /** True from `quit` or `disconnect` until the connection has closed. */
  declare private isClosing: boolean | undefined;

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
    this.order = orders.get(address) ?? new CallOrder();
    orders.set(address, this.order);
    const server = mockServerAt(address);
    // Nobody listens yet, and the error must not reach the calls of other clients.
    const report = (error: unknown): void => void Promise.resolve().then(() => this.silentEmit('error', error));
    this.order.run(() => server.prepare(db ?? 0, commands, report));
    const configured = notifyKeyspaceEvents ? server.setKeyspaceEvents(notifyKeyspaceEvents) : Promise.resolve();
    // The client reports the error when it connects.
    configured.catch(() => {});
    Object.assign(options, {
      Connector: connectorClass(() => configured.then(() => mockServerAt(address).connect())),
      // A duplicate must not put the data back.
      data: undefined,
      notifyKeyspaceEvents: undefined,
      // For this ioredis 5 reads its version from a file, which takes several iterations of the event loop.
      disableClientInfo: true,
      // ioredis-mock lets everybody in.
      username: undefined,
      password: undefined,
      // There is no round trip to save, and it would wait for timers that tests replace.
      enableAutoPipelining: false,
    });
  }

  /**
   * ioredis announces a status in the next tick, which never comes under Jest's fake timers: `await connect()` would
   * hang.
   */
  setStatus(status: RealRedis['status'], detail?: unknown): void {
    // A client that reconnects holds up nobody, and has its own queue.
    if (status === 'connecting' && this.status !== 'reconnecting') this.order.recordConnecting(this);
    else if (status !== 'connect') this.order.recordSettled(this);
    if (!isOpen(status)) this.isClosing = false;
    this.status = status;
    void Promise.resolve().then(() => this.emit(status, detail));
  }

  /** ioredis refuses to connect until the old connection has closed. In ioredis-mock that takes no time. */
  override connect(callback?: Callback<void>): Promise<void> {
    if (!this.isClosing) return super.connect(callback);
    return new Promise((resolve) => this.once('end', () => resolve(super.connect(callback))));
  }

  override sendCommand(command: Command, stream?: unknown): unknown {
    const name = command.name.toLowerCase();
    if (this.status === 'connect' && !stream && HANDSHAKE.has(name)) return super.sendCommand(command);
    // As in ioredis-mock, a client counts as connected while it connects. Its commands then wait in `order`.
    if (!this.options.enableOfflineQueue && !this.connected) {
      command.reject(new Error("Stream isn't writeable and enableOfflineQueue options is false"));
      return command.promise;
    }
    // The command rejects if the client cannot connect.
    if (this.status === 'wait') this.connect().catch(() => {});
    if (name === 'quit' && !stream) this.isClosing = isOpen(this.status);
    this.order.run(() => {
      try {
        super.sendCommand(command, stream);
      } catch (error) {
        command.reject(error as Error);
      }
      // ioredis would reconnect, which starts a new server, and send the unanswered command again, for ever.
      if (name === 'shutdown' && !stream) super.disconnect();
    });
    return command.promise;
  }

  override disconnect(reconnect = false): void {
    // A failed handshake asks to reconnect, and must not wait for itself.
    if (reconnect) return super.disconnect(true);
    this.isClosing = isOpen(this.status);
    this.order.run(() => super.disconnect());
  }

  get connected(): boolean {
    return (isOpen(this.status) || (this.status as string) === 'monitoring') && !this.isClosing;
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

  /** Takes the arguments of ioredis's Cluster, not those of a single client. */
  override duplicate(nodes: unknown = [], options: { redisOptions?: MockOptions } = {}): ClusterMock {
    const startupNodes = Array.isArray(nodes) && nodes.length > 0 ? nodes : this.startupNodes;
    return new ClusterMock(startupNodes, { redisOptions: { ...this.options, ...options.redisOptions } });
  }

  nodes(role: 'all' | 'master' | 'slave' = 'all'): RedisMock[] {
    return role === 'slave' ? [] : (this.clients ??= this.startupNodes.map((node) => new RedisMock(node)));
  }
}
