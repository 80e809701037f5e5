/** How nodes join, change their address and leave. */
import type { BusState } from './bus-state.ts';
import { recordReport } from './failure-detection.ts';
import { KnownNode, type Link, NEVER, NO_ADDRESS, sameAddress } from './known-node.ts';
import { closeLink, dial } from './link-upkeep.ts';
import { type Address, FLAG, type Gossip, type Header, type Heartbeat } from './packet.ts';

export const FORGET_SECONDS = 60;
const MIN_HANDSHAKE_MS = 1000;
const CLOCK_TOLERANCE_MS = 500;
/** Packets add no nodes and bans beyond this. One heartbeat can name more nodes than the tables of the workers hold. */
const MAX_NODES = 4096;
/** Anybody can send MEET, and each handshake costs a socket and a view. */
const MAX_HANDSHAKES = 1024;

function addPeer(state: BusState, node: KnownNode): void {
  state.peers.set(node.id, node);
  state.needsView = true;
  dial(state, node);
}

/** Removes a node with its links, reports and open slots. Unlike `forget`, it lets gossip bring the node back. */
export function removePeer(state: BusState, node: KnownNode): void {
  closeLink(state, node.dialled);
  closeLink(state, node.accepted);
  state.peers.delete(node.id);
  for (const other of state.peers.values()) {
    other.reports.delete(node);
    if (other.master === node) other.master = null;
  }
  for (const open of [state.migrating, state.importing])
    for (const [slot, peer] of open) if (peer === node) open.delete(slot);
  state.changed();
}

/** Removes a node, and bans its id from gossip for at least `seconds`. Does nothing for this node and its master. */
export function forget(state: BusState, id: string, seconds: number): void {
  const node = state.find(id);
  if (node === state.myself || node === state.myself.master) return;
  state.forgotten.set(id, Math.max(state.forgotten.get(id) ?? NEVER, state.now + 1000 * seconds));
  if (node !== undefined) removePeer(state, node);
}

/** Lets gossip bring back the forgotten nodes whose time is over. */
export function endBans(state: BusState): void {
  for (const [id, until] of state.forgotten) if (until < state.now) state.forgotten.delete(id);
}

/** Adds and dials a peer with a made-up id, unless a handshake with this address is running. */
export function startHandshake(state: BusState, address: Address, greeting: 'meet' | 'ping'): void {
  if (state.nodes().some((node) => node.handshake !== null && sameAddress(node.address, address))) return;
  const node = new KnownNode(state.newId(), address);
  node.handshake = { greeting, startedAt: state.now };
  addPeer(state, node);
}

/** Starts a handshake with an unknown sender of MEET, unless there are too many handshakes or nodes. */
export function onStrangerMeet(state: BusState, address: Address): void {
  const handshakes = state.nodes().filter((node) => node.handshake !== null).length;
  if (handshakes < MAX_HANDSHAKES && state.peers.size < MAX_NODES) startHandshake(state, address, 'ping');
}

/** Returns true if by `heardUntil` the node's handshake has lasted longer than both the node timeout and a second. */
export function isHandshakeOverdue(state: BusState, { handshake }: KnownNode, heardUntil: number): boolean {
  return (
    handshake !== null && heardUntil - handshake.startedAt > Math.max(state.settings.nodeTimeoutMs, MIN_HANDSHAKE_MS)
  );
}

/** Learns from a heartbeat on a dialled link who listens at the address. If that is not `node`, the link is closed. */
export function identify(state: BusState, node: KnownNode, link: Link, header: Header): void {
  if (node.handshake === null) {
    if (node.id === header.sender) return;
    state.log('notice', `Node ${header.sender} answers at the address of node ${node.id}`);
    return moveTo(state, node, NO_ADDRESS);
  }
  const known = state.find(header.sender);
  if (known !== undefined || state.peers.has(header.sender)) {
    if (known !== undefined && known !== state.myself) moveTo(state, known, addressOf(header, link));
    return removePeer(state, node);
  }
  state.peers.delete(node.id);
  node.id = node.groupId = header.sender;
  node.handshake = null;
  node.address = { ...node.address, port: header.address.port, tlsPort: header.address.tlsPort };
  state.peers.set(node.id, node);
  state.forgotten.delete(node.id);
  state.log('verbose', `Handshake with node ${node.id} completed.`);
  state.changed();
}

