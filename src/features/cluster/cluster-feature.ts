/**
 * Defines two features: cluster mode, in which the process is a node of a Redis Cluster, and cluster-ports, in which
 * clients see each worker as a cluster node.
 */

import { debugSubcommand } from '../../commands/server/debug-commands.ts';
import { mainPort } from '../../config/listeners.ts';
import { failingWith } from '../../engine/api/feature-declarations.ts';
import type { Feature } from '../../server/main/feature.ts';
import { ROUND_MS } from '../../server/net/load-meter.ts';
import { missingPortError } from '../nodes/nodes-settings.ts';
import type { BusLogMemory } from './bus-messages.ts';
import type { BusStatusMemory } from './bus-status.ts';
import type { ClusterFromWorker, ClusterRequest, ClusterToWorker } from './cluster-messages.ts';
import { CLUSTER_PORTS_SETTINGS, CLUSTER_SETTINGS } from './cluster-settings.ts';
import type { ClusterContext } from './cluster-worker.ts';
import { debugClusterLink, debugDropPackets } from './commands/cluster-changes.ts';
import { CLUSTER_COMMANDS } from './commands/cluster-commands.ts';
import type { ClusterMember } from './node/cluster-member.ts';
import type { SlotTableMemory } from './redirects/slot-table.ts';

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    cluster?: ClusterContext;
  }
}

declare module '../../engine/api/session/acceptor-requests.ts' {
  interface FeatureRequests {
    cluster: ClusterRequest;
  }
}

declare module '../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    cluster?: { table: SlotTableMemory; status: BusStatusMemory; messages: BusLogMemory };
  }
  interface FeatureMessagesToWorker {
    cluster: ClusterToWorker;
  }
  interface FeatureMessagesFromWorker {
    cluster: ClusterFromWorker;
  }
}

declare module '../../server/main/feature.ts' {
  interface MainFeatures {
    /** Set before the data is loaded (`beforeLoad` in node/cluster-main.ts). */
    cluster?: ClusterMember;
  }
}

const noReplicaof = failingWith('ERR REPLICAOF not allowed in cluster mode.');

export const CLUSTER: Feature = {
  isOn: (settings) => settings.flag('cluster-enabled'),
  settings: CLUSTER_SETTINGS,
  settingsTitle: 'Cluster',
  settingsConflict: (settings) => missingPortError(settings, 'Cluster mode'),
  commands: CLUSTER_COMMANDS,
  subcommands: {
    debug: [
      debugSubcommand('clusterlink', debugClusterLink),
      debugSubcommand('drop-cluster-packet-filter', debugDropPackets),
    ],
  },
  help: {
    container: 'DEBUG',
    before: 'DIGEST',
    lines: [
      'CLUSTERLINK KILL <to|from|all> <node-id>',
      '    Close links of the cluster bus.',
      'DROP-CLUSTER-PACKET-FILTER <type>',
      '    Ignore packets of this type on the cluster bus. -1: none, -2: all.',
    ],
  },
  replacedCommands: {
    replicaof: noReplicaof,
    slaveof: noReplicaof,
    failover: failingWith('ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.'),
  },
  info: [
    {
      name: 'cluster',
      title: 'Cluster',
      write: ({ settings, placement }, fields) =>
        fields.add('cluster_enabled', +(settings.flag('cluster-ports') || placement?.sendsRedirects === true)),
      isDefault: true,
      after: 'health',
    },
  ],
  health: [
    {
      reason: 'cluster-down',
      text: 'The cluster is down: a slot has no working master, or this node cannot reach a majority of the masters.',
      holds: ({ features }) => features.cluster?.view.table.layout()?.isUp !== true,
    },
  ],
  main: async () => (await import('./node/cluster-main.ts')).CLUSTER_START,
  worker: async (worker) => (await import('./cluster-worker.ts')).clusterWorkerPart(worker),
};

export const CLUSTER_PORTS: Feature = {
  isOn: (settings) => settings.flag('cluster-ports'),
  settings: CLUSTER_PORTS_SETTINGS,
  settingsTitle: 'Cluster',
  settingsConflict: (settings) =>
    mainPort(settings) === 0 ? 'The setting cluster-ports needs port or tls-port' : null,
  main: async () => ({ createPart: (await import('./cluster-ports.ts')).clusterPortsPart }),
  worker: async ({ clients, start }) => ({
    tasks: [
      {
        name: 'give the connections of a node to its worker',
        everyMs: ROUND_MS,
        run: () => clients.moveToNodes(start.worker),
      },
    ],
  }),
};
