/**
 * A *joint flush* writes one epoch (epochs.ts): one batch to the file of each *member*, a shard with records of the
 * epoch. All records reach their files this way. The thread that acquires GLOBAL.flush plans the batches. Every thread
 * that needs a flush meanwhile writes some of them, and the thread that finishes last commits and releases the lock.
 * Small epochs go to the flush log instead (flush-log.ts), and a later flush *files* them all as one epoch.
 *
 * A batch has *links* to the ends of other batches. Recovery drops a batch whose link points to missing data, and all
 * later batches of its shard. The links form a *ring* through the members, so an epoch is kept or dropped as a whole.
 * The ring's first member, the *anchor*, also links to the previous anchor, so recovery keeps a prefix of the epochs:
 *
 *   epoch 7   shard 0 ─► shard 2 ─► shard 3 ─► (shard 0)
 *                ▲
 *   epoch 8   shard 1 ─► shard 4 ─► (shard 1)
 *
 * If the shards have different fsync policies, a power loss in a weaker shard must not cost data of a stronger one. The
 * ring then has only the members with the strongest policy. The other members link to the anchor, which is written
 * after them, so a killed process still leaves whole epochs. A transaction lowers the ring to its weakest shard.
 *
 * Invariant 1: the batches contain all records of the closed epoch and none of the open epoch, so their ends are a
 *              prefix of the history (rule "consistent cut").
 * Invariant 2: no written position advances until all batches are in their files. After a failure the epoch stays
 *              closed, and the next attempt writes it again.
 * Invariant 3: each batch has a *level*, which is a policy, and links only to batches of at least that level. A group
 *              commit finds the files that a sync depends on by their levels (`levelEnd`).
 * Invariant 4: a flush never waits.
 */
import { beginChange, endChange } from '../../../native-free-shm/sync/memory-order.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { Files } from '../../env/files.ts';
import { BatchWriter } from './batch-writer.ts';
import type { DiskWaits } from './disk-waits.ts';
import { closeEpoch, retireEpoch, STILL_PUBLISHING, whenPublisherLeaves } from './epochs.ts';
import { FlushLog } from './flush-log.ts';
import {
  FLUSH_MEMBERS_BYTE,
  GLOBAL,
  GLOBAL_F64,
  type JournalMemory,
  JournalWords,
  NO_ANCHOR,
  NO_RECORDS,
  POLICY,
  releaseWord,
} from './journal-memory.ts';

/** `busy`: other threads are still publishing or writing. */
export type FlushResult = 'written' | 'busy' | 'failed';

/**
 * Where a caller needs its records: anywhere that survives a kill, or in the shards' files. `retry` is like `files`,
 * and also repeats a failed write.
 */
export type FlushTarget = 'anywhere' | 'files' | 'retry';

/** Stands for the epoch in a flush that files the flush log. */
const LOGGED_EPOCHS = 2;

const flushes = new WeakMap<JournalMemory, JointFlush>();

/** Takes part in joint flushes on one thread. Writes block the thread. Failures are recorded, not thrown. */
export class JointFlush {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly writers: readonly BatchWriter[];
  /** The members of the running flush, in shared memory: the anchor, the rest of the ring, and the weaker members. */
  private readonly members: Uint8Array;
  /** The policy of each shard as `plan` has read it, because a policy can change at any time. */
  private readonly policies: Uint8Array;
  private readonly log: FlushLog;
  private readonly previousAnchor = { shard: 0, end: 0 };

  /**
   * Returns this thread's instance for `memory`. All journals of the thread share it, because it contains a writer for
   * every shard.
   */
  static of(memory: JournalMemory): JointFlush {
    if (!flushes.has(memory)) flushes.set(memory, new JointFlush(memory));
    return flushes.get(memory)!;
  }

