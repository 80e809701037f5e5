/**
 * The CLUSTER subcommands that assign and migrate slots. Each function returns an error message, or undefined on
 * success.
 */
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusState } from './bus-state.ts';
import type { BusCommand } from './bus-types.ts';
import type { KnownNode } from './known-node.ts';
import { assignSlots, bumpEpoch, followSuccessor, setOwnEpoch } from './node-roles.ts';
import { countSlots, hasSlot, intersect, normalize, rangesOf, slotsIn, subtract } from './slot-ranges.ts';

const ONLY_MASTERS = 'Only a master can own slots';

function assignedSlots(state: BusState): SlotRange[] {
  return normalize(state.nodes().flatMap((node) => node.slots));
}

function checkSlots(state: BusState, ranges: SlotRange[], mustBeAssigned: boolean): string | undefined {
  const assigned = assignedSlots(state);
  const seen = new Set<number>();
  for (const slot of slotsIn(ranges)) {
    if (hasSlot(assigned, slot) !== mustBeAssigned)
      return `Slot ${slot} is already ${mustBeAssigned ? 'unassigned' : 'busy'}`;
    if (seen.has(slot)) return `Slot ${slot} specified multiple times`;
    seen.add(slot);
  }
}

/** CLUSTER ADDSLOTS: assigns unassigned slots to this master, all or none. The configEpoch does not change. */
export function addSlots(state: BusState, ranges: SlotRange[]): string | undefined {
  const refusal = checkSlots(state, ranges, false);
  if (refusal !== undefined) return refusal;
  if (!state.myself.isMaster) return ONLY_MASTERS;
  assignSlots(state, normalize(ranges), state.myself);
}

/** CLUSTER DELSLOTS: marks slots as unassigned in this node's view, all or none. The slots may belong to any node. */
export function deleteSlots(state: BusState, ranges: SlotRange[]): string | undefined {
  const refusal = checkSlots(state, ranges, true);
  if (refusal !== undefined) return refusal;
  for (const slot of slotsIn(ranges)) state.importing.delete(slot);
  assignSlots(state, normalize(ranges), null);
}

/** CLUSTER FLUSHSLOTS: marks all slots of this node as unassigned. Fails if the node stores keys. */
export function flushSlots(state: BusState, hasKeys: boolean): string | undefined {
  if (hasKeys) return 'DB must be empty to perform CLUSTER FLUSHSLOTS.';
  assignSlots(state, state.myself.slots, null);
}

/** CLUSTER SETSLOT. A master that assigns its last slot to another node may become a replica of that node. */
export function setSlot(state: BusState, command: Extract<BusCommand, { slot: number }>): string | undefined {
  const { name, slot } = command;
  if (!state.myself.isMaster) return 'Please use SETSLOT only with masters.';
  if (name === 'setslot-stable') {
    state.migrating.delete(slot);
    state.importing.delete(slot);
    state.changed();
    return;
  }
  const isMine = hasSlot(state.myself.slots, slot);
  if (name === 'setslot-migrating' && !isMine) return `I'm not the owner of hash slot ${slot}`;
  if (name === 'setslot-importing' && isMine) return `I'm already the owner of hash slot ${slot}`;
  const node = state.find(command.node);
  if (node === undefined) return `${name === 'setslot-node' ? 'Unknown' : "I don't know about"} node ${command.node}`;
  if (!node.isMaster) return 'Target node is not a master';
  if (name === 'setslot-node') return setOwner(state, slot, node, command.hasKeys);
  (name === 'setslot-migrating' ? state.migrating : state.importing).set(slot, node);
  state.changed();
}

function setOwner(state: BusState, slot: number, owner: KnownNode, hasKeys: boolean): string | undefined {
  const { myself } = state;
  const givesAway = owner !== myself && hasSlot(myself.slots, slot);
  if (givesAway && hasKeys)
    return `Can't assign hashslot ${slot} to a different node while I still hold keys for this hash slot.`;
  // Usually the new owner's announcement has already arrived. Returning early then avoids a write of nodes.conf.
  if (owner !== myself && hasSlot(owner.slots, slot) && !state.migrating.has(slot)) return;
  if (!hasKeys) state.migrating.delete(slot);
  if (owner === myself && state.importing.has(slot)) bumpEpoch(state);
  assignSlots(state, [[slot, slot]], owner);
  if (givesAway && myself.slots.length === 0 && state.settings.allowsReplicaMigration) followSuccessor(state, owner);
}

/**
 * Claims slots of the node `id` without an election, using a configEpoch above both `sourceEpoch` and currentEpoch.
 * Fails if that epoch would exceed `maxEpoch`.
 */
export function takeSlots(
  state: BusState,
  ranges: SlotRange[],
  id: string,
  sourceEpoch: number,
  maxEpoch = Number.POSITIVE_INFINITY,
): string | undefined {
  const source = state.find(id);
  if (!state.myself.isMaster) return ONLY_MASTERS;
  if (source === undefined) return `Unknown node ${id}`;
  const slots = normalize(ranges);
  const foreign = subtract(slots, source.slots);
  if (foreign.length > 0) return `Slot ${foreign[0][0]} is not served by node ${id}`;
  const epoch = Math.max(state.currentEpoch, sourceEpoch) + 1;
  if (epoch > maxEpoch) return 'The epoch of the source is too old';
  setOwnEpoch(state, epoch);
  assignSlots(state, slots, state.myself);
}

/**
 * Reconciles slot ownership with the loaded data. `ranges` are the slots in which this master stores keys. It claims
 * the unassigned slots among them, and marks the slots of other nodes as importing.
 */
export function adoptSlots(state: BusState, ranges: SlotRange[]): undefined {
  if (!state.myself.isMaster) return;
  const slots = subtract(normalize(ranges), rangesOf(state.importing.keys()));
  for (const owner of state.peers.values()) {
    const foreign = intersect(slots, owner.slots);
    if (foreign.length === 0) continue;
    state.log(
      'warning',
      `This node has keys in ${countSlots(foreign)} slots of ${owner.id}. Marking those slots as importing.`,
    );
    for (const slot of slotsIn(foreign)) state.importing.set(slot, owner);
    state.changed();
  }
  const free = subtract(slots, assignedSlots(state));
  if (free.length > 0)
    state.log('warning', `This node has keys in ${countSlots(free)} unassigned slots. Assigning them to this node.`);
  assignSlots(state, free, state.myself);
}
