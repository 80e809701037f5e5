/** Some commands of the bus are allowed only while the node, or one of its slots, has no keys. */

import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import type { ShardAccess } from '../../../storage/shard/shard-access.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import type { BusView } from '../bus/bus-types.ts';
import { hasSlot } from '../bus/slot-ranges.ts';
import type { BusRequest } from '../bus-requests.ts';
import type { NumberedCommand } from './cluster-thread-messages.ts';

/**
 * Returns the slots that the order takes from this node. A key that is written there before the order ends would be
 * lost, so their writes wait.
 */
export function slotsAtRisk(order: BusRequest, { nodes: [myself] }: BusView): SlotRange[] {
  if (order.name === 'flushslots' || order.name === 'reset') return myself.slots;
  const givesAway = order.name === 'setslot-node' && order.node !== myself.id && hasSlot(myself.slots, order.slot);
  return givesAway ? [[order.slot, order.slot]] : [];
}

/**
 * Returns true if the order counts keys or lets a slot come back. The keys of lost slots must be gone before such an
 * order.
 */
export function dependsOnKeys({ name }: BusRequest): boolean {
  return ['addslots', 'setslot-importing', 'setslot-node', 'flushslots', 'replicate', 'reset'].includes(name);
}

/** Returns the order, with `hasKeys` if its command needs that. For those it briefly takes all latches. */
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
