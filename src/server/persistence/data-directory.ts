/**
 * Startup of the on-disk data: finds or creates the data set, recovers it, loads it through the workers and opens the
 * journals. The acceptor calls the methods in this order: open, recover, load, takeOver, writeGuard.
 */

import { basename, resolve } from 'node:path';
import { masterAddress } from '../../config/settings-config.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import { enumWord } from '../../config/settings-table.ts';
import type { Log } from '../../engine/stats/log.ts';
import { type FileSystem, statusIfExists } from '../../env/file-system.ts';
import type { Host } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import { completeReplacement } from '../../env/windows-files.ts';
import { positionOfFields, type StreamPosition } from '../../storage/backlog/stream-position.ts';
import { DamageError } from '../../storage/files/damage.ts';
import {
  createDataSet,
  type DataSet,
  DataSetError,
  type DataSetLocation,
  makingDirectories,
  peekDataSet,
  readDataSet,
  sweepCreation,
  sweepHistory,
  sweepUnmoved,
} from '../../storage/files/data-set.ts';
import { isFinalSnapshot } from '../../storage/files/final-snapshot.ts';
import { readAuxFields } from '../../storage/files/rdb/rdb-aux.ts';
import { completeShards, cutShards, type RecoveredShard, scanRequests, startOf } from '../../storage/files/recovery.ts';
import {
  areRedisFilesUnchanged,
  findRedisJournal,
  findRedisSnapshot,
  type RedisData,
} from '../../storage/files/redis-files.ts';
import { hasRedisGuard, writeRedisGuard } from '../../storage/files/redis-guard.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { type JournalMemory, openJournal } from '../../storage/journal/journal-memory.ts';
import { wantedPolicies } from '../../storage/journal/journal-policies.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import type { Supervisor } from '../threads/supervisor.ts';
import type { DataFiles } from './data-files.ts';
import { claimsOf } from './directory-claim.ts';
import { loadRdbFile, replayShards, scanShards } from './loading/load-requests.ts';
import { type LoadTotals, loadRedisData } from './loading/redis-takeover.ts';
import { NewDataSet } from './new-data-set.ts';
import { takeSavedPosition } from './saved-position.ts';

/**
 * An embedded server without a `dir` option gets a placeholder directory whose name starts with this prefix. That
 * directory must never be created.
 */
export const NO_DIRECTORY_PREFIX = 'skein-without-files-';
export const NEEDS_DIRECTORY = 'this server has no directory for files: give createServer() the option dir';

/**
 * Returns true if `dir` is a placeholder, that is, its base name starts with NO_DIRECTORY_PREFIX. Does not access the
 * disk.
 */
export function hasNoDirectory(settings: SettingsStore): boolean {
  return basename(settings.text('dir')).startsWith(NO_DIRECTORY_PREFIX);
}

/**
 * The storage options that a feature determines. They are fixed before the files are opened and
 * the shared memory is allocated.
 */
export interface DataMode {
  /** Raft consumes the journal records. Existing files are only read, and no data set is created. */
  readonly hasDurabilityProvider?: boolean;
  /** Raft already stores the data, so existing files are not even read. */
  readonly skipsFiles?: boolean;
  /**
   * Other nodes own some of the slots (Placement.splitsBySlot). Each shard then indexes its keys by slot, and slots are
   * assigned to shards round-robin.
   */
  readonly splitsBySlot?: boolean;
}

/** The location of a running server's data set. */
export interface ServerLocation extends DataSetLocation {
  files: FileSystem;
}

/** Returns the location of the data set according to the current settings. */
export function dataSetLocation(
  settings: SettingsStore,
  { files, random }: Pick<Host, 'files' | 'random'>,
): ServerLocation {
  const parent = resolve(settings.path('dir'));
  const directory = resolve(parent, settings.path('appenddirname'));
  const keepsHistory = (): boolean => settings.flag('aof-disable-auto-gc');
  return { files, random, parent, directory, prefix: settings.path('appendfilename'), keepsHistory };
}

/**
 * Locks the files that a server with these settings writes automatically (the AOF directory, the RDB file). Returns
 * null on success, or an error message. Throws system errors. Other files are locked when a command first writes them.
 */
export function claimData(settings: SettingsStore, host: Host, mode: DataMode): string | null {
  const claims = claimsOf(host);
  const { parent, directory } = dataSetLocation(settings, host);
  // With Raft the AOF directory is locked as well, because the Redis guard is written there.
  const keepsLog = settings.flag('appendonly') || mode.hasDurabilityProvider;
  const inUse = keepsLog ? claims.takePath('journal', directory) : null;
  const name = settings.path('dbfilename');
  if (inUse !== null || name === '' || (!keepsLog && settings.text('save') === '')) return inUse;
  try {
    return claims.take('snapshot', parent, name);
  } catch (error) {
    // An RDB file can be loaded from a read-only directory, so this is not fatal. Each save tries to lock again, and
    // reports the error.
    if (isSystemError(error)) return null;
    throw error;
  }
}

