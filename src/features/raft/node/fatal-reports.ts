/** Sends and collects the reports of fatal requests (../failover/fatal-requests.ts), on the Raft thread. */
import type { Heartbeats } from '../../../../native-free-shm/sync/heartbeats.ts';
import type { SharedRaftState } from '../raft-memory.ts';
import type { RaftThread } from './raft-thread.ts';

/** How long a failing process waits for its healthy workers to respond, before it reports the others. */
const RESPONSE_MS = 100;
const MAX_TAGS = 256;
/** Reports are kept for this long, plus two election timeouts, after the last report or outage. */
const KEEP_MS = 10_000;

/** Reports expire, because a leader may recover before it is replaced, and then keeps its connections. */
export class FatalReports {
  /** The reported connection tags, oldest first. */
  tags: readonly number[] = [];
  private readonly thread: RaftThread;
  private readonly raft: SharedRaftState;
  private readonly heartbeats: Heartbeats;
  private neededAtMs = 0;

  constructor(thread: RaftThread, raft: SharedRaftState, heartbeats: Heartbeats) {
    this.thread = thread;
    this.raft = raft;
    this.heartbeats = heartbeats;
  }

  add(tag: number): void {
    this.neededAtMs = this.thread.nowMs();
    if (!this.tags.includes(tag)) this.tags = [...this.tags, tag].slice(-MAX_TAGS);
    this.thread.publishNode();
  }

  /** Reports the connection whose request the thread with this number is executing, if any. */
  report(thread: number): void {
    const [tag] = this.raft.runningTag(thread);
    if (tag !== 0) this.add(tag);
    if (tag > 0) this.thread.network.links.sendFatalTag(tag);
  }

  /** Reports the requests of the workers that do not respond to `wakeWorkers`. */
  async reportUnresponsive(wakeWorkers: () => void): Promise<void> {
    const threads = this.raft.runningThreads();
    const beats = threads.map((thread) => this.heartbeats.beats(thread));
    wakeWorkers();
    await this.thread.host.pause(RESPONSE_MS);
    for (const [i, thread] of threads.entries()) if (this.heartbeats.beats(thread) === beats[i]) this.report(thread);
  }

  expire(): void {
    const { nowMs, contact, timing } = this.thread;
    if (contact.isInOutage) this.neededAtMs = nowMs();
    else if (nowMs() - this.neededAtMs > KEEP_MS + 2 * timing.electionMs) this.tags = [];
  }
}
