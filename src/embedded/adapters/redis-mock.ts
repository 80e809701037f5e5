/**
 * The drop-in replacement for ioredis-mock: the real ioredis, connected to a server on this thread (mock-servers.ts).
 *
 * In a test, the module name 'ioredis' is mocked and resolves to this module. The real ioredis is therefore imported by
 * the paths of its files, which are not mocked.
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
 * Returns the default export of a transpiled CommonJS module. A default import yields the whole module object in
 * Node.js, whereas test runners and bundlers may already unwrap it.
 */
export function defaultOf<T>(imported: T | { default: T }): T {
  return typeof imported === 'function' ? (imported as T) : (imported as { default: T }).default;
}

/** The ioredis methods that the mock overrides. The ioredis types declare `parseOptions` as private. */
interface Overridden {
  parseOptions(...args: unknown[]): void;
  sendCommand(command: Command, stream?: unknown): unknown;
  connect(callback?: Callback<void>): Promise<void>;
  disconnect(reconnect?: boolean): void;
}

const Redis = defaultOf(redisModule) as unknown as new (
  ...args: unknown[]
) => Omit<RealRedis, 'duplicate' | keyof Overridden> & Overridden;

/**
 * The commands that ioredis itself sends during its handshake. They must not be queued until the client has connected.
 */
const HANDSHAKE = new Set(['hello', 'auth', 'select', 'client', 'info', 'readonly', 'himport']);

const orders = new Map<string, CallOrder>();

function isOpen(status: RealRedis['status']): boolean {
  return status === 'connecting' || status === 'connect' || status === 'ready';
}

/** An ioredis client. Clients with the same path, or the same host and port, share a server and its data. */
export class RedisMock extends Redis {
  /**
   * The fields use `declare`, because an ordinary class field would be reset after the ioredis constructor has set it.
   */
  declare private order: CallOrder;
  /** True from `quit` or `disconnect` until the connection has closed. */
  declare private isClosing: boolean | undefined;

  static createClient(...args: unknown[]): RedisMock {
    return new RedisMock(...args);
  }

  /** Called by the ioredis constructor before it connects. Loads `data`, and installs the in-process connector. */
  override parseOptions(...args: unknown[]): void {
    super.parseOptions(...args);
    const options: MockOptions = this.options;
    const { data, notifyKeyspaceEvents, keyPrefix, db } = options;
    const commands = commandsOfData(data ?? {}, keyPrefix ?? '');
    const address = options.path || `${options.host}:${options.port}`;
    this.order = orders.get(address) ?? new CallOrder();
    orders.set(address, this.order);
    const server = mockServerAt(address);
    // Emit the error in a microtask, because no listener is registered yet. It must not be thrown into other clients'
    // queued calls.
    const report = (error: unknown): void => void Promise.resolve().then(() => this.silentEmit('error', error));
    this.order.run(() => server.prepare(db ?? 0, commands, report));
    const configured = notifyKeyspaceEvents ? server.setKeyspaceEvents(notifyKeyspaceEvents) : Promise.resolve();
    // The client reports the error when it connects.
    configured.catch(() => {});
    Object.assign(options, {
      Connector: connectorClass(() => configured.then(() => mockServerAt(address).connect())),
      // Clear these options, so that `duplicate()` does not load the initial data again.
      data: undefined,
      notifyKeyspaceEvents: undefined,
      // To send its client info, ioredis 5 reads its version from a file, which takes several event loop iterations.
      disableClientInfo: true,
      // Ignore credentials, because ioredis-mock requires no authentication.
      username: undefined,
      password: undefined,
      // Auto-pipelining saves no round trip here, and would wait for timers that tests replace with fakes.
      enableAutoPipelining: false,
    });
  }

  /**
   * Emits the status event in a microtask. ioredis uses `process.nextTick`, which never fires under Jest's fake timers,
   * so `await connect()` would hang.
   */
  setStatus(status: RealRedis['status'], detail?: unknown): void {
    // A reconnecting client does not delay other clients' calls. Its commands wait in its own offline queue.
    if (status === 'connecting' && this.status !== 'reconnecting') this.order.recordConnecting(this);
    else if (status !== 'connect') this.order.recordSettled(this);
    if (!isOpen(status)) this.isClosing = false;
    this.status = status;
    void Promise.resolve().then(() => this.emit(status, detail));
  }

  /**
   * Waits for a closing connection to close before connecting. ioredis would reject the call, but in ioredis-mock a
   * disconnect is instantaneous.
   */
  override connect(callback?: Callback<void>): Promise<void> {
    if (!this.isClosing) return super.connect(callback);
    return new Promise((resolve) => this.once('end', () => resolve(super.connect(callback))));
  }

  override sendCommand(command: Command, stream?: unknown): unknown {
    const name = command.name.toLowerCase();
    if (this.status === 'connect' && !stream && HANDSHAKE.has(name)) return super.sendCommand(command);
    // As in ioredis-mock, a connecting client counts as connected. Its commands are then queued in `order`.
    if (!this.options.enableOfflineQueue && !this.connected) {
      command.reject(new Error("Stream isn't writeable and enableOfflineQueue options is false"));
      return command.promise;
    }
    // Ignore the error of `connect`: the command itself rejects if the client cannot connect.
    if (this.status === 'wait') this.connect().catch(() => {});
    if (name === 'quit' && !stream) this.isClosing = isOpen(this.status);
    this.order.run(() => {
      try {
        super.sendCommand(command, stream);
      } catch (error) {
        command.reject(error as Error);
      }
      // Disconnect after SHUTDOWN. Otherwise ioredis would loop forever: reconnect, which starts a new server, and
      // resend the unanswered SHUTDOWN.
      if (name === 'shutdown' && !stream) super.disconnect();
    });
    return command.promise;
  }

  override disconnect(reconnect = false): void {
    // ioredis passes `reconnect` after a failed handshake. Bypass `order`, where the call would wait for this very
    // client to connect.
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

/**
 * As in ioredis-mock, a cluster is a single client that stores all keys. `nodes()` returns independent clients for the
 * startup node addresses.
 */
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