/**
 * Loads the on-disk data into memory at startup. Call `open`, `recover`, `load`, `takeOver` and `writeGuard`, in this
 * order.
 */
export class DataDirectory {
  readonly location: ServerLocation;
  /** The replication id and offset of the loaded data, or null if the files do not record them. */
  streamPosition: StreamPosition | null = null;
  /** True if the AOF was loaded although the RDB file is newer, and may be a backup or have data that the AOF lacks. */
  ignoresNewerSnapshot = false;
  private readonly mode: DataMode;
  private readonly settings: SettingsStore;
  private readonly log: Log;
  private readonly host: Host;
  private dataSet: DataSet | null = null;
  /** The files of a Redis server that are to be imported, or null. */
  private redis: RedisData | null = null;
  /** True if `recover` has to create the data set. */
  private isNew = false;
  private recovered: RecoveredShard[] = [];
  /** Controls the journals, once `recover` has opened them. */
  private control: JournalControl | null = null;

  constructor(settings: SettingsStore, log: Log, host: Host, mode: DataMode) {
    this.mode = mode;
    this.settings = settings;
    this.log = log;
    this.host = host;
    this.location = dataSetLocation(settings, host);
  }

  /**
   * Locks the files and finds the data set. Returns its number of shards, or `requested` if there is no data set. With
   * `isShardCountRequired`, throws DataSetError if the two numbers differ. Also throws if the data set cannot be read.
   * `isAofChosen` is true if the operator has set `appendonly`, whose default may differ from Redis's.
   */
  open(requested: number, isShardCountRequired: boolean, isAofChosen: boolean): number {
    this.refuseForeignLinks();
    const inUse = claimData(this.settings, this.host, this.mode);
    if (inUse !== null) throw new DataSetError(inUse);
    if (!hasNoDirectory(this.settings)) completeReplacement(this.host.files, this.snapshotPath);
    const { hasDurabilityProvider, skipsFiles } = this.mode;
    if (skipsFiles) return requested;
    if (!hasDurabilityProvider && !this.settings.flag('appendonly')) {
      this.sweepUnusedDirectory();
      this.warnOfIgnoredDataSet();
      return requested;
    }
    this.dataSet = readDataSet(this.location);
    if (!this.settings.flag('appendonly') || (!isAofChosen && this.dataSet === null)) this.refuseTwoSources();
    this.redis = this.findRedisData();
    if (this.redis !== null) {
      this.dataSet = null;
      return requested;
    }
    if (this.dataSet === null) {
      // Creation is deferred to `recover`, because the ports are not open yet. If a port is in use, the failed start
      // must leave no data set, since Redis would then refuse to start in the directory.
      this.isNew = !hasDurabilityProvider;
      return requested;
    }
    if (isShardCountRequired && this.dataSet.shards !== requested) {
      throw new DataSetError(
        `The data set in ${this.location.directory} has ${this.dataSet.shards} shards, the setting shards says ${requested}. ` +
          'The number of shards is fixed when the data set is created. Remove the setting, or set it to match the data set.',
      );
    }
    return this.dataSet.shards;
  }

  /**
   * True if slots are assigned to shards round-robin (see createSlotMap). An existing data set keeps the slot map that
   * it was created with. Valid after `open`.
   */
  get isStriped(): boolean {
    return (this.dataSet === null ? this.mode.splitsBySlot : this.dataSet.isStriped) === true;
  }

  /**
   * Throws if root would follow another user's link to a file that the user does not own. A link that is created later
   * is not detected, because Node.js cannot open a file relative to an open directory.
   */
  private refuseForeignLinks(): void {
    if (hasNoDirectory(this.settings)) return;
    const { files, parent, directory, prefix } = this.location;
    const [beside, inside] = makingDirectories(directory);
    const link =
      files.findForeignLink(directory, 2) ??
      files.findForeignLink(beside, 2) ??
      files.findForeignLink(inside, 2) ??
      files.findForeignLink(`${parent}/${prefix}`, 0) ??
      files.findForeignLink(this.snapshotPath, 0);
    if (link !== null)
      throw new DataSetError(
        `root does not follow the symbolic link ${link}, because the link's owner does not own its target. Run as that user.`,
      );
  }

