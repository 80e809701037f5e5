/**
 * The logic of the journal thread (journal-thread.ts): schedules group commits, and retries failed writes. There is
 * one instance per process.
 *
 * Invariant 1: clients wait for this thread only for replies under `always`, and for writes while the disk is failing
 *              or, with aof-strict-everysec, slow.
 */
import { GroupCommit, type GroupCommitDeps, MAX_DRAIN_NAPS } from './group-commit.ts';
import { GLOBAL, JOURNAL_STATE } from './journal-memory.ts';

const TICK_MS = 1000;
const RETRY_MS = 100;
/** How long the next periodic group commit is postponed to give a rewrite time to acquire all latches. */
const GAP_MS = 250;

/** The message sent to the acceptor when the disk's error state changes. */
export interface JournalReport {
  /** Bits of JOURNAL_STATE. */
  state: number;
  errno: number;
  shard: number;
}

export interface CommitterDeps extends GroupCommitDeps {
  report: (report: JournalReport) => void;
}

/**
 * Schedules group commits and retries failed writes. The journal thread calls `tick` in a loop, and `finish` at the
 * end.
 */
export class Committer {
  private readonly deps: CommitterDeps;
  private readonly i32: Int32Array;
  private readonly groupCommit: GroupCommit;
  private nextTickMs: number;
  private nextRetryMs = 0;
  private reportedState = 0;

  constructor(deps: CommitterDeps) {
    this.deps = deps;
    this.i32 = new Int32Array(deps.memory.control);
    this.groupCommit = new GroupCommit(deps);
    this.nextTickMs = deps.clock.uptimeMs() + TICK_MS;
  }

  private get state(): number {
    return this.groupCommit.control.state;
  }

  /**
   * Runs a group commit if one is requested or due. Returns how long the thread may sleep, in ms, unless it is woken.
   */
  tick(): number {
    const now = this.deps.clock.uptimeMs();
    const wanted = Atomics.exchange(this.i32, GLOBAL.syncWanted, 0) === 1;
    if (Atomics.exchange(this.i32, GLOBAL.gapWanted, 0) === 1)
      this.nextTickMs = Math.max(this.nextTickMs, now + GAP_MS);
    const due = now >= this.nextTickMs;
    if (due) this.nextTickMs = this.nextTickMs + TICK_MS > now ? this.nextTickMs + TICK_MS : now + TICK_MS;
    if (this.state === 0) {
      if (wanted || due) this.groupCommit.run(due, false);
    } else if (now >= this.nextRetryMs) {
      this.nextRetryMs = now + RETRY_MS;
      if (this.retryWrites()) this.groupCommit.run(true, false);
      // Wakes the waiting threads even though the retry failed, so that their clients get replies.
      else this.groupCommit.wakeWaiters();
    }
    this.reportChange();
    if (this.state !== 0) return RETRY_MS;
    return Math.max(0, this.nextTickMs - this.deps.clock.uptimeMs());
  }

  /**
   * Writes, syncs and seals all files at shutdown. No thread may append after this is called. Returns false on a disk
   * error.
   */
  finish(): boolean {
    if ((this.state & JOURNAL_STATE.writeFailed) !== 0) this.retryWrites();
    if (this.state === 0 && this.groupCommit.run(true, true)) this.groupCommit.seal();
    this.reportChange();
    Atomics.store(this.i32, GLOBAL.stop, 2);
    this.groupCommit.wakeLanes();
    return this.state === 0;
  }

  /**
   * Retries failed AOF writes, and clears `JOURNAL_STATE.writeFailed` if all succeed. Returns true if neither a write
   * error nor an fsync error remains.
   */
  private retryWrites(): boolean {
    const { journals, control } = this.groupCommit;
    let naps = 0;
    for (const { i32, writeError, shard } of this.groupCommit.words) {
      while (i32[writeError] !== 0) {
        const result = journals[shard].retryDrain();
        if (result === 'busy' && ++naps <= MAX_DRAIN_NAPS) control.nap();
        else if (result !== 'written' && i32[writeError] !== 0) return false;
      }
    }
    Atomics.and(this.i32, GLOBAL.state, ~JOURNAL_STATE.writeFailed);
    // Checks again, because a write may have failed after its shard was checked above, and the previous line would then
    // have cleared its error bit.
    for (const { i32, writeError } of this.groupCommit.words) {
      if (Atomics.load(i32, writeError) === 0) continue;
      Atomics.or(this.i32, GLOBAL.state, JOURNAL_STATE.writeFailed);
      return false;
    }
    return this.state === 0;
  }

  private reportChange(): void {
    const state = this.state;
    if (state === this.reportedState) return;
    this.reportedState = state;
    this.deps.report({ state, errno: this.i32[GLOBAL.errno], shard: this.i32[GLOBAL.brokenShard] });
  }
}