  private constructor(memory: JournalMemory) {
    const { control, shards } = memory;
    this.i32 = new Int32Array(control);
    this.f64 = new Float64Array(control);
    this.writers = Array.from({ length: shards }, (_, i) => new BatchWriter(memory, new JournalWords(memory, i)));
    this.members = new Uint8Array(control, FLUSH_MEMBERS_BYTE, shards);
    this.policies = new Uint8Array(shards);
    this.log = new FlushLog(control, this.writers);
  }

  /**
   * Writes the oldest unwritten epoch, or first files the flush log if that is necessary. Helps instead if another
   * thread has begun a flush.
   */
  run(files: Files, waits: DiskWaits | null, target: FlushTarget): FlushResult {
    const { i32, log } = this;
    if (this.tryLock()) {
      const epoch = target === 'anywhere' || log.isEmpty ? closeEpoch(i32) : LOGGED_EPOCHS;
      if (epoch === STILL_PUBLISHING || (target !== 'retry' && this.refusesAfterFailure())) {
        releaseWord(i32, GLOBAL.flush);
        return epoch === STILL_PUBLISHING ? 'busy' : 'failed';
      }
      if (epoch !== LOGGED_EPOCHS) this.plan(epoch);
      if (target === 'anywhere' && this.tryLog(files, waits)) {
        releaseWord(i32, GLOBAL.flush);
        return 'written';
      }
      if (!log.isEmpty) this.planFiling();
      // Any thread may write the last members. `finish` writes the anchor if it is not among them.
      const sharedCount = i32[GLOBAL.flushCount] - Number(this.hasWeakerMembers);
      if (sharedCount === 0) return this.finish(files, waits);
      i32[GLOBAL.flushUnfinished] = sharedCount;
      Atomics.store(i32, GLOBAL.flushUnclaimed, sharedCount);
    }
    for (let index = this.claim(); index >= 0; index = this.claim()) {
      this.write(index, files, waits);
      if (Atomics.sub(i32, GLOBAL.flushUnfinished, 1) === 1) return this.finish(files, waits);
    }
    return 'busy';
  }

  /** Returns a promise that resolves when `run` may get further, or null if that is so already. */
  whenFree(scheduler: Pick<Scheduler, 'waitAsync'>): Promise<unknown> | null {
    const { i32 } = this;
    if (!this.tryLock())
      return Atomics.compareExchange(i32, GLOBAL.flush, 1, 2) === 0 ? null : scheduler.waitAsync(i32, GLOBAL.flush, 2);
    const left = whenPublisherLeaves(i32, scheduler);
    releaseWord(i32, GLOBAL.flush);
    return left;
  }

  /** Appends an empty batch with the durable position `safe` to one file. Returns false if that is not possible now. */
  seal(shard: number, files: Files, safe: number): boolean {
    if (!this.tryLock()) return false;
    const writer = this.writers[shard];
    writer.end = writer.start;
    const isWritten = writer.errno === 0 && this.log.isEmpty && writer.write(files, null, null, safe) === 0;
    if (isWritten) writer.commit();
    releaseWord(this.i32, GLOBAL.flush);
    return isWritten;
  }

  private tryLock(): boolean {
    return Atomics.compareExchange(this.i32, GLOBAL.flush, 0, 1) === 0;
  }

  // ---- planning

  /** Selects the members, and the ends of their batches. */
  private plan(epoch: number): void {
    const { i32, members, policies } = this;
    const level = this.ringLevel(epoch);
    let ringCount = 0;
    let count = 0;
    let followsAnchor = i32[GLOBAL.anchorShard] === NO_ANCHOR || i32[GLOBAL.anchorLevel] < level;
    for (const writer of this.writers) {
      const { words } = writer;
      if (!words.isMember(epoch)) continue;
      const { f64, shard } = words;
      // The head must be loaded before `firstRecord`, because a publisher stores them in the opposite order.
      const head = words.loadHead(f64[words.written]);
      const openRecord = f64[words.firstRecord + (epoch ^ 1)];
      writer.end = openRecord === NO_RECORDS ? head : Math.min(head, openRecord);
      f64[words.levelEnd + Math.min(policies[shard], level)] = writer.end;
      members[count++] = shard;
      if (policies[shard] < level) continue;
      members[count - 1] = members[ringCount];
      members[ringCount++] = shard;
      // A batch depends on the earlier batches of its shard without a link.
      if (shard === i32[GLOBAL.anchorShard]) followsAnchor = true;
    }
    this.storePlan(epoch, level, count, ringCount, followsAnchor);
  }

