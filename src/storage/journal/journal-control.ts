/**
 * Controls all journals of the process: the disk's error state, policies, sync requests and file rotation. The shared
 * words are in the global area of journal-memory.ts.
 *
 * Invariant 1: a thread that waits for a durable position registers *first* and reads the position *again* afterwards.
 *              A group commit stores the positions first and reads the set of waiting threads afterwards. So at least
 *              one of the two sees the other's update, and no wake-up is lost (rule "register, then check again").
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { isUnchanged } from '../../../native-free-shm/sync/memory-order.ts';
import { closeQuietly, errnoOf, errnoText, type Files, isNoSpace } from '../../env/files.ts';
import type { Journal } from './journal.ts';
import {
  DATA_SET,
  exclusively,
  GLOBAL,
  JOURNAL_STATE,
  type JournalMemory,
  JournalWords,
  POLICY,
  type Policy,
  releaseWord,
  reopenJournals,
  SYNC_STATISTIC,
} from './journal-memory.ts';

/** The new file to which a journal is switched by rotateJournals. */
export interface RotatedFile {
  fd: number;
  salt: number;
  fileBytes: number;
}

/** One thread's access to the state that all journals share. Any thread can create an instance over the same memory. */
export class JournalControl {
  readonly shards: number;
  private readonly memory: JournalMemory;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly words: JournalWords[] = [];
  /** The doorbell of the journal thread, or of the Raft thread. */
  readonly bell: Doorbell;

