/**
 * The acceptor's side of snapshots: takes the snapshot point (the *cut*), has the background thread write the files,
 * and records the outcome.
 *
 * Invariant 1: only one snapshot runs at a time. After it has finished, no shard retains copy-on-write data for it.
 * Invariant 2: the background thread is started before the snapshot point. If the thread cannot start, no snapshot has
 *              begun.
 */

import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import { PoolMaintainer } from '../../../native-free-shm/memory/pool-maintainer.ts';
import { MAX_THREAD } from '../../../native-free-shm/sync/latch.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { snapshotMemoryBound } from '../../config/snapshot-bound.ts';
import { REDIS_VERSION } from '../../config/version.ts';
import { needsUsage, readKeyUsage } from '../../engine/api/key-usage-setting.ts';
import type { Log } from '../../engine/stats/log.ts';
import { MAX_WRITERS, SAVE, SAVER } from '../../engine/stats/save-state.ts';
import type { Host } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import { positionFields, type StreamPosition } from '../../storage/backlog/stream-position.ts';
import type { SavedUsage } from '../../storage/files/snapshot-writer.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import { KeyUsage, USAGE } from '../../storage/keyspace/key-usage.ts';
import type { DialectName } from '../../storage/keyspace/rdb/dialects.ts';
import { DURABILITY_RULES, rulesText } from '../../storage/shard/rules-text.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { type SharedMemory, STATE } from '../../storage/shard/shared-memory.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import {
  type SaveResult,
  type SaveTask,
  STOPPED,
  type SyncResult,
  type SyncTask,
} from '../threads/background-tasks.ts';
import type { ThreadBudget } from '../threads/thread-budget.ts';
import { workerRange } from '../threads/worker-count.ts';
import { BackgroundThread } from './background-thread.ts';
import { claimsOf } from './directory-claim.ts';

/** How much copy-on-write memory is prefaulted in each page pool before the snapshot point. */
const PREFAULTED_BYTES = 4 * 1024 * 1024;
const STOP_POLL_MS = 2;
/** The error of a save that found committed data missing in memory. */
export const NOT_CAUGHT_UP = 'this member has not caught up with the committed writes of its group';

/**
 * Returns the name of a temporary RDB file in `dir`. With the process id as `stem` and the default dbfilename, it is
 * the name that Redis uses. For any other dbfilename it includes a hash of that name. Servers that share `dir` may have
 * the same process id (in one program, or in two containers), but the file lock guarantees that their dbfilename
 * differs.
 */
export function temporaryName(settings: Pick<SettingsStore, 'path'>, stem: string | number): string {
  const name = settings.path('dbfilename');
  return `temp-${stem}${name === 'dump.rdb' ? '' : `-${crc32(name).toString(16)}`}.rdb`;
}

/** Keeps `isSnapshotClaimed` up to date. Call it once, on the acceptor. */
export function publishSnapshotClaim(host: Host, saves: Float64Array): void {
  const claims = claimsOf(host);
  claims.onChange = () => (saves[SAVE.claimedPath] = crc32(claims.pathOf('snapshot')));
  claims.onChange();
}

/** Returns true if the acceptor has locked the RDB file that the settings name. Any thread may call it. */
export function isSnapshotClaimed(saves: Float64Array, settings: SettingsStore): boolean {
  return saves[SAVE.claimedPath] === crc32(join(settings.path('dir'), settings.path('dbfilename')));
}

/** Returns the auxiliary fields with which every RDB file begins. */
export function auxFields({ clock }: Host, access: ShardAccess): [string, string][] {
  return [
    ['redis-ver', REDIS_VERSION],
    ['redis-bits', '64'],
    ['ctime', String(Math.floor(clock.wallMs() / 1000))],
    ['used-mem', String(access.liveBytes())],
    ['aof-base', '0'],
  ];
}

