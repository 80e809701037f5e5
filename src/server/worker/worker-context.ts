/** Builds the ServerContext, through which commands access the state of their worker and of the process. */

import { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { servesTls } from '../../config/listeners.ts';
import { AclLog } from '../../engine/acl/acl-log.ts';
import { healthChecks, infoSections } from '../../engine/api/feature-declarations.ts';
import { HotKeys } from '../../engine/api/session/hot-keys.ts';
import type { ServerContext } from '../../engine/api/session/session.ts';
import { SizeLogs } from '../../engine/api/session/size-logs.ts';
import { CommandStats } from '../../engine/stats/command-stats.ts';
import { ErrorStats } from '../../engine/stats/error-stats.ts';
import type { HealthSource } from '../../engine/stats/health.ts';
import { LatencyEvents } from '../../engine/stats/latency-events.ts';
import { LatencyHistograms } from '../../engine/stats/latency-histograms.ts';
import { ServerSamples } from '../../engine/stats/server-samples.ts';
import { ShardLoads } from '../../engine/stats/shard-loads.ts';
import { SlotLoads } from '../../engine/stats/slot-loads.ts';
import { SlowLog } from '../../engine/stats/slow-log.ts';
import { lifetimeOf } from '../../storage/shard/lifetimes.ts';
import { loadProgress } from '../../storage/shard/load-progress.ts';
import { DURABILITY_RULES, unlatchedRulesText } from '../../storage/shard/rules-text.ts';
import { PROCESS, STATE } from '../../storage/shard/shared-memory.ts';
import { openTopology } from '../../storage/shard/topology.ts';
import { fallbacksInUse } from '../net/node-internals/fallbacks.ts';
import type { WorkerThread } from './worker-thread.ts';

function healthSource({ features, settings, deps, access, durability, control }: WorkerThread): HealthSource {
  return {
    checks: healthChecks(features, settings),
    stateBits: () => deps.facts.stateBits(),
    isStopping: () => Atomics.load(access.process, PROCESS.stopping) !== 0,
    isDiskFull: () => durability.control.isDiskFull(),
    isStuck: () => control.isStuck(),
    stopsWritesAfterFailedSave: () => deps.facts.stopsWritesAfterFailedSave(),
  };
}

/**
 * Creates the worker's ServerContext, initially without placement and features. `waiting` contains the members that the
 * caller has created.
 */
export function workerContext(
  worker: WorkerThread,
  waiting: Pick<ServerContext, 'watches' | 'readViews' | 'blocked' | 'users' | 'propagator' | 'usedBytes'>,
): ServerContext {
  const { start, access, durability } = worker;
  const { wallMs, uptimeMs, monotonicMs } = worker.host.clock;
  const { identity, shared } = start;
  return {
    placement: null,
    features: {},
    infoSections: infoSections(worker.features, worker.settings),
    health: healthSource(worker),
    ...waiting,
    ...identity,
    machine: worker.host.machine,
    random: worker.host.random,
    ioBackend: worker.transport.name,
    tlsBackend: () => tlsBackend(worker),
    certificateSeconds: () => (servesTls(worker.settings) ? worker.tls.secondsToExpiry() : null),
    nodeFallbacks: fallbacksInUse,
    settings: worker.settings,
    commands: worker.commands,
    clients: worker.clientRecords,
    commandStats: new CommandStats(start.commandStats, start.worker),
    errorStats: new ErrorStats(start.errorStats, start.worker),
    counters: worker.allCounters,
    samples: new ServerSamples(start.samples),
    latencyHistograms: new LatencyHistograms(start.latencyHistograms, start.worker),
    latencyEvents: new LatencyEvents(start.latencyEvents),
    shardLoads: new ShardLoads(start.shardLoads, start.worker),
    slotLoads: new SlotLoads(start.slotLoads),
    latches: access.latches,
    slowLog: new SlowLog(start.slowLog),
    aclLog: new AclLog(start.aclLog),
    ownCounters: worker.counters,
    sizeLogs: new SizeLogs(new SlowLog(start.largeRequests), new SlowLog(start.largeReplies), worker.settings, wallMs),
    hotKeys: new HotKeys(
      start.hotKeys,
      start.worker,
      worker.settings,
      new HalfSipHash(shared.hashKey[0], shared.hashKey[1]),
      monotonicMs,
      worker.host,
    ),
    spaces: access.spaces,
    shardOfSlot: access.shardOfSlot,
    journals: durability.journals,
    replication: worker.replication,
    topology: openTopology(start.topology),
    saves: new Float64Array(start.saves),
    scripting: worker.scripting,
    uptimeMs,
    snapshotMemory: access.snapshotMemory,
    shards: shared.shards.length,
    owners: access.owners,
    databases: shared.databases,
    thread: start.thread,
    control: worker.control,
    pushes: worker.pushes,
    cleanup: worker.cleanup,
    get loading() {
      return (access.stateBits() & STATE.loading) !== 0;
    },
    get asyncLoading() {
      return (access.stateBits() & STATE.asyncLoading) !== 0;
    },
    loadProgress: () => loadProgress(access.headers),
    averageTtl: (db) => lifetimeOf(db, access.spaces, access.headers),
    latchWaits: (shard) => access.latches[shard].waits(),
    syncStatistic: (name) => durability.control.statistic(name),
    diskWaits: durability.waits,
    diskBroken: () => durability.diskBroken(),
    pauseState: () => access.pauseState(),
    clockMicros: worker.host.nowMicros,
    nowMs: wallMs,
    monotonicMs,
    durabilityRules: () => unlatchedRulesText(access.process, DURABILITY_RULES),
    wakeWorker: (other) => access.wakeWorker(other),
    renewGeneration: () => access.renewGeneration(),
  };
}

function tlsBackend({ settings, sslServer }: WorkerThread): string {
  if (settings.number('tls-port') === 0) return 'none';
  return sslServer.serves(settings.text('tls-auth-clients')) ? 'openssl' : 'node';
}
