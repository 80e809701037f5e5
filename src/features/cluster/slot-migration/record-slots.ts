/** Compares the keys of a record with the slots of a migration. */

import { newArray } from '../../../../native-free-shm/available-memory.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import { keyPositions } from '../../../engine/api/spec/command-keys.ts';
import type { Args } from '../../../resp/args.ts';
import { slotOf } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { hasSlot } from '../bus/slot-ranges.ts';

const fewKeys = new Int32Array(64);

/** Returns whether none, some or all of a command's keys are in these slots. */
export function keysInSlots(
  command: CommandInfo | null,
  args: Args,
  slots: readonly SlotRange[],
): 'none' | 'some' | 'all' {
  if (command === null || !command.hasDataHandler || !command.arityFits(args.count)) return 'none';
  const keys = args.count <= fewKeys.length ? fewKeys : newArray(Int32Array, args.count);
  const count = keyPositions(command, args, keys);
  let inside = 0;
  for (let i = 0; i < count; i++)
    if (hasSlot(slots, slotOf(args.buf, args.starts[keys[i]], args.ends[keys[i]]))) inside++;
  return inside === 0 ? 'none' : inside === count ? 'all' : 'some';
}
