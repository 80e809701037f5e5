/**
 * A group commit, or *round*: one pass that syncs the journals that need it and moves their durable positions.
 *
 *   drain the journals ─► capture the written positions ─► fsync ─► store them as durable ─► wake waiting threads
 *
 * The journal thread runs rounds. Workers whose clients wait for a sync also do, while fsync is fast: then waking
 * another thread takes longer than the fsync. One object per thread; GLOBAL.round is the lock.
 *
 * A round syncs the files of shards that have new records since their last sync, if
 * - the policy is `always`, or
 * - the policy is `everysec`, or a durability rule asks for syncs, and a second has passed, or
 * - a thread has requested it (requestSyncOf), or
 * - a transaction over several shards has written to the shard since, and some shard needs syncs at all.
 *
 * Unless a second has passed, it syncs the commit log instead of these files, if there is one and their new bytes fit
 * (commit-log.ts). A round that syncs files also syncs all those that have entries in the log.
 *
 * Invariant 1: the positions of a round cut no joint flush. A shard that is left out has been in no joint flush since
 *              its last sync. So after a loss of power, recovery finds a cut that includes all durable positions
 *              (rule "consistent cut").
 * Invariant 2: durable positions move after all syncs of the round have succeeded.
 * Invariant 3: after a failed fsync, no fsync is tried again and no durable position moves
 *              (rule "a failed fsync is final").
 * Invariant 4: a round releases the lock first and takes the set of waiting threads afterwards. A thread that registers
 *              and then finds the lock taken will be woken; if the lock is free, it must request a round
 *              (rule "register, then check again"). After a failed fsync the waiting threads are woken at once, and
 *              find the error in the state.
 */
import type { Clock } from '../../env/clock.ts';
import type { Files } from '../../env/files.ts';
import { CommitLog } from './commit-log.ts';
import { DiskWaits } from './disk-waits.ts';
import { Journal } from './journal.ts';
import { JournalControl } from './journal-control.ts';
import { GLOBAL, JOURNAL_STATE, type JournalMemory, JournalWords, POLICY, SYNC_STATISTIC } from './journal-memory.ts';
import { SyncLanes } from './sync-lanes.ts';

/** Workers leave rounds to the journal thread if syncs take longer, because their clients would wait. */
const FAST_SYNC_MS = 1;

export interface GroupCommitDeps {
  memory: JournalMemory;
  files: Files;
  clock: Clock;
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
  /** The positions that the round makes durable. They are at or after `heads`. */
  private readonly cut: Float64Array;
  /** The size of each file when it had everything before the cut. */
  private readonly ends: Float64Array;
  /** Holds 1 for each shard whose sync a thread has requested in this round. */
  private readonly requested: Uint8Array;
  /** The number of the last round that this thread ran. */
  private ownRound = 0;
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
   * Waits for the lock, then runs a round. `due` means that a second has passed; `all` syncs every shard. Returns false
   * if it failed; see JournalControl.state.
   */
  run(due: boolean, all: boolean): boolean {
    while (!this.take()) this.control.nap();
    return this.finish(due, all);
  }