/** What all code that writes a server's data needs. */
export interface PersistenceDeps {
  host: Host;
  settings: SettingsStore;
  log: Log;
  access: ShardAccess;
  /** The shared state of saves and rewrites, indexed by SAVE. */
  saves: Float64Array;
}

export interface SnapshotDeps extends PersistenceDeps {
  shared: SharedMemory;
  journal: JournalMemory;
  /**
   * The thread number of the background thread. It is the highest number in use, so helper threads take the numbers
   * after it.
   */
  thread: number;
  threadBudget: ThreadBudget;
  /** Returns true while clients keep the workers busy for a noticeable part of the time. */
  isServing: () => boolean;
  /** Returns the total number of data changes made by all workers. */
  changes: () => number;
  /**
   * Returns true while committed data may not have been applied in memory yet. A save fails then, because the file
   * would be incomplete.
   */
  isBehind: () => boolean;
  /** Returns true while Raft needs the remaining disk space. A save fails then. */
  isDiskFull: () => boolean;
  /** Returns the code of all function libraries. Called under all latches. */
  libraries: () => string[];
  /**
   * Returns the current replication id and offset, or null if there is no replication history. Called under all
   * latches.
   */
  streamPosition: () => StreamPosition | null;
}

/**
 * Selects the hidden databases for a snapshot instead of the visible ones, and supplies the function libraries that
 * belong to them.
 */
export interface HiddenData {
  libraries: string[];
}

/** The state of all shards at the snapshot point. */
export interface Cut {
  /** The table roots and the numbers of keys with an expiry time, indexed by shard and database. */
  roots: Handle[][];
  expiries: number[][];
  changes: number;
  libraries: string[];
  /** The value of `durability-rule` at the snapshot point. */
  rules: string;
  /** The number of keys in the shards of the snapshot. */
  keys: number;
  streamPosition: StreamPosition | null;
}

/** Takes one snapshot at a time. `save` writes the RDB file; other users call `cut` and then `write`. */
export class Snapshots {
  /** The monotonic time of the last failed save. */
  lastFailureMs = Number.NEGATIVE_INFINITY;
  private readonly deps: SnapshotDeps;
  readonly background: BackgroundThread;
  /**
   * The monotonic time at which the last successful save began. Before the first save it is the server's start time.
   */
  lastSaveMs: number;
  private readonly nowMs: () => number;
  private busy = false;
  /** True while `save` writes a snapshot that no client waits for. */
  private savesInBackground = false;

  constructor(deps: SnapshotDeps) {
    this.deps = deps;
    this.background = new BackgroundThread(deps.host, deps.log, deps.threadBudget);
    this.nowMs = deps.host.clock.monotonicMs;
    this.lastSaveMs = this.nowMs();
  }

  /** True while a snapshot of any kind is in progress. */
  get running(): boolean {
    return this.busy;
  }

  /** True while `save` would fail, because committed data is missing in memory. */
  get isBehind(): boolean {
    return this.deps.isBehind();
  }

  /** Returns the number of changes since the start. */
  changes(): number {
    return this.deps.changes();
  }

  /** Returns the number of changes since the last save. */
  unsavedChanges(): number {
    return this.deps.changes() - this.deps.saves[SAVE.changesThen];
  }

