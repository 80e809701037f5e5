/**
 * A slot whose keys are only a copy has a marker key (own-keys.ts). It is written first and deleted last. It reaches journal, snapshots and
 * replicas as any key does, so after a restart or a promotion the node knows which keys to remove.
 */

import { intersect, rangesOf, subtract } from '../../cluster/bus/slot-ranges.ts';
import type { SlotRange } from '../../cluster/topology.ts';
import { markerKey } from '../../keyspace/own-keys.ts';
import type { ImportWork } from '../../messages/migration-messages.ts';
import { entryOf, slotsWithKeys } from '../../shard/held-slots.ts';
import { underAllLatchesSoon } from '../../threads/all-latches.ts';
import type { Acceptor } from '../acceptor.ts';
import { MigrationError } from './migration-job.ts';

const SLOTS_PER_STEP = 256;

let requests = 0;

/** Has worker 0 do the work (import-work.ts). */
export async function askWorker({ supervisor }: Acceptor, work: ImportWork): Promise<void> {
  const request = ++requests;
  const answer = supervisor.next(0, 'import-worked', (message) => message.request === request);
  const transfer = work.type === 'apply' ? [work.frames.buffer as ArrayBuffer] : [];
  supervisor.send(0, { kind: 'import-work', request, work }, transfer);
  const { problem } = await answer;
  if (problem !== null) throw new MigrationError(problem);
}

export async function markedSlots({ access }: Acceptor): Promise<SlotRange[]> {
  const { spaces, shardOfSlot } = access;
  const marked: number[] = [];
  let slots: number[] = [];
  await underAllLatchesSoon(access, () => (slots = slotsWithKeys(access)));
  while (slots.length > 0) {
    const keys = slots.splice(0, SLOTS_PER_STEP).map((slot) => ({ slot, key: markerKey(slot) }));
    await underAllLatchesSoon(access, () => {
      for (const { slot, key } of keys) if (entryOf(spaces[shardOfSlot[slot]], key) !== 0) marked.push(slot);
    });
  }
  return rangesOf(marked);
}

/** Slots of this node lose their markers. Slots of other nodes lose all keys. */
export async function endMarks(acceptor: Acceptor, slots: SlotRange[]): Promise<void> {
  const { effects, view } = acceptor.cluster!;
  const foreign = subtract(slots, view.nodes[0].slots);
  if (foreign.length > 0) effects.dropKeys(foreign);
  await askWorker(acceptor, { type: 'unmark', slots: intersect(slots, view.nodes[0].slots) });
  if (foreign.length > 0) await effects.keysDropped;
}
