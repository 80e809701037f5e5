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
  /** The committed ACL users that this node has persisted. */
  readonly users: GroupUsers | undefined;
  /** The ACL users from this node's configuration, which become the initial users of a group that has none. */
  readonly configuredUsers: UserLines;
}

/**
 * The reply to `set-users` if nothing was written. The caller should rebuild the list from the newest users and retry.
 */
export const AGAIN = '-AGAIN\r\n';

export type ThreadRequest =
  | RaftRequest
  /** Replies once the group has committed users. */
  | { kind: 'await-users' }
  /** Replies once these users are committed, or with AGAIN. */
  | { kind: 'set-users'; users: GroupUsers }
  /** Reports that this revision of the users is now active on this node. */
  | { kind: 'users-applied'; revision: number }
  /** Replies once this many bytes have been released from the disk reserve, or that has proved impossible. */
  | { kind: 'make-room'; bytes: number }
  /** The directory was removed or replaced: mark the disk as failed, and stop writing to the directory. */
  | { kind: 'lose-directory'; reason: string }
  /** The process is exiting after a failure: report fatal requests to the other members, then set `done[0]` to 1. */
  | { kind: 'report-failure'; done: Int32Array }
  /** Replies once the regions are open. */
  | { kind: 'start' }
  /** A shutdown is starting: transfer leadership, and do not become leader again. */
  | { kind: 'retire' }
  /** The shutdown has failed: undo `retire`. */
  | { kind: 'resume' }
  /** No command modifies data any more: let the last log entries commit, then stop writing. */
  | { kind: 'stop' };

export interface ToRaftThread {
  readonly id: number;
  readonly request: ThreadRequest;
}

export type FromRaftThread =
  /** `reply` is RESP in latin1. */
  | { kind: 'reply'; id: number; reply: string }
  /** These users are committed. `isLate` means that the node was lagging, so they may have been committed long ago. */
  | { kind: 'users'; users: GroupUsers; isLate: boolean }
  | { kind: 'log'; level: LogLevel; text: string }
  /** The node cannot continue, and the server must exit with this message. */
  | { kind: 'fatal'; text: string };