  /** Removes what a crash has left of a DEBUG RELOAD or of a new data set, unless another server uses the AOF. */
  private sweepUnusedDirectory(): void {
    const { files, directory, parent } = this.location;
    const claims = claimsOf(this.host);
    try {
      if (!makingDirectories(directory).some((path) => files.exists(path))) return;
      if (claims.take('journal', parent, this.settings.path('appenddirname')) === null) sweepCreation(this.location);
    } catch (error) {
      // A directory that cannot be changed must not prevent a start that does not use it.
      if (!isSystemError(error)) throw error;
    }
    claims.release('journal');
  }

  /** After a crash or without save points, the snapshot may be much older than the AOF. */
  private warnOfIgnoredDataSet(): void {
    if (hasNoDirectory(this.settings)) return;
    try {
      const dataSet = peekDataSet(this.location);
      if (dataSet === null || this.hasFinalSnapshot() || this.hasNewerSnapshot(dataSet)) return;
    } catch (error) {
      // A data set that cannot be read must not prevent a start that does not use it.
      if (!(error instanceof DataSetError || error instanceof DamageError || isSystemError(error))) throw error;
    }
    this.log.line(
      'warning',
      `The AOF in ${this.location.directory} may have newer data than ${this.snapshotPath}, but is ignored. To load it, restart with appendonly yes.`,
    );
  }

  /**
   * Throws if both an AOF and an RDB file exist. Data is imported only once, from Redis or into a new Raft
   * group, so the server must not guess which of the two is current.
   */
  private refuseTwoSources(): void {
    const { location, snapshotPath } = this;
    if (!location.files.exists(snapshotPath) || (this.dataSet === null && findRedisJournal(location) === null)) return;
    if (this.hasFinalSnapshot()) return;
    throw new DataSetError(
      `Both an AOF and the RDB file ${snapshotPath} exist, and only one can be imported. To import the AOF, set appendonly yes. ` +
        'To import the RDB file, move the AOF out of the directory.',
    );
  }

  /**
   * Returns the Redis files to load instead of the data set, or null. Throws if the Redis files have changed since they
   * were imported and `changed-redis-files` does not say to load them.
   */
  private findRedisData(): RedisData | null {
    const { location, settings } = this;
    if (this.dataSet === null)
      return findRedisJournal(location) ?? findRedisSnapshot(location.files, this.snapshotPath);
    if (areRedisFilesUnchanged(location)) return null;
    if (enumWord('changed-redis-files', settings.number('changed-redis-files')) === 'load')
      return findRedisJournal(location);
    throw new DataSetError(
      `The Redis files in ${location.directory} have changed since Skein imported them: a Redis server has run in this directory ` +
        "since then, or the files were copied there. To keep Skein's data, move the Redis files elsewhere. To load the " +
        "Redis files and move Skein's data to a backup directory, set `changed-redis-files load`.",
    );
  }

  private get snapshotPath(): string {
    return resolve(this.location.parent, this.settings.path('dbfilename'));
  }

  get hasDataSet(): boolean {
    return this.dataSet !== null;
  }

  /** Returns the total size in bytes of the files that `load` will read. Throws the same errors as `recover`. */
  bytesToLoad(): number {
    const { location, dataSet, redis, snapshotPath } = this;
    const sizeOf = (files: readonly { path: string }[]): number =>
      files.reduce((sum, { path }) => sum + (location.files.exists(path) ? location.files.status(path).size : 0), 0);
    if (redis !== null) return sizeOf(redis.files);
    if (dataSet !== null) return sizeOf(scanRequests(location, dataSet).flatMap(({ files }) => files));
    return this.mode.skipsFiles || hasNoDirectory(this.settings) ? 0 : sizeOf([{ path: snapshotPath }]);
  }

  /**
   * Creates the data set on the first start. Then verifies the journal files, truncates them to the greatest consistent
   * cut and opens the journals. Throws if the data is corrupt.
   */
  async recover(supervisor: Supervisor, access: ShardAccess, memory: JournalMemory): Promise<void> {
    if (this.isNew) this.dataSet = createDataSet(this.location, memory.shards, this.isStriped);
    if (this.dataSet === null) return;
    const warn = (text: string): void => this.log.line('warning', text);
    this.ignoresNewerSnapshot = this.hasNewerSnapshot(this.dataSet) && !this.hasFinalSnapshot();
    if (this.ignoresNewerSnapshot)
      warn(
        `${this.snapshotPath} is newer than the AOF, but is ignored. If it is a backup that you want to load, move it away before a save replaces it, stop the server and use skein restore.`,
      );
    completeShards(this.location, this.dataSet, warn);
    const scans = await scanShards(scanRequests(this.location, this.dataSet), supervisor, access);
    this.recovered = cutShards(this.location, scans, {
      loadTruncated: this.settings.flag('aof-load-truncated'),
      // A full disk must not prevent the server from serving reads.
      toleratesFullDisk: true,
      warn,
    });
    if (memory.hasDurabilityProvider) return;
    sweepHistory(this.location, memory.shards);
    sweepUnmoved(this.location);
    const policies = wantedPolicies(this.settings, memory.shards);
    for (const shard of this.recovered) openJournal(memory, shard.shard, startOf(shard, policies[shard.shard]));
    this.control = new JournalControl(memory);
    this.streamPosition = takeSavedPosition(this.location, memory, this.settings.number('databases'));
  }

