/**
 * A slot whose keys are only a copy has a marker key (own-keys.ts). It is written first and deleted last. It reaches
 * journal, snapshots and replicas as any key does, so after a restart or a promotion the node knows which keys to
 * remove.
 *
 * The value of a marker is empty, except on a source that may have sent TAKE: the marker of its first slot has a
 * SwitchNote.
 */

import type { Acceptor } from '../../../server/main/acceptor.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { markerKey } from '../../../storage/keyspace/own-keys.ts';
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { entryOf, slotsWithKeys } from '../../nodes/held-slots.ts';
import { intersect, rangesOf, subtract } from '../bus/slot-ranges.ts';
import { MigrationError } from './migration-job.ts';
import type { ImportWork, MigrationPlan } from './migration-messages.ts';

const SLOTS_PER_STEP = 256;
const MAX_NOTE_BYTES = 256 * 1024;

/** The target may claim the slots of `plan` with an epoch up to `maxEpoch`. */
export interface SwitchNote {
  plan: MigrationPlan;
  maxEpoch: number;
}

/** The text of a note: name source target max-epoch first last … */
const NOTE = /^([0-9a-f]{40} ){3}\d{1,15}( \d{1,5} \d{1,5})+$/;

/** Returns the value for a marker key: name, source, target, `maxEpoch`, and the two ends of each range. */
export function formatNote({ plan, maxEpoch }: SwitchNote): string {
  return [plan.name, plan.source, plan.target, maxEpoch, ...plan.slots.flat()].join(' ');
}

/** Returns the note in a marker, or null. A client may have written the key, so nothing is trusted. */
function noteOf(ks: Keyspace, marker: number): SwitchNote | null {
  if (ks.typeOf(marker) !== TYPE_STRING) return null;
  ks.value(marker);
  const text = ks.vBuf.toString('latin1', ks.vStart, Math.min(ks.vEnd, ks.vStart + MAX_NOTE_BYTES));
  if (!NOTE.test(text)) return null;
  const [name, source, target, ...words] = text.split(' ');
  const [maxEpoch, ...ends] = words.map(Number);
  const slots = Array.from({ length: ends.length / 2 }, (_, i): SlotRange => [ends[2 * i], ends[2 * i + 1]]);
  return slots.every(([first, last]) => first <= last && last < SLOTS)
    ? { plan: { name, source, target, slots }, maxEpoch }
    : null;
}

let requests = 0;

/** Has worker 0 do the work (import-work.ts). */
export async function askWorker({ supervisor }: Acceptor, work: ImportWork): Promise<void> {
  const request = ++requests;
  const answer = supervisor.next(0, 'import-worked', (message) => message.request === request);
  const transfer = work.type === 'apply' ? [work.frames.buffer as ArrayBuffer] : [];
  supervisor.send(0, { kind: 'import-work', request, work }, transfer);
  const { errorText } = await answer;
  if (errorText !== null) throw new MigrationError(errorText);
}

/** Returns the slots that have a marker, and the valid notes in those. It takes all latches, in several short steps. */
export async function readMarks({ access }: Acceptor): Promise<{ slots: SlotRange[]; notes: SwitchNote[] }> {
  const { spaces, shardOfSlot } = access;
  const marked: number[] = [];
  const notes: (SwitchNote | null)[] = [];
  let slots: number[] = [];
  await underAllLatchesSoon(access, () => (slots = slotsWithKeys(access)));
  while (slots.length > 0) {
    const keys = slots.splice(0, SLOTS_PER_STEP).map((slot) => ({ slot, key: markerKey(slot) }));
    await underAllLatchesSoon(access, () => {
      for (const { slot, key } of keys) {
        const ks = spaces[shardOfSlot[slot]];
        const marker = entryOf(ks, key);
        if (marker === 0) continue;
        marked.push(slot);
        notes.push(noteOf(ks, marker));
      }
    });
  }
  return { slots: rangesOf(marked), notes: notes.filter((note) => note !== null) };
}

/** Deletes the markers of the slots that are in `kept`, and all keys of the others. */
export async function endMarks(acceptor: Acceptor, slots: SlotRange[], kept: SlotRange[]): Promise<void> {
  const { effects } = acceptor.features.cluster!;
  const foreign = subtract(slots, kept);
  if (foreign.length > 0) effects.dropKeys(foreign);
  await askWorker(acceptor, { type: 'unmark', slots: intersect(slots, kept) });
  if (foreign.length > 0) await effects.keysDropped;
}