  /** Works like `plan` for all epochs in the flush log. They have the lowest level, so all members form the ring. */
  private planFiling(): void {
    const { i32, members } = this;
    let count = 0;
    let followsAnchor = i32[GLOBAL.anchorShard] === NO_ANCHOR;
    for (const writer of this.writers) {
      writer.end = writer.words.loadPosition(writer.words.written);
      if (writer.end === writer.start) continue;
      members[count++] = writer.shard;
      if (writer.shard === i32[GLOBAL.anchorShard]) followsAnchor = true;
    }
    this.storePlan(LOGGED_EPOCHS, POLICY.no, count, count, followsAnchor);
  }

  private storePlan(epoch: number, level: number, count: number, ringCount: number, followsAnchor: boolean): void {
    const { i32 } = this;
    i32[GLOBAL.flushEpoch] = epoch;
    i32[GLOBAL.flushLevel] = level;
    i32[GLOBAL.flushCount] = count;
    i32[GLOBAL.flushRingCount] = ringCount;
    i32[GLOBAL.flushLinksAnchor] = followsAnchor ? 0 : 1;
    i32[GLOBAL.flushErrno] = 0;
  }

  /**
   * Reads the policies, and returns the weakest policy that belongs to the ring. If all shards have the same policy,
   * that is the lowest level, at which a batch may depend on any other.
   */
  private ringLevel(epoch: number): number {
    const { policies } = this;
    let isUniform = true;
    let strongest: number = POLICY.no;
    let weakestInTransaction: number = POLICY.always;
    for (const { words } of this.writers) {
      const policy = (policies[words.shard] = Math.max(words.i32[words.policy], POLICY.no));
      if (policy !== policies[0]) isUniform = false;
      if (!words.isMember(epoch)) continue;
      strongest = Math.max(strongest, policy);
      if (words.i32[words.hasTransaction + epoch] !== 0) weakestInTransaction = Math.min(weakestInTransaction, policy);
    }
    return isUniform ? POLICY.no : Math.min(strongest, weakestInTransaction);
  }

  // ---- writing

  /** Writes the planned epoch to the flush log, and commits it. Returns false if it must go to the shards' files. */
  private tryLog(files: Files, waits: DiskWaits | null): boolean {
    const { i32, members, writers, log } = this;
    const count = i32[GLOBAL.flushCount];
    if (count > 0) {
      // With `always`, a group commit would need the files at once.
      if (i32[GLOBAL.flushLevel] !== POLICY.no || this.policies[members[0]] === POLICY.always) return false;
      let bytes = 0;
      for (let i = 0; i < count; i++) bytes += writers[members[i]].unwrittenBytes;
      if (!log.accepts(count, bytes)) return false;
      const { words } = writers[members[0]];
      waits?.beginWrite(words);
      const isLogged = log.append(files, members, count);
      waits?.endWrite(words);
      if (!isLogged) return false;
    }
    this.retire();
    for (let i = 0; i < count; i++) writers[members[i]].words.storeLogged(writers[members[i]].end);
    return true;
  }

  /** Returns the index of a member that this thread must write, or -1 if none is left. */
  private claim(): number {
    const { i32 } = this;
    for (let unclaimed = Atomics.load(i32, GLOBAL.flushUnclaimed); unclaimed > 0;) {
      const seen = Atomics.compareExchange(i32, GLOBAL.flushUnclaimed, unclaimed, unclaimed - 1);
      if (seen === unclaimed) return this.hasWeakerMembers ? unclaimed : unclaimed - 1;
      unclaimed = seen;
    }
    return -1;
  }

