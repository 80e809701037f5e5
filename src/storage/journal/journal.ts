/**
 * One thread's interface to the journal of one shard. See journal-memory.ts for the memory layout.
 *
 *   with the shard's latch   begin ─► command, arg … or verbatim ─► publish     appends the records of an operation
 *   without latches          drain                                              writes published records to the file
 *
 * Until `publish`, records are staged after the head, where no reader looks. If the operation fails, the next `begin`
 * overwrites them.
 *
 * Invariant 1: begin, append and publish neither wait nor run out of pages (rule "nothing fails under a latch").
 * Invariant 2: publish stores the low word of the head with Atomics.store after all bytes of the records. Readers load
 *              it atomically (JournalWords.loadHead) and see every byte before the head.
 * Invariant 3: all records of an operation are published in one epoch (epochs.ts), and `firstRecord` is stored before
 *              the head. So a thread that has loaded a head can determine the epoch of every record before it
 *              (rule "consistent cut").
 * Invariant 4: after a publication, `unsyncedSince` stays non-zero until a group commit reads the heads. The group
 *              commit clears the word *before* it reads the heads; publish reads the word *after* it has stored the
 *              head. So at least one of the two sees the other's update.
 * Invariant 5: everything before the written position survives a kill of the process, because it is in the page cache,
 *              as are the records of all earlier operations in all shards.
 */

import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { fenceAfterWrite } from '../../../native-free-shm/sync/memory-order.ts';
import type { Scheduler } from '../../../native-free-shm/sync/scheduler.ts';
import type { Files } from '../../env/files.ts';
import { ASSERTS_LATCHES } from '../../env/runtime.ts';
import { ChangeTable } from './change-table.ts';
import type { DiskWaits } from './disk-waits.ts';
import { enterEpoch, leaveEpoch, NO_EPOCH, openEpoch } from './epochs.ts';
import { type FlushResult, type FlushTarget, JointFlush } from './joint-flush.ts';
import {
  DATA_SET,
  GLOBAL,
  type JournalMemory,
  JournalWords,
  NO_RECORDS,
  POLICY,
  type Policy,
} from './journal-memory.ts';
import { RecordLog } from './record-log.ts';

/**
 * The fraction of the chain that a transaction may reserve. The rest is headroom for records that turn out longer than
 * estimated.
 */
const TRANSACTION_SHARE = 0.75;
/**
 * Records up to this length need no blocks reserved in advance, because a pool's spare pages suffice for one such
 * record from each thread.
 */
const MAX_UNRESERVED_BYTES = 2 * 2 ** 20;
/** With aof-strict-everysec, writes wait while the oldest unsynced record is older than this. */
export const MAX_UNSYNCED_MS = 2000;

/** Appends the records of one shard in shared memory, and writes them to its file. Positions count record bytes. */
export class Journal extends RecordLog {
  readonly shard: number;
  readonly changes: ChangeTable;
  /**
   * See JournalMemory.hasDurabilityProvider. Raft's log entries are atomic and may start at any operation.
   * Operations therefore need no MULTI, and must begin and end in database 0.
   */
  readonly hasDurabilityProvider: boolean;
  /**
   * The reason for the last failure of `reserve`: true if the records exceed the journal's capacity, false if the page
   * pool is short of memory.
   */
  isChainFull = false;
  /** This thread's copy of the setting aof-strict-everysec. */
  isStrict = false;
  private readonly words: JournalWords;
  /** The control memory of all journals. */
  readonly i32: Int32Array;
  private readonly f64: Float64Array;
  /** The size of the chain in bytes. */
  private readonly capacityBytes: number;
  private readonly backlogBytes: number;
  private readonly flush: JointFlush;
  private readonly files: Files;
  private readonly waits: DiskWaits | null;
  private readonly bell: Doorbell;
  private generation = -1;
  /** The monotonic time of the operation whose records are appended. */
  private nowMs = 0;
  /** The head after which this thread stages its records. It is maintained only for `assertSoleAppender`. */
  private stagedAfter = 0;

