/** Creates all memory that the threads of the process share. */

import { totalmem } from 'node:os';
import { Counters } from '../../native-free-shm/counters.ts';
import { createAclLog } from '../acl/acl-log.ts';
import { createUsers } from '../acl/users.ts';
import { createClientRecords } from '../admin/client-records.ts';
import { COMMAND_ROOM, createCommandStats } from '../admin/command-stats.ts';
import { createErrorStats } from '../admin/error-stats.ts';
import { createHotKeys } from '../admin/hot-keys-memory.ts';
import { createLatencyEvents } from '../admin/latency-events.ts';
import { createLatencyHistograms } from '../admin/latency-histograms.ts';
import { createSaveState } from '../admin/save-state.ts';
import { COUNTER_NAMES } from '../admin/server-counters.ts';
import { createServerSamples } from '../admin/server-samples.ts';
import type { SettingsMemory, SettingsStore } from '../admin/settings-store.ts';
import { createShardLoads } from '../admin/shard-loads.ts';
import { createSlotLoads } from '../admin/slot-loads.ts';
import { createSlowLog } from '../admin/slow-log.ts';
import { createBusStatus } from '../cluster/bus-status.ts';
import { createTopologyMemory } from '../cluster/topology.ts';
import { random32 } from '../env/random.ts';
import { createJournalMemory } from '../journal/journal-memory.ts';
import { SLOTS } from '../keyspace/slot.ts';
import type { ThreadStart } from '../messages/thread-messages.ts';
import type { Sharding } from '../persistence/data-set.ts';
import { createBusLog, createPubsubMemory } from '../pubsub/pubsub-memory.ts';
import { newHistoryId } from '../replication/history-id.ts';
import { createReplicationMemory } from '../replication/replication-memory.ts';
import { createScriptStore } from '../scripting/script-store.ts';
import { arenaRoom, createSharedMemory } from '../shard/shared-memory.ts';
import { clientCapacity } from '../threads/open-files.ts';
import { mostWorkers } from '../threads/worker-count.ts';
import { TlsStore } from './tls-store.ts';

/** More parallel syncs do not make a disk faster. */
const MAX_SYNC_LANES = 3;

/** What every worker gets. */
export type ProcessMemory = Omit<
  ThreadStart,
  'thread' | 'worker' | 'threads' | 'staticReader' | 'movesConnections' | 'sockets' | 'identity' | 'rings'
>;

export function createProcessMemory(
  settings: SettingsStore,
  settingsMemory: SettingsMemory,
  firstWorkers: number,
  { shards, isStriped = false }: Sharding,
  startedMs: number,
  mostShardBytes: number,
  hashKey: [number, number] = [random32() | 0, random32() | 0],
): ProcessMemory {
  const workers = mostWorkers(settings.number('max-workers'), firstWorkers);
  const arenaBytes = Math.min(arenaRoom(totalmem()), mostShardBytes);
  const isCluster = settings.flag('cluster-enabled');
  const databases = settings.number('databases');
  return {
    // a replica loads the snapshot of its master into hidden databases
    shared: createSharedMemory({
      ...{ shards, workers: firstWorkers, mostWorkers: workers, hasRaft: settings.flag('raft') },
      ...{ databases, rootCount: 2 * databases, arenaBytes, hashKey },
      ...{ isCluster, isStriped },
    }),
    settings: settingsMemory,
    journal: createJournalMemory(shards, {
      lanes: Math.min(shards - 1, MAX_SYNC_LANES),
      isStriped,
      feedsRounds: settings.flag('raft'),
    }),
    // There is a record for every value that CONFIG SET maxclients can accept.
    clients: createClientRecords(workers, clientCapacity()),
    counters: new SharedArrayBuffer(Counters.bytes(COUNTER_NAMES, workers + 1)),
    commandStats: createCommandStats(COMMAND_ROOM, workers),
    errorStats: createErrorStats(workers),
    samples: createServerSamples(),
    latencyHistograms: createLatencyHistograms(COMMAND_ROOM, workers),
    latencyEvents: createLatencyEvents(),
    slowLog: createSlowLog(),
    aclLog: createAclLog(),
    shardLoads: createShardLoads(shards, workers),
    slotLoads: createSlotLoads(SLOTS),
    users: createUsers(),
    largeRequests: createSlowLog(),
    largeReplies: createSlowLog(),
    hotKeys: createHotKeys(workers),
    pubsub: { ...createPubsubMemory(workers, shards), ...(isCluster && { bus: createBusLog() }) },
    scripts: createScriptStore(),
    tls: TlsStore.create(),
    topology: createTopologyMemory(settings.flag('cluster-enabled')),
    bus: settings.flag('cluster-enabled') ? createBusStatus() : null,
    saves: createSaveState(startedMs),
    replication: createReplicationMemory(workers, newHistoryId(), mostShardBytes),
  };
}
