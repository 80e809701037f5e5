/** The part of cluster mode that runs on a worker. */

import type { Session } from '../../engine/api/session/session.ts';
import type { MessageHandlers } from '../../server/threads/message-handlers.ts';
import type { WorkerPart } from '../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import type { SlotRules } from '../migrate/key-move.ts';
import { busLog } from './bus-messages.ts';
import type { BusRequest } from './bus-requests.ts';
import { BusStatus } from './bus-status.ts';
import { clusterClient } from './cluster-client.ts';
import type { ClusterToWorker } from './cluster-messages.ts';
import { dropSlots } from './node/dropped-slots.ts';
import { SlotPlacement } from './redirects/slot-placement.ts';
import { SlotTable } from './redirects/slot-table.ts';
import type { SlotView } from './redirects/slot-view.ts';
import { runImportStep } from './slot-migration/import-work.ts';

/** The worker's cluster state, as command handlers access it through `server.features.cluster`. */
export interface ClusterContext {
  readonly view: SlotView;
  readonly status: BusStatus;
  /** Sends the request to the cluster thread, and parks the session until that thread has executed it. */
  ask(session: Session, order: BusRequest): void;
}

/**
 * Creates the worker part of cluster mode, installs the slot-based placement in the engine, and sets
 * `server.features.cluster`.
 */
export function clusterWorkerPart(worker: WorkerThread): WorkerPart {
  const { start, server, control } = worker;
  const memory = start.features.cluster!;
  const { view } = new SlotPlacement(new SlotTable(memory.table, start.shared), worker.engine);
  const status = (server.peerLinks = new BusStatus(memory.status));
  server.features.cluster = { view, status, ask: busRequestSender(worker) };
  worker.pushes.remoteLog = busLog(memory.messages);
  if (server.features.migrate !== undefined) server.features.migrate.slotRules = slotRules(view);
  const messages: MessageHandlers<ClusterToWorker> = {
    'drop-slots': ({ slots }) => dropSlots(worker, slots),
    'import-work': async ({ request, work }) =>
      control.send({ kind: 'import-worked', request, errorText: await runImportStep(worker, work) }),
  };
  return {
    messages,
    // CONFIG REWRITE must not write replicaof: a cluster node stores its master in nodes.conf.
    rewrittenSettings: { replicaof: '' },
    restoreClient(session, { cluster }) {
      if (cluster !== undefined) Object.assign(clusterClient(session), cluster);
    },
  };
}

/**
 * Returns the function that sends requests to the cluster thread. The requests of one EXEC are sent in a single
 * message, so that no packet from another node is processed between them.
 */
function busRequestSender({ control, start }: WorkerThread): ClusterContext['ask'] {
  const unsent = new Map<number, BusRequest[]>();
  return (session, order) => {
    control.awaitAnswer(session, 'cluster');
    const known = unsent.get(session.id);
    if (known !== undefined) return void known.push(order);
    const orders = [order];
    unsent.set(session.id, orders);
    queueMicrotask(() => {
      unsent.delete(session.id);
      control.send({ kind: 'cluster', orders, worker: start.worker, session: session.id });
    });
  };
}

function slotRules(view: SlotView): SlotRules {
  return {
    isMigrating: (own) => view.table.layout()?.migrating.some(([slot]) => slot === own) === true,
    mayDelete(slot) {
      view.sync();
      return view.held.get(slot) !== true && (view.isMine(slot) || view.isImporting(slot));
    },
  };
}
