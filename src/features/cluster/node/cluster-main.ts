/** The part of cluster mode that runs on the main thread. */

import type { Requester } from '../../../engine/api/session/acceptor-requests.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { oneReply } from '../../../server/main/acceptor-failures.ts';
import type { MainPart, MainStart } from '../../../server/main/feature.ts';
import { WATCH_EVERY_MS } from '../../../server/persistence/directory-watch.ts';
import { awaitedElsewhere, type MessageHandlers } from '../../../server/threads/message-handlers.ts';
import { createBusLog } from '../bus-messages.ts';
import { createBusStatus } from '../bus-status.ts';
import type { ClusterFromWorker, ClusterRequest } from '../cluster-messages.ts';
import { createSlotTable } from '../redirects/slot-table.ts';
import { ClusterMember } from './cluster-member.ts';
import { clusterShutdownHooks } from './cluster-shutdown.ts';

export const CLUSTER_START: MainStart = {
  dataMode: { splitsBySlot: true },
  createMemory: () => ({ cluster: { table: createSlotTable(), status: createBusStatus(), messages: createBusLog() } }),
  createPart: clusterMainPart,
};

function clusterMainPart(acceptor: Acceptor): MainPart {
  const member = (): ClusterMember => acceptor.features.cluster!;
  const messages: MessageHandlers<ClusterFromWorker | (ClusterRequest & Requester)> = {
    cluster: async (message) => {
      for (const reply of await member().answer(message.orders)) acceptor.answer(message, reply);
    },
    'slot-migration': async (message) => acceptor.answer(message, await member().migrations.answer(message.request)),
    'import-worked': awaitedElsewhere,
    'slots-dropped': awaitedElsewhere,
  };
  return {
    ...clusterShutdownHooks(acceptor),
    messages,
    recoverable: { cluster: ({ orders }) => orders.length, 'slot-migration': oneReply },
    tasks: [
      { name: 'beat for the cluster thread', everyMs: 100, run: () => member().beat() },
      {
        name: 'notice that the lock of nodes.conf was removed',
        everyMs: WATCH_EVERY_MS,
        run: () => member().keepClaim(),
      },
    ],
    beforeLoad: () => (acceptor.features.cluster = new ClusterMember(acceptor)).open(),
    beforeAccept: () => member().start(),
    afterListen: () => member().followSettings(),
  };
}
