/** The messages between the acceptor and the Raft thread. */
import type { LogLevel } from '../../../engine/stats/log.ts';
import type { ProcessMemory } from '../../../server/main/process-memory.ts';
import type { GroupUsers, Members, UserLines } from '../core/raft-types.ts';
import type { RegionTasks } from '../data/region-tasks.ts';
import type { RaftRequest } from '../raft-requests.ts';
import type { NodeIdentity } from '../store/node-identity.ts';

export interface RaftThreadData {
  readonly memory: ProcessMemory;
  readonly ports: RegionTasks['ports'];
  readonly directory: string;
  readonly identity: NodeIdentity;
  /**
   * If it is not null, the thread creates a new group with the keys of the RDB file `data`, and then stores the
   * identity.
   */
  readonly founding: { readonly members: Members; readonly data: string | null } | null;
  /** The committed users that this node has stored. */
  readonly users: GroupUsers | undefined;
  /** The users of its configuration, with which a group begins. */
  readonly configuredUsers: UserLines;
}

/** The reply to `set-users` if nothing was written, and a new list should be made from the newest users. */
export const AGAIN = '-AGAIN\r\n';

export type ThreadRequest =
  | RaftRequest
  /** The answer comes when the group has users. */
  | { kind: 'await-users' }
  /** The answer comes when these users are committed, or is AGAIN. */
  | { kind: 'set-users'; users: GroupUsers }
  /** This revision of the users is in force. */
  | { kind: 'users-applied'; revision: number }
  /** The answer comes when the reserve of the disk has given up this many bytes, or cannot. */
  | { kind: 'make-room'; bytes: number }
  /** The directory was removed or replaced: count the disk as failed, and write nothing more there. */
  | { kind: 'lose-directory'; reason: string }
  /** The answer comes when the regions are open. */
  | { kind: 'start' }
  /** A shutdown begins: hand over, and do not lead again. */
  | { kind: 'retire' }
  /** The shutdown has failed. */
  | { kind: 'resume' }
  /** No command changes data any more: finish the last log entries, and store no more. */
  | { kind: 'stop' };

export interface ToRaftThread {
  readonly id: number;
  readonly request: ThreadRequest;
}

export type FromRaftThread =
  /** `reply` is RESP in latin1. */
  | { kind: 'reply'; id: number; reply: string }
  /** These users are committed. With `isLate` the node was behind, and they may have been so for long. */
  | { kind: 'users'; users: GroupUsers; isLate: boolean }
  | { kind: 'log'; level: LogLevel; text: string }
  /** The node cannot go on, and it is no bug. */
  | { kind: 'fatal'; text: string };
