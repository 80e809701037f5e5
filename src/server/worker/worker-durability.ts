/** The journals as a worker sees them: errors of the disk, syncs, and waits for durable positions. */
import { systemClock } from '../../env/clock.ts';
import { systemFiles } from '../../env/files.ts';
import type { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { GroupCommit } from '../../storage/journal/group-commit.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { JOURNAL_STATE, type JournalMemory, POLICY } from '../../storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import type { Durability } from '../net/outbox.ts';

/** Implements Durability for one worker, and holds its views of the journals of all shards. */
export class WorkerDurability implements Durability {
  readonly journals: readonly Journal[];
  readonly control: JournalControl;
  readonly waits: DiskWaits;
  private readonly groupCommit: GroupCommit;
  private readonly thread: number;
  private readonly feedsKeeper: boolean;

  constructor(memory: JournalMemory, access: ShardAccess, thread: number) {
    this.thread = thread;
    this.feedsKeeper = memory.feedsKeeper;
    this.control = new JournalControl(memory);
    this.groupCommit = new GroupCommit({
      memory,
      files: systemFiles,
      clock: systemClock,
      // This thread is woken too: the group commit has used up its registration, and replies that it held earlier wait
      // for the wake-up.
      ring: (waiter) => access.doorbells[waiter].ring(),
    });
    this.waits = this.groupCommit.waits;
    this.journals = Array.from(
      { length: memory.shards },
      (_, shard) => new Journal(memory, shard, systemFiles, this.waits),
    );
  }

  isAlways(shard: number): boolean {
    return this.control.policy(shard) === POLICY.always;
  }

  awaitDurable(positions: readonly number[] = []): void {
    this.awaitGroupCommit(positions, 'always');
  }

  /** Has this worker woken when writes that a lagging journal has stopped can try again. `nowMs` is monotonic. */
  awaitCatchUp(nowMs: number): void {
    this.awaitGroupCommit([], this.journals.some((journal) => journal.syncLate(nowMs)) ? 'strict' : 'backlog');
  }

  private awaitGroupCommit(positions: readonly number[], cause: 'always' | 'strict' | 'backlog'): void {
    // The keeper was woken when the journals were drained.
    if (this.feedsKeeper) return this.control.register(this.thread);
    // The group commit that wakes this thread ends the wait. Without a journal no group commit may ever run.
    if (this.journals[0].enabled) this.waits.begin(cause);
    for (let i = 0; i < positions.length; i += 2) this.control.requestSyncOf(positions[i]);
    // A worker that syncs wakes the threads that registered before it finished. They can run the next sync themselves.
    this.control.register(this.thread);
    if (positions.length > 0 || !this.groupCommit.isRunning()) this.control.requestSync();
  }

  syncHere(): void {
    if (!this.feedsKeeper) this.groupCommit.runIfFast();
  }

  /**
   * Runs a group commit on this thread, however slow the disk is. It serves a caller that blocks this thread anyway.
   * Returns false if the disk has failed.
   */
  syncBlocking(): boolean {
    this.waits.begin('always');
    return this.groupCommit.run(false, false);
  }

  syncsAlone(): boolean {
    return this.groupCommit.ranLastRound();
  }

  diskBroken(): boolean {
    return this.control.state !== 0;
  }

  syncFailed(): boolean {
    return (this.control.state & JOURNAL_STATE.syncFailed) !== 0;
  }

  /** Returns the journals' state as bits of the process state. */
  stateBits(): number {
    return this.control.state === 0 ? 0 : STATE.diskBroken;
  }

  /** Writes what is published, for instance by maintenance. Skips journals whose locks are busy. */
  drainAll(): void {
    for (const journal of this.journals) if (journal.enabled && journal.undrained()) journal.drain();
  }

  /** Works like `drainAll`, but blocks while another thread has the locks. Gives up if the disk is broken. */
  drainAllBlocking(): void {
    for (const journal of this.journals) {
      if (!journal.enabled) continue;
      const head = journal.head();
      while (journal.written() < head && !journal.drain() && !this.diskBroken()) this.control.nap();
    }
  }
}