/** Returns the sender's address. If the header names no IP address, that of the link's other end stands in. */
export function addressOf({ address }: Header, link: Link): Address {
  return { ip: address.ip || link.remoteIp, port: address.port, tlsPort: address.tlsPort, busPort: address.busPort };
}

/** Changes a node's address. The dialled link is closed if the IP address or the bus port differs. */
export function moveTo(state: BusState, node: KnownNode, address: Address): void {
  if (sameAddress(node.address, address)) return;
  if (address.ip !== node.address.ip || address.busPort !== node.address.busPort) closeLink(state, node.dialled);
  node.address = address;
  if (node.hasAddress)
    state.log('notice', `Address updated for node ${node.id}, now ${address.ip}:${address.port || address.tlsPort}`);
  state.changed();
}

/**
 * Learns this node's address from a link. Without cluster-announce-ip, it is the one at which others reach the node.
 */
export function learnOwnIp(state: BusState, link: Link, isMeet: boolean): void {
  const { address, isUnconfirmed } = state.myself;
  // The address in nodes.conf is wrong if the node has moved while it was down.
  if (!isMeet && address.ip !== '' && !isUnconfirmed) return;
  state.myself.isUnconfirmed = false;
  if (state.settings.address.ip !== '' || address.ip === link.localIp) return;
  state.myself.address = { ...address, ip: link.localIp };
  state.log('notice', `IP address for this node updated to ${link.localIp}`);
  state.changed();
}

/** Takes the sender's names, zone, group and no-failover flag from a heartbeat, and forgets the nodes that it bans. */
export function learnDetails(state: BusState, sender: KnownNode, { header, extensions }: Heartbeat): void {
  sender.knowsExtensions = (header.flags & FLAG.extensions) !== 0;
  update(state, sender, 'neverFailsOver', (header.flags & FLAG.noFailover) !== 0);
  // Redis 7.2 leaves all extensions out until it knows that the receiver reads them.
  const isComplete = extensions.groupId !== '' || !sender.knowsExtensions;
  if (isComplete || extensions.hostname !== '') update(state, sender, 'hostname', extensions.hostname);
  if (isComplete) update(state, sender, 'humanName', extensions.humanName);
  if (isComplete) update(state, sender, 'zone', extensions.zone);
  if (extensions.groupId !== '') update(state, sender, 'groupId', extensions.groupId);
  for (const { id, seconds } of extensions.forgotten)
    if (id !== sender.id && state.forgotten.size < MAX_NODES) forget(state, id, Math.min(seconds, FORGET_SECONDS));
}

function update<Key extends keyof KnownNode>(state: BusState, node: KnownNode, key: Key, value: KnownNode[Key]): void {
  if (node[key] === value) return;
  node[key] = value;
  state.changed();
}

/**
 * Applies one entry: adds an unknown node, or takes a master's report, a newer pong or a new address of a known one.
 */
export function learnGossip(state: BusState, sender: KnownNode, entry: Gossip): void {
  if (entry.id === state.myself.id) return;
  const node = state.peers.get(entry.id);
  const hasAddress = (entry.flags & FLAG.noAddress) === 0 && entry.address.ip !== '';
  if (node === undefined) {
    if (!hasAddress || state.forgotten.has(entry.id) || state.peers.size >= MAX_NODES) return;
    const added = new KnownNode(entry.id, entry.address);
    added.isMaster = (entry.flags & FLAG.replica) === 0;
    state.changed();
    return addPeer(state, added);
  }
  const isReachable = (entry.flags & (FLAG.suspected | FLAG.failed)) === 0;
  if (sender.isMaster) recordReport(state, node, sender, isReachable);
  if (!isReachable) return;
  if (node.health === 'ok') adoptPong(state, node, 1000 * entry.pongReceived + state.clockLead);
  else if (hasAddress && !node.dialled?.isUp) moveTo(state, node, entry.address);
}

/** Adopts a pong that another node got, which saves a ping. In a large cluster pings are most of the traffic. */
function adoptPong(state: BusState, node: KnownNode, pongAt: number): void {
  if (node.awaitedSince !== NEVER || node.reports.size > 0 || pongAt > state.now + CLOCK_TOLERANCE_MS) return;
  node.pongAt = Math.max(node.pongAt, Math.min(pongAt, state.now));
}
