/**
 * The acceptor's listening TCP sockets: the plaintext port, the TLS port, and the ports of features. They are reopened
 * when the settings change. If the workers act as nodes (NodePorts), their ports open and close together with `port`
 * and `tls-port`.
 */
import type net from 'node:net';
import { allPorts, type PortKind } from '../../config/listeners.ts';
import type { SettingValue } from '../../config/settings-codec.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { Host } from '../../env/host.ts';
import { keepAlive } from './keep-alive.ts';
import { listenTcp } from './listener.ts';
import { TLS_REFUSED, type TlsStore, updateTls } from './tls/tls-store.ts';

/** The number of ephemeral ports to try, because the node ports that follow an ephemeral port may be in use. */
const FREE_PORT_ATTEMPTS = 20;

interface Endpoint {
  /** The port, or 0 for none. */
  port: number;
  bind: string;
}

interface Listening {
  endpoint: Endpoint;
  servers: net.Server[];
}

/** A setting that could not be applied. */
export interface ListenFailure {
  setting: SettingName;
  /** The reason as CONFIG SET reports it. */
  reason: string;
  /** The log message if the failure aborts startup. */
  fatal: string;
}

/** Returns the port of a node. The nodes use the consecutive ports after the main port. */
export function portOfNode(mainPort: number, node: number): number {
  return mainPort + 1 + node;
}

/** Presents the workers to clients as nodes that divide the slots among them, each with its own port. */
export interface NodePorts {
  /** The number of nodes that need a port. */
  readonly wanted: number;
  /** Returns the worker that serves the connections of a node. */
  workerOf(node: number): number;
  /** Announces that `count` nodes listen on the ports after these main ports. A port of 0 means that there is none. */
  publish(count: number, port: number, tlsPort: number): void;
}

export interface TcpListenersDeps {
  host: Host;
  settings: SettingsStore;
  tls: TlsStore;
  accept: (socket: net.Socket, port: PortKind, nodePort: number) => void;
  warn: (text: string) => void;
}

/** Keeps the acceptor's listening sockets consistent with the settings, and passes each new connection to `accept`. */
export class TcpListeners {
  private readonly deps: TcpListenersDeps;
  private readonly kinds = allPorts();
  private readonly open: Listening[] = this.kinds.map(() => ({ endpoint: { port: 0, bind: '' }, servers: [] }));
  /** The number of nodes that have ports. It never decreases (rule "every map stays correct"). */
  private nodes = 0;
  private ports: NodePorts | null = null;
  /** The promise of the most recently queued change. Changes run sequentially. */
  private last: Promise<unknown> = Promise.resolve();

  constructor(deps: TcpListenersDeps) {
    this.deps = deps;
  }

  /** The ports of the nodes, or null if they have none. */
  get nodePorts(): NodePorts | null {
    return this.ports;
  }

  /** Returns the addresses on which the main port of a kind is open. */
  addressesOf(kind: PortKind): net.AddressInfo[] {
    const { endpoint, servers } = this.open[this.kinds.findIndex(({ name }) => name === kind)];
    const addresses = servers.map((server) => server.address() as net.AddressInfo | null);
    return addresses.filter((address): address is net.AddressInfo => address?.port === endpoint.port);
  }

  /** Enables per-node ports. Call it before the first socket is opened. */
  useNodePorts(ports: NodePorts): void {
    this.ports = ports;
    this.nodes = ports.wanted;
  }

  /**
   * Opens and closes sockets to match the settings. If a socket cannot be opened, restores the previous settings and
   * sockets. Returns null, or the failure.
   */
  applySettings(): Promise<ListenFailure | null> {
    const result = this.last.then(() => this.applySettingsNow());
    this.last = result;
    return result;
  }

  /**
   * Publishes the topology after shards have changed owners. Unlike `applySettings`, it does not apply changed
   * settings, because a failure to do so must be reported to the CONFIG SET that changed them.
   */
  publishOwners(): Promise<unknown> {
    return (this.last = this.last.then(() => this.publishNodes()));
  }

  /**
   * Listens on an ephemeral port, if possible on `preferred`, and stores it as the setting `port`. Call it before
   * `applySettings`.
   */
  async openFreePort(preferred = 0): Promise<void> {
    const bind = this.deps.settings.text('bind');
    const servers = await (preferred === 0
      ? this.listenOnFreePort(bind)
      : this.listenWithNodes({ port: preferred, bind }, 'tcp').catch(() => this.listenOnFreePort(bind)));
    const { port } = servers[0].address() as net.AddressInfo;
    this.open[0] = { endpoint: { port, bind }, servers };
    this.deps.settings.change(() => new Map([['port', port]]));
  }

