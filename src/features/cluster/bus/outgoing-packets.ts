/**
 * Builds and sends packets. Headers advertise the last saved role, epochs and slots, so a slow disk delays the
 * propagation of changes but never a heartbeat.
 */
import type { BusState } from './bus-state.ts';
import type { KnownNode, Link } from './known-node.ts';
import { type Extensions, FLAG, type Gossip, type Header, type Heartbeat, type Packet } from './packet.ts';

/** The first heartbeat on a link contains more gossip entries, so that a new node discovers the cluster quickly. */
const FIRST_GOSSIP = 20;
const MIN_GOSSIP = 3;
const MAX_ENTRIES = 4096;

/**
 * Returns this node's packet header. Role, epochs and slots come from the last completed save; all other fields are
 * current.
 */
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
 * Returns true if the link is connected and this node is not stalled. A stalled node sends nothing, because its peers
 * treat any packet as proof of liveness.
 */
function canSend(state: BusState, link: Link | null): link is Link {
  return link?.isUp === true && !state.facts.isStuck;
}

/** Adds the packet to the outputs of the step, or drops it silently if `canSend` is false. */
export function send(state: BusState, link: Link | null, packet: Packet): void {
  if (canSend(state, link)) state.outputs.push({ type: 'send', links: [link.id], packet });
}

/** Like `send`, but uses the node's outbound link if it is connected, and its inbound link otherwise. */
export function sendTo(state: BusState, node: KnownNode, packet: Packet): void {
  send(state, node.dialled?.isUp ? node.dialled : node.accepted, packet);
}

/**
 * Sends a packet on the outbound link of each node in `to`. Skips nodes that are in a handshake or whose link is not
 * connected.
 */
export function broadcast(state: BusState, packet: Packet, to: Iterable<KnownNode> = state.peers.values()): void {
  const links = [];
  for (const { dialled, handshake } of to) if (handshake === null && canSend(state, dialled)) links.push(dialled.id);
  if (links.length > 0) state.outputs.push({ type: 'send', links, packet });
}

/**
 * Sends a heartbeat with gossip and extensions, if `canSend` allows it. For PING and MEET, appends the send time to
 * `link.pings`.
 */
export function sendHeartbeat(state: BusState, link: Link | null, type: Heartbeat['type']): void {
  if (!canSend(state, link)) return;
  const gossip = gossipFor(state, link);
  link.hasGossiped = true;
  if (type !== 'pong') link.pings.push(state.now);
  send(state, link, { type, header: headerOf(state), gossip, extensions: extensionsFor(state, link.node) });
}

/**
 * Sends unsolicited PONGs, which propagate this node's current state and need no reply (clusterBroadcastPong in Redis).
 */
export function broadcastPong(state: BusState, to: Iterable<KnownNode> = state.peers.values()): void {
  for (const node of to) if (node.handshake === null) sendHeartbeat(state, node.dialled, 'pong');
}

/** Returns gossip entries for all PFAIL nodes, and for a random tenth of the other nodes. */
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
    // Round the remaining time down. Otherwise the nodes would keep extending each other's blacklist entries forever.
    const seconds = Math.floor((until - state.now) / 1000) - 1;
    if (seconds > 0 && forgotten.length < MAX_ENTRIES) forgotten.push({ id, seconds });
  }
  // Send the saved group ID, so that it matches the saved role in the header. If a master advertises the group that it
  // is about to join, Valkey treats its next packets as coming from a deposed master with a stale epoch, and ignores
  // them forever.
  return { hostname, humanName, zone, groupId: state.savedClaim.groupId, forgotten };
}
