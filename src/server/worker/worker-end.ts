/** The last step of a worker that is out of service and has no connections. */

import { WANT } from '../../engine/pubsub/event-log.ts';
import { COUNTER } from '../../engine/stats/server-counters.ts';
import type { WorkerThread } from './worker-thread.ts';

/** Ends the thread, or answers that it has work left. */
export function endIfIdle(worker: WorkerThread): void {
  const { host, start, access, control, counters } = worker;
  worker.dispatcher.poll();
  if (!isIdle(worker)) return control.send({ kind: 'retired', ends: false });
  access.mustHoldNothing();
  worker.durability.drainAll();
  // The next thread with this number takes over these words. Statistics stay, so the sums of INFO never fall.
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

/** Returns false while the thread has something that no other thread could continue. */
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
