/**
 * Deletes, on worker 0, data that this node no longer owns. The journal, replicas and watching clients see the deletion
 * as ordinary commands.
 */

import { Args } from '../../../resp/args.ts';
import { tryInternalCommand } from '../../../server/worker/internal-commands.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { STATE } from '../../../storage/shard/shared-memory.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { deleteMarkers, deleteSlotKeys } from '../../migrate/slot-deletion.ts';
import { hasSlot, slotsIn } from '../bus/slot-ranges.ts';
import { writeMarkers } from '../slot-migration/import-work.ts';

const HOLDING_BITS = STATE.loading | STATE.shuttingDown | STATE.snapshotFull;
const RETRY_MS = 1;

/** Deletes the keys of these slots, or all keys and functions, and then sends `slots-dropped` to the acceptor. */
export async function dropSlots(worker: WorkerThread, slots: SlotRange[] | 'all'): Promise<void> {
  if (slots === 'all') await flush(worker);
  else await dropKeys(worker, slots);
  worker.control.send({ kind: 'slots-dropped' });
}

async function dropKeys(worker: WorkerThread, slots: SlotRange[]): Promise<void> {
  const { access, shardSteps } = worker;
  const isForeign = (slot: number) =>
    !hasSlot(worker.server.features.cluster!.view.table.layout()!.nodes[0].slots as SlotRange[], slot);
  const filled: number[] = [];
  for (const slot of slotsIn(slots))
    if ((await shardSteps.read(access.shardOfSlot[slot], (ks) => ks.slots!.count(0, slot))) > 0) filled.push(slot);
  // Marker keys let a restarted node or a promoted replica finish the deletion. If they cannot be written because the
  // node is out of memory, the deletion proceeds without them.
  await writeMarkers(worker, filled, STATE.snapshotFull);
  await deleteSlotKeys(worker, filled, isForeign);
  await deleteMarkers(
    worker,
    filled.filter((slot) => !isForeign(slot)),
  );
}

async function flush(worker: WorkerThread): Promise<void> {
  for (const args of [Args.of('FLUSHALL'), Args.of('FUNCTION', 'FLUSH')])
    while (!tryCommand(worker, args)) await worker.host.pause(RETRY_MS);
  worker.durability.drainAll();
  worker.dispatcher.notifyThreads();
}

function tryCommand(worker: WorkerThread, args: Args): boolean {
  const bits = worker.access.stateBits();
  worker.readClock();
  const reply = (bits & HOLDING_BITS) === 0 ? tryInternalCommand(worker, args, 0, bits) : null;
  if (reply?.kind === 'error') worker.control.logAt('warning', `Failed to delete the data of this node: ${reply.text}`);
  return reply !== null;
}
