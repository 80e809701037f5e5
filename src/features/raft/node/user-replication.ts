/**
 * Replicates the group's ACL users, on the Raft thread: sends new user lists to the leader, and committed lists to the
 * acceptor (../users/README.md).
 */

import { CallRefusedError } from '../call-refusals.ts';
import type { GroupUsers, Members } from '../core/raft-types.ts';
import { finished } from './group-requests.ts';
import { callLeader } from './leader-calls.ts';
import type { RaftThread } from './raft-thread.ts';
import { AGAIN } from './raft-thread-messages.ts';

/** A node counts as behind when its data is older than this many election timeouts. */
const LATE_ELECTIONS = 2;

/** Commits new user lists, and tracks the committed list. */
export class UserReplication {
  /** The newest users that are known to be committed. */
  committed: GroupUsers | undefined;
  /** The revision that is active on this node, or 0. */
  applied: number;
  private readonly thread: RaftThread;
  /** The last call of `follow` saw everything that was committed before this time. */
  private freshAtMs = -Infinity;

  constructor(thread: RaftThread) {
    this.thread = thread;
    this.committed = thread.data.users;
    this.applied = this.revision;
  }

  private get revision(): number {
    return this.committed?.revision ?? 0;
  }

  /** Forwards newly committed users to the acceptor. Call it frequently. */
  follow(): void {
    const { regions, timing, nowMs } = this.thread;
    const { core, status } = regions.all[0];
    const { users } = core.log.membersAt(core.log.committed);
    const isLate = nowMs() - this.freshAtMs > LATE_ELECTIONS * timing.electionMs;
    this.freshAtMs = status.freshAtMs;
    if (users === undefined || users.revision <= this.revision) return;
    this.committed = users;
    this.thread.post({ kind: 'users', users, isLate });
  }

  /** On the leader, adds the users to the membership if they are missing or outdated. Call it periodically. */
  runMaintenance(): void {
    const [first] = this.thread.regions.all;
    if (!first.isReadyForTask || this.completed(first.core.log.members) === first.core.log.members) return;
    first.amendMembers((members) => this.completed(members), first.reportFailure('store the users'));
  }

  /**
   * Returns the leader's membership with users added, or the same object if no change is needed. The initial users come
   * from the leader's configuration. After a rescue, the log may contain older users than this node received when it
   * joined; they are replaced.
   */
  private completed(members: Members): Members {
    if (members.users !== undefined && members.users.revision >= this.revision) return members;
    return { ...members, users: this.committed ?? { revision: 1, lines: this.thread.data.configuredUsers } };
  }

  /** Waits until the group has users. Returns an error reply, or undefined. */
  async awaitFirst(): Promise<string | undefined> {
    if (await this.thread.requests.until(() => this.committed !== undefined)) return;
    return '-TRYAGAIN Users cannot be changed until the group has a leader\r\n';
  }

  /**
   * Commits `users` if their revision directly follows the group's current revision. Returns an error reply, AGAIN, or
   * undefined on success.
   */
  async propose(users: GroupUsers): Promise<string | undefined> {
    const { requests, timing } = this.thread;
    try {
      await requests.askLeader({ kind: 'set-users', users });
    } catch (error) {
      const { message } = error as Error;
      if (!(error instanceof CallRefusedError))
        return `-UNKNOWN The users may have been changed: ${message.replace(/[^ -~]/g, ' ')}\r\n`;
      if (error.code === 'no-leader') return `-CLUSTERDOWN ${message}\r\n`;
      if (error.code === 'not-leader') await this.thread.host.pause(timing.heartbeatMs);
      else await requests.until(() => this.revision >= users.revision, 1);
      return AGAIN;
    }
    await this.untilInForce(users.revision);
  }

  /** Executes the call `set-users` on the leader. */
  async compareAndSet(users: GroupUsers): Promise<void> {
    let fits = false;
    const change = (members: Members): Members => {
      fits = members.users?.revision === users.revision - 1;
      return fits ? { ...members, users } : members;
    };
    await finished((done) => this.thread.regions.all[0].amendMembers(change, done));
    if (!fits) throw new CallRefusedError('users-changed');
    this.follow();
  }

  /** Waits until `revision` is active on this node, for at most one election timeout. */
  async confirm(revision: number): Promise<void> {
    await this.thread.requests.until(() => this.applied >= revision, 1);
  }

  /**
   * Waits up to one election timeout for the connected members to activate a committed revision, so that the client's
   * next connection sees it on any member.
   */
  private async untilInForce(revision: number): Promise<void> {
    const { network, regions, timing } = this.thread;
    const linked = regions.all[0].status.members.nodes.filter(({ id }) => network.links.isLinked(id));
    const calls = linked.map((member) =>
      callLeader(network.port, network.links.member(member.id) ?? member, { kind: 'confirm-users', revision }),
    );
    // Failures are ignored: a member that does not respond receives the users through the log.
    await Promise.race([
      Promise.allSettled([...calls, this.confirm(revision)]),
      this.thread.host.pause(timing.electionMs),
    ]);
  }
}
