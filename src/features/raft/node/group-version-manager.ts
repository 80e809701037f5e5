/** Raises the group version on the leader, and rejects older releases once it is raised (../group-version.ts). */
import type { Members, NodeId } from '../core/raft-types.ts';
import { FIRST_VERSION, OWN_VERSION, versionOf } from '../group-version.ts';
import type { RaftThread } from './raft-thread.ts';

/**
 * Runs on the Raft thread, and persists `required` in the identity file. `follow` throws if the group version is newer
 * than this release supports.
 */
export class GroupVersionManager {
  /** The highest group version that has appeared in this node's log. Peers that do not support it are rejected. */
  required: number;
  private readonly thread: RaftThread;

  constructor(thread: RaftThread) {
    this.thread = thread;
    this.required = thread.data.identity.format ?? FIRST_VERSION;
  }

  /** Returns the version that a member has announced, or 0 while there is no link to it. */
  announcedBy(id: NodeId): number {
    return id === this.thread.id ? OWN_VERSION : this.thread.network.links.versionOf(id);
  }

  /** Returns the members that have announced an earlier version than this node's. */
  olderMembers(): NodeId[] {
    const ids = this.thread.regions.get(0)?.status.members.nodes.map(({ id }) => id) ?? [];
    return ids.filter((id) => this.announcedBy(id) > 0 && this.announcedBy(id) < OWN_VERSION);
  }

  /**
   * Adopts the group version of a new membership in the log of region 0. Called before this node acknowledges that log
   * entry.
   */
  follow(members: Members): void {
    const version = versionOf(members);
    if (version <= this.required) return;
    if (version > OWN_VERSION)
      throw new Error(
        `the group has version ${version}, but this Skein release supports only version ${OWN_VERSION}. Upgrade it`,
      );
    this.required = version;
    this.thread.network.links.closeOlderThan(version);
    this.thread.log(`The group's protocol version is now ${version}. Skein releases without this version cannot join`);
    this.storeFormat();
  }

  /** Persists the required version and, on the leader, raises the group version if possible. Call it periodically. */
  runMaintenance(): void {
    const [first] = this.thread.regions.all;
    this.storeFormat();
    if (!first.isReadyForTask || this.raised(first.core.log.members) === first.core.log.members) return;
    first.amendMembers((members) => this.raised(members), first.reportFailure('raise the version'));
  }

  /**
   * Returns the membership with the highest version that all members have announced, plus the data that this version
   * adds (users). Returns the same object if nothing changes.
   */
  private raised(members: Members): Members {
    const version = Math.min(OWN_VERSION, ...members.nodes.map(({ id }) => this.announcedBy(id)));
    return this.thread.users.completed(version > versionOf(members) ? { ...members, version } : members);
  }

  private storeFormat(): void {
    const { identityFile } = this.thread;
    if (this.required > (identityFile.stored.format ?? FIRST_VERSION)) identityFile.change({ format: this.required });
  }
}
