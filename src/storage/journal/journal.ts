/**
 * The journal of one shard, as one thread uses it. Picture of the memory: journal-memory.ts.
 *
 *   with the shard's latch   begin ─► command, arg … or verbatim ─► publish        appends the records of an operation
 *   without latches          drain                                                 writes published records to the file
 *
 * Until `publish`, records are behind the head, where no reader looks. After a failure the next `begin` overwrites
 * them.
 *
 * Invariant 1: begin, append and publish neither wait nor run out of pages (rule "nothing fails under a latch").
 * Invariant 2: publish stores the low word of the head with Atomics.store after all bytes of the records. Readers load
 *              it atomically (JournalWords.loadHead) and see every byte before the head.
 * Invariant 3: the parts of a transaction over several shards are published between one `txBegun` and one `txEnded`,
 *              after all bytes of all parts are written. Heads that are read between equal counters cut no transaction
 *              (rule "consistent cut").
 * Invariant 4: after a publication, `unsyncedSince` is not 0 until a group commit reads the heads. That clears the word
 *              *before* it reads the heads; publish reads the word *after* it has stored the head. So one of the two
 *              sees the other.
 */
import { fenceAfterWrite } from '../../../native-free-shm/sync/memory-order.ts';
import { errnoText, type Files } from '../../env/files.ts';
import { ChangeTable } from './change-table.ts';
import type { DiskWaits } from './disk-waits.ts';
import { JournalDrain } from './journal-drain.ts';
import {
  GLOBAL,
  type JournalMemory,
  JournalWords,
  PART_RING,
  PART_WORDS,
  POLICY,
  type Policy,
} from './journal-memory.ts';
import { RecordLog } from './record-log.ts';

/** The share of the chain that a transaction may fill. The rest is for records that are longer than estimated. */
const TRANSACTION_SHARE = 0.75;
/** The spare pages of a pool are enough for a record of this length from each thread. */
const MAX_UNASKED_BYTES = 2 * 2 ** 20;
/** Redis reads lines that begin with # into 1024 bytes. */
const MAX_LINE_BYTES = 1000;
/** Writes wait while the ring of parts has fewer free entries. Each running operation adds at most one. */
const PART_SLACK = 128;
/** With aof-strict-everysec, writes wait while the oldest unsynced record is older than this. */
export const MAX_UNSYNCED_MS = 2000;

const MARK_WORD = '#SKEIN-TX ';

/** Appends the records of one shard in shared memory, and writes them to its file. Positions count record bytes. */
export class Journal extends RecordLog {
  readonly shard: number;
  readonly changes: ChangeTable;
  /**
   * See JournalMemory. A log entry is atomic and may begin at any operation. So operations need neither MULTI nor
   * marks, and begin and end in database 0.
   */
  readonly feedsKeeper: boolean;
  /** After `reserve` has failed: true if the records are too long for any journal, false if memory is short. */
  isChainFull = false;
  /** This thread's copy of the setting aof-strict-everysec. */
  isStrict = false;
  private readonly words: JournalWords;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  /** The size of the chain in bytes. */
  private readonly capacityBytes: number;
  private readonly backlogBytes: number;
  private readonly drainer: JournalDrain;
  private epoch = -1;
  /** The monotonic time of the operation whose records are appended. */
  private nowMs = 0;

  /** `files` is what drain() writes with. Threads that clients wait for pass `waits`, to measure the disk. */
  constructor(memory: JournalMemory, shard: number, files: Files, waits: DiskWaits | null = null) {
    const words = new JournalWords(memory, shard);
    super(memory.pools[shard], memory, words);
    this.shard = memory.firstShard + shard;
    this.changes = new ChangeTable(memory.changes, shard);
    this.feedsKeeper = memory.feedsKeeper;
    this.words = words;
    this.i32 = words.i32;
    this.f64 = words.f64;
    this.capacityBytes = memory.blocks * memory.blockBytes;
    this.backlogBytes = memory.backlogBytes;
    this.drainer = new JournalDrain(memory, words, shard, files, waits);
  }

  protected override keptFrom(): number {
    return this.written();
  }

  /** False with the policy `none` and with appendonly off. */
  get enabled(): boolean {
    return this.i32[this.words.policy] !== POLICY.none;
  }

  get policy(): Policy {
    return this.i32[this.words.policy] as Policy;
  }

  // ---- under the latch -------------------------------------------------------------------------------------------