  private get hasWeakerMembers(): boolean {
    return this.i32[GLOBAL.flushCount] > this.i32[GLOBAL.flushRingCount];
  }

  /** Writes the batch of the member at `index`, unless another write of this flush has failed. */
  private write(index: number, files: Files, waits: DiskWaits | null): void {
    const { i32, members, writers, previousAnchor } = this;
    if (i32[GLOBAL.flushErrno] !== 0) return;
    const writer = writers[members[index]];
    const next = index + 1 < i32[GLOBAL.flushRingCount] ? index + 1 : 0;
    const linksAnchor = index === 0 && i32[GLOBAL.flushLinksAnchor] !== 0;
    if (linksAnchor) {
      previousAnchor.shard = writers[i32[GLOBAL.anchorShard]].shard;
      previousAnchor.end = this.f64[GLOBAL_F64.anchorEnd];
    }
    waits?.beginWrite(writer.words);
    const errno = writer.write(
      files,
      next === index ? null : writers[members[next]],
      linksAnchor ? previousAnchor : null,
      i32[GLOBAL.flushEpoch] === LOGGED_EPOCHS ? this.f64[writer.words.loggedSafe] : undefined,
    );
    waits?.endWrite(writer.words);
    if (errno !== 0) i32[GLOBAL.flushErrno] = errno;
  }

  /** Commits or rolls back all batches, and releases the lock. */
  private finish(files: Files, waits: DiskWaits | null): FlushResult {
    const { i32 } = this;
    if (this.hasWeakerMembers) this.write(0, files, waits);
    const errno = i32[GLOBAL.flushErrno];
    if (errno === 0) this.commit();
    else {
      for (let i = 0; i < i32[GLOBAL.flushCount]; i++) this.writers[this.members[i]].rollBack(files);
      this.refuse(errno);
    }
    releaseWord(i32, GLOBAL.flush);
    return errno === 0 ? 'written' : 'failed';
  }

  /**
   * Advances the positions of all members inside a seqlock, so that JournalControl.captureFiled sees all of the updates
   * or none.
   */
  private commit(): void {
    const { i32, f64, members, writers } = this;
    const count = i32[GLOBAL.flushCount];
    if (i32[GLOBAL.flushEpoch] === LOGGED_EPOCHS) this.log.clear();
    else this.retire();
    beginChange(i32, GLOBAL.flushVersion);
    for (let i = 0; i < count; i++) writers[members[i]].commit();
    endChange(i32, GLOBAL.flushVersion);
    if (count > 0) {
      i32[GLOBAL.anchorShard] = members[0];
      i32[GLOBAL.anchorLevel] = i32[GLOBAL.flushLevel];
      f64[GLOBAL_F64.anchorEnd] = writers[members[0]].end;
    }
  }

  /** Marks the planned epoch as written. */
  private retire(): void {
    const { i32, f64, members, writers } = this;
    const epoch = i32[GLOBAL.flushEpoch];
    for (let i = 0; i < i32[GLOBAL.flushCount]; i++) {
      const { words } = writers[members[i]];
      f64[words.firstRecord + epoch] = NO_RECORDS;
      i32[words.hasTransaction + epoch] = 0;
    }
    retireEpoch(i32);
  }

  // ---- failures

  /** Returns true if a write has failed, and the journal thread has not repeated it yet. */
  private refusesAfterFailure(): boolean {
    for (const { errno } of this.writers) {
      if (errno === 0) continue;
      this.refuse(errno);
      return true;
    }
    return false;
  }

  /** Records the error for every shard with unfiled records, because none may be written before the failed ones. */
  private refuse(errno: number): void {
    for (const writer of this.writers) {
      const { words } = writer;
      const isLogged = writer.start < words.loadPosition(words.written);
      if (isLogged || words.isMember(0) || words.isMember(1)) writer.reportFailure(errno);
    }
  }
}
