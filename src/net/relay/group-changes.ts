/** Notices changes of leaders, modes and members, and tells the worker's Sentinel clients of a new leader. */
import { LINK_STATE } from '../../command-api/relayed.ts';
import type { Member } from '../../raft/core/raft-types.ts';
import { leaderOf } from '../../raft/group-view.ts';
import { type RaftWords, STATUS } from '../../raft/raft-memory.ts';
import type { WorkerThread } from '../worker-thread.ts';

export class GroupChanges {
  private readonly worker: WorkerThread;
  private readonly raft: RaftWords;
  /** For each region: leader, mode, and version of the description. */
  private readonly seen: Float64Array;
  private master: Member | null;

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.raft = worker.server.raft!;
    this.seen = new Float64Array(3 * this.raft.regions.length);
    this.master = leaderOf(this.raft);
  }

  /** True if something has changed since the last call. */
  take(): boolean {
    let changes = 0;
    for (let region = 0; region < this.raft.count; region++) {
      const { status, mode, description } = this.raft.regions[region];
      const at = 3 * region;
      changes +=
        this.note(at, status[STATUS.leader]) + this.note(at + 1, mode) + this.note(at + 2, description.version);
    }
    if (changes > 0) this.announceMaster();
    return changes > 0;
  }

  private note(at: number, value: number): number {
    const before = this.seen[at];
    this.seen[at] = value;
    return +(before !== value);
  }

  private announceMaster(): void {
    const { settings, pushes, clients } = this.worker;
    const [before, now] = [this.master, leaderOf(this.raft)];
    this.master = now ?? before;
    if (before === null || now === null || before.id === now.id) return;
    const text = [settings.text('raft-name'), before.host, before.port, now.host, now.port].join(' ');
    // clients of other members hear it from their own node
    pushes.announce('+switch-master', text, ({ id }) => clients.find(id)?.linkState === LINK_STATE.none);
  }
}
