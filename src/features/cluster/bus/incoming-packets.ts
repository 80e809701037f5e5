/** Identifies the sender of a received packet, and dispatches the packet by type. */
import type { BusState } from './bus-state.ts';
import { onVote, onVoteRequest } from './elections.ts';
import { onFailPacket, recordPong } from './failure-detection.ts';
import { type KnownNode, type Link, NEVER } from './known-node.ts';
import { answerPing, bindAccepted, closeLink } from './link-maintenance.ts';
import { onPauseRequest, onTakeOverRequest, recordFinalOffset } from './manual-failover.ts';
import {
  addressOf,
  identify,
  learnDetails,
  learnGossip,
  learnOwnIp,
  onMeetFromUnknownNode,
  updateNodeAddress,
} from './membership.ts';
import type { Heartbeat, Packet } from './packet.ts';
import { learnClaim, onUpdate } from './slot-claims.ts';

/**
 * Handles a packet received on `link`, and may close that link. From an unknown node, only PING and MEET are processed.
 */
export function onPacket(state: BusState, link: Link, packet: Packet): void {
  const { type, header } = packet;
  if (link.node?.dialled === link) {
    if (type === 'pong') identify(state, link.node, link, header);
    if (!link.isUp || link.node.id !== header.sender) return;
  } else if (link.node !== null && link.node.id !== header.sender) return closeLink(state, link);

  // An unknown sender gets a PONG, but only MEET adds it to the cluster. This prevents two clusters from merging by
  // accident.
  const sender = state.find(header.sender);
  if (sender !== undefined && sender !== state.myself) onMemberPacket(state, sender, link, packet);
  else if (sender === undefined && type === 'meet') onMeetFromUnknownNode(state, addressOf(header, link));
  if (type !== 'ping' && type !== 'meet') return;
  if (link.id < 0) learnOwnIp(state, link, type === 'meet');
  // Send the PONG after any UPDATE, so that a master that rejoins learns of its successor before it counts this node as
  // reachable.
  answerPing(state, link);
}

function onMemberPacket(state: BusState, sender: KnownNode, link: Link, packet: Packet): void {
  const { header } = packet;
  if (link.node === null) bindAccepted(state, link, sender);
  sender.packetAt = state.now;
  state.seeEpoch(header.currentEpoch);
  recordOffset(state, sender, header.offset);
  recordFinalOffset(state, sender, header);
  switch (packet.type) {
    case 'ping':
    case 'pong':
    case 'meet':
      return onHeartbeat(state, sender, link, packet);
    case 'fail':
      return onFailPacket(state, sender, packet.node);
    case 'update':
      return onUpdate(state, packet.node, packet.epoch, packet.slots);
    case 'auth-req':
      learnClaim(state, sender, header, link, NEVER);
      return onVoteRequest(state, sender, header, packet.isForced);
    case 'auth-ack':
      return onVote(state, sender, header.currentEpoch);
    case 'mfstart':
      learnClaim(state, sender, header, link, NEVER);
      return header.master === null ? onTakeOverRequest(state, sender) : onPauseRequest(state, sender);
    case 'publish':
    case 'publishshard': {
      const { type, channel, message } = packet;
      state.outputs.push({ type: 'deliver', publication: { isSharded: type === 'publishshard', channel, message } });
    }
  }
}

function onHeartbeat(state: BusState, sender: KnownNode, link: Link, packet: Heartbeat): void {
  const isAnswer = link === sender.dialled && packet.type === 'pong';
  if (isAnswer) recordPong(state, sender);
  if (link === sender.accepted) updateNodeAddress(state, sender, addressOf(packet.header, link));
  // Process the gossip section first, because it may introduce the sender's master.
  for (const entry of packet.gossip) learnGossip(state, sender, entry);
  learnClaim(state, sender, packet.header, link, isAnswer ? (link.pings.shift() ?? NEVER) : NEVER);
  learnDetails(state, sender, packet);
}

/**
 * Stores a node's replication offset. Returns true if a replica's offset has changed to or from 0. At offset 0 a
 * replica has no data, and is not advertised to clients.
 */
export function recordOffset(state: BusState, node: KnownNode, offset: number): boolean {
  const isNews = !node.isMaster && (offset === 0) !== (node.offset === 0);
  state.needsView ||= isNews;
  node.offset = offset;
  return isNews;
}
