/**
 * A group commit, or *round*, is one pass that syncs the journals that need it and advances their durable positions.
 *
 *   drain the journals ─► capture the filed positions ─► fsync ─► store them as durable ─► wake waiting threads
 *
 * The journal thread runs rounds. While fsync is fast, a worker whose clients are waiting for a sync also runs rounds
 * itself, because waking another thread would take longer than the fsync. There is one instance per thread;
 * GLOBAL.round is the lock.
 *
 * A round syncs the file of a shard that has new records since its last sync if
 * - the policy is `always`, or
 * - a second has passed, and the policy is `everysec` or a durability rule requires syncs, or
 * - a thread has requested it (requestSyncOf), or
 * - a file that the round syncs may have links to those records (joint-flush.ts). With one policy for all shards, that
 *   applies to every shard.
 *
 * Except in the once-per-second round, it syncs the commit log instead of these files, if there is a log and the new
 * bytes fit (commit-log.ts). A round that syncs files also syncs every file that has entries in the log.
 *
 * Invariant 1: the positions captured by a round never split an epoch, and no synced batch depends on a shard that is
 *              skipped. So after a power loss, recovery finds a cut that includes all durable positions
 *              (rule "consistent cut").
 * Invariant 2: durable positions advance only after all syncs of the round have succeeded.
 * Invariant 3: after a failed fsync, no fsync is retried and no durable position advances
 *              (rule "a failed fsync is final").
 * Invariant 4: a round first releases the lock and then reads the set of waiting threads. A thread that registers and
 *              then finds the lock held will therefore be woken; if it finds the lock free, it must request a round
 *              (rule "register, then check again"). After a failed fsync the waiting threads are woken immediately, and
 *              find the error in the state word.
 */
import type { Clock } from '../../env/clock.ts';
import type { Files } from '../../env/files.ts';
import { CommitLog } from './commit-log.ts';
import { DiskWaits } from './disk-waits.ts';
import { Journal } from './journal.ts';
import { JournalControl } from './journal-control.ts';
import { GLOBAL, JOURNAL_STATE, type JournalMemory, JournalWords, POLICY, SYNC_STATISTIC } from './journal-memory.ts';
import { SyncLanes } from './sync-lanes.ts';

/**
 * If the last fsync took longer than this, workers leave rounds to the journal thread, because a round would block
 * their other clients.
 */
const FAST_SYNC_MS = 1;
/**
 * A once-per-second round that syncs for longer than this requests the sync lanes. No client waits for such a round,
 * but its duration adds to the age of unsynced records, which must stay well below the 2 s of `aof-strict-everysec`.
 */
const SLOW_ROUND_MS = 500;
const LOCK_POLL_MS = 0.05;
/**
 * Once every acknowledged record is filed, a round waits this many naps for the threads that are publishing or writing.
 * It then syncs what has been filed, so that a thread that stalls inside an operation does not delay that.
 */
export const MAX_DRAIN_NAPS = 20;

export interface GroupCommitDeps {
  memory: JournalMemory;
  files: Files;
  clock: Clock;
  /** Blocks the thread while another thread holds the lock. A journal rewrite holds it during its syncs. */
  sleep: (ms: number) => void;
  /** Wakes a thread that waits for a durable position. */
  ring: (thread: number) => void;
}

/** Runs group commits for all journals on the calling thread. */
export class GroupCommit {
  readonly control: JournalControl;
  readonly waits: DiskWaits;
  readonly journals: Journal[] = [];
  readonly words: JournalWords[] = [];
  private readonly deps: GroupCommitDeps;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly lanes: SyncLanes;
  private readonly commitLog: CommitLog;
  private readonly heads: Float64Array;
  /** The positions that the round makes durable. They are before `heads` only if another thread has stalled. */
  private readonly cut: Float64Array;
  /** The size of each shard's file, read after `cut` was captured, so it includes all records before the cut. */
  private readonly ends: Float64Array;
  /** 1 for each shard for which a thread has requested a sync in this round. */
  private readonly requested: Uint8Array;
  /** The number of the last round that this thread ran. */
  private ownRound = 0;
  /** The monotonic time at which that round began. */
  private roundBeganMs = 0;
  private readonly bits = new BigInt64Array(1);
  private readonly bitsAsFloat = new Float64Array(this.bits.buffer);

