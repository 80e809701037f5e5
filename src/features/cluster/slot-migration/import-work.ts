/**
 * The steps of a slot import that run on worker 0: writing and deleting markers, applying records, and syncing the
 * journals.
 */

import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { areSynced, endPositions } from '../../../engine/api/records/journal-positions.ts';
import { FLAG } from '../../../engine/api/spec/spec.ts';
import { Args } from '../../../resp/args.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { markerKey } from '../../../storage/keyspace/own-keys.ts';
import { WAIT_BITS } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { deleteMarkers } from '../../migrate/slot-deletion.ts';
import { entryOf } from '../../nodes/held-slots.ts';
import { slotsIn } from '../bus/slot-ranges.ts';
import { recordReader } from './import-frames.ts';
import { FLUSHED, MigrationError } from './migration-job.ts';
import type { ImportWork } from './migration-messages.ts';
import { RecordRunner } from './record-runner.ts';
import { keysInSlots } from './record-slots.ts';

const NO_MEMORY = 'Ran out of memory (OOM) during slot import';

/** Runs one step of an import. Resolves with an error message, or null on success. */
export function runImportStep(worker: WorkerThread, work: ImportWork): Promise<string | null> {
  const { slots } = work;
  if (work.type === 'apply') return errorOf(apply(worker, slots, Buffer.from(work.frames.buffer)));
  if (work.type === 'mark') return writeMarkers(worker, slotsIn(slots), WAIT_BITS, work.note);
  return errorOf(work.type === 'sync' ? sync(worker) : deleteMarkers(worker, slotsIn(slots)));
}

async function errorOf(work: Promise<void>): Promise<string | null> {
  try {
    await work;
    return null;
  } catch (error) {
    if (error instanceof MigrationError) return error.message;
    throw error;
  }
}

/** Writes a marker key with the value `note` into each slot. Resolves with an error message, or null on success. */
export function writeMarkers(
  worker: WorkerThread,
  slots: Iterable<number>,
  waitBits: number,
  note = '',
): Promise<string | null> {
  function* records(): Generator<Args> {
    for (const slot of slots) yield Args.of('SET', markerKey(slot).toString(), note);
  }
  return errorOf(new RecordRunner(worker, waitBits).run(records()));
}

async function apply(worker: WorkerThread, slots: SlotRange[], frames: Buffer): Promise<void> {
  const { shardSteps, access, executor } = worker;
  const [[slot]] = slots;
  if ((await shardSteps.read(access.shardOfSlot[slot], (ks) => entryOf(ks, markerKey(slot)))) === 0)
    throw new MigrationError(FLUSHED);
  await new RecordRunner(worker, WAIT_BITS).run(checkedRecords(worker, slots, frames));
  // Check memory again afterwards: the last value may be large, and a node at maxmemory would also reject writes to its
  // own slots.
  if (executor.memory.isRefusing()) throw new MigrationError(NO_MEMORY);
}

function* checkedRecords(worker: WorkerThread, slots: SlotRange[], frames: Buffer): Generator<Args> {
  const { commands, evictor, executor } = worker;
  const { memory, ctx } = executor;
  const reader = recordReader();
  const args = new Args();
  for (let at = 0; at < frames.length; yield args) {
    if (!tryAllocate(() => (at = reader.read(frames, at, frames.length, args)))) throw new MigrationError(NO_MEMORY);
    args.located = 0;
    const command = args.count === 0 ? null : commands.lookupOwn(args);
    let isInSlots = false;
    if (!tryAllocate(() => (isInSlots = keysInSlots(command, args, slots) === 'all')))
      throw new MigrationError(NO_MEMORY);
    if (command === null || !isInSlots)
      throw new MigrationError('The source sent an unknown command, or a command with keys in other slots');
    if (!memory.isLimited || (command.flagBits & FLAG.denyoom) === 0) continue;
    evictor.ensureCapacity();
    if (memory.isRefusing() || (ctx.memoryRules !== null && memory.rules.refusal(command, args, 0) !== null))
      throw new MigrationError(NO_MEMORY);
  }
}

async function sync({ durability, shardSteps }: WorkerThread): Promise<void> {
  const { journals, control } = durability;
  const positions = endPositions(journals);
  while (journals[0].enabled && !areSynced(journals, positions)) {
    if (durability.diskBroken()) throw new MigrationError(control.diskErrorText());
    durability.awaitDurable(positions);
    await shardSteps.nextWake();
  }
}