  private async listenOnFreePort(bind: string): Promise<net.Server[]> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.listenWithNodes({ port: 0, bind }, 'tcp');
      } catch (error) {
        if (this.nodes === 0 || attempt === FREE_PORT_ATTEMPTS) throw error;
      }
    }
  }

  close(): void {
    for (const { servers } of this.open) for (const server of servers) server.close();
  }

  private async applySettingsNow(): Promise<ListenFailure | null> {
    const { settings } = this.deps;
    const before = this.open.map(({ endpoint }) => endpoint);
    const wanted = this.kinds.map(({ setting, bindSetting }) => ({
      port: settings.number(setting),
      bind: settings.text(bindSetting),
    }));
    const failure = await this.move(wanted);
    if (failure === null) {
      await this.openWorkerPorts();
      return null;
    }
    const old = new Map<SettingName, SettingValue>();
    for (const [i, { port, bind }] of before.entries()) {
      old.set(this.kinds[i].setting, port);
      // Restore the bind address only for a port that was open; for a closed port no address was recorded.
      if (port !== 0) old.set(this.kinds[i].bindSetting, bind);
    }
    settings.change(() => old);
    await this.move(before);
    return failure;
  }

  /** Opens the ports of new workers, then publishes the topology. */
  private async openWorkerPorts(): Promise<void> {
    const { ports } = this;
    if (ports === null) return;
    while (this.nodes < ports.wanted && (await this.openNode(this.nodes))) this.nodes++;
    this.publishNodes();
  }

  private publishNodes(): void {
    const [tcp, tls] = this.open;
    this.ports?.publish(this.nodes, tcp.endpoint.port, tls.endpoint.port);
  }

  /** Opens all ports of a node. On failure, closes those already opened and returns false. */
  private async openNode(node: number): Promise<boolean> {
    const lengths = this.open.map(({ servers }) => servers.length);
    try {
      for (const [i, { endpoint, servers }] of this.open.entries())
        if (endpoint.port !== 0 && this.hasNodes(this.kinds[i].name))
          servers.push(...(await this.listen(endpoint, this.kinds[i].name, node)));
      return true;
    } catch (error) {
      for (const [i, { servers }] of this.open.entries())
        for (const server of servers.splice(lengths[i])) server.close();
      this.deps.warn(
        `Cannot open the port of worker ${node}, so other nodes keep its slots: ${(error as Error).message}`,
      );
      return false;
    }
  }

  private hasNodes(kind: PortKind): boolean {
    return this.nodes > 0 && (kind === 'tcp' || kind === 'tls');
  }

  private async move(endpoints: readonly Endpoint[]): Promise<ListenFailure | null> {
    for (const [i, endpoint] of endpoints.entries()) {
      const { port, bind } = this.open[i].endpoint;
      if (port === endpoint.port && (bind === endpoint.bind || port === 0)) continue;
      const reason = await this.replace(i, endpoint);
      if (reason === null) continue;
      const others = this.hasNodes(this.kinds[i].name) ? ` or the ${this.nodes} ports after it (cluster-ports)` : '';
      const fatal =
        reason === TLS_REFUSED
          ? 'Failed to configure TLS. Check logs for more info.'
          : `Failed listening on port ${endpoint.port} (${this.kinds[i].name})${others}, aborting.`;
      return { setting: port === endpoint.port ? this.kinds[i].bindSetting : this.kinds[i].setting, reason, fatal };
    }
    return null;
  }

  /** Reopens the listening sockets of one port kind on `endpoint`. Returns null on success, or an error message. */
  private async replace(kind: number, endpoint: Endpoint): Promise<string | null> {
    const { settings, tls, warn } = this.deps;
    const old = this.open[kind];
    const isTls = this.kinds[kind].authSetting(settings) !== null;
    const errorText = isTls && endpoint.port !== 0 ? updateTls(settings, tls) : null;
    if (errorText !== null) {
      warn(errorText);
      return TLS_REFUSED;
    }
    const isSamePort = old.endpoint.port === endpoint.port;
    // Close the old sockets first if they could conflict with the new ones: on the same port, or through overlapping
    // node ports.
    if (isSamePort || Math.abs(old.endpoint.port - endpoint.port) <= this.nodes) this.shut(old);
    try {
      const servers = endpoint.port === 0 ? [] : await this.listenWithNodes(endpoint, this.kinds[kind].name);
      this.shut(old);
      this.open[kind] = { endpoint, servers };
      return null;
    } catch (error) {
      warn(`Warning: Could not create server TCP listening socket: ${(error as Error).message}`);
      return isSamePort
        ? 'Failed to bind to specified addresses.'
        : 'Unable to listen on this port. Check server logs.';
    }
  }

  private shut(listening: Listening): void {
    for (const server of listening.servers.splice(0)) server.close();
    listening.endpoint = { port: 0, bind: '' };
  }

  /** Opens a main port and the ports of its nodes. On failure, closes those already opened and throws. */
  private async listenWithNodes(endpoint: Endpoint, kind: PortKind): Promise<net.Server[]> {
    const servers = await this.listen(endpoint, kind, -1);
    if (!this.hasNodes(kind) || servers.length === 0) return servers;
    const { port } = servers[0].address() as net.AddressInfo;
    try {
      for (let node = 0; node < this.nodes; node++)
        servers.push(...(await this.listen({ ...endpoint, port }, kind, node)));
      return servers;
    } catch (error) {
      for (const server of servers) server.close();
      throw error;
    }
  }

  /** Listens on the port of a node, or on the main port itself if `node` is -1. */
  private listen({ port, bind }: Endpoint, kind: PortKind, node: number): Promise<net.Server[]> {
    const { settings, accept, warn } = this.deps;
    const options = {
      bind: bind.split(' ').filter(Boolean),
      port: node < 0 ? port : portOfNode(port, node),
      backlog: settings.number('tcp-backlog'),
    };
    const onSocket = (socket: net.Socket): void => {
      // The setting is read for each connection, because CONFIG SET changes it while the port stays open.
      keepAlive(socket, settings.number('tcp-keepalive'));
      accept(socket, kind, node);
    };
    return listenTcp(this.deps.host, options, onSocket, warn);
  }
}
