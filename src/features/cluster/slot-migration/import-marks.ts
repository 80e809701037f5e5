/**
 * Marker keys (own-keys.ts) identify slots whose keys are only a non-authoritative copy. A marker is written before the
 * slot's other keys and deleted after them. It is journaled, saved and replicated like any key, so after a restart or a
 * promotion the node can determine which keys to delete.
 *
 * A marker's value is empty, except on a source node that may have sent TAKE: there, the marker of the first slot
 * stores a SwitchIntent.
 */

import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import { TYPE_STRING } from '../../../storage/keyspace/entry.ts';
import type { Keyspace } from '../../../storage/keyspace/keyspace.ts';
import { markerKey } from '../../../storage/keyspace/own-keys.ts';
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { entryOf, slotsWithKeys } from '../../nodes/held-slots.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { intersect, rangesOf, subtract } from '../bus/slot-ranges.ts';
import { MigrationError } from './migration-job.ts';
import type { ImportWork, MigrationPlan } from './migration-messages.ts';

const MAX_INTENT_BYTES = 256 * 1024;

/**
 * The source's durable record of an ownership switch: the target may claim the slots of `plan` with a configEpoch up to
 * `maxEpoch`.
 */
export interface SwitchIntent {
  plan: MigrationPlan;
  maxEpoch: number;
}

/** The format of a serialized SwitchIntent: name source target max-epoch first last … */
const NOTE = /^([0-9a-f]{40} ){3}\d{1,15}( \d{1,5} \d{1,5})+$/;

/**
 * Serializes a SwitchIntent as the value of a marker key: name, source, target, `maxEpoch`, and the first and last slot
 * of each range.
 */
export function formatSwitchIntent({ plan, maxEpoch }: SwitchIntent): string {
  return [plan.name, plan.source, plan.target, maxEpoch, ...plan.slots.flat()].join(' ');
}

/**
 * Parses the SwitchIntent in a marker, or returns null. The value is fully validated, because a client may have written
 * the key.
 */
function parseSwitchIntent(ks: Keyspace, marker: Handle): SwitchIntent | null {
  if (ks.typeOf(marker) !== TYPE_STRING) return null;
  ks.value(marker);
  const text = ks.vBuf.toString('latin1', ks.vStart, Math.min(ks.vEnd, ks.vStart + MAX_INTENT_BYTES));
  if (!NOTE.test(text)) return null;
  const [name, source, target, ...words] = text.split(' ');
  const [maxEpoch, ...ends] = words.map(Number);
  const slots = Array.from({ length: ends.length / 2 }, (_, i): SlotRange => [ends[2 * i], ends[2 * i + 1]]);
  return slots.every(([first, last]) => first <= last && last < SLOTS)
    ? { plan: { name, source, target, slots }, maxEpoch }
    : null;
}

/** The number of the last request of each server. */
const lastRequests = new WeakMap<Acceptor['supervisor'], number>();

/** Runs `work` on worker 0 (import-work.ts). Rejects with MigrationError if it fails. */
export async function askWorker({ supervisor }: Acceptor, work: ImportWork): Promise<void> {
  const request = (lastRequests.get(supervisor) ?? 0) + 1;
  lastRequests.set(supervisor, request);
  const answer = supervisor.next(0, 'import-worked', (message) => message.request === request);
  const transfer = work.type === 'apply' ? [work.frames.buffer as ArrayBuffer] : [];
  supervisor.send(0, { kind: 'import-work', request, work }, transfer);
  const { errorText } = await answer;
  if (errorText !== null) throw new MigrationError(errorText);
}

/**
 * Returns the slots that contain a marker, and the valid SwitchIntents stored in those markers. Takes all latches
 * several times, each time briefly.
 */
export async function readMarkers({ access }: Acceptor): Promise<{ slots: SlotRange[]; notes: SwitchIntent[] }> {
  const { spaces, shardOfSlot } = access;
  const marked: number[] = [];
  const notes: (SwitchIntent | null)[] = [];
  let slots: number[] = [];
  await underAllLatchesSoon(access, () => (slots = slotsWithKeys(access)));
  while (slots.length > 0) {
    const keys = slots.splice(0, FEATURE_THRESHOLDS.markedSlotsPerStep).map((slot) => ({ slot, key: markerKey(slot) }));
    await underAllLatchesSoon(access, () => {
      for (const { slot, key } of keys) {
        const ks = spaces[shardOfSlot[slot]];
        const marker = entryOf(ks, key);
        if (marker === 0) continue;
        marked.push(slot);
        notes.push(parseSwitchIntent(ks, marker));
      }
    });
  }
  return { slots: rangesOf(marked), notes: notes.filter((note) => note !== null) };
}

/**
 * Cleans up the marked `slots`: deletes only the marker in the slots that are in `kept`, and all keys in the other
 * slots.
 */
export async function cleanUpMarkedSlots(acceptor: Acceptor, slots: SlotRange[], kept: SlotRange[]): Promise<void> {
  const { effects } = acceptor.features.cluster!;
  const foreign = subtract(slots, kept);
  if (foreign.length > 0) effects.dropKeys(foreign);
  await askWorker(acceptor, { type: 'unmark', slots: intersect(slots, kept) });
  if (foreign.length > 0) await effects.keysDropped;
}
