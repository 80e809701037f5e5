/**
 * Replication on a worker: the feeds of the replicas connected to it, its change feed readers, its part in applying
 * the master's stream, and, on worker 0, the link to the master.
 */

import { tryAllocate } from '../../../native-free-shm/available-memory.ts';
import { NO_SESSION } from '../../engine/api/session/acceptor-requests.ts';
import { hasNoDirectory } from '../../server/persistence/data-directory.ts';
import { shardsOf } from '../../server/persistence/loading/load-shares.ts';
import type { LoadJob } from '../../server/persistence/loading/worker-replay.ts';
import { underAllLatches } from '../../server/threads/all-latches.ts';
import type { MessageHandlers } from '../../server/threads/message-handlers.ts';
import type { WorkerPart } from '../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { FeedReaders } from './feed/feed-readers.ts';
import { switchFeed } from './feed/feed-switch.ts';
import { missingReplicas } from './master/good-replicas.ts';
import { ReplicaFeeds } from './master/replica-feeds.ts';
import { applyDialectSetting } from './master/stream-dialect.ts';
import { ChunkQueue } from './replica/chunk-queue.ts';
import { swapData } from './replica/data-swap.ts';
import { MasterLink } from './replica/master-link.ts';
import { ParallelApply } from './replica/parallel-apply.ts';
import { switchRole } from './replica/role-switch.ts';
import { syncLoadSteps } from './replica/sync-load.ts';
import type { SyncLoadRequest, SyncToWorker } from './sync-messages.ts';

/** Creates the part, and sets `server.features.replication`. */
export function replicationWorkerPart(worker: WorkerThread): WorkerPart {
  const { host, start, executor, limits, settings, control, durability, counters } = worker;
  const feeds = new ReplicaFeeds({
    host,
    files: host.files,
    log: worker.replication,
    worker: start.worker,
    access: worker.access,
    limits,
    container: worker.server.samples.container,
    settings,
    control,
    durability,
    ctx: executor.ctx,
    counters,
  });
  const readers = new FeedReaders(worker.blocked, executor.dependencies, start.worker);
  const chunks = new ChunkQueue(start.features.replication!, executor.latching.spinLimits);
  let applier: ParallelApply | undefined;
  const parallel = (): ParallelApply => (applier ??= new ParallelApply(worker, chunks));
  const masterLink = start.worker === 0 ? new MasterLink(worker, parallel) : null;
  worker.server.features.replication = { feeds, readers };
  settings.onChange(() => copySettings(worker));
  return {
    messages: messageHandlers(worker, feeds, masterLink),
    onSetting: settingEffects(worker),
    tasks: [
      { name: 'tell readers of the change feed that it has ended', everyMs: 1000, run: () => readers.continue() },
      { name: 'disconnect replicas that are too slow', everyMs: 1000, run: (nowMs) => feeds.sweep(nowMs) },
      { name: 'retry commands of the master that wait', everyMs: 100, run: () => masterLink?.continue() },
      { name: 'acknowledge to the master, notice its silence', everyMs: 1000, run: () => masterLink?.sweep() },
    ],
    onWake() {
      if (chunks.hasChunks && tryAllocate(parallel)) parallel().work();
      feeds.continue();
      masterLink?.continue();
      readers.continue();
    },
    onKill: () => masterLink?.closeIfKilled(),
  };
}

/** Caches settings in the fields that the core reads on its hot paths. */
function copySettings({ settings, replication: stream, evictor }: WorkerThread): void {
  stream.backlogBytes = settings.number('repl-backlog-size');
  stream.lagLimitBytes = settings.number('repl-lag-limit');
  evictor.evictsOnReplica = !settings.flag('replica-ignore-maxmemory');
}

function messageHandlers(
  worker: WorkerThread,
  feeds: ReplicaFeeds,
  masterLink: MasterLink | null,
): MessageHandlers<SyncToWorker> {
  return {
    follow: ({ hasNewMaster }) => {
      if (hasNewMaster) {
        worker.blocked.endWrites();
        worker.server.features.migrate?.recordNewMaster();
      }
      masterLink?.follow();
    },
    'load-sync': (request) => worker.loader.begin(loadSnapshot(worker, request)),
    'swap-data': (swap) => swapData(worker, swap),
    'sync-ended': ({ failure }) => masterLink!.syncEnded(failure),
    'sync-step': ({ client, step }) => feeds.takeStep(client, step),
  };
}

/** Loads the worker's share of the shards from the snapshot of the master. */
function* loadSnapshot({ access, loader, settings }: WorkerThread, request: SyncLoadRequest): LoadJob {
  const reader = request.share.part;
  const wakeWorker = (worker: number): void => access.wakeWorker(worker);
  const parts = loader.rdbParts(shardsOf(request.share), 0, access.headers[reader]);
  const hasDirectory = !hasNoDirectory(settings);
  const outcome = yield* syncLoadSteps(request.source, { ...parts, ...request, reader, hasDirectory, wakeWorker });
  yield* loader.waitForDelay();
  return { kind: 'sync-loaded', outcome };
}

function settingEffects({
  host,
  start,
  settings,
  access,
  control,
  replication: stream,
}: WorkerThread): WorkerPart['onSetting'] {
  const checkReplicas = (): null => {
    const areFew = missingReplicas(settings, stream.replicas, host.clock.monotonicMs()) > 0;
    underAllLatches(access, () => access.setState(STATE.fewReplicas, areFew));
    return null;
  };
  const replicate = (): null => {
    underAllLatches(access, () => switchRole(settings, access, stream, host.random));
    checkReplicas();
    control.send({ kind: 'replicate', worker: start.worker, session: NO_SESSION });
    return null;
  };
  return {
    'min-replicas-to-write': checkReplicas,
    'min-replicas-max-lag': checkReplicas,
    replicaof: () => {
      stream.link.reset();
      return replicate();
    },
    'replica-read-only': replicate,
    'replica-serve-stale-data': replicate,
    'replica-ignore-apply-errors': replicate,
    'repl-dialect': () => {
      underAllLatches(access, () => applyDialectSetting(settings, stream, host.random));
      return null;
    },
    'feed-backlog-size': () => {
      if ((access.stateBits() & STATE.loading) !== 0) return 'the data set is being loaded';
      underAllLatches(access, () => switchFeed(settings, access, stream, host.random));
      return null;
    },
  };
}
