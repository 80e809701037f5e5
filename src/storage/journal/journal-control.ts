/**
 * All journals of the process, as one thread uses them: state of the disk, policies, requests for syncs, change of
 * files. The words are in the global area of journal-memory.ts.
 *
 * Invariant 1: a thread that waits for a durable position registers *first* and reads the position *again* afterwards.
 *              A group commit stores positions first and reads the waiting threads afterwards. So one of the two sees
 *              the other (rule "register, then check again").
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';
import { closeQuietly, errnoOf, errnoText, type Files, isNoSpace } from '../../env/files.ts';
import type { Journal } from './journal.ts';
import {
  exclusively,
  GLOBAL,
  JOURNAL_STATE,
  type JournalMemory,
  JournalWords,
  POLICY,
  type Policy,
  releaseWord,
  SYNC_STATISTIC,
} from './journal-memory.ts';

/** A new file of a journal. */
export interface RotatedFile {
  fd: number;
  salt: number;
  fileBytes: number;
}

/** One thread's access to what all journals share. Any thread can create one over the same memory. */
export class JournalControl {
  readonly shards: number;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly words: JournalWords[] = [];
  /** The doorbell of the journal thread, or of the keeper. */
  readonly bell: Doorbell;

  constructor(memory: JournalMemory) {
    this.shards = memory.shards;
    for (let shard = 0; shard < memory.shards; shard++) this.words.push(new JournalWords(memory, shard));
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control);
    this.bell = new Doorbell(this.i32, GLOBAL.bell);
  }

  /** The bits of JOURNAL_STATE, or 0 if there is no error. */
  get state(): number {
    return this.i32[GLOBAL.state];
  }

  /** Returns the system's text for the error behind `state`. */
  diskErrorText(): string {
    const errno = this.i32[GLOBAL.errno];
    return errno === 0 ? '' : errnoText(errno);
  }

  /** Returns true if the error behind `state` is a lack of space. */
  isDiskFull(): boolean {
    return isNoSpace(this.i32[GLOBAL.errno]);
  }

  policy(shard: number): Policy {
    const words = this.words[shard];
    return words.i32[words.policy] as Policy;
  }

  /**
   * Sets the policy of a shard. Changes to or from `none` need the shard's latch, because an operation is either
   * journalled or not (rule "decide under the latch").
   */
  setPolicy(shard: number, policy: Policy): void {
    const words = this.words[shard];
    Atomics.store(words.i32, words.policy, policy);
  }

  /**
   * Registers this thread (0 … 63) to be woken at the end of the next group commit. The caller then calls
   * `requestSync`, reads `Journal.durable()` *afterwards*, and registers again after each wake-up while it still waits.
   */
  register(thread: number): void {
    Atomics.or(this.i32, GLOBAL.waiters + (thread >>> 5), 1 << (thread & 31));
  }

  /** Wakes the threads that have registered, and forgets them. */
  wakeWaiters(ring: (thread: number) => void): void {
    for (let word = 0; word < 2; word++) {
      let set = Atomics.exchange(this.i32, GLOBAL.waiters + word, 0);
      while (set !== 0) {
        const bit = 31 - Math.clz32(set);
        set &= ~(1 << bit);
        ring(word * 32 + bit);
      }
    }
  }

  /**
   * Makes the next group commit sync this shard, also with the policy `everysec` or `no`. Call it before requestSync
   * (WAITAOF, keys with a durability rule).
   */
  requestSyncOf(shard: number): void {
    const words = this.words[shard];
    if (words.i32[words.syncRequested] === 0) Atomics.store(words.i32, words.syncRequested, 1);
  }

  /** Records whether some durability rule has a policy that syncs. */
  setRulesPromise(promise: boolean): void {
    Atomics.store(this.i32, GLOBAL.rulesPromise, promise ? 1 : 0);
  }

  /**
   * Makes all records durable, closes all files and sets the policies to `none`. The caller has all latches. Returns
   * false if a write or fsync failed, and nothing is closed.
   */
  closeJournals(journals: readonly Journal[], files: Files): boolean {
    for (const journal of journals) {
      while (journal.undrained()) {
        if (journal.drain()) continue;
        if (this.state !== 0) return false;
        this.nap();
      }
    }
    let closed = false;
    exclusively(this.words, () => {
      if (this.state !== 0 || !this.words.every((words, shard) => this.syncNow(words, shard, files))) return;
      for (const words of this.words) closeJournal(words, files);
      Atomics.store(this.i32, GLOBAL.commitLog, -1);
      closed = true;
    });
    this.requestSync();
    return closed;
  }

  /** Closes the files as they are, when the server has ended and no other thread is left that could use them. */
  closeFiles(files: Files): void {
    for (const { i32, fd } of this.words) {
      if (i32[fd] >= 0) closeQuietly(files, i32[fd]);
      i32[fd] = -1;
    }
  }

  /**
   * Has the journal thread postpone its next periodic group commit briefly. On a slow disk group commits run back to
   * back, and `rotateJournals` would wait for them under all latches. Wait for `hasGap` before taking the latches.
   */
  requestGap(): void {
    Atomics.store(this.i32, GLOBAL.gapWanted, 1);
    this.bell.ring();
  }

  /** Returns true once the group commit that ran at the time of `requestGap` has ended. */
  hasGap(): boolean {
    return Atomics.load(this.i32, GLOBAL.gapWanted) === 0 || Atomics.load(this.i32, GLOBAL.round) === 0;
  }

  /**
   * Switches all journals to new files, from their heads on. The caller has all latches.
   *
   *   1. write published records to the old files; no fsync
   *   2. `begin` creates a shard's new file for records from `position` on
   *   3. `name` puts it into the shard's manifest
   *
   * If `name` fails for a shard, this shard and those after it keep their old files, so every manifest is correct.
   * Durable positions do not move until the caller calls `endRotation`, when the old and new files and the manifests
   * are on stable storage. Returns the heads, the old file descriptors, which the caller must sync, and how many shards
   * have new files. Returns null if it failed; then nothing has changed.
   */
  rotateJournals(
    journals: readonly Journal[],
    begin: (shard: number, position: number) => RotatedFile,
    name: (shard: number) => void,
  ): { heads: number[]; oldFds: number[]; rotated: number } | null {
    for (const journal of journals) {
      while (journal.undrained()) {
        if (journal.drain()) continue;
        if (this.state !== 0) return null;
        this.nap();
      }
    }
    while (Atomics.compareExchange(this.i32, GLOBAL.round, 0, 1) !== 0) this.nap();
    if (this.state !== 0) {
      releaseWord(this.i32, GLOBAL.round);
      return null;
    }
    const heads = this.words.map((words) => words.loadHead());
    const oldFds = this.words.map((words) => words.i32[words.fd]);
    const made: RotatedFile[] = [];
    let rotated = 0;
    try {
      for (const head of heads) made.push(begin(made.length, head));
      for (; rotated < made.length; rotated++) name(rotated);
    } catch {
      // There was no space for a first line or a manifest. The first `rotated` shards have a new file.
      if (rotated === 0) {
        releaseWord(this.i32, GLOBAL.round);
        return null;
      }
    }
    for (let shard = 0; shard < rotated; shard++) switchFile(this.words[shard], made[shard]);
    return { heads, oldFds, rotated };
  }

  /**
   * Ends what rotateJournals began. Everything before `heads` is on stable storage, so they become the durable
   * positions; they cut no transaction. `heads` is null if a sync failed, which is already reported.
   */
  endRotation(heads: readonly number[] | null): void {
    heads?.forEach((head, shard) => {
      const words = this.words[shard];
      words.storePosition(words.synced, head);
      words.storePosition(words.durable, head);
    });
    releaseWord(this.i32, GLOBAL.round);
    this.requestSync();
  }

  /**
   * Syncs the file of a shard. The caller has its latch. Returns false if that failed, which is reported. Durable
   * positions do not move.
   */
  syncFile(shard: number, files: Files): boolean {
    return this.state === 0 && this.syncNow(this.words[shard], shard, files);
  }

  private syncNow(words: JournalWords, shard: number, files: Files): boolean {
    const fd = words.i32[words.fd];
    if (fd < 0) return true;
    try {
      files.syncData(fd);
      return true;
    } catch (error) {
      this.reportSyncFailure(shard, errnoOf(error));
      return false;
    }
  }

  /** Records a failed fsync. From now on nothing is synced and writes are refused (rule "a failed fsync is final"). */
  reportSyncFailure(shard: number, errno: number): void {
    Atomics.store(this.i32, GLOBAL.errno, errno);
    Atomics.store(this.i32, GLOBAL.brokenShard, shard);
    Atomics.or(this.i32, GLOBAL.state, JOURNAL_STATE.syncFailed);
  }

  /** Wakes the journal thread for a group commit. */
  requestSync(): void {
    if (Atomics.exchange(this.i32, GLOBAL.syncWanted, 1) === 0) this.bell.ring();
  }

  /**
   * Clears the disk errors, which no longer matter once all journals have new files with all data. The caller has all
   * latches.
   */
  clearErrors(): void {
    Atomics.store(this.i32, GLOBAL.state, 0);
    this.requestSync();
  }

  /** Wakes the journal thread, because a write has failed; or else the keeper. */
  wakeJournalThread(): void {
    this.bell.ring();
  }

  get hasCommitLog(): boolean {
    return Atomics.load(this.i32, GLOBAL.commitLog) > 0;
  }

  /** True if the journals were synced and closed since they had a commit log. */
  get isCommitLogObsolete(): boolean {
    return Atomics.load(this.i32, GLOBAL.commitLog) < 0;
  }

  /** True if there is no commit log, and a group commit could have used one. */
  get wantsCommitLog(): boolean {
    return Atomics.load(this.i32, GLOBAL.commitLogWanted) !== 0 && !this.hasCommitLog;
  }

  /**
   * Lets group commits use an empty commit log in the directory of the open journals, until one of them is closed or
   * opened.
   */
  useCommitLog(fd: number): void {
    Atomics.store(this.i32, GLOBAL.commitLog, fd + 1);
    Atomics.store(this.i32, GLOBAL.commitLogWanted, 0);
  }

  /** Returns the system's error number if a write to the commit log has failed since the last call, or 0. */
  takeCommitLogErrno(): number {
    return Atomics.exchange(this.i32, GLOBAL.commitLogErrno, 0);
  }

  statistic(name: keyof typeof SYNC_STATISTIC): number {
    return this.f64[GLOBAL.statistics + SYNC_STATISTIC[name]];
  }

  /**
   * Tells the journal thread to write and sync everything and to end; then `stopped()` is true. No thread may append
   * any more.
   */
  stop(): void {
    Atomics.store(this.i32, GLOBAL.stop, 1);
    this.bell.ring();
  }

  stopped(): boolean {
    return Atomics.load(this.i32, GLOBAL.stop) === 2;
  }

  /**
   * Reads the written positions of all shards, which cut no transaction. Retries while a joint flush moves them, which
   * takes microseconds unless its thread is not running.
   */
  captureWritten(positions: Float64Array): void {
    const { i32 } = this;
    for (let tries = 1; ; tries++) {
      const version = Atomics.load(i32, GLOBAL.flushVersion);
      for (const words of this.words) positions[words.shard] = words.loadPosition(words.written);
      if (isUnchanged(i32, GLOBAL.flushVersion, version)) return;
      if ((tries & 63) === 0) this.nap();
    }
  }

  /** Sleeps for 50 µs, while another thread finishes something short. */
  nap(): void {
    Atomics.wait(this.i32, GLOBAL.napping, 0, 0.05);
  }
}

function switchFile(words: JournalWords, file: RotatedFile): void {
  words.i32[words.db] = -1;
  words.i32[words.fd] = file.fd;
  words.i32[words.salt] = file.salt | 0;
  words.f64[words.fileBytes] = words.f64[words.durableBytes] = file.fileBytes;
}

function closeJournal(words: JournalWords, files: Files): void {
  const fd = words.i32[words.fd];
  const head = words.loadHead();
  words.storePosition(words.synced, head);
  words.storePosition(words.durable, head);
  words.i32[words.fd] = -1;
  Atomics.store(words.i32, words.policy, POLICY.none);
  if (fd >= 0) closeQuietly(files, fd);
}
