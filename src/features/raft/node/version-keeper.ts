/**
 * Raises the version of the group at its leader, and keeps older programs away once it is raised (../group-version.ts).
 */
import type { Members, NodeId } from '../core/raft-types.ts';
import { FIRST_VERSION, OWN_VERSION, versionOf } from '../group-version.ts';
import type { RaftThread } from './raft-thread.ts';

/**
 * Runs on the Raft thread, and stores `required` in the identity file. `follow` throws for a version that is too new.
 */
export class VersionKeeper {
  /** The highest version that this node has had in its log. It refuses programs that do not understand it. */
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

  /** Takes note of new members in the log of region 0, before this node acknowledges them. */
  follow(members: Members): void {
    const version = versionOf(members);
    if (version <= this.required) return;
    if (version > OWN_VERSION)
      throw new Error(`the group has version ${version}, and this program knows only ${OWN_VERSION}. Upgrade it`);
    this.required = version;
    this.thread.network.links.closeOlderThan(version);
    this.thread.log(`The group has version ${version} now. Earlier versions of Skein can no longer be members`);
    this.storeFormat();
  }

  /** Call it regularly. */
  upkeep(): void {
    const [first] = this.thread.regions.all;
    this.storeFormat();
    if (!first.isReadyForTask || this.raised(first.core.log.members) === first.core.log.members) return;
    first.amendMembers((members) => this.raised(members), first.reportFailure('raise the version'));
  }

  /**
   * Returns the members with the highest version that all have announced and with what that version adds, or the same
   * object if they have both.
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
