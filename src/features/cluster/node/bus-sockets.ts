/** The listening socket of the cluster bus, and all its connections. */
import type { AddressInfo, Socket } from 'node:net';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host } from '../../../env/host.ts';
import { keepAlive } from '../../../server/net/keep-alive.ts';
import { listenTcp } from '../../../server/net/listener.ts';
import { plainTransport, type Transport, transportOf } from '../../../server/net/outgoing/peer-transport.ts';
import { listenOptions } from '../../raft/node/own-address.ts';
import type { BusEvent, LinkId } from '../bus/bus-types.ts';
import { PACKET_TYPES, type Packet } from '../bus/packet.ts';
import { decodePacket, encodePacket } from '../bus/packet-codec.ts';
import type { BusStats, LinkReport } from '../bus-status.ts';
import { isPort, openBusWarning } from './bus-settings.ts';
import { MAX_UNIDENTIFIED_BYTES, PacketSocket } from './packet-socket.ts';

/**
 * Limit on inbound links from unknown nodes, so that they cannot exhaust the file descriptors. The oldest link is
 * closed first, so idle connections cannot lock out a real node.
 */
const MAX_UNIDENTIFIED_LINKS = 128;
/** TCP keepalive for inbound links, because the core detects timeouts only on outbound links. */
const KEEP_ALIVE_SECONDS = 30;
/** The value of `droppedType` that drops all packets, as in Valkey. */
const ALL_TYPES = -2;

export interface SocketOwner {
  readonly host: Host;
  readonly settings: SettingsStore;
  /** False while the data is still being loaded. */
  readonly isRunning: boolean;
  handle(event: BusEvent): void;
  peerOf(link: LinkId): string | null;
  knows(node: string): boolean;
  log(level: 'verbose' | 'warning', text: string): void;
}

/**
 * Converts socket activity into events for the protocol core. Outbound links use the core's positive IDs; inbound links
 * get negative IDs.
 */
export class BusSockets {
  /** Packets of this type are ignored (DEBUG DROP-CLUSTER-PACKET-FILTER). */
  droppedType = -1;
  private readonly owner: SocketOwner;
  private readonly links = new Map<LinkId, PacketSocket>();
  /** Inbound links on which no known node has sent a packet yet. */
  private readonly unidentifiedLinks = new Set<LinkId>();
  private readonly sent = PACKET_TYPES.map(() => 0);
  private readonly received = PACKET_TYPES.map(() => 0);
  private transport: Transport;
  private lastAccepted = 0;
  private overflows = 0;

  constructor(owner: SocketOwner) {
    this.owner = owner;
    this.transport = plainTransport(owner.host.network);
  }

  private get isTls(): boolean {
    return this.owner.settings.flag('tls-cluster');
  }

  async listen(port: number): Promise<void> {
    const { owner } = this;
    this.transport = transportOf(owner.host.network, owner.settings);
    const servers = await listenTcp(
      owner.host,
      listenOptions(owner.settings, port),
      (socket) => this.accept(socket),
      (text) => owner.log('warning', text),
    );
    const addresses = servers.map((server) => (server.address() as AddressInfo).address);
    const warning = openBusWarning(owner.settings, addresses);
    if (warning !== null) owner.log('warning', warning);
  }

  /** Reloads the TLS settings, because CONFIG SET may have changed the certificates. */
  renewTransport(): void {
    try {
      this.transport = transportOf(this.owner.host.network, this.owner.settings);
    } catch (error) {
      this.owner.log(
        'warning',
        `The cluster bus cannot load the new TLS settings and keeps the old ones: ${(error as Error).message}`,
      );
    }
  }

  private accept(socket: Socket): void {
    const { unidentifiedLinks } = this;
    socket.on('error', () => {});
    if (!this.owner.isRunning) return void socket.destroy();
    keepAlive(socket, KEEP_ALIVE_SECONDS);
    const [oldest] = unidentifiedLinks;
    if (unidentifiedLinks.size >= MAX_UNIDENTIFIED_LINKS) this.drop(oldest, 'too many connections from unknown nodes');
    const link = --this.lastAccepted;
    unidentifiedLinks.add(link);
    this.add(link, this.transport.accept(socket));
    this.recordUp(link);
  }

