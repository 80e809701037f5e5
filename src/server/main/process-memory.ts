/** Creates all memory that the threads of the process share. */

import { Counters } from '../../../native-free-shm/sync/counters.ts';
import type { SettingsMemory, SettingsStore } from '../../config/settings-store.ts';
import { createAclLog } from '../../engine/acl/acl-log.ts';
import { createUsers } from '../../engine/acl/users.ts';
import { createPubsubMemory } from '../../engine/pubsub/pubsub-memory.ts';
import { createScriptStore } from '../../engine/scripting/script-store.ts';
import { createClientRecords } from '../../engine/stats/client-records.ts';
import { COMMAND_CAPACITY, createCommandStats } from '../../engine/stats/command-stats.ts';
import { createErrorStats } from '../../engine/stats/error-stats.ts';
import { createHotKeys } from '../../engine/stats/hot-keys-memory.ts';
import { createLatencyEvents } from '../../engine/stats/latency-events.ts';
import { createLatencyHistograms } from '../../engine/stats/latency-histograms.ts';
import { createSaveState } from '../../engine/stats/save-state.ts';
import { COUNTER_NAMES } from '../../engine/stats/server-counters.ts';
import { createServerSamples } from '../../engine/stats/server-samples.ts';
import { createShardLoads } from '../../engine/stats/shard-loads.ts';
import { createSlotLoads } from '../../engine/stats/slot-loads.ts';
import { createSlowLog } from '../../engine/stats/slow-log.ts';
import type { Host } from '../../env/host.ts';
import { newHistoryId } from '../../storage/backlog/history-id.ts';
import { createReplicationMemory } from '../../storage/backlog/replication-memory.ts';
import type { Sharding } from '../../storage/files/data-set.ts';
import { createJournalMemory } from '../../storage/journal/journal-memory.ts';
import { SLOTS } from '../../storage/keyspace/slot.ts';
import { poolCapacity } from '../../storage/shard/pool-capacity.ts';
import { createSharedMemory } from '../../storage/shard/shared-memory.ts';
import { createTopologyMemory } from '../../storage/shard/topology.ts';
import { TlsStore } from '../net/tls/tls-store.ts';
import type { DataMode } from '../persistence/data-directory.ts';
import { clientCapacity } from '../threads/open-files.ts';
import type { ThreadStart } from '../threads/thread-messages.ts';
import { maxWorkers } from '../threads/worker-count.ts';
import type { MainStart } from './feature.ts';

/** More parallel syncs do not make a disk faster. */
const MAX_SYNC_LANES = 3;

/** The shared memory that is passed to every worker. */
export type ProcessMemory = Omit<
  ThreadStart,
  'thread' | 'worker' | 'threads' | 'staticReader' | 'usesUring' | 'movesConnections' | 'identity' | 'rings'
>;

/**
 * Allocates the shared memory. Runs once, before the other threads start. Per-worker memory is sized for the maximum
 * number of workers that the settings allow; `firstWorkers` is the number initially in service.
 */
export function createProcessMemory(
  { machine, random }: Pick<Host, 'machine' | 'random'>,
  settings: SettingsStore,
  settingsMemory: SettingsMemory,
  firstWorkers: number,
  { shards, isStriped = false, hasDurabilityProvider = false, splitsBySlot = false }: Sharding & DataMode,
  startedMs: number,
  starts: readonly MainStart[],
): ProcessMemory {
  const workers = maxWorkers(settings.number('max-workers'), settings.number('workers'), machine.cores);
  const capacity = poolCapacity(machine.addressLimits(), shards);
  const databases = settings.number('databases');
  const given = starts.find((start) => start.hashKey !== undefined)?.hashKey;
  const hashKey = given ?? [random.uint32() | 0, random.uint32() | 0];
  const shared = createSharedMemory({
    shards,
    workers: firstWorkers,
    maxWorkers: workers,
    databases,
    // Reserve a second set of databases, hidden from clients, into which a replica loads its master's snapshot.
    rootCount: 2 * databases,
    ...capacity,
    hashKey,
    hasSlotIndex: splitsBySlot,
    isStriped,
  });
  const pools = shared.shards.map(({ arena }) => arena.pool);
  return {
    shared,
    settings: settingsMemory,
    journal: createJournalMemory(shards, {
      pools,
      lanes: Math.min(shards - 1, MAX_SYNC_LANES),
      isStriped,
      hasDurabilityProvider,
    }),
    // Reserve enough client records for any value that CONFIG SET maxclients can accept, except under a low `ulimit
    // -v`.
    clients: createClientRecords(workers, clientCapacity(machine)),
    counters: Counters.createMemory(COUNTER_NAMES, workers + 1),
    commandStats: createCommandStats(COMMAND_CAPACITY, workers),
    errorStats: createErrorStats(workers),
    samples: createServerSamples(),
    latencyHistograms: createLatencyHistograms(COMMAND_CAPACITY, workers),
    latencyEvents: createLatencyEvents(),
    slowLog: createSlowLog(),
    aclLog: createAclLog(),
    shardLoads: createShardLoads(shards, workers),
    slotLoads: createSlotLoads(SLOTS),
    users: createUsers(),
    largeRequests: createSlowLog(),
    largeReplies: createSlowLog(),
    hotKeys: createHotKeys(workers),
    pubsub: createPubsubMemory(workers, shards),
    scripts: createScriptStore(),
    tls: TlsStore.create(),
    topology: createTopologyMemory(splitsBySlot),
    features: Object.assign({}, ...starts.map((start) => start.createMemory?.(shared))),
    saves: createSaveState(startedMs),
    replication: createReplicationMemory(workers, newHistoryId(random), capacity.arenaBytes / 4, pools[0]),
  };
}
