/**
 * The users of the group on the Raft thread: it brings new lists to the leader, and committed ones to the acceptor
 * (../users/README.md).
 */
import { pause } from '../../../env/pauses.ts';
import type { GroupUsers, Members } from '../core/raft-types.ts';
import { allUnderstand } from '../group-version.ts';
import { VERSION_WITH_USERS } from '../users/user-lines.ts';
import { finished, NO_LEADER } from './group-requests.ts';
import { callLeader } from './leader-calls.ts';
import type { RaftThread } from './raft-thread.ts';
import { AGAIN } from './raft-thread-messages.ts';

/** These two reasons of the leader say that it has written nothing. They are part of the protocol. */
const OUT_OF_DATE = 'the users have changed meanwhile';
const NOT_LEADER = 'this node is not the leader';
/** A node counts as behind when its data is older than this many election timeouts. */
const LATE_ELECTIONS = 2;

/** Commits new lists of users, and follows the committed ones. */
export class UserReplication {
  /** The newest users that are known to be committed. */
  committed: GroupUsers | undefined;
  /** The revision that is in force at this node, or 0. */
  applied: number;
  private readonly thread: RaftThread;
  /** The last call of `follow` has seen all that was committed before this time. */
  private freshAtMs = -Infinity;

  constructor(thread: RaftThread) {
    this.thread = thread;
    this.committed = thread.data.users;
    this.applied = this.revision;
  }

  private get revision(): number {
    return this.committed?.revision ?? 0;
  }

  /** Passes newly committed users on to the acceptor. Call it often. */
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

  /**
   * Returns the leader's members with users, or the same object if they need none. The first users are those of the
   * leader's configuration. After a rescue, the log may have older users than this node has got when it joined.
   */
  completed(members: Members): Members {
    if (!allUnderstand(members, VERSION_WITH_USERS)) return members;
    if (members.users !== undefined && members.users.revision >= this.revision) return members;
    return { ...members, users: this.committed ?? { revision: 1, lines: this.thread.data.configuredUsers } };
  }

  /** Waits until the group has users. Returns an error reply, or undefined. */
  async awaitFirst(): Promise<string | undefined> {
    const { requests, versions } = this.thread;
    await requests.until(() => this.committed !== undefined || versions.olderMembers().length > 0);
    if (this.committed !== undefined) return;
    return (
      `-TRYAGAIN Users cannot be changed until the group has version ${VERSION_WITH_USERS}. ` +
      'That needs a leader, and all members must be upgraded and running\r\n'
    );
  }

  /** Commits `users` if they follow the group's present revision. Returns an error reply, AGAIN, or undefined. */
  async propose(users: GroupUsers): Promise<string | undefined> {
    const { requests, timing } = this.thread;
    try {
      await requests.askLeader({ kind: 'set-users', users });
    } catch (error) {
      const { message } = error as Error;
      if (message === NO_LEADER) return `-CLUSTERDOWN ${NO_LEADER}\r\n`;
      if (message === NOT_LEADER) await pause(timing.heartbeatMs);
      else if (message === OUT_OF_DATE) await requests.until(() => this.revision >= users.revision, 1);
      else return `-UNKNOWN The users may have been changed: ${message.replace(/[^ -~]/g, ' ')}\r\n`;
      return AGAIN;
    }
    await this.untilInForce(users.revision);
  }

  /** Carries out the call `set-users` on the leader. */
  async compareAndSet(users: GroupUsers): Promise<void> {
    let fits = false;
    const change = (members: Members): Members => {
      fits = members.users?.revision === users.revision - 1;
      return fits ? { ...members, users } : members;
    };
    await finished((done) => this.thread.regions.all[0].amendMembers(change, done));
    if (!fits) throw new Error(OUT_OF_DATE);
    this.follow();
  }

  /** Waits until `revision` is in force at this node, for at most an election timeout. */
  async confirm(revision: number): Promise<void> {
    await this.thread.requests.until(() => this.applied >= revision, 1);
  }

  /**
   * Gives the connected members an election timeout to put a committed revision in force, so that the client's next
   * connection finds it anywhere.
   */
  private async untilInForce(revision: number): Promise<void> {
    const { network, regions, timing } = this.thread;
    const linked = regions.all[0].status.members.nodes.filter(({ id }) => network.links.isLinked(id));
    const calls = linked.map((member) =>
      callLeader(network.port, network.links.member(member.id) ?? member, { kind: 'confirm-users', revision }),
    );
    // A member that does not answer gets the users with the log.
    await Promise.race([Promise.allSettled([...calls, this.confirm(revision)]), pause(timing.electionMs)]);
  }
}