  dial(link: LinkId, ip: string, port: number): void {
    if (ip === '' || !isPort(port))
      return void this.owner.host.soon(() => this.owner.handle({ type: 'link-down', link }));
    const socket = this.transport.connect(ip, port);
    this.add(link, socket);
    socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => this.recordUp(link));
  }

  private add(link: LinkId, socket: Socket): void {
    const connection = new PacketSocket(socket, this.owner.host.clock.wallMs(), {
      onPacket: (bytes) => this.receive(link, bytes),
      onEnd: (reason) => this.drop(link, reason),
      knows: (node) => this.owner.knows(node),
    });
    this.links.set(link, connection);
  }

  private recordUp(link: LinkId): void {
    const connection = this.links.get(link);
    if (connection === undefined) return;
    const { remoteAddress: remoteIp, localAddress: localIp } = connection.socket;
    if (remoteIp === undefined || localIp === undefined) return this.drop(link, 'the connection was reset');
    connection.isUp = true;
    this.owner.handle({ type: 'link-up', link, remoteIp, localIp });
  }

  private receive(link: LinkId, bytes: Buffer): void {
    const packet = decodePacket(bytes, this.isTls);
    if (packet === null) return;
    const type = PACKET_TYPES.indexOf(packet.type);
    this.received[type]++;
    if (this.droppedType !== type && this.droppedType !== ALL_TYPES)
      this.owner.handle({ type: 'packet', link, packet });
    if (this.unidentifiedLinks.has(link)) this.checkUnidentifiedLink(link);
  }

  private checkUnidentifiedLink(link: LinkId): void {
    if (this.owner.peerOf(link) !== null) this.unidentifiedLinks.delete(link);
    else if (this.links.get(link)!.socket.writableLength > MAX_UNIDENTIFIED_BYTES)
      this.drop(link, 'the peer is not reading its replies');
  }

  send(links: readonly LinkId[], packet: Packet): void {
    const bytes = encodePacket(packet, this.isTls);
    this.sent[PACKET_TYPES.indexOf(packet.type)] += links.length;
    for (const link of links) this.links.get(link)?.send(bytes);
  }

  /** Closes a link without sending a `link-down` event to the core. */
  close(link: LinkId): void {
    this.links.get(link)?.close();
    this.links.delete(link);
    this.unidentifiedLinks.delete(link);
  }

  private drop(link: LinkId, reason: string): void {
    const { owner } = this;
    if (!this.links.has(link)) return;
    owner.log('verbose', `Cluster link ${this.describe(link)} is closed: ${reason}`);
    this.close(link);
    owner.handle({ type: 'link-down', link });
  }

  private describe(link: LinkId): string {
    return `${directionOf(link)} node ${this.owner.peerOf(link) ?? '(unknown)'}`;
  }

  /** Closes the links with a node (DEBUG CLUSTERLINK KILL). `direction` is "to", "from" or "all". */
  kill(node: string, direction: string): void {
    for (const link of [...this.links.keys()]) {
      const isMeant = this.owner.peerOf(link) === node && (direction === 'all' || direction === directionOf(link));
      if (isMeant) this.drop(link, 'DEBUG CLUSTERLINK');
    }
  }

  closeOverfull(): void {
    const limit = this.owner.settings.number('cluster-link-sendbuf-limit');
    if (limit === 0) return;
    for (const [link, { socket }] of this.links) {
      if (socket.writableLength <= limit) continue;
      this.overflows++;
      this.owner.log('warning', `Freeing cluster link ${this.describe(link)} due to exceeding the send buffer limit`);
      this.drop(link, 'cluster-link-sendbuf-limit');
    }
  }

  stats(): Omit<BusStats, 'contacts'> {
    const links: LinkReport[] = [];
    for (const [link, { isUp, createdMs, socket }] of this.links) {
      const node = this.owner.peerOf(link);
      if (isUp && node !== null)
        links.push({ direction: directionOf(link), node, createdMs, unsentBytes: socket.writableLength });
    }
    return { links, sent: this.sent, received: this.received, overflows: this.overflows };
  }
}

function directionOf(link: LinkId): LinkReport['direction'] {
  return link > 0 ? 'to' : 'from';
}
