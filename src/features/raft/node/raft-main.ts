/** Raft on the main thread. */

import type { LoadedSettings } from '../../../config/settings-parser.ts';
import type { Host } from '../../../env/host.ts';
import type { Acceptor } from '../../../server/main/acceptor.ts';
import { oneReply } from '../../../server/main/acceptor-failures.ts';
import type { MainPart, MainStart } from '../../../server/main/feature.ts';
import { claimsOf } from '../../../server/persistence/directory-claim.ts';
import { WATCH_EVERY_MS } from '../../../server/persistence/directory-watch.ts';
import { awaitedElsewhere } from '../../../server/threads/message-handlers.ts';
import { refuseStripedData } from '../../nodes/striped-data.ts';
import { beginProof } from '../data/data-proof.ts';
import { createGatedRaftMemory, MODE, SharedRaftState, STATUS } from '../raft-memory.ts';
import { UserChanges } from '../users/user-changes.ts';
import type { RaftNode } from './raft-node.ts';
import { prepareRaft } from './raft-start.ts';

/** SHUTDOWN SAVE waits at most this long for the data of a member to be complete. */
const CATCH_UP_MS = 10_000;
const POLL_MS = 2;

/**
 * Determines this member's identity and group, on which the layout of the shared memory depends. Terminates the server
 * if it cannot be a member.
 */
export async function startRaft(given: LoadedSettings, host: Host): Promise<MainStart> {
  const { loaded, raft } = await prepareRaft(given, host);
  return {
    settings: loaded,
    hashKey: raft.identity.group.hashKey,
    dataMode: { hasDurabilityProvider: true, skipsFiles: !raft.founds },
    createMemory: (shared) => ({ raft: createGatedRaftMemory(shared) }),
    createPart: (acceptor) => raftMainPart(acceptor, raft),
  };
}

function raftMainPart(acceptor: Acceptor, node: RaftNode): MainPart {
  refuseStripedData(acceptor);
  const words = new SharedRaftState(acceptor.memory.features.raft!);
  const users = acceptor.startup.step(
    'The users of the group cannot be loaded',
    () => new UserChanges(acceptor, node, (request) => node.ask(request)),
  );
  return {
    messages: {
      raft: async (message) => acceptor.answer(message, await node.ask(message.request)),
      'change-users': (message) => users.answer(message, message.command),
      'users-saved': ({ lines }) => users.member.recordConfigured(lines),
      'region-stepped': awaitedElsewhere,
    },
    recoverable: { raft: oneReply, 'change-users': oneReply },
    tasks: [
      {
        name: 'notice that the Raft directory was removed',
        everyMs: WATCH_EVERY_MS,
        run: () => node.checkDirectory(claimsOf(acceptor.host)),
      },
    ],
    durabilityProvider: {
      durability: 'Raft: a reply waits until a majority has synced its write, unless a durability-rule says otherwise',
      reloadError: 'ERR A member of a Raft group loads its data only at the start',
      isBehind: () => words.isBehind,
      isDiskFull: () => words.isDiskFull,
      beginProof: () => beginProof(acceptor.memory.journal, words.regions[0]),
      compact: () => node.compactLogs(),
    },
    afterLoad: async () => {
      await node.start(acceptor, users);
      // A member always owns its process, and its other threads keep running during this event.
      // The exit code is ignored, because a shutdown during a busy script exits with 0.
      acceptor.host.onProcessExit(() => {
        if (words.leadsAny && words.runningThreads().length > 0) node.reportFailure();
      });
      acceptor.host.watch(users.runMaintenance());
    },
    // Do not stop workers while a region is incomplete, because a worker may be loading its shards.
    mayEndWorkers: () => !words.isIncomplete,
    async handOver({ save }) {
      const led = words.regions.filter(({ mode }) => mode >= MODE.paused);
      await node.shutdownStep('retire');
      if (save === true) await untilComplete(words, led, acceptor.host);
    },
    cancelStop: () => void node.shutdownStep('resume'),
    beforeStop: () => node.shutdownStep('stop'),
  };
}

/**
 * Waits until a snapshot can be saved, or for CATCH_UP_MS. After a transfer of leadership the data is incomplete for a
 * moment, or is loaded again, so a save would fail. The regions that this member has `led` must also hear from their
 * new leaders, because until then a compaction of their logs makes them count as behind again.
 */
export async function untilComplete(
  words: SharedRaftState,
  led: SharedRaftState['regions'],
  host: Host,
): Promise<void> {
  const isSteppingDown = (): boolean =>
    words.regions.some(({ mode, description }) => mode >= MODE.paused && description.read()?.role !== 'leader');
  const awaitsSuccessor = (): boolean =>
    led.some(({ mode, status }) => mode === MODE.following && status[STATUS.freshAtMs] === Number.NEGATIVE_INFINITY);
  const endMs = host.clock.uptimeMs() + CATCH_UP_MS;
  while ((isSteppingDown() || awaitsSuccessor() || words.isBehind) && host.clock.uptimeMs() < endMs)
    await host.pause(POLL_MS);
}
