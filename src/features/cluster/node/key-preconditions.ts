/** Supports the CLUSTER subcommands that are allowed only while the node, or one of its slots, contains no keys. */

import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView } from '../bus/bus-types.ts';
import { hasSlot } from '../bus/slot-ranges.ts';
import type { BusRequest } from '../bus-requests.ts';
import type { NumberedCommand } from './cluster-thread-messages.ts';

/**
 * Returns the slots that the request would remove from this node. Writes to these slots must wait, because a key
 * written before the request completes would be lost.
 */
export function slotsAtRisk(order: BusRequest, { nodes: [myself] }: BusView): SlotRange[] {
  if (order.name === 'flushslots' || order.name === 'reset') return myself.slots;
  const givesAway = order.name === 'setslot-node' && order.node !== myself.id && hasSlot(myself.slots, order.slot);
  return givesAway ? [[order.slot, order.slot]] : [];
}

/**
 * Returns true if the request checks for keys or can give a slot back to this node. The keys of lost slots must be
 * deleted before such a request runs.
 */
export function dependsOnKeys({ name }: BusRequest): boolean {
  return ['addslots', 'setslot-importing', 'setslot-node', 'flushslots', 'replicate', 'reset'].includes(name);
}

/**
 * Converts a request to a command for the cluster thread. If the command needs `hasKeys`, briefly takes all latches to
 * compute it.
 */
export async function commandOf(order: BusRequest, access: ShardAccess): Promise<NumberedCommand['command']> {
  const { spaces, shardOfSlot } = access;
  let hasKeys = false;
  if (order.name === 'setslot-node') {
    const { slot } = order;
    await underAllLatchesSoon(access, () => (hasKeys = spaces[shardOfSlot[slot]].slots!.count(0, slot) > 0));
  } else if (order.name === 'flushslots' || order.name === 'replicate' || order.name === 'reset') {
    await underAllLatchesSoon(access, () => (hasKeys = spaces.some((ks) => ks.count(0) > 0)));
  } else return order;
  return { ...order, hasKeys };
}
