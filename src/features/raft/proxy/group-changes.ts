/** Detects changes of the group, and notifies the worker's Sentinel clients of a new leader. */

import type { Timer } from '../../../env/host.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { Member } from '../core/raft-types.ts';
import { leaderOf } from '../group-view.ts';
import { raftClient } from '../raft-client.ts';
import { type SharedRaftState, STATUS } from '../raft-memory.ts';
import { LINK_STATE } from '../relayed.ts';

/** One instance per worker. Changes are detected only by polling with `take`. */
export class GroupChanges {
  private readonly worker: WorkerThread;
  private readonly raft: SharedRaftState;
  /** As last seen: each region's leader, mode and description version, and finally the version of RaftNodeInfo. */
  private readonly seen: Float64Array;
  private timer: Timer | null = null;
  /** The last known leader of region 0. */
  private master: Member | null;

  constructor(worker: WorkerThread) {
    this.worker = worker;
    this.raft = worker.server.features.raft!;
    this.seen = new Float64Array(3 * this.raft.regions.length + 1);
    this.master = leaderOf(this.raft);
  }

  /** Returns true if something has changed since the last call. */
  take(): boolean {
    let changes = this.record(this.seen.length - 1, this.raft.node.version);
    for (let region = 0; region < this.raft.count; region++) {
      const { status, mode, description } = this.raft.regions[region];
      const at = 3 * region;
      changes +=
        this.record(at, status[STATUS.leader]) + this.record(at + 1, mode) + this.record(at + 2, description.version);
    }
    if (changes > 0) this.recordMaster();
    return changes > 0;
  }

  private record(at: number, value: number): number {
    const before = this.seen[at];
    this.seen[at] = value;
    return +(before !== value);
  }

  /**
   * Schedules `+switch-master` for a new leader. The message is delayed by one election timeout and sent only to
   * connections opened before the change. Clients that waited for the election have found the leader by then. ioredis
   * fails permanently if it receives the message while it is looking up the master.
   */
  private recordMaster(): void {
    const { host, settings, server } = this.worker;
    const master = leaderOf(this.raft);
    const changedMs = server.monotonicMs();
    const before = this.master;
    this.master = master ?? before;
    if (master === null || before === null) return;
    if (master.id === before.id && master.host === before.host && master.port === before.port) return;
    this.timer?.close();
    this.timer = host.after(settings.number('raft-election-timeout'), () => this.announce(before, master, changedMs));
  }

  private announce(before: Member, master: Member, changedMs: number): void {
    const { settings, pushes, clients } = this.worker;
    const text = [settings.text('raft-name'), before.host, before.port, master.host, master.port].join(' ');
    pushes.announce('+switch-master', text, ({ id }) => {
      const session = clients.find(id);
      // Skip relay links: clients of other members get the message from their own node.
      return session !== null && raftClient(session).linkState === LINK_STATE.none && session.createdMs <= changedMs;
    });
  }
}