  /**
   * `files` is the file system that drain() writes to. Threads that serve or delay clients pass `waits`, so that their
   * writes are measured.
   */
  constructor(memory: JournalMemory, shard: number, files: Files, waits: DiskWaits | null = null) {
    const words = new JournalWords(memory, shard);
    super(memory.pools[shard], memory, words);
    this.shard = shard;
    this.changes = new ChangeTable(memory.changes, shard);
    this.hasDurabilityProvider = memory.hasDurabilityProvider;
    this.words = words;
    this.i32 = words.i32;
    this.f64 = words.f64;
    this.capacityBytes = memory.blocks * memory.blockBytes;
    this.backlogBytes = memory.backlogBytes;
    this.flush = JointFlush.of(memory);
    this.files = files;
    this.waits = waits;
    this.bell = new Doorbell(words.i32, GLOBAL.bell);
  }

  protected override keptFrom(): number {
    return this.filed();
  }

  /** False if the shard's policy is `none`, which includes `appendonly no`. */
  get enabled(): boolean {
    return this.i32[this.words.policy] !== POLICY.none;
  }

  /** True if a restart would load the durable records: the journal is enabled, and its data set is in place. */
  get isRecoverable(): boolean {
    return this.enabled && this.isDataSetInPlace;
  }

  /** False if the data set is provisional or was discarded. It stays true if the journals are synced and closed. */
  get isDataSetInPlace(): boolean {
    return Atomics.load(this.i32, GLOBAL.dataSet) === DATA_SET.inPlace;
  }

  get policy(): Policy {
    return this.i32[this.words.policy] as Policy;
  }

  /** A random number that identifies the file to which the records are written. It changes only under the latch. */
  get fileSalt(): number {
    return this.i32[this.words.salt];
  }

  // ---- under the latch -------------------------------------------------------------------------------------------

  /** Starts the records of an operation. `nowMs` is its monotonic time. */
  begin(nowMs: number): void {
    const { f64, i32, words } = this;
    const head = f64[words.head];
    if (head !== this.end() || i32[words.generation] !== this.generation) {
      this.generation = i32[words.generation];
      this.moveTo(head);
    }
    this.beginRecords(this.hasDurabilityProvider ? 0 : i32[words.db]);
    this.nowMs = nowMs;
    if (ASSERTS_LATCHES) this.stagedAfter = head;
  }

  /**
   * Returns all blocks whose records have been filed to the page pool. Unlike `trim`, this includes the current
   * block, which may lie between the pages of the pool's other users.
   */
  releaseFiled(): void {
    const { i32, words } = this;
    const head = this.latchedHead();
    if (this.filed() !== head) return this.trim();
    i32[words.generation]++;
    this.restartAt(head);
  }

  /** Returns the same as `head`, without atomic operations. The latch must be held. */
  latchedHead(): number {
    return this.f64[this.words.head];
  }

  /** Makes all appended records visible at once, as an operation that has no records in other shards. */
  publish(): void {
    if (this.hasDurabilityProvider) return this.publishPart(NO_EPOCH, false);
    const epoch = enterEpoch(this.i32);
    this.publishPart(epoch, false);
    leaveEpoch(this.i32, epoch);
  }

  /** Works like `publish` for an operation that has entered `epoch`. See `publishTransaction`. */
  publishPart(epoch: number, isCrossShard: boolean): void {
    this.endRecords();
    if (this.hasDurabilityProvider && this.db !== 0) this.select(0);
    const { f64, i32, words } = this;
    const head = this.end();
    if (ASSERTS_LATCHES) this.assertSoleAppender(head);
    if (head === f64[words.head]) return;
    if (epoch !== NO_EPOCH) {
      if (ASSERTS_LATCHES) this.assertEpochOrder(epoch);
      if (f64[words.firstRecord + epoch] === NO_RECORDS) f64[words.firstRecord + epoch] = f64[words.head];
      if (isCrossShard) this.markTransaction(epoch);
    }
    f64[words.head] = head;
    i32[words.db] = this.db;
    Atomics.store(i32, words.headLow, head | 0);
    fenceAfterWrite();
    if (f64[words.unsyncedSince] === 0) f64[words.unsyncedSince] = this.nowMs;
  }

