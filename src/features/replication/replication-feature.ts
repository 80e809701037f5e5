/**
 * The replication feature: masters, replicas and the change feed. It is always enabled, because REPLICAOF can be sent
 * at any time.
 */

import type { Feature } from '../../server/main/feature.ts';
import { FEED_COMMANDS } from './feed/feed-commands.ts';
import type { FeedReaders } from './feed/feed-readers.ts';
import { REPLICATION_FIELDS, replication } from './info-replication.ts';
import type { ReplicaFeeds } from './master/replica-feeds.ts';
import { createChunkMemory } from './replica/chunk-queue.ts';
import { REPLICA_HEALTH } from './replica-health.ts';
import { REPLICATION_COMMANDS } from './replication-commands.ts';
import type { ReplicationMain } from './replication-main.ts';
import { REPLICATION_SETTINGS } from './replication-settings.ts';
import type { ReplicationRequest, SyncFromWorker, SyncToWorker } from './sync-messages.ts';

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    replication?: { readonly feeds: ReplicaFeeds; readonly readers: FeedReaders };
  }
}

declare module '../../engine/api/session/acceptor-requests.ts' {
  interface FeatureRequests {
    replication: ReplicationRequest;
  }
}

declare module '../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    replication?: SharedArrayBuffer;
  }
  interface FeatureMessagesToWorker {
    replication: SyncToWorker;
  }
  interface FeatureMessagesFromWorker {
    replication: SyncFromWorker;
  }
}

declare module '../../server/main/feature.ts' {
  interface MainFeatures {
    replication?: ReplicationMain;
  }
}

export const REPLICATION: Feature = {
  isOn: () => true,
  settings: REPLICATION_SETTINGS,
  settingsTitle: 'Replication',
  masterAddress: (settings) => settings.text('replicaof').replace(' ', ':') || null,
  commands: [...REPLICATION_COMMANDS, ...FEED_COMMANDS],
  info: [
    {
      name: 'replication',
      title: 'Replication',
      write: replication,
      descriptions: REPLICATION_FIELDS,
      isDefault: true,
      after: 'stats',
    },
  ],
  health: REPLICA_HEALTH,
  main: async () => ({
    createMemory: () => ({ replication: createChunkMemory() }),
    createPart: (await import('./replication-main.ts')).replicationMainPart,
  }),
  worker: async (worker) => (await import('./replication-worker.ts')).replicationWorkerPart(worker),
};