  /**
   * Saves all data to the file `dbfilename`. Calls `started` right after the snapshot point. Returns null on success,
   * or an error message. `inBackground` means that no client waits for the outcome, so a failure causes writes to be
   * rejected (stop-writes-on-bgsave-error).
   */
  async save(started: () => void, inBackground = true): Promise<string | null> {
    const { settings, access, log, saves } = this.deps;
    if (this.deps.isDiskFull()) return this.recordFailure('the disk is full', inBackground);
    const [directory, name] = [settings.path('dir'), settings.path('dbfilename')];
    try {
      const inUse = claimsOf(this.deps.host).take('snapshot', directory, name);
      if (inUse !== null) return this.recordFailure(inUse, inBackground);
    } catch (error) {
      if (!isSystemError(error)) throw error;
      // As in Redis, a BGSAVE into a directory that is not writable is reported as started, and then fails.
      started();
      return this.recordFailure(error.message, inBackground);
    }
    const begunMs = this.nowMs();
    const begunUnixMs = this.deps.host.clock.wallMs();
    saves[SAVE.begunMs] = begunMs;
    let cut: Cut | null;
    try {
      cut = await this.cut(() => {
        if (this.isBehind) return false;
        saves[SAVE.saver] = inBackground ? SAVER.background : SAVER.client;
        return true;
      });
    } catch (error) {
      if (!isSystemError(error)) throw error;
      saves[SAVE.begunMs] = 0;
      return this.recordFailure(error.message, inBackground);
    }
    if (cut === null) {
      saves[SAVE.begunMs] = 0;
      return this.recordFailure(NOT_CAUGHT_UP, false);
    }
    this.savesInBackground = inBackground;
    started();
    const shards = access.spaces.map((_, shard) => shard);
    const file = {
      shards,
      directory,
      workingName: temporaryName(settings, this.deps.host.machine.pid),
      finalName: name,
    };
    const result = await this.write(cut, [inBackground ? file : { ...file, waitsMemory: this.deps.journal }], true);
    saves[SAVE.begunMs] = 0;
    saves[SAVE.saver] = SAVER.none;
    saves[SAVE.lastSeconds] = Math.round((this.nowMs() - begunMs) / 1000);
    const isSuperseded = saves[SAVE.superseded] !== 0 && result.errorText !== '';
    // A client that waits is owed a complete file, so its save starts again with the data after the flush.
    if (isSuperseded && !inBackground) return this.save(started, false);
    if (isSuperseded || result.errorText === STOPPED) {
      log.line('notice', 'The snapshot was stopped before it was complete');
      return STOPPED;
    }
    if (result.errorText !== '') return this.recordFailure(result.errorText, inBackground);
    await this.recordOutcome(false);
    saves[SAVE.lastSaveMs] = begunUnixMs;
    this.lastSaveMs = begunMs;
    if (saves[SAVE.superseded] === 0) saves[SAVE.changesThen] = cut.changes;
    saves[SAVE.saves]++;
    saves[SAVE.lastKeptBytes] = result.keptBytes;
    log.line(
      'notice',
      `DB saved on disk: ${result.keys} keys, ${result.fileBytes} bytes, longest shard latch time ${result.longestSliceMs.toFixed(3)} ms`,
    );
    return null;
  }

  /** Records and logs a failed save, and returns `errorText`. `inBackground` has the same meaning as in `save`. */
  async recordFailure(errorText: string, inBackground: boolean): Promise<string> {
    if (inBackground) await this.recordOutcome(true);
    this.lastFailureMs = this.nowMs();
    this.deps.log.line('warning', `Error saving DB on disk: ${errorText}`);
    return errorText;
  }

  /**
   * Publishes the outcome of a save to INFO, and updates STATE.saveFailed for the gate under all latches
   * (rule "decide under the latch").
   */
  private async recordOutcome(failed: boolean): Promise<void> {
    const { saves, access } = this.deps;
    saves[SAVE.failed] = failed ? 1 : 0;
    // With Raft the RDB file is only a copy, so a failed save does not block writes.
    if (this.deps.journal.hasDurabilityProvider) return;
    if (((access.stateBits() & STATE.saveFailed) !== 0) === failed) return;
    await underAllLatchesSoon(access, () => access.setState(STATE.saveFailed, failed));
  }

