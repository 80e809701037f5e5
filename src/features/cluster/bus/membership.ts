/** Cluster membership: handshakes, gossip, address changes and CLUSTER FORGET. */
import type { BusState } from './bus-state.ts';
import { recordReport } from './failure-detection.ts';
import { KnownNode, type Link, NEVER, NO_ADDRESS, sameAddress } from './known-node.ts';
import { closeLink, dial } from './link-maintenance.ts';
import { type Address, FLAG, type Gossip, type Header, type Heartbeat } from './packet.ts';

export const FORGET_SECONDS = 60;
const MIN_HANDSHAKE_MS = 1000;
const CLOCK_TOLERANCE_MS = 500;
/**
 * Limit on the nodes, and on the blacklist entries, that received packets may add. A single heartbeat can list more
 * nodes than the workers' tables can store.
 */
const MAX_NODES = 4096;
/** Limit on concurrent handshakes. Any host can send MEET, and each handshake costs a socket and a new view. */
const MAX_HANDSHAKES = 1024;

function addPeer(state: BusState, node: KnownNode): void {
  state.peers.set(node.id, node);
  state.needsView = true;
  dial(state, node);
}

/**
 * Removes a node with its links, failure reports and open slots. Unlike `forget`, it does not blacklist the node, so
 * gossip can add it again.
 */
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

/**
 * Removes a node, and blacklists its ID for at least `seconds` so that gossip cannot add it again. Does nothing for
 * this node and its master.
 */
export function forget(state: BusState, id: string, seconds: number): void {
  const node = state.find(id);
  if (node === state.myself || node === state.myself.master) return;
  state.forgotten.set(id, Math.max(state.forgotten.get(id) ?? NEVER, state.now + 1000 * seconds));
  if (node !== undefined) removePeer(state, node);
}

/** Removes expired entries from the blacklist, so that gossip can add those nodes again. */
export function expireBlacklist(state: BusState): void {
  for (const [id, until] of state.forgotten) if (until < state.now) state.forgotten.delete(id);
}

/**
 * Adds a peer with a random placeholder ID and connects to it, unless a handshake with this address is already in
 * progress.
 */
export function startHandshake(state: BusState, address: Address, greeting: 'meet' | 'ping'): void {
  if (state.nodes().some((node) => node.handshake !== null && sameAddress(node.address, address))) return;
  const node = new KnownNode(state.newId(), address);
  node.handshake = { greeting, startedAt: state.now };
  addPeer(state, node);
}

/** Starts a handshake with an unknown sender of MEET, unless there are too many handshakes or nodes. */
export function onMeetFromUnknownNode(state: BusState, address: Address): void {
  const handshakes = state.nodes().filter((node) => node.handshake !== null).length;
  if (handshakes < MAX_HANDSHAKES && state.peers.size < MAX_NODES) startHandshake(state, address, 'ping');
}

/**
 * Returns true if, at the time `heardUntil`, the node's handshake has lasted longer than both the node timeout and one
 * second.
 */
export function isHandshakeOverdue(state: BusState, { handshake }: KnownNode, heardUntil: number): boolean {
  return (
    handshake !== null && heardUntil - handshake.startedAt > Math.max(state.settings.nodeTimeoutMs, MIN_HANDSHAKE_MS)
  );
}

/**
 * Verifies the sender ID of a PONG on an outbound link. During a handshake, it replaces the placeholder ID, or removes
 * `node` if the sender is already known. Otherwise, if the sender is not `node`, it clears the node's address and
 * closes the link.
 */
export function identify(state: BusState, node: KnownNode, link: Link, header: Header): void {
  if (node.handshake === null) {
    if (node.id === header.sender) return;
    state.log('notice', `Node ${header.sender} answers at the address of node ${node.id}`);
    return updateNodeAddress(state, node, NO_ADDRESS);
  }
  const known = state.find(header.sender);
  if (known !== undefined || state.peers.has(header.sender)) {
    if (known !== undefined && known !== state.myself) updateNodeAddress(state, known, addressOf(header, link));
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

/** Returns the sender's address. If the header contains no IP address, the remote address of the link is used. */
export function addressOf({ address }: Header, link: Link): Address {
  return { ip: address.ip || link.remoteIp, port: address.port, tlsPort: address.tlsPort, busPort: address.busPort };
}

/** Changes a node's address. Closes the outbound link if the IP address or the bus port has changed. */
export function updateNodeAddress(state: BusState, node: KnownNode, address: Address): void {
  if (sameAddress(node.address, address)) return;
  if (address.ip !== node.address.ip || address.busPort !== node.address.busPort) closeLink(state, node.dialled);
  node.address = address;
  if (node.hasAddress)
    state.log('notice', `Address updated for node ${node.id}, now ${address.ip}:${address.port || address.tlsPort}`);
  state.changed();
}

/**
 * Updates this node's own IP address from an inbound link. Without cluster-announce-ip, the node uses the local address
 * at which other nodes reach it.
 */
export function learnOwnIp(state: BusState, link: Link, isMeet: boolean): void {
  const { address, isUnconfirmed } = state.myself;
  // An address loaded from nodes.conf is checked once, because it is wrong if the node was moved while it was down.
  if (!isMeet && address.ip !== '' && !isUnconfirmed) return;
  state.myself.isUnconfirmed = false;
  if (state.settings.address.ip !== '' || address.ip === link.localIp) return;
  state.myself.address = { ...address, ip: link.localIp };
  state.log('notice', `IP address for this node updated to ${link.localIp}`);
  state.changed();
}

/**
 * Copies the sender's hostname, node name, zone, group ID and nofailover flag from a heartbeat, and forgets the nodes
 * on the sender's blacklist.
 */
export function learnDetails(state: BusState, sender: KnownNode, { header, extensions }: Heartbeat): void {
  sender.knowsExtensions = (header.flags & FLAG.extensions) !== 0;
  update(state, sender, 'neverFailsOver', (header.flags & FLAG.noFailover) !== 0);
  // Redis 7.2 omits all extensions until it knows that the receiver supports them, so a missing extension does not
  // always mean an empty value.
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
 * Applies one gossip entry. An unknown node is added. For a known node, it records the sending master's failure report,
 * a newer pong time, or a new address.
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
  else if (hasAddress && !node.dialled?.isUp) updateNodeAddress(state, node, entry.address);
}

/**
 * Adopts the pong time that another node reports, which postpones this node's own ping. In a large cluster, pings are
 * most of the bus traffic.
 */
function adoptPong(state: BusState, node: KnownNode, pongAt: number): void {
  if (node.awaitedSince !== NEVER || node.reports.size > 0 || pongAt > state.now + CLOCK_TOLERANCE_MS) return;
  node.pongAt = Math.max(node.pongAt, Math.min(pongAt, state.now));
}
