/** Makes and sends packets. A header shows the last saved claim, so a slow disk delays news but no heartbeat. */
import type { BusState } from './bus-state.ts';
import type { KnownNode, Link } from './known-node.ts';
import { type Extensions, FLAG, type Gossip, type Header, type Heartbeat, type Packet } from './packet.ts';

/** The first heartbeat of a link names more nodes, so that a new node soon knows them all. */
const FIRST_GOSSIP = 20;
const MIN_GOSSIP = 3;
const MAX_ENTRIES = 4096;

/** Returns this node's header. Role, epochs and slots are those of the last save, and the rest is up to date. */
export function headerOf(state: BusState): Header {
  const claim = state.savedClaim;
  const finalOffset = state.pause?.offset ?? null;
  return {
    sender: claim.sender,
    address: state.settings.address,
    flags: claim.flags | FLAG.myself | FLAG.extensions,
    master: claim.master,
    currentEpoch: claim.currentEpoch,
    epoch: claim.epoch,
    slots: claim.slots,
    offset: finalOffset ?? state.myself.offset,
    isUp: state.isUp,
    isPaused: finalOffset !== null,
  };
}

/**
 * Returns true if the link is up and this node is not stuck. A stuck node sends nothing, because its peers take any
 * packet as a sign of life.
 */
function canSend(state: BusState, link: Link | null): link is Link {
  return link?.isUp === true && !state.facts.isStuck;
}

/** Adds the packet to the outputs of the step, or drops it silently if `canSend` is false. */
export function send(state: BusState, link: Link | null, packet: Packet): void {
  if (canSend(state, link)) state.outputs.push({ type: 'send', links: [link.id], packet });
}

/** Works like `send`, on the dialled link if that is up, and otherwise on the accepted one. */
export function sendTo(state: BusState, node: KnownNode, packet: Packet): void {
  send(state, node.dialled?.isUp ? node.dialled : node.accepted, packet);
}

/** Sends a packet on the dialled links of `to`. Nodes in a handshake, or whose link is not up, do not get it. */
export function broadcast(state: BusState, packet: Packet, to: Iterable<KnownNode> = state.peers.values()): void {
  const links = [];
  for (const { dialled, handshake } of to) if (handshake === null && canSend(state, dialled)) links.push(dialled.id);
  if (links.length > 0) state.outputs.push({ type: 'send', links, packet });
}

/**
 * Sends a heartbeat with gossip and extensions if `canSend` allows it. The time of a PING or MEET joins `link.pings`.
 */
export function sendHeartbeat(state: BusState, link: Link | null, type: Heartbeat['type']): void {
  if (!canSend(state, link)) return;
  const gossip = gossipFor(state, link);
  link.hasGossiped = true;
  if (type !== 'pong') link.pings.push(state.now);
  send(state, link, { type, header: headerOf(state), gossip, extensions: extensionsFor(state, link.node) });
}

/** Sends pongs that nobody asked for. They spread news and need no answer. */
export function sendNews(state: BusState, to: Iterable<KnownNode> = state.peers.values()): void {
  for (const node of to) if (node.handshake === null) sendHeartbeat(state, node.dialled, 'pong');
}

/** Returns gossip about all suspected nodes, and a random tenth of the others. */
function gossipFor(state: BusState, link: Link): Gossip[] {
  const entries: Gossip[] = [];
  const others: KnownNode[] = [];
  for (const node of state.peers.values()) {
    if (node.handshake !== null || node === link.node) continue;
    if (node.health === 'suspected' && entries.length < MAX_ENTRIES) entries.push(gossipAbout(state, node));
    else if (node.dialled?.isUp || node.isVoter) others.push(node);
  }
  let wanted = Math.max(link.hasGossiped ? MIN_GOSSIP : FIRST_GOSSIP, Math.floor(others.length / 10));
  for (let at = 0; at < others.length; at++) {
    if (state.random() * (others.length - at) >= wanted) continue;
    entries.push(gossipAbout(state, others[at]));
    wanted--;
  }
  return entries;
}

function gossipAbout(state: BusState, node: KnownNode): Gossip {
  return {
    id: node.id,
    address: node.address,
    flags: node.flags,
    pingSent: Math.floor(state.unixMs(node.awaitedSince) / 1000),
    pongReceived: Math.floor(state.unixMs(node.pongAt) / 1000),
  };
}

function extensionsFor(state: BusState, receiver: KnownNode | null): Extensions {
  const { hostname, humanName, zone } = state.myself;
  if (!receiver?.knowsExtensions) return { hostname, humanName: '', zone: '', groupId: '', forgotten: [] };
  const forgotten = [];
  for (const [id, until] of state.forgotten) {
    // The time is rounded down, or else the nodes would prolong the ban for each other without end.
    const seconds = Math.floor((until - state.now) / 1000) - 1;
    if (seconds > 0 && forgotten.length < MAX_ENTRIES) forgotten.push({ id, seconds });
  }
  // The group must fit the role in the header. If a master names the group that it is about to join, Valkey takes its
  // next packets for those of a deposed master with an old epoch, and ignores them for ever.
  return { hostname, humanName, zone, groupId: state.savedClaim.groupId, forgotten };
}
