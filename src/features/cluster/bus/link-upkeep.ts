/** Keeps a link to each peer, and pings over it. */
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

/** Asks the driver for a new link to the node, if that has an address. The wait for a pong begins in any case. */
export function dial(state: BusState, node: KnownNode): void {
  // A node that cannot be dialled must time out like one that does not answer.
  awaitPong(state, node);
  if (!node.hasAddress) return;
  node.dialled = addLink(state, ++state.lastLink, node);
  state.outputs.push({ type: 'dial', link: node.dialled.id, ip: node.address.ip, port: node.address.busPort });
}

/** Notes an open connection. A negative id adds an accepted link; a dialled link gets its first ping. */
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

/** Forgets a link without telling the driver. An unknown id is ignored. */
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

/** Forgets a link at once, and has the driver close it. Does nothing for null. */
export function closeLink(state: BusState, link: Link | null): void {
  if (link === null) return;
  onLinkDown(state, link.id);
  state.outputs.push({ type: 'close', link: link.id });
}

/**
 * Assigns an accepted link to a peer and closes the older one. A peer dials again only after it has given up its older
 * link.
 */
export function bindAccepted(state: BusState, link: Link, node: KnownNode): void {
  closeLink(state, node.accepted);
  node.accepted = link;
  link.node = node;
}

function awaitPong(state: BusState, node: KnownNode): void {
  if (node.awaitedSince === NEVER) node.awaitedSince = state.now;
}

/** Sends PING, or the greeting of a handshake, on the dialled link. The node is awaited even if nothing can leave. */
export function ping(state: BusState, node: KnownNode): void {
  awaitPong(state, node);
  sendHeartbeat(state, node.dialled, node.handshake?.greeting ?? 'ping');
}

/** Sends a pong on the link. While this node is stuck, the pong is owed instead (`answerOwedPings`). */
export function answerPing(state: BusState, link: Link): void {
  link.owesPong = state.facts.isStuck;
  sendHeartbeat(state, link, 'pong');
}

/**
 * Answers the pings that came while this node was stuck. Redis sends no second ping on a link before the first has its
 * answer.
 */
export function answerOwedPings(state: BusState): void {
  for (const link of state.links.values()) if (link.owesPong) answerPing(state, link);
}

/**
 * Returns how long an awaited node has sent nothing. Any packet counts: a pong may wait behind many published messages.
 */
export function silenceOf(node: KnownNode, now: number): number {
  return node.awaitedSince === NEVER ? 0 : now - Math.max(node.awaitedSince, node.packetAt);
}

/** Dials, replaces a silent link, or pings, whichever is due. Silence is measured up to the time `heardUntil`. */
export function tendLink(state: BusState, node: KnownNode, heardUntil: number): void {
  const { now } = state;
  const timeout = state.settings.nodeTimeoutMs;
  const link = node.dialled;
  if (link === null) return dial(state, node);
  if (heardUntil - link.createdAt > timeout && (!link.isUp || silenceOf(node, heardUntil) > timeout / 2)) {
    // The fault may be in the link alone.
    closeLink(state, link);
    return dial(state, node);
  }
  const lastAt = node.awaitedSince === NEVER ? node.pongAt : (link.pings.at(-1) ?? NEVER);
  if (now - lastAt > timeout / 2) ping(state, node);
}

/** Pings the quietest peer once a second. This keeps gossip moving when the node timeout is long. */
export function sendExtraPing(state: BusState): void {
  if (state.now - state.extraPingAt < EXTRA_PING_MS) return;
  state.extraPingAt = state.now;
  let quietest: KnownNode | null = null;
  for (const node of state.peers.values())
    if (node.awaitedSince === NEVER && (quietest === null || node.packetAt < quietest.packetAt)) quietest = node;
  if (quietest !== null) ping(state, quietest);
}
