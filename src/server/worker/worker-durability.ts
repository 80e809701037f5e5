/** A worker's access to the journals: disk errors, syncs, and waits for durable positions. */

import type { Host } from '../../env/host.ts';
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
  private readonly hasDurabilityProvider: boolean;

  constructor(memory: JournalMemory, access: ShardAccess, thread: number, host: Host) {
    this.thread = thread;
    this.hasDurabilityProvider = memory.hasDurabilityProvider;
    this.control = new JournalControl(memory);
    this.groupCommit = new GroupCommit({
      memory,
      files: host.files,
      clock: host.realClock,
      sleep: host.sleep,
      // Also wake this thread itself: the group commit has consumed its registration, and the replies that it held
      // earlier still wait for that wake-up.
      ring: (waiter) => access.doorbells[waiter].ring(),
    });
    this.waits = this.groupCommit.waits;
    this.journals = Array.from(
      { length: memory.shards },
      (_, shard) => new Journal(memory, shard, host.files, this.waits),
    );
  }

  isAlways(shard: number): boolean {
    return this.control.policy(shard) === POLICY.always;
  }

  awaitDurable(positions: readonly number[] = []): void {
    this.awaitGroupCommit(positions, 'always');
  }

  /**
   * Registers this worker for a wake-up when writes that were stalled by a lagging journal can be retried. `nowMs` is
   * the monotonic time.
   */
  awaitCatchUp(nowMs: number): void {
    this.awaitGroupCommit([], this.journals.some((journal) => journal.syncLate(nowMs)) ? 'strict' : 'backlog');
  }

  private awaitGroupCommit(positions: readonly number[], cause: 'always' | 'strict' | 'backlog'): void {
    // With Raft, only register: the Raft thread was already woken when the journals were drained.
    if (this.hasDurabilityProvider) return this.control.register(this.thread);
    // Start timing the disk wait, which the group commit that wakes this thread ends. Skip that if journaling is off,
    // because no group commit may ever run.
    if (this.journals[0].enabled) this.waits.begin(cause);
    for (let i = 0; i < positions.length; i += 2) this.control.requestSyncOf(positions[i]);
    // A sync is requested below only for explicit positions or if no group commit is running. A running one wakes the
    // threads that registered before it finished, and they can run the next sync themselves.
    this.control.register(this.thread);
    if (positions.length > 0 || !this.groupCommit.isRunning()) this.control.requestSync();
  }

  syncHere(): void {
    if (!this.hasDurabilityProvider) this.groupCommit.runIfFast();
  }

  /**
   * Runs a group commit on this thread, however slow the disk is, for a caller that blocks this thread anyway. Returns
   * false if the disk has failed.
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

  /** Returns STATE.diskBroken if a journal has failed, otherwise 0. */
  stateBits(): number {
    return this.control.state === 0 ? 0 : STATE.diskBroken;
  }

  /**
   * Writes the published records of all journals to their files, such as records from maintenance. Returns false if
   * another thread is publishing or writing, or the disk has failed.
   */
  drainAll(): boolean {
    return this.drainToHeads(this.captureHeads());
  }

  /** Works like `drainAll`, but blocks while other threads are in the way. Gives up if the disk is broken. */
  drainAllBlocking(maxNaps = Number.POSITIVE_INFINITY): void {
    const heads = this.captureHeads();
    let naps = 0;
    const mayNap = (): boolean => naps++ < maxNaps;
    this.control.drainBlocking(() => this.drainToHeads(heads), mayNap);
  }

  /** Returns the head of each journal, or 0 if the journal has nothing to write. */
  private captureHeads(): number[] {
    return this.journals.map((journal) => (journal.enabled && journal.undrained() ? journal.head() : 0));
  }

  private drainToHeads(heads: readonly number[]): boolean {
    return heads.every((head, shard) => head === 0 || this.journals[shard].drain(head));
  }
}