  constructor(deps: GroupCommitDeps) {
    this.deps = deps;
    const { memory } = deps;
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control);
    this.control = new JournalControl(memory);
    this.waits = new DiskWaits(memory, deps.clock);
    this.lanes = new SyncLanes(memory, deps.files);
    this.heads = new Float64Array(memory.shards);
    this.cut = new Float64Array(memory.shards);
    this.ends = new Float64Array(memory.shards);
    this.commitLog = new CommitLog(memory, this.words, deps.files);
    this.requested = new Uint8Array(memory.shards);
    for (let shard = 0; shard < memory.shards; shard++) {
      this.journals.push(new Journal(memory, shard, deps.files, this.waits));
      this.words.push(new JournalWords(memory, shard));
    }
  }

  /**
   * Waits for the lock, then runs a round. `due` marks the once-per-second round, and `all` syncs every shard
   * regardless of its policy. Returns false if the round failed; see JournalControl.state.
   */
  run(due: boolean, all: boolean): boolean {
    while (!this.take()) this.deps.sleep(LOCK_POLL_MS);
    return this.finish(due, all);
  }

  /**
   * Runs a round on the calling worker if the last fsync was fast and no other thread is running a round. The worker is
   * blocked during the round. If the disk becomes slow, only one worker is blocked, once.
   */
  runIfFast(): void {
    const last = this.lastSyncMs();
    if (last === 0 || last > FAST_SYNC_MS || this.control.state !== 0 || !this.take()) return;
    this.waits.begin('always');
    this.finish(false, false);
  }

  ranLastRound(): boolean {
    return this.ownRound === this.f64[GLOBAL.statistics + SYNC_STATISTIC.rounds];
  }

  /** Returns true if a round is running. It will wake all threads that have registered. */
  isRunning(): boolean {
    return Atomics.load(this.i32, GLOBAL.round) !== 0;
  }

  /**
   * Appends an end marker (an empty batch) to every file that was written, and syncs those files, at shutdown. No
   * thread may append after this is called.
   */
  seal(): void {
    while (!this.take()) this.deps.sleep(LOCK_POLL_MS);
    const sealed: number[] = [];
    for (let shard = 0; shard < this.journals.length; shard++)
      if (this.journals[shard].batches() > 0 && this.journals[shard].seal()) sealed.push(shard);
    this.sync(sealed);
    Atomics.store(this.i32, GLOBAL.round, 0);
  }

  /** Wakes the sync lanes, which exit if GLOBAL.stop says that the journal thread has finished. */
  wakeLanes(): void {
    this.lanes.wakeAll();
  }

  private lastSyncMs(): number {
    return this.f64[GLOBAL.statistics + SYNC_STATISTIC.lastSyncMs];
  }

  private take(): boolean {
    return Atomics.compareExchange(this.i32, GLOBAL.round, 0, 1) === 0;
  }

  private finish(due: boolean, all: boolean): boolean {
    const done = this.roundAlone(due, all);
    Atomics.store(this.i32, GLOBAL.round, 0);
    if (done) this.wakeWaiters();
    else this.control.wakeJournalThread();
    return done;
  }

  private roundAlone(due: boolean, all: boolean): boolean {
    // A sync may have failed while this thread waited for the lock.
    if ((this.control.state & JOURNAL_STATE.syncFailed) !== 0) return false;
    this.ownRound = ++this.f64[GLOBAL.statistics + SYNC_STATISTIC.rounds];
    this.roundBeganMs = this.deps.clock.monotonicMs();
    this.moveAges();
    this.takeRequests();
    for (const words of this.words) this.heads[words.shard] = words.loadHead();
    // The flush log has acknowledged records, so the round waits for their filing however long it takes.
    for (const words of this.words) this.cut[words.shard] = words.loadPosition(words.written);
    if (!this.drainTo(this.cut, Number.POSITIVE_INFINITY)) return false;
    if (!this.drainTo(this.heads, all ? Number.POSITIVE_INFINITY : MAX_DRAIN_NAPS)) return false;
    this.control.captureFiled(this.cut);
    this.repeatUnmetRequests();
    const dirty = this.dirtyShards(due, all);
    if (dirty.length === 0 && !due && !all) return true;
    this.addLinkedShards(dirty);
    const isLogged = !due && !all && this.commitLog.append(dirty, this.ends, this.deps.clock.monotonicMs());
    // The commit log is rewound after a round that syncs files, so every shard that still depends on the log must be
    // synced in this round.
    if (!isLogged) {
      for (const words of this.words) if (isOnlyLogged(words) && !dirty.includes(words.shard)) dirty.push(words.shard);
      this.addLinkedShards(dirty);
    }
    if (!this.sync(dirty, isLogged ? [this.commitLog.fd] : undefined)) return false;
    if (!isLogged) this.commitLog.rewind();
    if (!isLogged && dirty.length > 1 && (!due || this.lastSyncMs() > SLOW_ROUND_MS)) this.lanes.request();
    for (const shard of dirty) this.publish(shard, isLogged);
    return true;
  }

  /** Returns the shards that need a sync, and stores the current size of every file in `ends`. */
  private dirtyShards(due: boolean, all: boolean): number[] {
    const dirty: number[] = [];
    for (const { f64, fileBytes, shard } of this.words) {
      this.ends[shard] = f64[fileBytes];
      if (this.needsSync(shard, due, all)) dirty.push(shard);
    }
    return dirty;
  }

  /**
   * Adds the shards that the unsynced batches of the `dirty` shards may have links to, directly or indirectly. A batch
   * links only to batches of at least its own level (joint-flush.ts, Invariant 3).
   */
  private addLinkedShards(dirty: number[]): void {
    let floor: number = POLICY.always + 1;
    for (let i = 0; i < dirty.length; i++) {
      const lowest = lowestUndurableLevel(this.words[dirty[i]], POLICY.no);
      if (lowest >= floor) continue;
      floor = lowest;
      for (const words of this.words) {
        const isLinked = this.hasNewRecords(words) && lowestUndurableLevel(words, floor) <= POLICY.always;
        if (isLinked && !dirty.includes(words.shard)) dirty.push(words.shard);
      }
    }
  }

  private hasNewRecords(words: JournalWords): boolean {
    return this.cut[words.shard] > words.loadPosition(words.durable) && words.i32[words.fd] >= 0;
  }

  /**
   * Moves each shard's `unsyncedSince` timestamp to `syncingSince`. This must happen *before* the heads are captured
   * (journal.ts, Invariant 4).
   */
  private moveAges(): void {
    for (const { f64, i64, unsyncedSince, syncingSince } of this.words) {
      if (f64[unsyncedSince] === 0) continue;
      this.bits[0] = Atomics.exchange(i64, unsyncedSince, 0n);
      if (f64[syncingSince] === 0) f64[syncingSince] = this.bitsAsFloat[0];
    }
  }

  /** Consumes the pending sync requests into `requested`. Requests that arrive later apply to the next round. */
  private takeRequests(): void {
    for (let shard = 0; shard < this.words.length; shard++) {
      const { i32, syncRequested } = this.words[shard];
      this.requested[shard] = i32[syncRequested] === 0 ? 0 : Atomics.exchange(i32, syncRequested, 0);
    }
  }

  /**
   * Writes all records before these positions to the files, or waits up to `maxNaps` for the threads that are
   * publishing or writing. Returns false if a write failed.
   */
  private drainTo(positions: Float64Array, maxNaps: number): boolean {
    let naps = 0;
    for (const { i32, fd, writeError, shard } of this.words) {
      while (i32[fd] >= 0 && !this.journals[shard].drainToFile(positions[shard])) {
        if (i32[writeError] !== 0) return false;
        if (++naps > maxNaps) return true;
        this.control.nap();
      }
    }
    return true;
  }

  /** Passes the requests for records that have not been written yet on to the next round. */
  private repeatUnmetRequests(): void {
    for (const { i32, fd, shard } of this.words) {
      if (this.requested[shard] === 0 || this.cut[shard] >= this.heads[shard] || i32[fd] < 0) continue;
      this.control.requestSyncOf(shard);
      this.control.requestSync();
    }
  }

  private needsSync(shard: number, due: boolean, all: boolean): boolean {
    const words = this.words[shard];
    if (!this.hasNewRecords(words)) {
      // An earlier round has already made the records that the timestamp refers to durable.
      this.clearAge(words);
      return false;
    }
    if (all || this.requested[shard] !== 0) return true;
    const policy = words.i32[words.policy];
    const inSeconds = policy === POLICY.everysec || this.i32[GLOBAL.rulesRequireSync] !== 0;
    return policy === POLICY.always || (inSeconds && due);
  }

  /**
   * Clears the timestamp of the oldest unsynced record. Records that the round had to leave unwritten count from its
   * start, because none of them was acknowledged before.
   */
  private clearAge({ f64, syncingSince, shard }: JournalWords): void {
    f64[syncingSince] = this.cut[shard] >= this.heads[shard] ? 0 : this.roundBeganMs;
  }

  /**
   * Syncs the files of these shards, or `fds` instead (the commit log). Returns false if an fsync failed; no fsync is
   * retried after that.
   */
  private sync(shards: readonly number[], fds = shards.map((shard) => this.fdOf(shard))): boolean {
    if (shards.length === 0) return true;
    const { clock } = this.deps;
    const begin = clock.uptimeMs();
    this.waits.begin('fsync');
    const failed = this.lanes.sync(fds);
    this.waits.end('fsync');
    if (failed >= 0) {
      this.control.reportSyncFailure(shards[failed], this.lanes.errno);
      // Wakes the threads that are already waiting. Threads that register later see the error in the state word.
      this.wakeWaiters();
      return false;
    }
    const took = clock.uptimeMs() - begin;
    this.statistic(SYNC_STATISTIC.syncs, fds.length);
    this.statistic(SYNC_STATISTIC.commits, 1);
    this.statistic(SYNC_STATISTIC.syncMs, took);
    // Each shard is charged the full duration, because none is durable before all syncs have ended (Invariant 2).
    for (const shard of shards) {
      this.f64[this.words[shard].syncs]++;
      this.f64[this.words[shard].syncMs] += took;
    }
    const at = GLOBAL.statistics;
    this.f64[at + SYNC_STATISTIC.lastSyncMs] = took;
    if (took > this.f64[at + SYNC_STATISTIC.longestSyncMs]) this.f64[at + SYNC_STATISTIC.longestSyncMs] = took;
    return true;
  }

  private fdOf(shard: number): number {
    return this.words[shard].i32[this.words[shard].fd];
  }

  private publish(shard: number, isLogged: boolean): void {
    const words = this.words[shard];
    this.clearAge(words);
    words.f64[words.durableBytes] = this.ends[shard];
    words.storePosition(words.durable, this.cut[shard]);
    if (!isLogged) words.storePosition(words.synced, this.cut[shard]);
  }

  /** Wakes the threads that wait for a durable position. They read the positions and the state of the disk again. */
  wakeWaiters(): void {
    this.waits.end('always');
    this.waits.end('strict');
    this.waits.end('backlog');
    this.control.wakeWaiters(this.deps.ring);
  }

  private statistic(word: number, add: number): void {
    this.f64[GLOBAL.statistics + word] += add;
  }
}

/** Returns the lowest level from `level` on with a batch that is not durable, or a level above POLICY.always. */
function lowestUndurableLevel(words: JournalWords, level: number): number {
  const durable = words.loadPosition(words.durable);
  while (level <= POLICY.always && words.f64[words.levelEnd + level] <= durable) level++;
  return level;
}

/** Returns true if some durable records of a shard are on stable storage only in the commit log. */
function isOnlyLogged(words: JournalWords): boolean {
  return words.loadPosition(words.synced) < words.loadPosition(words.durable);
}