  constructor(memory: JournalMemory) {
    this.shards = memory.shards;
    this.memory = memory;
    for (let shard = 0; shard < memory.shards; shard++) this.words.push(new JournalWords(memory, shard));
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control);
    this.bell = new Doorbell(this.i32, GLOBAL.bell);
  }

  /** The bits of JOURNAL_STATE, or 0 if there is no error. */
  get state(): number {
    return this.i32[GLOBAL.state];
  }

  /** Returns the system's message for the disk error that `state` reports, or ''. */
  diskErrorText(): string {
    const errno = this.i32[GLOBAL.errno];
    return errno === 0 ? '' : errnoText(errno);
  }

  /** Returns true if the disk error that `state` reports is a lack of free space. */
  isDiskFull(): boolean {
    return isNoSpace(this.i32[GLOBAL.errno]);
  }

  /** See DATA_SET.provisional. It changes only under all latches. */
  get isProvisional(): boolean {
    return Atomics.load(this.i32, GLOBAL.dataSet) === DATA_SET.provisional;
  }

  set isProvisional(value: boolean) {
    Atomics.store(this.i32, GLOBAL.dataSet, value ? DATA_SET.provisional : DATA_SET.inPlace);
  }

  get hasFiles(): boolean {
    return this.words.some(({ i32, fd }) => i32[fd] >= 0);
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

  /** Wakes the registered threads and clears their registrations. */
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

  /** Records whether any durability rule has a policy that requires fsync. */
  setRulesRequireSync(promise: boolean): void {
    Atomics.store(this.i32, GLOBAL.rulesRequireSync, promise ? 1 : 0);
  }

  /**
   * Makes all records durable, closes all files and sets the policies to `none`. The caller must hold all latches. If a
   * write or fsync fails, it closes nothing and returns false.
   */
  closeJournals(journals: readonly Journal[], files: Files): boolean {
    if (!this.drainBlocking(() => journals.every((journal) => journal.drainToFile()))) return false;
    let closed = false;
    exclusively(this.i32, () => {
      if (!this.syncFiles(files)) return;
      for (const words of this.words) closeJournal(words, files);
      Atomics.store(this.i32, GLOBAL.commitLog, -1);
      closed = true;
    });
    this.requestSync();
    return closed;
  }

  /**
   * Closes the files without writing or syncing, once no thread is using them. The policies stay, and no position but
   * the head advances until the journals are opened again.
   */
  detachFiles(files: Files): void {
    exclusively(this.i32, () => this.closeFiles(files));
  }

  /** Works like `detachFiles` without waiting. Call it only after the server's threads have stopped. */
  closeFiles(files: Files): void {
    for (const { i32, fd } of this.words) {
      if (i32[fd] >= 0) closeQuietly(files, i32[fd]);
      i32[fd] = -1;
    }
  }

  /**
   * Closes the files, discards the unwritten records and the disk errors, and sets the policies to `none`. The caller
   * must hold all latches.
   */
  discardJournals(files: Files): void {
    this.detachFiles(files);
    // This comes first, because reopening advances the durable positions.
    Atomics.store(this.i32, GLOBAL.dataSet, DATA_SET.discarded);
    const closed = { fd: -1, fileBytes: 0, salt: 0, policy: POLICY.none };
    reopenJournals(
      this.memory,
      this.words.map((words) => ({ ...closed, position: words.loadHead() })),
    );
    this.clearErrors();
  }

  /**
   * Asks the journal thread to postpone its next periodic group commit briefly. On a slow disk, group commits run back
   * to back, and `rotateJournals` would wait for them while holding all latches. Wait for `hasGap` before acquiring the
   * latches.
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
   * Switches all journals to new files, starting at their current heads. The caller must hold all latches.
   *
   *   1. the published records are written to the old files, without fsync
   *   2. `begin` initializes a shard's new file for the records from `position` on
   *   3. `name` adds the new file to the shard's manifest
   *
   * If `name` fails for a shard, that shard and all later ones keep their old files, so every manifest stays correct.
   * Durable positions do not advance until the caller calls `endRotation`, after the old and new files and the
   * manifests are on stable storage. Returns the heads, the old file descriptors (which the caller must sync), and the
   * number of shards that were switched. Returns null if no shard was switched.
   */
  rotateJournals(
    journals: readonly Journal[],
    begin: (shard: number, position: number) => RotatedFile,
    name: (shard: number) => void,
  ): { heads: number[]; oldFds: number[]; rotated: number } | null {
    if (!this.drainBlocking(() => journals.every((journal) => journal.drainToFile()))) return null;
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
      // A file's first line or a manifest could not be written, for example on a full disk. Only the first `rotated`
      // shards switch to a new file.
      if (rotated === 0) {
        releaseWord(this.i32, GLOBAL.round);
        return null;
      }
    }
    for (let shard = 0; shard < rotated; shard++) switchFile(this.words[shard], made[shard]);
    return { heads, oldFds, rotated };
  }

  /**
   * Completes the rotation started by rotateJournals, and allows group commits again. Everything before `heads` must be
   * on stable storage. The heads are a consistent cut, and become the durable positions. Pass null if a sync
   * failed and has been reported.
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
   * Syncs all files, without advancing their durable positions. The caller must hold all latches. Returns false on a
   * disk error, and records a failed fsync in `state`.
   */
  syncFiles(files: Files): boolean {
    return this.state === 0 && this.words.every((words, shard) => this.syncNow(words, shard, files));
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

  /** Records a failed fsync. From now on nothing is synced and writes are rejected (rule "a failed fsync is final"). */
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
   * Clears the disk error state. Call it once all journals have new files that contain all data. The caller must hold
   * all latches.
   */
  clearErrors(): void {
    Atomics.store(this.i32, GLOBAL.state, 0);
    this.requestSync();
  }

  /** Wakes the journal thread so that it handles a disk error. With Raft, it wakes the Raft thread instead. */
  wakeJournalThread(): void {
    this.bell.ring();
  }

  get hasCommitLog(): boolean {
    return Atomics.load(this.i32, GLOBAL.commitLog) > 0;
  }

  /** True if the journals have been synced and closed, so an existing commit log is no longer needed. */
  get isCommitLogObsolete(): boolean {
    return Atomics.load(this.i32, GLOBAL.commitLog) < 0;
  }

  /**
   * True if there is no commit log, and a group commit or a flush could have used its file. The pass of an abandoned
   * flush log must be filed first, because it cannot continue in a new file.
   */
  get wantsCommitLog(): boolean {
    const { i32 } = this;
    const isFiled = !this.hasCommitLog && Atomics.load(i32, GLOBAL.flushLogEnd) === 0;
    return isFiled && Atomics.load(i32, GLOBAL.commitLogWanted) !== 0;
  }

  /**
   * Stops using the file of both logs. The next group commit writes and syncs what is only there. No rotation may be in
   * progress.
   */
  abandonCommitLog(): void {
    exclusively(this.i32, () => Atomics.store(this.i32, GLOBAL.commitLog, 0));
    this.requestSync();
  }

  /**
   * Makes the empty commit log `fd` available to group commits. It must be in the directory of the open journals, and
   * stays in use until any journal is closed or opened.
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
   * Asks the journal thread to write and sync everything and then exit. `stopped()` becomes true when it has finished.
   * No thread may append after this is called.
   */
  stop(): void {
    Atomics.store(this.i32, GLOBAL.stop, 1);
    this.bell.ring();
  }

  stopped(): boolean {
    return Atomics.load(this.i32, GLOBAL.stop) === 2;
  }

  /**
   * Reads a consistent set of filed positions, one that splits no epoch, into `positions`. Retries while a
   * joint flush is updating them, which takes microseconds unless that thread has been descheduled.
   */
  captureFiled(positions: Float64Array): void {
    const { i32 } = this;
    for (let tries = 1; ; tries++) {
      const version = Atomics.load(i32, GLOBAL.flushVersion);
      for (const words of this.words) positions[words.shard] = words.loadPosition(words.filed);
      if (isUnchanged(i32, GLOBAL.flushVersion, version)) return;
      if ((tries & 63) === 0) this.nap();
    }
  }

  /**
   * Repeats `drain` until it succeeds, and naps while other threads are in the way. Returns false if the disk has
   * failed, or once `mayNap` returns false.
   */
  drainBlocking(drain: () => boolean, mayNap = (): boolean => true): boolean {
    while (!drain()) {
      if (this.state !== 0 || !mayNap()) return false;
      this.nap();
    }
    return true;
  }

  /** Sleeps for 50 µs. Used while polling for another thread to finish a short operation. */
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