  /** Starts the records of an operation. `nowMs` is its monotonic time. */
  begin(nowMs: number): void {
    const { f64, i32, words } = this;
    const head = f64[words.head];
    if (head !== this.end() || i32[words.epoch] !== this.epoch) {
      this.epoch = i32[words.epoch];
      this.moveTo(head);
    }
    this.beginRecords(this.feedsKeeper ? 0 : i32[words.db]);
    this.nowMs = nowMs;
  }

  /**
   * Gives all blocks back whose records are written, also the last one, which may lie in the middle of the others'
   * pages.
   */
  releaseWritten(): void {
    const { i32, words } = this;
    const head = this.latchedHead();
    if (this.written() !== head) return this.trim();
    i32[words.epoch]++;
    this.restartAt(head);
  }

  /** Returns the same as `head`, without atomic operations. The latch must be held. */
  latchedHead(): number {
    return this.f64[this.words.head];
  }

  /** Makes all appended records visible at once. */
  publish(): void {
    this.endRecords();
    if (this.feedsKeeper && this.db !== 0) this.select(0);
    const { f64, i32, words } = this;
    const head = this.end();
    if (head === f64[words.head]) return;
    f64[words.head] = head;
    i32[words.db] = this.db;
    Atomics.store(i32, words.headLow, head | 0);
    fenceAfterWrite();
    if (f64[words.unsyncedSince] === 0) f64[words.unsyncedSince] = this.nowMs;
  }

  /**
   * Skips the records so far, while the keeper cuts no log entries: no log entry gets them, and no reply waits for
   * them. The head moves, so that every key counts as changed: applied log entries do not pass through the change
   * table.
   */
  skipRecords(): void {
    this.begin(this.nowMs);
    this.select(0);
    this.words.storeDurable(this.end());
    this.publish();
    this.words.storeWritten(this.end());
  }

  /**
   * Returns true if writes have to wait, because too many bytes or transaction parts are not in the file. It is exact
   * only under the latch. A running operation may exceed the limit.
   */
  backlogFull(): boolean {
    const { i32, words } = this;
    const backlog = (i32[words.headLow] - i32[words.writtenLow]) >>> 0;
    if (backlog > this.backlogBytes || (backlog > this.blockBytes && this.pool.isTight)) return true;
    return ((i32[words.partHead] - i32[words.partTail]) | 0) > PART_RING - PART_SLACK;
  }

  /**
   * Returns true if a write must wait for a sync: the policy is a strict everysec, and the oldest unsynced record is
   * too old. `nowMs` is monotonic.
   */
  syncLate(nowMs: number): boolean {
    return this.isStrict && this.policy === POLICY.everysec && this.words.unsyncedAgeMs(nowMs) > MAX_UNSYNCED_MS;
  }

  /**
   * Returns true if records of `bytes` bytes fit; call it before the first change of a command. A transaction leaves a
   * quarter of the chain free, because its commands estimate by the length of their arguments, and their records may be
   * longer (RENAME, SUNIONSTORE …). For long records it takes the blocks now; `releaseHeld` ends that.
   */
  reserve(bytes: number, inTransaction = false): boolean {
    const { i32, words } = this;
    const used = (i32[words.headLow] - i32[words.writtenLow]) >>> 0;
    const share = inTransaction ? TRANSACTION_SHARE : 1;
    this.isChainFull = used + bytes + 2 * this.blockBytes > this.capacityBytes * share;
    if (this.isChainFull) return false;
    if (bytes <= MAX_UNASKED_BYTES && !this.pool.isTight) return true;
    // The stream of changes may need as much at the same time.
    if (!this.hasBlocksFor((2 * bytes) / share)) return false;
    return bytes <= MAX_UNASKED_BYTES || this.holdBlocksBefore(this.latchedHead() + bytes);
  }

  // ---- without the latch -----------------------------------------------------------------------------------------

  /** Returns true if there are published records that are not in the file. */
  undrained(): boolean {
    return this.i32[this.words.headLow] !== this.i32[this.words.writtenLow];
  }

  /** Returns true if a write of published records has failed. */
  isRefused(): boolean {
    return this.i32[this.words.writeError] !== 0 && this.enabled && this.undrained();
  }

