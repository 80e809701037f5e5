/** The Raft feature: a group of nodes that commits each write on a majority. */

import { failingWith } from '../../engine/api/feature-declarations.ts';
import type { Feature } from '../../server/main/feature.ts';
import { missingPortError } from '../nodes/nodes-settings.ts';
import { waitaofOptions, waitOptions } from '../replication/wait.ts';
import { CLIENT_SUBCOMMANDS, CLIENT_SUBCOMMANDS_HELP } from './commands/client-subcommands.ts';
import { memberRole } from './commands/group-admin.ts';
import { waitingForCopies } from './commands/quorum-wait.ts';
import { SENTINEL_COMMANDS } from './commands/sentinel-commands.ts';
import type { UserLines } from './core/raft-types.ts';
import { memberReplication, RAFT_FIELDS, raftSection } from './info-raft.ts';
import { refuseMemberData } from './node/raft-directory.ts';
import { RAFT_HEALTH } from './raft-health.ts';
import type { RaftMemory, SharedRaftState } from './raft-memory.ts';
import type { RaftRequest } from './raft-requests.ts';
import { FIXED_WITH_RAFT, RAFT_SETTINGS } from './raft-settings.ts';
import type { RegionToWorker } from './region-messages.ts';
import type { UserCommand } from './users/user-changes.ts';

declare module '../../engine/stats/info-source.ts' {
  interface FeatureContext {
    raft?: SharedRaftState;
  }
}

declare module '../../engine/api/session/acceptor-requests.ts' {
  interface FeatureRequests {
    raft: { kind: 'raft'; request: RaftRequest } | { kind: 'change-users'; command: UserCommand };
  }
}

declare module '../../server/threads/thread-messages.ts' {
  interface FeatureMemory {
    raft?: RaftMemory;
  }
  interface FeatureMessagesToWorker {
    raft: RegionToWorker;
  }
  interface FeatureMessagesFromWorker {
    raft: { kind: 'region-stepped' } | { kind: 'users-saved'; lines: UserLines };
  }
}

// REPLICAOF is rejected because the master's data would reach only this member, and the next leader would not have it.
const noReplicaof = failingWith('ERR REPLICAOF not allowed in a Raft group.');

export const RAFT: Feature = {
  isOn: (settings) => settings.flag('raft'),
  settings: RAFT_SETTINGS,
  settingsTitle: 'Raft',
  fixedSettings: { names: FIXED_WITH_RAFT, reason: 'a member of a Raft group cannot change it' },
  settingsConflict: (settings) => missingPortError(settings, 'Raft'),
  commands: SENTINEL_COMMANDS,
  subcommands: { client: CLIENT_SUBCOMMANDS },
  help: { container: 'CLIENT', before: 'ONCE', lines: CLIENT_SUBCOMMANDS_HELP },
  replacedCommands: {
    wait: waitingForCopies(waitOptions),
    waitaof: waitingForCopies(waitaofOptions),
    role: memberRole,
    replicaof: noReplicaof,
    slaveof: noReplicaof,
    failover: failingWith('ERR FAILOVER not allowed in a Raft group. Use CLUSTER FAILOVER command instead.'),
  },
  info: [
    {
      name: 'raft',
      title: 'Raft',
      write: raftSection,
      descriptions: RAFT_FIELDS,
      isDefault: true,
      appliesTo: ({ features }) => features.raft !== undefined,
      after: 'health',
    },
  ],
  replacedInfo: { replication: memberReplication },
  health: RAFT_HEALTH,
  refuseOwnData: refuseMemberData,
  main: async (loaded, host) => (await import('./node/raft-main.ts')).startRaft(loaded, host),
  worker: async (worker) => (await import('./raft-worker.ts')).raftWorkerPart(worker),
};