  /** Records that this journal's records in an entered `epoch` are atomic with records of other journals. */
  markTransaction(epoch: number): void {
    this.i32[this.words.hasTransaction + epoch] = 1;
  }

  /** Asserts that no other thread has published since `begin`, which the latch prevents, and that the head advances. */
  private assertSoleAppender(head: number): void {
    if (this.latchedHead() !== this.stagedAfter || head < this.stagedAfter)
      throw new Error(`Journal invariant violated: records of shard ${this.shard} were appended without its latch`);
    this.stagedAfter = head;
  }

  /** Asserts that no record of the closed epoch follows a record of the open epoch. */
  private assertEpochOrder(epoch: number): void {
    if (openEpoch(this.i32) !== epoch && this.words.isMember(epoch ^ 1))
      throw new Error(
        `Journal invariant violated: records of shard ${this.shard} are not in the order of their epochs`,
      );
  }

  /**
   * Discards the pending records by marking them written and durable, so they reach no log entry and no reply waits for
   * them. Call it while Raft is not creating log entries. The head is advanced so that every key
   * counts as changed, because applied log entries bypass the change table. Nothing is appended for that, because the
   * pool may have no block to give.
   */
  skipRecords(): void {
    const { i32, words } = this;
    const head = this.latchedHead() + 1;
    this.begin(this.nowMs);
    this.generation = ++i32[words.generation];
    this.restartAt(head);
    this.moveTo(head);
    words.resetDurable(head);
    this.publish();
    words.storeWritten(head);
  }

  /**
   * Returns true if writes must wait because too many published bytes have not been written. The result is exact only
   * under the latch. An operation that is already running may exceed the limit.
   */
  backlogFull(): boolean {
    const { i32, words } = this;
    const backlog = (i32[words.headLow] - i32[words.writtenLow]) >>> 0;
    return backlog > this.backlogBytes || (backlog > this.blockBytes && this.pool.isTight);
  }

  /**
   * Returns true if a write must wait for an fsync: the policy is `everysec` with aof-strict-everysec, and the oldest
   * unsynced record is older than MAX_UNSYNCED_MS. `nowMs` is monotonic.
   */
  syncLate(nowMs: number): boolean {
    return this.isStrict && this.policy === POLICY.everysec && this.words.unsyncedAgeMs(nowMs) > MAX_UNSYNCED_MS;
  }

  /**
   * Returns true if `bytes` bytes of records fit. Call it before a command's first change. A transaction must leave a
   * quarter of the chain free, because its commands estimate from the length of their arguments, and their records may
   * be longer (RENAME, SUNIONSTORE …). For long records the blocks are allocated now, and stay reserved until
   * `releaseHeld`.
   */
  reserve(bytes: number, inTransaction = false): boolean {
    const share = inTransaction ? TRANSACTION_SHARE : 1;
    this.isChainFull = this.exceedsChain(bytes, share);
    if (this.isChainFull) return false;
    if (bytes <= MAX_UNRESERVED_BYTES && !this.pool.isTight) return true;
    // The size is doubled because the replication stream may need the same amount at the same time.
    if (!this.hasBlocksFor((2 * bytes) / share)) return false;
    return bytes <= MAX_UNRESERVED_BYTES || this.holdBlocksBefore(this.latchedHead() + bytes);
  }

  /** Returns true if `bytes` more would exceed a share of the chain, by default that of a transaction. */
  exceedsChain(bytes: number, share = TRANSACTION_SHARE): boolean {
    const { i32, words } = this;
    const used = (i32[words.headLow] - i32[words.filedLow]) >>> 0;
    return used + bytes + 2 * this.blockBytes > this.capacityBytes * share;
  }

  // ---- without the latch -----------------------------------------------------------------------------------------

  /** Returns true if there are published records that a kill would lose. */
  undrained(): boolean {
    return this.i32[this.words.headLow] !== this.i32[this.words.writtenLow];
  }

