/**
 * Processes the roles and slots that other nodes advertise. When two masters claim a slot, the claim with the higher
 * configEpoch wins.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusState } from './bus-state.ts';
import { type KnownNode, type Link, NEVER } from './known-node.ts';
import { ping } from './link-maintenance.ts';
import { assignSlots, followSuccessor, makeMaster, makeReplica, setOwnEpoch } from './node-roles.ts';
import { broadcast, headerOf, send } from './outgoing-packets.ts';
import type { Header } from './packet.ts';
import { intersect, sameSlots, subtract, union } from './slot-ranges.ts';

/**
 * Updates the sender's role and slots from a packet header. `askedAt` is the send time of the ping that this packet
 * answers, or NEVER.
 */
export function learnClaim(state: BusState, sender: KnownNode, header: Header, link: Link, askedAt: number): void {
  // Ignore a header that would revert the sender's role or epoch, because a packet on one link can overtake a packet on
  // the other. Only the reply to a ping sent after the last change is certainly newer.
  if (revertsRoleOrEpoch(sender, header) && askedAt <= sender.changedAt) {
    if (sender.awaitedSince === NEVER) ping(state, sender);
    return;
  }
  if (header.master === null) {
    acceptClaim(state, sender, header.epoch, header.slots);
    resolveCollision(state, sender, header.epoch);
  } else acceptReplica(state, sender, header, state.find(header.master) ?? null);
  if (header.epoch >= sender.head.epoch && sameSlots(header.slots, sender.head.slots)) return;
  const owners = new Set(newerOwners(state, header));
  // Also send an UPDATE about the sender's own master. A replica that missed its master's first slots advertises no
  // slots, and would never fail over.
  if (sender.head.epoch > header.epoch && sender.head.claimed.length > 0) owners.add(sender.head);
  for (const owner of owners) if (owner !== sender) sendUpdate(state, link, owner);
}

function revertsRoleOrEpoch(sender: KnownNode, header: Header): boolean {
  if (sender.isMaster) return header.epoch < sender.epoch && (header.master === null || sender.isVoter);
  return header.master === null && header.epoch <= sender.epoch;
}

/** Returns the masters that claim some of the header's slots with a higher epoch. */
export function newerOwners(state: BusState, { epoch, slots }: Header): KnownNode[] {
  return state.nodes().filter((node) => node.epoch > epoch && intersect(node.claimed, slots).length > 0);
}

function sendUpdate(state: BusState, link: Link, owner: KnownNode): void {
  const header = headerOf(state);
  const isMine = owner === state.myself;
  if (isMine && header.master !== null) return;
  const { epoch, slots } = isMine ? header : { epoch: owner.epoch, slots: owner.claimed };
  send(state, link, { type: 'update', header, node: owner.id, epoch, slots });
}

/**
 * Handles an UPDATE: a claim of the node `id`, relayed by another node. It is accepted only if `epoch` is newer than
 * the known configEpoch.
 */
export function onUpdate(state: BusState, id: string, epoch: number, slots: SlotRange[]): void {
  const node = state.find(id);
  if (node !== undefined && node !== state.myself && epoch > node.epoch) acceptClaim(state, node, epoch, slots);
}

function acceptReplica(state: BusState, sender: KnownNode, header: Header, master: KnownNode | null): void {
  if (master === sender) return;
  if (sender.isVoter && master !== null && master !== state.myself) {
    // The demoted master's packet arrived before the new master's. Transfer the slots now; otherwise they would be
    // unassigned until the new master's packet arrives.
    const handedOver = intersect(header.slots, sender.slots);
    onUpdate(state, master.id, header.epoch, union(intersect(header.slots, master.claimed), handedOver));
    if (master.isMaster) assignSlots(state, intersect(handedOver, sender.slots), master);
  }
  makeReplica(state, sender, master);
}

function acceptClaim(state: BusState, claimant: KnownNode, epoch: number, slots: SlotRange[]): void {
  const wasInMyGroup = claimant.master === state.myself.head;
  const wasReset = !claimant.isMaster && slots.length === 0;
  makeMaster(state, claimant);
  if (wasReset) claimant.groupId = claimant.id;
  if (epoch > claimant.epoch) {
    claimant.epoch = epoch;
    claimant.changedAt = state.now;
    state.seeEpoch(epoch);
    state.changed();
  }
  if (sameSlots(slots, claimant.claimed)) return;
  const released = subtract(claimant.slots, slots);
  if (!sameSlots(released, claimant.released)) state.changed();
  claimant.released = released;

  let won = subtract(slots, claimant.slots);
  for (const owner of state.voters()) if (owner.epoch >= epoch) won = subtract(won, owner.claimed);
  const lost = intersect(won, state.myself.head.slots);
  assignSlots(state, won, claimant);
  if (lost.length === 0) return;
  // Relay the claim to all nodes, because this node is about to delete the keys. The claimant may die before its claim
  // has propagated, and its replicas must still inherit the slots.
  if (state.myself.isMaster && !wasInMyGroup)
    broadcast(state, { type: 'update', header: headerOf(state), node: claimant.id, epoch, slots });
  onGroupLoss(state, lost, claimant, wasInMyGroup || sameSlots(lost, slots));
}

function onGroupLoss(state: BusState, lost: SlotRange[], winner: KnownNode, isFailover: boolean): void {
  const { myself, settings } = state;
  const isEmpty = myself.head.claimed.length === 0;
  if (isEmpty && (isFailover || settings.allowsReplicaMigration)) followSuccessor(state, winner);
  else if (myself.isMaster) state.lostSlots = union(state.lostSlots, lost);
}

/**
 * Resolves a configEpoch collision: if this master has the same configEpoch as `other` and the smaller node ID, it
 * takes a new epoch. Otherwise both masters could keep the same slot.
 */
function resolveCollision(state: BusState, other: KnownNode, epoch: number): void {
  const { myself } = state;
  if (!myself.isMaster || epoch !== myself.epoch || myself.id > other.id) return;
  state.log('verbose', `configEpoch collision with node ${other.id}`);
  setOwnEpoch(state, state.currentEpoch + 1);
}