  /** Returns true if the RDB file has the same data as the data set. */
  private hasFinalSnapshot(): boolean {
    return isFinalSnapshot(this.location.files, this.location.directory, this.snapshotPath);
  }

  /** Compares the times of the last status change, because a copy or a move can keep the modification time. */
  private hasNewerSnapshot(dataSet: DataSet): boolean {
    const { location } = this;
    const snapshot = statusIfExists(location.files, this.snapshotPath);
    if (snapshot?.isFile() !== true) return false;
    const journals = scanRequests(location, dataSet).flatMap(({ files }) => files);
    return journals.every(({ path }) => location.files.status(path).ctimeMs < snapshot.ctimeMs);
  }

  /**
   * Loads the Redis files to import, or else the data set, or else `dbfilename`. Returns the key counts of the RDB
   * data, or null if it loaded the data set or nothing.
   */
  async load(supervisor: Supervisor, access: ShardAccess): Promise<LoadTotals | null> {
    const { host, settings, log } = this;
    // The file of a replica is only a copy, so the master still has what it skips.
    const refusesModuleData = !settings.flag('skip-unknown-types') && masterAddress(settings) === null;
    const rules = { checksSums: settings.flag('rdbchecksum'), refusesModuleData };
    const loaders = { host, supervisor, access, log };
    if (this.redis !== null) {
      const onError = enumWord('propagation-error-behavior', settings.number('propagation-error-behavior'));
      const loadTruncated = settings.flag('aof-load-truncated');
      return loadRedisData(this.redis, { ...rules, loadTruncated, failureStops: onError === 'panic' }, loaders);
    }
    if (this.dataSet !== null) {
      await replayShards(this.recovered, loaders);
      // If recovery had no space to make the files durable, writes must wait for new files.
      for (const { shard, errno } of this.recovered) if (errno !== 0) this.control?.reportSyncFailure(shard, errno);
      return null;
    }
    const path = this.snapshotPath;
    if (this.mode.skipsFiles || hasNoDirectory(settings) || !host.files.exists(path)) return null;
    this.streamPosition = positionOfFields(readAuxFields(host.files, path), settings.number('databases'));
    // Data that is part of a replication history keeps its expired keys, because only a DEL from the master may remove
    // a key.
    return loadRdbFile(path, { ...rules, keepsExpired: this.streamPosition !== null }, loaders);
  }

  /**
   * If Redis files were loaded, writes the data as a new data set and opens its journals. Throws the same errors as
   * `recover`.
   */
  async takeOver(supervisor: Supervisor, dataFiles: DataFiles): Promise<void> {
    const { access, memory } = dataFiles.deps;
    if (this.redis === null || memory.hasDurabilityProvider) return;
    this.redis = null;
    const shards = access.spaces.length;
    const written = new NewDataSet(dataFiles, { staysOff: true, keepsOld: true, isWanted: () => true });
    const errorText = await dataFiles.run('starting', () => written.replace());
    if (errorText !== null)
      throw new DataSetError(`The data imported from Redis cannot be written to disk: ${errorText}`);
    const { keys, baseBytes, aside } = written;
    this.dataSet = readDataSet(this.location);
    this.log.line(
      'notice',
      `Redis data imported: ${keys} keys in ${shards} shards, ${baseBytes} bytes. Redis will no longer start in this directory. To return to Redis, use skein export.`,
    );
    if (aside !== null) this.log.line('warning', `Skein's previous data set was moved to ${aside}`);
    await this.recover(supervisor, access, memory);
  }

  /**
   * Writes the guard (redis-guard.ts) that prevents Redis from starting in a directory whose data it cannot read. A new
   * data set already has the guard; a data set of an earlier version and a Raft member do not. A
   * failure is only logged, because a full disk must not prevent the server from serving reads.
   */
  writeGuard(): void {
    if (this.dataSet === null && !this.mode.hasDurabilityProvider) return;
    try {
      const { location } = this;
      // The guard is the last step of a creation, so without the guard the directory's name may not be durable.
      if (this.dataSet !== null && !hasRedisGuard(location)) location.files.syncDirectory(location.parent);
      writeRedisGuard(location);
    } catch (error) {
      if (!isSystemError(error)) throw error;
      this.log.line(
        'warning',
        `Failed to write the guard line that prevents Redis from starting in this directory with outdated or no data: ${error.message}`,
      );
    }
  }
}
