/** Maintains an outbound link to each peer, and sends pings on it. */
import type { BusState } from './bus-state.ts';
import type { LinkId } from './bus-types.ts';
import { type KnownNode, type Link, NEVER } from './known-node.ts';
import { sendHeartbeat } from './outgoing-packets.ts';

const EXTRA_PING_MS = 1000;

function addLink(state: BusState, id: LinkId, node: KnownNode | null): Link {
  const link: Link = {
    id,
    createdAt: state.now,
    node,
    isUp: false,
    remoteIp: '',
    localIp: '',
    pings: [],
    owesPong: false,
    hasGossiped: false,
  };
  state.links.set(id, link);
  return link;
}

/**
 * Asks the driver to open an outbound link to the node, if the node has an address. Starts the pong timeout in either
 * case.
 */
export function dial(state: BusState, node: KnownNode): void {
  // A node that cannot be connected to must time out like a node that does not respond.
  awaitPong(state, node);
  if (!node.hasAddress) return;
  node.dialled = addLink(state, ++state.lastLink, node);
  state.outputs.push({ type: 'dial', link: node.dialled.id, ip: node.address.ip, port: node.address.busPort });
}

/**
 * Handles an established connection. A negative ID registers a new inbound link. On an outbound link, the first ping is
 * sent.
 */
export function onLinkUp(state: BusState, id: LinkId, remoteIp: string, localIp: string): void {
  const link = id < 0 ? addLink(state, id, null) : state.links.get(id);
  if (link === undefined) return;
  link.isUp = true;
  link.remoteIp = remoteIp;
  link.localIp = localIp;
  if (link.node === null) return;
  state.needsView = true;
  ping(state, link.node);
}

/** Removes a link from the state without emitting a `close` output. An unknown ID is ignored. */
export function onLinkDown(state: BusState, id: LinkId): void {
  const link = state.links.get(id);
  if (link === undefined) return;
  state.links.delete(id);
  if (link.node?.accepted === link) link.node.accepted = null;
  if (link.node?.dialled === link) {
    link.node.dialled = null;
    state.needsView ||= link.isUp;
  }
  link.isUp = false;
}

/** Removes a link from the state immediately, and asks the driver to close it. Does nothing for null. */
export function closeLink(state: BusState, link: Link | null): void {
  if (link === null) return;
  onLinkDown(state, link.id);
  state.outputs.push({ type: 'close', link: link.id });
}

/**
 * Makes `link` the peer's inbound link, and closes the previous inbound link. A peer reconnects only after it has
 * abandoned its previous link.
 */
export function bindAccepted(state: BusState, link: Link, node: KnownNode): void {
  closeLink(state, node.accepted);
  node.accepted = link;
  link.node = node;
}

function awaitPong(state: BusState, node: KnownNode): void {
  if (node.awaitedSince === NEVER) node.awaitedSince = state.now;
}

/**
 * Sends PING, or the first packet of a handshake, on the outbound link. Starts the pong timeout even if the packet
 * cannot be sent.
 */
export function ping(state: BusState, node: KnownNode): void {
  awaitPong(state, node);
  sendHeartbeat(state, node.dialled, node.handshake?.greeting ?? 'ping');
}

/** Sends a PONG on the link. While this node is stalled, the PONG is deferred instead (`answerOwedPings`). */
export function answerPing(state: BusState, link: Link): void {
  link.owesPong = state.facts.isStuck;
  sendHeartbeat(state, link, 'pong');
}

/**
 * Sends the PONGs that were deferred while this node was stalled. They are required because Redis sends no second PING
 * on a link until the first is answered.
 */
export function answerOwedPings(state: BusState): void {
  for (const link of state.links.values()) if (link.owesPong) answerPing(state, link);
}

/**
 * Returns the milliseconds without any packet from a node whose pong is pending, or 0 if none is pending. Any packet
 * counts, because a pong may be queued after many pub/sub messages.
 */
export function silenceOf(node: KnownNode, now: number): number {
  return node.awaitedSince === NEVER ? 0 : now - Math.max(node.awaitedSince, node.packetAt);
}

/**
 * Connects to the node, replaces an unresponsive link, or sends a ping, whichever is due. Timeouts are evaluated at the
 * time `heardUntil`.
 */
export function maintainLink(state: BusState, node: KnownNode, heardUntil: number): void {
  const { now } = state;
  const timeout = state.settings.nodeTimeoutMs;
  const link = node.dialled;
  if (link === null) return dial(state, node);
  if (heardUntil - link.createdAt > timeout && (!link.isUp || silenceOf(node, heardUntil) > timeout / 2)) {
    // Reconnect, because only the connection may be broken while the node is healthy.
    closeLink(state, link);
    return dial(state, node);
  }
  const lastAt = node.awaitedSince === NEVER ? node.pongAt : (link.pings.at(-1) ?? NEVER);
  const interval = (node.awaitedSince === NEVER && state.settings.pingIntervalMs) || timeout;
  if (now - lastAt > Math.min(interval, timeout / 2)) ping(state, node);
}

/**
 * Once a second, pings the peer whose last packet is the oldest. This keeps gossip spreading when the node timeout is
 * long.
 */
export function sendExtraPing(state: BusState): void {
  if (state.now - state.extraPingAt < EXTRA_PING_MS) return;
  state.extraPingAt = state.now;
  let quietest: KnownNode | null = null;
  for (const node of state.peers.values())
    if (node.awaitedSince === NEVER && (quietest === null || node.packetAt < quietest.packetAt)) quietest = node;
  if (quietest !== null) ping(state, quietest);
}
