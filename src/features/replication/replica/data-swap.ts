/**
 * Swaps the hidden databases with the visible databases. This runs on a worker, because clients that watch, cache or
 * block on keys must be notified.
 */

import type { OperationContext } from '../../../engine/api/operation-context.ts';
import { underAllLatchesSoon } from '../../../server/threads/all-latches.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import { newHistoryId } from '../../../storage/backlog/history-id.ts';
import type { DataSwap } from '../sync-messages.ts';
import { adoptHistory } from './role-switch.ts';

/**
 * Activates the loaded data with its replication position and function libraries, under all latches. Then
 * sends `data-swapped` to the acceptor.
 */
export async function swapData(worker: WorkerThread, { position, libraries }: DataSwap): Promise<void> {
  const { access, replication, scripting, executor } = worker;
  worker.readClock();
  await underAllLatchesSoon(access, () => {
    adoptHistory(access, replication, position);
    // FAILOVER ABORT may have promoted this server during the load. It then needs a replication ID of its own.
    if (!replication.follows) replication.promote(newHistoryId(worker.host.random));
    scripting.store.flushGlobals();
    for (const code of libraries) scripting.storeGlobal(Buffer.from(code, 'latin1'));
    for (const versions of access.versions) versions.reset();
    access.renewGeneration();
    executor.runUnderAllLatches({ first: 0, end: access.spaces.length }, swapDatabases);
  });
  executor.dependencies.clear();
  worker.dispatcher.notifyThreads();
  worker.control.send({ kind: 'data-swapped' });
}

function swapDatabases(ctx: OperationContext): void {
  for (const ks of ctx.spaces) {
    if (ks.openDatabases.length > 0) ks.forgetSamples();
    for (let db = 0; db < ks.databases; db++) {
      ctx.flush(ks, db);
      // Count only the new keys as changes. Otherwise, after a failed load, a save point would overwrite the last
      // snapshot with an empty one.
      ctx.countChanges(ks.count(ks.databases + db));
      ctx.signalSwap(ks, db, ks.databases + db);
      ks.swap(db, ks.databases + db);
    }
  }
}
