/** Finds the sender of a packet, and passes the packet to the part that it concerns. */
import type { BusState } from './bus-state.ts';
import { onVote, onVoteRequest } from './elections.ts';
import { onFailPacket, recordPong } from './failure-detection.ts';
import { type KnownNode, type Link, NEVER } from './known-node.ts';
import { answerPing, bindAccepted, closeLink } from './link-upkeep.ts';
import { onPauseRequest, recordFinalOffset } from './manual-failover.ts';
import { addressOf, identify, learnDetails, learnGossip, learnOwnIp, moveTo, onStrangerMeet } from './membership.ts';
import type { Heartbeat, Packet } from './packet.ts';
import { learnClaim, onUpdate } from './slot-claims.ts';

/** Handles a packet that has come on `link`, which it may close. Of a stranger's packets only PING and MEET count. */
export function onPacket(state: BusState, link: Link, packet: Packet): void {
  const { type, header } = packet;
  if (link.node?.dialled === link) {
    if (type === 'pong') identify(state, link.node, link, header);
    if (!link.isUp || link.node.id !== header.sender) return;
  } else if (link.node !== null && link.node.id !== header.sender) return closeLink(state, link);

  // A stranger gets a pong, but only MEET makes it a member. So two clusters do not merge by accident.
  const sender = state.find(header.sender);
  if (sender !== undefined && sender !== state.myself) onMemberPacket(state, sender, link, packet);
  else if (sender === undefined && type === 'meet') onStrangerMeet(state, addressOf(header, link));
  if (type !== 'ping' && type !== 'meet') return;
  if (link.id < 0) learnOwnIp(state, link, type === 'meet');
  // The pong follows any UPDATE, so a master that returns hears of its successor before it counts this node as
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
      return onPauseRequest(state, sender);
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
  if (link === sender.accepted) moveTo(state, sender, addressOf(packet.header, link));
  // Gossip comes first, because it may name the sender's master.
  for (const entry of packet.gossip) learnGossip(state, sender, entry);
  learnClaim(state, sender, packet.header, link, isAnswer ? (link.pings.shift() ?? NEVER) : NEVER);
  learnDetails(state, sender, packet);
}

/**
 * Stores a node's offset. Returns true if a replica has reached or left offset 0, where it has no data and clients are
 * not sent to it.
 */
export function recordOffset(state: BusState, node: KnownNode, offset: number): boolean {
  const isNews = !node.isMaster && (offset === 0) !== (node.offset === 0);
  state.needsView ||= isNews;
  node.offset = offset;
  return isNews;
}