  /**
   * Writes published records to the file (page cache). Returns false if another thread is writing, or a write failed.
   * Then call it again in the next iteration of the event loop. `written()` returns how far it came;
   * JournalControl.state tells whether the disk has failed.
   */
  drain(): boolean {
    return this.feedsKeeper ? this.drainer.requestEntry() : this.drainer.drain();
  }

  /**
   * Returns a promise that resolves when the other thread has finished writing, or null if it has already. Call it
   * after drain() returned false.
   */
  whenDrainFree(): Promise<unknown> | null {
    const { i32, words } = this;
    if (Atomics.load(i32, words.drain) === 0 || Atomics.compareExchange(i32, words.drain, 1, 2) === 0) return null;
    const wait = Atomics.waitAsync(i32, words.drain, 2);
    return wait.async ? wait.value : null;
  }

  /**
   * Returns true if some transaction over several shards is published, but not in all its files. The number of written
   * parts is read first, so a transaction that is published between the two reads cannot be missed.
   */
  partsUndrained(): boolean {
    const written = Atomics.load(this.i32, GLOBAL.partsWritten);
    return Atomics.load(this.i32, GLOBAL.partsPublished) !== written;
  }

  /** Works like `drain`, but also tries again after a failed write. The journal thread calls it. */
  retryDrain(): boolean {
    return this.drainer.drain(true);
  }

  /**
   * Appends an empty batch with the durable position. With it, recovery can tell damage of the last batch from a torn
   * tail.
   */
  seal(): boolean {
    return this.drainer.seal(this.words.loadPosition(this.words.synced));
  }

  /** Works like `seal` with a given durable position, for files that are synced before they are used. */
  sealAs(durable: number): boolean {
    return this.drainer.seal(durable);
  }

  /** Returns the system's text for the error of the last write, or '' if it succeeded. */
  writeErrorText(): string {
    const errno = this.i32[this.words.writeError];
    return errno === 0 ? '' : errnoText(errno);
  }

  head(): number {
    return this.words.loadHead();
  }

  written(): number {
    return this.words.loadPosition(this.words.written);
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

  // ---- transactions over several shards

  /**
   * Writes the mark lines of this part behind its records, for publishTransaction. `parts` has ` <shard>:<end>` of
   * every part.
   */
  writeMarks(parts: readonly string[]): void {
    const { f64, i32, words } = this;
    const start = f64[words.head];
    const markStart = this.end();
    const lineStart = MARK_WORD + start;
    let line = lineStart;
    for (const part of parts) {
      if (line.length + part.length + 2 > MAX_LINE_BYTES) {
        this.rawText(line + '\r\n');
        line = lineStart;
      }
      line += part;
    }
    this.rawText(line + '\r\n');
    const ring = i32[words.partHead];
    if (((ring - i32[words.partTail]) | 0) >= PART_RING)
      throw new Error(`too many undrained transactions in shard ${this.shard}`);
    const at = words.parts + (ring & (PART_RING - 1)) * PART_WORDS;
    f64[at] = start;
    f64[at + 1] = markStart;
    Atomics.store(i32, words.partHead, (ring + 1) | 0);
  }

  /** Ends the part, for publishTransaction. Returns the position behind its records. */
  closePart(): number {
    this.transactionClose();
    return this.end();
  }

  /** Increases a counter of the process, for publishTransaction. */
  increase(counter: typeof GLOBAL.txBegun | typeof GLOBAL.txEnded | typeof GLOBAL.partsPublished, by = 1): void {
    Atomics.add(this.i32, counter, by);
  }

  private rawText(text: string): void {
    this.append(Buffer.from(text, 'latin1'), 0, text.length);
  }
}

/**
 * Publishes the records in the first `count` journals as one transaction: recovery finds all of them or none. The
 * caller has all latches.
 */
export function publishTransaction(journals: readonly Journal[], count = journals.length): void {
  if (count === 1) journals[0].publish();
  if (count <= 1) return;
  const hasMarks = !journals[0].feedsKeeper;
  if (hasMarks) {
    const parts: string[] = [];
    for (let i = 0; i < count; i++) parts.push(` ${journals[i].shard}:${journals[i].closePart()}`);
    for (let i = 0; i < count; i++) journals[i].writeMarks(parts);
  }
  journals[0].increase(GLOBAL.txBegun);
  if (hasMarks) journals[0].increase(GLOBAL.partsPublished, count);
  for (let i = 0; i < count; i++) journals[i].publish();
  journals[0].increase(GLOBAL.txEnded);
}
