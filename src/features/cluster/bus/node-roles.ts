/**
 * Changes of node roles, slot ownership and epochs. Packet handlers, elections and commands all use these functions.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusState } from './bus-state.ts';
import { type KnownNode, NEVER } from './known-node.ts';
import { hasSlot, intersect, subtract, union } from './slot-ranges.ts';

/** Assigns the slots to `owner`, or marks them as unassigned if `owner` is null. */
export function assignSlots(state: BusState, slots: SlotRange[], owner: KnownNode | null): void {
  if (slots.length === 0) return;
  const nodes = state.nodes();
  if (owner?.slots.length === 0 && nodes.some((node) => node.master !== null)) owner.wantsReplica = true;
  for (const node of nodes) {
    node.released = subtract(node.released, slots);
    if (node === owner) node.slots = union(node.slots, slots);
    else if (intersect(node.slots, slots).length > 0) node.slots = subtract(node.slots, slots);
  }
  const finished = owner === state.myself ? state.importing : state.migrating;
  for (const slot of finished.keys()) if (hasSlot(slots, slot)) finished.delete(slot);
  if (owner === state.myself) state.announce();
  else state.changed();
}

/** Changes a replica's role to master, keeping its group ID. Assigns no slots and no new configEpoch. */
export function makeMaster(state: BusState, node: KnownNode): void {
  if (node.isMaster) return;
  node.wantsReplica = node.master !== null;
  node.groupId = node.head.groupId;
  setRole(state, node, true, null);
}

/**
 * Makes `node` a replica of `master`, and unassigns its slots. `master` is null if this node does not know that master.
 */
export function makeReplica(state: BusState, node: KnownNode, master: KnownNode | null): void {
  if (!node.isMaster && node.master === master) return;
  assignSlots(state, node.slots, null);
  node.wantsReplica = false;
  node.votedAt = NEVER;
  setRole(state, node, false, master);
  if (master !== null) master.wantsReplica = true;
}

function setRole(state: BusState, node: KnownNode, isMaster: boolean, master: KnownNode | null): void {
  const former = node.master;
  node.isMaster = isMaster;
  node.master = master;
  node.changedAt = state.now;
  if (former !== null && state.replicasOf(former).length === 0) former.wantsReplica = false;
  state.changed();
  if (node !== state.myself) return;
  resetRoleState(state);
  state.announce();
}

/** Cancels the election, manual failover and open slots that belong to this node's previous role. */
export function resetRoleState(state: BusState): void {
  state.election = null;
  state.manualFailover = null;
  state.pause = null;
  state.migrating.clear();
  state.importing.clear();
}

/**
 * Makes this node a replica of `successor`, and logs the change. Any slots that this node still owns become unassigned.
 */
export function followSuccessor(state: BusState, successor: KnownNode): void {
  state.log('notice', `Configuration change detected. Reconfiguring myself as a replica of ${successor.id}`);
  makeReplica(state, state.myself, successor);
}

/** Promotes this node to master with the configEpoch `epoch`, and assigns it the slots that `master` claims. */
export function replaceMaster(state: BusState, master: KnownNode, epoch: number): void {
  makeMaster(state, state.myself);
  assignSlots(state, master.claimed, state.myself);
  setOwnEpoch(state, epoch);
}

/**
 * Sets this node's configEpoch, and raises currentEpoch to at least that value. The change is announced to the peers
 * after the next save.
 */
export function setOwnEpoch(state: BusState, epoch: number): void {
  state.myself.epoch = epoch;
  state.seeEpoch(epoch);
  state.log('notice', `New configEpoch set to ${epoch}`);
  state.announce();
}

/**
 * Gives this node a new configEpoch, higher than all known epochs, without consensus (CLUSTER BUMPEPOCH). Returns
 * false, and changes nothing, if the node already has the highest epoch and no other master with slots shares it.
 */
export function bumpEpoch(state: BusState): boolean {
  const { myself, currentEpoch } = state;
  const isShared = state.voters().some((node) => node !== myself && node.epoch === currentEpoch);
  if (myself.epoch === currentEpoch && currentEpoch > 0 && !isShared) return false;
  setOwnEpoch(state, currentEpoch + 1);
  return true;
}