  /** Returns true if a write of published records has failed, or their file has been closed. */
  isRefused(): boolean {
    const { i32, words } = this;
    const isClosed = i32[words.fd] < 0 && !this.hasDurabilityProvider;
    return (i32[words.writeError] !== 0 || isClosed) && this.enabled && this.undrained();
  }

  /**
   * Writes the records before `position` to the file or the flush log (page cache), together with all records of their
   * epochs in other shards. Any thread can do this, usually the worker whose replies wait for the records (rule
   * "written before the reply"). Returns false if another thread is publishing or writing, or a write failed; call it
   * again after `whenDrainFree`. `written()` returns how far it got, and JournalControl.state shows whether the disk
   * has failed.
   *
   * With Raft, it only wakes the Raft thread, which copies the records into a log entry.
   */
  drain(position = -1): boolean {
    if (this.hasDurabilityProvider) {
      this.bell.ring();
      return true;
    }
    return !this.undrained() || this.flushTo(position < 0 ? this.head() : position, 'anywhere') === 'written';
  }

  /** Works like `drain`, for a caller that needs the records in the shard's own file. */
  drainToFile(position = this.head()): boolean {
    return this.hasDurabilityProvider ? this.drain() : this.flushTo(position, 'files') === 'written';
  }

  /** Works like `drainToFile`, but also tries again after a failed write. The journal thread calls it. */
  retryDrain(): FlushResult {
    return this.flushTo(this.head(), 'retry');
  }

  private flushTo(position: number, target: FlushTarget): FlushResult {
    const { words } = this;
    const reached = target === 'anywhere' ? words.written : words.filed;
    let result: FlushResult = 'written';
    while (words.loadPosition(reached) < position) {
      if (result !== 'written') return result;
      result = this.i32[words.fd] < 0 ? 'failed' : this.flush.run(this.files, this.waits, target);
    }
    return 'written';
  }

  /**
   * Returns a promise that resolves when the thread for which `drain` had to wait has finished, or null if it has
   * already.
   */
  whenDrainFree(scheduler: Pick<Scheduler, 'waitAsync'>): Promise<unknown> | null {
    return this.flush.whenFree(scheduler);
  }

  /**
   * Appends an empty batch that records the durable position. This lets recovery distinguish corruption of the last
   * batch from a torn tail.
   */
  seal(): boolean {
    const durable = this.words.loadPosition(this.words.synced);
    return this.i32[this.words.fd] >= 0 && this.flush.seal(this.words.shard, this.files, durable);
  }

  head(): number {
    return this.words.loadHead();
  }

  written(): number {
    return this.words.loadPosition(this.words.written);
  }

  filed(): number {
    return this.words.loadPosition(this.words.filed);
  }

  durable(): number {
    return this.words.loadPosition(this.words.durable);
  }

  fileBytes(): number {
    return this.f64[this.words.fileBytes];
  }

  /** Returns how many group commits have synced this shard since the server started, also through the commit log. */
  syncs(): number {
    return this.f64[this.words.syncs];
  }

  /** Returns the total time that those group commits spent in fsync, in ms. */
  syncMs(): number {
    return this.f64[this.words.syncMs];
  }

  /** Returns the number of batches written since the start. */
  batches(): number {
    return this.f64[this.words.batches];
  }
}

/**
 * Publishes the records in the first `count` journals as one transaction, so that recovery keeps all of them or none.
 * The caller must hold the latches of all these shards, and passes the epoch that it has entered, if any.
 */
export function publishTransaction(journals: readonly Journal[], count = journals.length, entered = NO_EPOCH): void {
  if (count === 0) return;
  if (count === 1 && entered === NO_EPOCH) return journals[0].publish();
  const { i32 } = journals[0];
  const epoch = entered === NO_EPOCH ? enterEpoch(i32) : entered;
  for (let i = 0; i < count; i++) journals[i].publishPart(epoch, count > 1);
  if (entered === NO_EPOCH) leaveEpoch(i32, epoch);
}