  /**
   * Runs a round on a worker's own thread if the last fsync was fast and no other thread runs one. The worker blocks
   * meanwhile. If the disk becomes slow, that happens to one worker once.
   */
  runIfFast(): void {
    const last = this.f64[GLOBAL.statistics + SYNC_STATISTIC.lastSyncMs];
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

  /** Marks the end of every file and syncs them when the server ends. No thread may append any more. */
  seal(): void {
    while (!this.take()) this.control.nap();
    const sealed: number[] = [];
    for (let shard = 0; shard < this.journals.length; shard++)
      if (this.journals[shard].batches() > 0 && this.journals[shard].seal()) sealed.push(shard);
    this.sync(sealed);
    Atomics.store(this.i32, GLOBAL.round, 0);
  }

  /** Wakes the lanes, which end if GLOBAL.stop is set. */
  wakeLanes(): void {
    this.lanes.wakeAll();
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
    this.moveAges();
    this.takeRequests();
    for (const words of this.words) this.heads[words.shard] = words.loadHead();
    for (let shard = 0; shard < this.journals.length; shard++) if (!this.drainToHead(shard)) return false;
    this.control.captureWritten(this.cut);
    const dirty = this.dirtyShards(due, all);
    if (dirty.length === 0 && !due && !all) return true;
    const isLogged = !due && !all && this.commitLog.append(dirty, this.ends, this.deps.clock.monotonicMs());
    // The log begins again after a sync of files, so no shard may rely on it then.
    if (!isLogged)
      for (const words of this.words) if (isOnlyLogged(words) && !dirty.includes(words.shard)) dirty.push(words.shard);
    if (!this.sync(dirty, isLogged ? [this.commitLog.fd] : undefined)) return false;
    if (!isLogged) this.commitLog.rewind();
    for (const shard of dirty) this.publish(shard, isLogged);
    return true;
  }

  /** Returns the shards that need a sync, and notes the sizes of all files. */
  private dirtyShards(due: boolean, all: boolean): number[] {
    const dirty: number[] = [];
    const promised = this.promised();
    for (const { f64, fileBytes, shard } of this.words) {
      this.ends[shard] = f64[fileBytes];
      if (this.needsSync(shard, due, all, promised)) dirty.push(shard);
    }
    return dirty;
  }

  /** Moves `unsyncedSince` to `syncingSince` *before* the heads are captured (journal.ts, Invariant 4). */
  private moveAges(): void {
    for (const { f64, i64, unsyncedSince, syncingSince } of this.words) {
      if (f64[unsyncedSince] === 0) continue;
      this.bits[0] = Atomics.exchange(i64, unsyncedSince, 0n);
      if (f64[syncingSince] === 0) f64[syncingSince] = this.bitsAsFloat[0];
    }
  }

  /** Takes the sync requests for this round. Later requests are for the next one. */
  private takeRequests(): void {
    for (let shard = 0; shard < this.words.length; shard++) {
      const { i32, syncRequested } = this.words[shard];
      this.requested[shard] = i32[syncRequested] === 0 ? 0 : Atomics.exchange(i32, syncRequested, 0);
    }
  }

  /** Writes everything before the captured head to the file, or waits for the thread that is writing it. */
  private drainToHead(shard: number): boolean {
    const journal = this.journals[shard];
    const words = this.words[shard];
    while (journal.written() < this.heads[shard]) {
      if (words.i32[words.fd] < 0) return true;
      if (journal.drain()) continue;
      if (words.i32[words.writeError] !== 0) return false;
      this.control.nap();
    }
    return true;
  }

  private promised(): boolean {
    if (this.i32[GLOBAL.rulesPromise] !== 0 || this.requested.includes(1)) return true;
    for (const { i32, policy } of this.words) if (i32[policy] >= POLICY.everysec) return true;
    return this.words.some(isOnlyLogged);
  }

  private needsSync(shard: number, due: boolean, all: boolean, promised: boolean): boolean {
    const words = this.words[shard];
    const syncedTo = words.loadPosition(words.durable);
    if (this.cut[shard] <= syncedTo) {
      // An earlier round has captured the records whose age this is.
      words.f64[words.syncingSince] = 0;
      return false;
    }
    if (words.i32[words.fd] < 0) return false;
    if (all || this.requested[shard] !== 0) return true;
    const policy = words.i32[words.policy];
    const inSeconds = policy === POLICY.everysec || this.i32[GLOBAL.rulesPromise] !== 0;
    if (policy === POLICY.always || (inSeconds && due)) return true;
    return promised && words.f64[words.jointEnd] > syncedTo;
  }

  /**
   * Syncs the files of these shards, or `fds` in their place. Returns false if one failed; then no sync is tried again.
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
      // Threads that register later see the state.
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
    words.f64[words.syncingSince] = 0;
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

/** Returns true if some durable records of a shard are on stable storage only in the commit log. */
function isOnlyLogged(words: JournalWords): boolean {
  return words.loadPosition(words.synced) < words.loadPosition(words.durable);
}
