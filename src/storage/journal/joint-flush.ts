/**
 * A *joint flush* writes one epoch of cross-shard transactions (transaction-epochs.ts). It writes one batch for each
 * shard that has parts of the epoch, regardless of the number of transactions. Other shards are not involved.
 *
 * Each batch has a *link* to the end of the next batch, and the last batch links to the first. Recovery drops a batch
 * whose link points to missing data, so it keeps either all batches of the cycle or none.
 *
 * Invariant 1: the batches contain all parts of the closed epoch and none of the open epoch, so their ends never split
 *              a transaction (rule "consistent cut").
 * Invariant 2: no written position advances until all batches are in their files. After a failure the epoch stays
 *              closed, and the next attempt writes it again.
 * Invariant 3: a flush acquires its locks only with try-lock, first GLOBAL.flush and then `drain` of each member. It
 *              never waits.
 */
import { beginChange, endChange } from '../../../native-free-shm/sync/memory-order.ts';
import type { Files } from '../../env/files.ts';
import { BatchWriter } from './batch-writer.ts';
import type { DiskWaits } from './disk-waits.ts';
import { GLOBAL, type JournalMemory, JournalWords, NO_PART, releaseWord } from './journal-memory.ts';
import { closeEpoch, retireEpoch, STILL_PUBLISHING } from './transaction-epochs.ts';

/**
 * The JournalDrain that triggered a joint flush. Its shard is not necessarily a member of the flush, because it may
 * have parts only in the open epoch.
 */
export interface FlushRequester {
  readonly writer: BatchWriter;
  readonly files: Files;
  readonly waits: DiskWaits | null;
  /** If the flush does not complete, this is set to the Int32 index of the lock that the requester should wait for. */
  busyLock: number;
}

const flushes = new WeakMap<JournalMemory, JointFlush>();

/** Runs joint flushes on one thread. */
export class JointFlush {
  private readonly i32: Int32Array;
  private readonly writers: readonly BatchWriter[];
  /** The first `count` elements are the writers that the running flush has locked. */
  private readonly members: BatchWriter[];
  private count = 0;

  /**
   * Returns this thread's instance for `memory`. All journals of the thread share it, because it contains a writer for
   * every shard.
   */
  static of(memory: JournalMemory): JointFlush {
    if (!flushes.has(memory)) flushes.set(memory, new JointFlush(memory));
    return flushes.get(memory)!;
  }

  private constructor(memory: JournalMemory) {
    this.i32 = new Int32Array(memory.control);
    this.writers = Array.from(
      { length: memory.shards },
      (_, i) => new BatchWriter(memory, new JournalWords(memory, i)),
    );
    this.members = this.writers.slice();
  }

  /**
   * Writes the oldest unwritten epoch. Returns false if another thread holds a required lock or is still publishing, or
   * if a write failed; a write error is then also recorded for the requester's shard. A previously failed write is
   * attempted again only with `retry`.
   */
  run(requester: FlushRequester, retry: boolean): boolean {
    const { i32, members } = this;
    requester.busyLock = GLOBAL.flush;
    if (Atomics.compareExchange(i32, GLOBAL.flush, 0, 1) !== 0) return false;
    const epoch = closeEpoch(i32);
    const isWritten = epoch !== STILL_PUBLISHING && this.lockMembers(epoch, requester) && this.write(requester, retry);
    if (isWritten) this.commit(epoch);
    while (this.count > 0) members[--this.count].unlock();
    releaseWord(i32, GLOBAL.flush);
    return isWritten;
  }

  /** Locks the shards with parts of the epoch, and sets the ends of their batches. Returns false if a lock is busy. */
  private lockMembers(epoch: number, requester: FlushRequester): boolean {
    for (const writer of this.writers) {
      const { words } = writer;
      if (words.f64[words.firstPart + epoch] === NO_PART) continue;
      if (!writer.tryLock()) {
        requester.busyLock = words.drain;
        return false;
      }
      this.members[this.count++] = writer;
      // The head must be loaded before `firstPart`, because a publisher stores them in the opposite order.
      const head = words.loadHead(writer.start);
      const openPart = words.f64[words.firstPart + (epoch ^ 1)];
      writer.end = openPart === NO_PART ? head : Math.min(head, openPart);
    }
    return true;
  }

  /** Writes the batches of all members, or none. */
  private write({ writer, files, waits }: FlushRequester, retry: boolean): boolean {
    const { members, count } = this;
    if (count === 0) return true;
    waits?.beginWrite(members[0].words);
    let done = 0;
    for (; done < count; done++) {
      const member = members[done];
      if (member.errno !== 0 && !retry) break;
      if (!member.write(files, members[(done + 1) % count])) break;
    }
    waits?.endWrite(members[0].words);
    if (done === count) return true;
    for (let i = 0; i < done; i++) members[i].rollBack(files);
    if (members[done].errno !== 0) writer.reportFailure(members[done].errno);
    return false;
  }

  /**
   * Advances the written positions of all members inside a seqlock, so that JournalControl.captureWritten sees all of
   * the updates or none.
   */
  private commit(epoch: number): void {
    beginChange(this.i32, GLOBAL.flushVersion);
    for (let i = 0; i < this.count; i++) {
      const member = this.members[i];
      const { f64, firstPart, jointEnd } = member.words;
      f64[firstPart + epoch] = NO_PART;
      f64[jointEnd] = member.end;
      member.commit();
    }
    endChange(this.i32, GLOBAL.flushVersion);
    retireEpoch(this.i32);
  }
}
