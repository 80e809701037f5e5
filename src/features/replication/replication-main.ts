/** Replication on the main thread: the role, full synchronizations and failovers. */

import type { Requester } from '../../engine/api/session/acceptor-requests.ts';
import type { Acceptor } from '../../server/main/acceptor.ts';
import { oneReply } from '../../server/main/acceptor-failures.ts';
import type { MainPart } from '../../server/main/feature.ts';
import { awaitedElsewhere, type MessageHandlers } from '../../server/threads/message-handlers.ts';
import type { PeriodicTask } from '../../server/threads/periodic-tasks.ts';
import { newHistoryId } from '../../storage/backlog/history-id.ts';
import { NOTIFY, PROCESS } from '../../storage/shard/shared-memory.ts';
import { switchFeed } from './feed/feed-switch.ts';
import { Failover } from './master/failover.ts';
import { FullSyncs } from './master/full-syncs.ts';
import { ReplicaWatch } from './master/replica-watch.ts';
import { ShutdownWait } from './master/shutdown-wait.ts';
import { restoreApplyError } from './replica/apply-errors.ts';
import { resumeHistory, saveHistory } from './replica/history-restart.ts';
import { ReplicaRole } from './replica/replica-role.ts';
import { SyncRun } from './replica/sync-run.ts';
import type { ReplicationRequest, SyncFromWorker } from './sync-messages.ts';

/** The replication objects on the main thread that other features may use. */
export interface ReplicationMain {
  readonly role: ReplicaRole;
  readonly replicaWatch: ReplicaWatch;
  readonly fullSyncs: FullSyncs;
  readonly failover: Failover;
}

/** Creates the part, and sets `acceptor.features.replication`. */
export function replicationMainPart(acceptor: Acceptor): MainPart {
  const { host, settings, log, access, stream, clientPause, saves, snapshots, supervisor } = acceptor;
  const replicaWatch = new ReplicaWatch(host, settings, access, stream);
  const role = new ReplicaRole(acceptor);
  const failover = new Failover({ host, settings, stream, clientPause, role, log });
  const fullSyncs = new FullSyncs({
    host,
    settings,
    log,
    files: host.files,
    access,
    saves,
    snapshots,
    stream,
    supervisor,
    counters: acceptor.counters.own(acceptor.counters.threads - 1),
    durabilityProvider: () => acceptor.durabilityProvider,
  });
  const shutdownWait = new ShutdownWait({ host, settings, log, stream, clientPause });
  const main = (acceptor.features.replication = { role, replicaWatch, fullSyncs, failover });
  return {
    messages: messageHandlers(acceptor, main),
    recoverable: { failover: oneReply },
    tasks: periodicTasks(acceptor, main),
    async beforeLoad() {
      if (acceptor.durabilityProvider !== undefined) stream.beginStandby(newHistoryId(host.random));
    },
    async afterLoad() {
      await replicaWatch.countGoodReplicas(host.clock.monotonicMs());
      restoreApplyError(host.files, settings, stream, log);
    },
    endLoading: () => resumeHistory(acceptor),
    async afterStart() {
      if (settings.text('replicaof') !== '' || stream.applyError.exists) await role.follow();
    },
    onLeadChange: (leads) => changeLead(acceptor, fullSyncs, leads),
    onSnapshotDemand: () => fullSyncs.yieldToRaftSnapshot(),
    // Keep all workers during a full sync: a worker may still be sent the descriptor of a snapshot file, which it must
    // close.
    mayEndWorkers: () => !fullSyncs.isRunning,
    // A Raft leader does not wait for its replicas: it must transfer leadership without a long pause, and they get the
    // remaining changes from the next leader.
    drain: async () => acceptor.durabilityProvider !== undefined || shutdownWait.wait(),
    interruptDrain: (how) => shutdownWait.interrupt(how),
    cancelStop: () => shutdownWait.release(),
    afterStop: () => saveHistory(acceptor),
  };
}

/**
 * Starts or ends the replication history when Raft leadership changes: only the leader has a replication stream
 * (rule "only commits leave a group"). Runs under all latches.
 */
function changeLead({ host, settings, access, stream }: Acceptor, fullSyncs: FullSyncs, leads: boolean): void {
  if (leads) {
    stream.endStandby();
    return switchFeed(settings, access, stream, host.random);
  }
  stream.beginStandby(newHistoryId(host.random));
  Atomics.and(access.process, PROCESS.notify, ~NOTIFY.stream);
  fullSyncs.recordLostLead();
}

function messageHandlers(
  acceptor: Acceptor,
  { role, replicaWatch, fullSyncs, failover }: ReplicationMain,
): MessageHandlers<SyncFromWorker | (ReplicationRequest & Requester)> {
  return {
    'full-sync': ({ replica }) => fullSyncs.add(replica),
    replicate: () => role.follow(),
    failover: async (message) => {
      await (message.order === null ? failover.abort() : failover.start(message.order));
      acceptor.answer(message, '+OK\r\n');
    },
    'handed-over': ({ errorText }) => failover.answered(errorText),
    'begin-sync': (order) => new SyncRun(acceptor, order).run(),
    'replicas-changed': () => {
      fullSyncs.tick();
      return replicaWatch.countGoodReplicas(acceptor.host.clock.monotonicMs());
    },
    'sync-loaded': awaitedElsewhere,
    'data-swapped': awaitedElsewhere,
  };
}

function periodicTasks(
  { host, settings, stream }: Acceptor,
  { fullSyncs, replicaWatch }: ReplicationMain,
): PeriodicTask[] {
  return [
    { name: 'begin full synchronizations', everyMs: 100, run: () => fullSyncs.tick() },
    { name: 'count replicas', everyMs: 1000, run: (nowMs) => host.watch(replicaWatch.tick(nowMs)) },
    {
      name: 'ping replicas',
      get everyMs() {
        return settings.number('repl-ping-replica-period') * 1000;
      },
      run: () => stream.ping(),
    },
  ];
}