  /**
   * Begins a snapshot: captures the state of all shards under all latches and enables copy-on-write. The caller must
   * then call `write`, which releases the snapshot. `also` runs first under the same latches; if it returns false, no
   * snapshot is taken and the result is null. If `shards` is given, only those shards are captured and may be passed to
   * `write`. Throws an error with a `syscall` property if the background thread cannot start.
   */
  async cut(also: () => boolean, hidden: HiddenData | null = null, shards?: readonly number[]): Promise<Cut | null> {
    if (this.busy) throw new Error('snapshot: another snapshot is already in progress');
    this.busy = true;
    this.deps.saves[SAVE.stop] = 0;
    const { access, shared, changes, libraries } = this.deps;
    if (access.liveBytes() >= THRESHOLDS.prefaultedDataBytes) await this.prefaultStores();
    const cut: Cut = { roots: [], expiries: [], changes: 0, rules: '', keys: 0, libraries: [], streamPosition: null };
    const first = hidden === null ? 0 : shared.databases;
    try {
      await this.background.start();
    } catch (error) {
      this.busy = false;
      throw error;
    }
    access.snapshotMemory.setBound(this.memoryBound());
    let agreed = false;
    await underAllLatchesSoon(access, () => {
      this.deps.saves[SAVE.superseded] = 0;
      agreed = also();
      if (!agreed) return;
      access.spaces.forEach((space, shard) => {
        cut.roots.push(Array.from({ length: shared.databases }, (_, db) => space.root(first + db)));
        cut.expiries.push(Array.from({ length: shared.databases }, (_, db) => space.expiries.count(first + db)));
        if (shards?.includes(shard) === false) return;
        for (let db = 0; db < shared.databases; db++) cut.keys += space.count(first + db);
        access.snapshots[shard].begin();
      });
      cut.changes = changes();
      cut.rules = rulesText(access.process, DURABILITY_RULES);
      cut.libraries = hidden?.libraries ?? libraries();
      cut.streamPosition = this.deps.streamPosition();
    });
    if (!agreed) {
      access.snapshotMemory.setBound(0);
      this.busy = false;
    }
    this.deps.saves[SAVE.keysTotal] = cut.keys;
    this.deps.saves.fill(0, SAVE.keysDone);
    return agreed ? cut : null;
  }

  /** Prefaults memory for copy-on-write data, so that commands do not stall on page faults during the snapshot. */
  private async prefaultStores(): Promise<void> {
    for (const pool of this.deps.access.pools) {
      const keeper = new PoolMaintainer(pool, () => null);
      for (keeper.prepare(PREFAULTED_BYTES); keeper.hasWork; await this.deps.host.nextIteration()) keeper.step();
    }
  }

  /** Returns the maximum number of bytes that the snapshot may use for copy-on-write data. */
  private memoryBound(): number {
    const { settings, access } = this.deps;
    const freeBytes = access.pools.reduce((sum, pool) => sum + pool.sizes().freeBytes, 0);
    // Limited to a quarter of the free pages: copy-on-write allocations cannot be rejected, and the journals and the
    // replication stream need pages as well.
    return Math.min(snapshotMemoryBound(settings, access.liveBytes()), freeBytes / 4);
  }

  /**
   * Returns the parameters for saving each key's LRU or LFU data, or null to omit it. As in Redis, it is saved only if
   * the eviction policy needs it.
   */
  private savedUsage(): SavedUsage | null {
    const { settings } = this.deps;
    if (!needsUsage(settings)) return null;
    const usage = new KeyUsage();
    readKeyUsage(settings, usage);
    return {
      isFrequency: usage.mode === USAGE.frequency,
      now: usage.clockAt(Math.floor(this.nowMs() / 1000)),
    };
  }

