/** Terminates a worker that is out of service and has no connections. */

import { WANT } from '../../engine/pubsub/event-log.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Handles the `retire` message: exits the thread if it is idle, and otherwise responds that it still has work. */
export function endIfIdle(worker: WorkerThread): void {
  const { host, start, access, control, counters } = worker;
  worker.dispatcher.poll();
  if (!isIdle(worker)) return control.send({ kind: 'retired', ends: false });
  access.mustHoldNothing();
  worker.durability.drainAll();
  // Reset the shared flags and gauges, which the next thread with this worker number inherits. Cumulative counters are
  // kept, so INFO totals never decrease.
  worker.pushes.log.want(WANT.redirects, false);
  counters[COUNTER.scriptHeapBytes] = 0;
  counters[COUNTER.cachedLinks] = 0;
  counters[COUNTER.defragEffort] = 0;
  counters[COUNTER.defragCurrentMs] = 0;
  access.heartbeats.markIdle(start.thread);
  worker.doorbell.close();
  worker.transport.close();
  worker.sslServer.close();
  control.send({ kind: 'retired', ends: true });
  host.exit(0, '');
}

/** Returns false while the thread has state or pending work that no other thread could take over. */
function isIdle({
  start,
  access,
  dispatcher,
  cleanup,
  clientRecords,
  localExpiries,
  featureParts,
  server,
}: WorkerThread): boolean {
  return (
    clientRecords.countOf(start.worker) === 0 &&
    dispatcher.isIdle &&
    cleanup.isDone &&
    !server.readViews.holdsPages &&
    featureParts.every((part) => part.isIdle?.() !== false) &&
    !access.latchPriority.requested() &&
    localExpiries.isEmpty
  );
}
