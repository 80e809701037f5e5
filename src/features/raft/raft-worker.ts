/**
 * The Raft logic in a worker: decides where commands run and when their replies are sent. Worker 0 also applies the
 * committed log entries.
 */

import { underAllLatches } from '../../server/threads/all-latches.ts';
import type { MessageHandlers } from '../../server/threads/message-handlers.ts';
import type { WorkerPart } from '../../server/worker/worker-part.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { EntryQueue } from './data/entry-queue.ts';
import { QuorumWaits } from './data/quorum-waits.ts';
import { RaftPlacement } from './data/raft-placement.ts';
import { findSplitObstacle } from './data/split-obstacles.ts';
import { REGION_STEPS } from './data/worker-regions.ts';
import { CommandRelay } from './proxy/command-relay.ts';
import { raftClient } from './raft-client.ts';
import { READ_MODE, SharedRaftState } from './raft-memory.ts';
import { firstShardOf, maxRegions } from './region-layout.ts';
import type { RegionToWorker } from './region-messages.ts';
import { linesOf } from './users/user-lines.ts';

/** A shutdown waits only this long for replies that await a commit, because a majority may never respond. */
const STOP_TIMEOUT_MS = 500;

/**
 * Creates the Raft part of a worker, and installs the hooks that route its commands and delay its replies until commit.
 */
export function raftWorkerPart(worker: WorkerThread): WorkerPart {
  const { settings, control } = worker;
  const raft = new SharedRaftState(worker.start.features.raft!);
  const placement = new RaftPlacement(raft, worker.engine);
  const relay = (placement.relay = new CommandRelay(worker, placement.gate));
  const waits = (worker.outbox.commitWait = quorumWaits(worker, raft));
  waits.recover = (sink, output) => relay.recover(sink, output, waits);
  worker.server.userKeeper = {
    change(session, change, onError) {
      const { number, text } = session.user;
      control.ask(session, { kind: 'change-users', command: { change, author: { number, text } } }, onError);
    },
    recordSaved: () => control.send({ kind: 'users-saved', lines: linesOf(worker.server.users.all()) }),
  };
  settings.onChange(() => {
    placement.ledger.standardMode = READ_MODE[settings.text('raft-reads') as keyof typeof READ_MODE];
  });
  let entries: EntryQueue | null = null;
  const messages: MessageHandlers<RegionToWorker> = {
    'apply-from': ({ port }) => {
      entries = new EntryQueue(worker, port);
    },
    receipts: (report) => relay.inbox.receive(report),
    'deposal-outcome': ({ firstShard, ends }) => placement.ledger.deposals.resolve(firstShard, ends),
    'region-step': async ({ step, shards }) => {
      await REGION_STEPS[step](worker, shards);
      control.send({ kind: 'region-stepped' });
    },
  };
  const shards = raft.regionOfShard.length;
  return {
    messages,
    tasks: [{ name: 'connect subscribers to members that are back', everyMs: 250, run: () => relay.sweep() }],
    onSetting: {
      'raft-regions': () => {
        const regions = settings.number('raft-regions');
        if (regions > shards) return `there cannot be more regions than the ${shards} shards`;
        const length = Math.min(regions, maxRegions(shards));
        const firstShards = Array.from({ length }, (_, region) => firstShardOf(region, shards));
        let obstacle: string | null = null;
        underAllLatches(worker.access, () => (obstacle = findSplitObstacle(worker.access, raft, firstShards)));
        return obstacle;
      },
    },
    // CONFIG REWRITE always writes this setting: without it, a restart would use the timeout with which the group was
    // created instead of the default.
    alwaysRewritten: ['raft-election-timeout'],
    stopTimeoutMs: STOP_TIMEOUT_MS,
    onWake() {
      relay.markChanges();
      entries?.continue();
    },
    restoreClient: (session, states) => raftClient(session).restore(states.raft),
  };
}

function quorumWaits({ host, durability, executor, server }: WorkerThread, raft: SharedRaftState): QuorumWaits {
  return new QuorumWaits({
    raft,
    journals: durability.journals,
    dependencies: executor.dependencies,
    uptimeMs: host.clock.uptimeMs,
    wakeRaftThread: () => durability.control.wakeJournalThread(),
    countError: (line) => server.errorStats.count(line, 1, line.length),
  });
}