  /**
   * Writes the captured shards to `files` and releases the snapshot. With `isWhole`, the output also includes keys
   * whose durability rule is `none`, and the replication id and offset.
   */
  async write(
    cut: Cut,
    files: readonly SaveTask['file'][],
    isWhole: boolean,
    dialect: DialectName = 'skein',
    refusesLoss = false,
  ): Promise<SaveResult> {
    const { settings, shared, access, thread, host, saves } = this.deps;
    this.readDelay();
    const common = {
      shared,
      thread,
      roots: cut.roots,
      expiries: cut.expiries,
      saves: saves.buffer as SharedArrayBuffer,
      rules: isWhole ? '' : cut.rules,
      libraries: cut.libraries,
      usage: this.savedUsage(),
      packs: settings.flag('rdbcompression'),
      withChecksum: settings.flag('rdbchecksum'),
      syncsIncrementally: settings.flag(isWhole ? 'rdb-save-incremental-fsync' : 'aof-rewrite-incremental-fsync'),
      aux: [
        ...auxFields(host, access),
        ...(isWhole && cut.streamPosition !== null ? positionFields(cut.streamPosition) : []),
      ],
      dialect,
      refusesLoss,
    };
    try {
      return await this.background.save(common, files, this.helpersFor(files.length));
    } finally {
      saves[SAVE.stop] = 0;
      saves[SAVE.keptBytes] = 0;
      access.snapshotMemory.setBound(0);
      access.admitWrites();
      this.busy = this.savesInBackground = false;
    }
  }

  /** Works like `write` for the bases of an AOF: one file for each shard, in that shard's directory. */
  writeBases(cut: Cut, directories: readonly string[], nameOf: (shard: number) => string): Promise<SaveResult> {
    const workingName = `temp-${this.deps.host.machine.pid}.rdb`;
    const files = directories.map((directory, shard) => ({
      shards: [shard],
      directory,
      workingName,
      finalName: nameOf(shard),
    }));
    return this.write(cut, files, false);
  }

  /**
   * Returns how many helper threads to use for this number of files. Each helper takes the place of a worker that is
   * not in service, so the server uses no more cores or memory than the `workers` setting allows. While clients are
   * served, so does the background thread: it could otherwise only take its core from a worker.
   */
  private helpersFor(files: number): number {
    const { settings, shared, access, thread, isServing } = this.deps;
    const usedCores = access.owners.inService + (isServing() ? 1 : 0);
    const unusedWorkers = Math.max(
      workerRange(settings, shared.maxWorkers, this.deps.host.machine.cores).max - usedCores,
      0,
    );
    const useful = Math.min(
      files - 1,
      MAX_WRITERS - 1,
      Math.floor(access.liveBytes() / THRESHOLDS.bytesPerSnapshotHelper),
    );
    return Math.min(useful, unusedWorkers, MAX_THREAD - thread);
  }

  /**
   * Runs `work` with `running` set, so that no other snapshot can start. Use it for steps directly before a `cut` or
   * after a `write`.
   */
  async whileRunning<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.busy) throw new Error('snapshot: another snapshot is already in progress');
    this.busy = true;
    try {
      return await work();
    } finally {
      this.busy = false;
    }
  }

  /**
   * Syncs files and directories on another thread. Rejects with an error that has a `syscall` property if no thread can
   * be started.
   */
  sync(task: SyncTask): Promise<SyncResult> {
    return this.background.sync(task);
  }

  /**
   * Starts the background thread, so that the next `cut` need not wait for it. A failure is left for `cut` to report.
   */
  async prepare(): Promise<void> {
    await this.background.start().catch(() => {});
  }

  /**
   * Asks a running background save to stop. Returns false if there is none. Other kinds of snapshot are not cancelled,
   * because a client or replica is waiting for them.
   */
  cancelBackgroundSave(): boolean {
    if (this.savesInBackground) this.deps.saves[SAVE.stop] = 1;
    return this.savesInBackground;
  }

  /** Stops the running snapshot, and any that follows at once, while `isWanted` returns true. Waits for their end. */
  async stop(isWanted = (): boolean => true): Promise<void> {
    while (this.busy && isWanted()) {
      this.deps.saves[SAVE.stop] = 1;
      await this.deps.host.pause(STOP_POLL_MS);
    }
  }

  /** Copies the rdb-key-save-delay setting into shared memory, where the background thread reads it. */
  readDelay(): void {
    this.deps.saves[SAVE.keyDelayMicros] = this.deps.settings.number('rdb-key-save-delay');
  }
}
