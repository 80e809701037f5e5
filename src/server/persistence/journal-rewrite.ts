/**
 * Rewrites the journal (BGREWRITEAOF): the files of each shard are replaced by one base with the state at the snapshot
 * point (the *cut*), and one increment with all later records.
 *
 *   before   base 1, increment 1                                      manifest: b1 i1
 *   cut      under all latches: i1 is written out, i2 begins          manifest: b1 i1 i2
 *   sync     without latches: i1, i2 and their directories
 *   base     the background thread and its helpers write b2
 *   after    old files and leftovers of failed rewrites are removed   manifest: b2 i2
 *
 * Invariant 1: after a crash at any point, each manifest lists files that contain all data: either the old files and
 *              the new increment, or the new files.
 * Invariant 2: when a manifest lists a base, all shards are on stable storage up to that base's snapshot point
 *              (rule "consistent cut"), because the old increments are synced before writing of the base starts.
 * Invariant 3: no durable position advances from the snapshot point until the old increments, the new increments and
 *              the manifests are on stable storage. So after a power loss at any time, recovery truncates at or after
 *              every durable position.
 * Invariant 4: all syncs run on the background thread, so the acceptor accepts new connections while fsync is slow.
 */

import type { SettingsStore } from '../../config/settings-store.ts';
import type { Log } from '../../engine/stats/log.ts';
import { SAVE } from '../../engine/stats/save-state.ts';
import { type FileSystem, removeInBackground, retainBlocks } from '../../env/file-system.ts';
import { closeQuietly, errnoText, OPEN, removeQuietly, writeAllParts } from '../../env/files.ts';
import type { Host } from '../../env/host.ts';
import { isSystemError } from '../../env/thrown.ts';
import {
  formatManifest,
  incrementFileName,
  type ManifestFile,
  manifestFileName,
  rdbBaseFileName,
  type ShardManifest,
} from '../../storage/files/aof-manifest.ts';
import { DamageError } from '../../storage/files/damage.ts';
import {
  DataSetError,
  type DataSetLocation,
  dropUnfinished,
  finishReplacing,
  obsoleteFiles,
  readShardManifest,
  shardDirectory,
} from '../../storage/files/data-set.ts';
import { beginIncrement, prepareIncrement } from '../../storage/files/journal-file.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import { Journal } from '../../storage/journal/journal.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { ShardAccess } from '../../storage/shard/shard-access.ts';
import { type SaveFile, STOPPED } from '../threads/background-tasks.ts';
import { dataSetLocation, type ServerLocation } from './data-directory.ts';
import { writeBases } from './data-set-writer.ts';
import { AOF_DIRECTORY_CHANGED, claimsOf, isClaimed } from './directory-claim.ts';
import { CANNOT_WRITE } from './journal-switch.ts';
import type { Cut, Snapshots } from './snapshots.ts';

export interface RewriteDeps {
  host: Host;
  settings: SettingsStore;
  access: ShardAccess;
  memory: JournalMemory;
  snapshots: Snapshots;
  /** The shared state of saves and rewrites, indexed by SAVE. */
  saves: Float64Array;
  log: Log;
}

const GAP_POLL_MS = 2;

type Rotated = NonNullable<ReturnType<JournalControl['rotateJournals']>>;

/** The files of a shard before and after the rewrite. */
interface ShardPlan {
  directory: string;
  old: ShardManifest;
  base: ManifestFile;
  increment: ManifestFile;
  /** The file descriptor of the new increment, or -1 before it is created. */
  fd: number;
}

/**
 * Rewrites the journals of all shards. Calls `started` right after the snapshot point. Returns null on success, or an
 * error message.
 */
export function rewriteJournals(deps: RewriteDeps, started: () => void): Promise<string | null> {
  return trackRewrite(deps, async () => new Rewrite(deps).run(started));
}

/** Runs `rewrite` and records its duration and outcome for INFO. Returns null on success, or an error message. */
export async function trackRewrite(
  { host, saves, log }: Pick<RewriteDeps, 'host' | 'saves' | 'log'>,
  rewrite: () => Promise<string | null>,
): Promise<string | null> {
  const begunMs = host.clock.monotonicMs();
  saves[SAVE.rewriteBegunMs] = begunMs;
  let errorText: string | null = null;
  try {
    errorText = await rewrite();
  } catch (error) {
    const isKnown = error instanceof DamageError || error instanceof DataSetError;
    if (!isKnown && !isSystemError(error)) throw error;
    errorText = error.message;
  }
  saves[SAVE.rewriteLastSeconds] = Math.round((host.clock.monotonicMs() - begunMs) / 1000);
  if (errorText !== STOPPED) saves[SAVE.rewriteFailed] = errorText === null ? 0 : 1;
  if (errorText === null) saves[SAVE.rewrites]++;
  else log.line('warning', `Background AOF rewrite failed: ${errorText}`);
  // Cleared last, so that INFO never shows this rewrite as finished together with the previous rewrite's outcome.
  saves[SAVE.rewriteBegunMs] = 0;
  return errorText;
}

/**
 * Runs BGREWRITEAOF while the journal is disabled. As in Redis, it writes a data set that a start with `appendonly yes`
 * would load.
 */
export function rewriteWhileDisabled(deps: RewriteDeps, started: () => void): Promise<string | null> {
  const { host, settings, memory, snapshots } = deps;
  return trackRewrite(deps, async () => {
    const location = dataSetLocation(settings, host);
    const inUse = claimsOf(host).takePath('journal', location.directory);
    if (inUse !== null) return inUse;
    try {
      const written = await writeBases(location, memory.shards, snapshots, started);
      if (typeof written === 'string') return written;
      new DiskWaits(memory, host.realClock).measure('rewrite', () =>
        finishReplacing(location, memory, written.bases, []),
      );
      return null;
    } finally {
      dropUnfinished(location);
    }
  });
}

/** Stores the sizes of the data set's files that no longer grow: the bases, and all increments but the last. */
export function recordFileSizes(saves: Float64Array, location: ServerLocation, shards: number): void {
  let [baseBytes, incrementBytes] = [0, 0];
  for (let shard = 0; shard < shards; shard++) {
    const sizeOf = ({ name }: ManifestFile): number =>
      location.files.status(`${shardDirectory(location, shard)}/${name}`).size;
    const { base, increments } = readShardManifest(location, shard);
    if (base !== null) baseBytes += sizeOf(base);
    for (const increment of increments.slice(0, -1)) incrementBytes += sizeOf(increment);
  }
  saves[SAVE.baseBytes] = baseBytes;
  saves[SAVE.closedIncrementBytes] = incrementBytes;
}

class Rewrite {
  private readonly deps: RewriteDeps;
  private readonly files: FileSystem;
  private readonly location: ServerLocation;
  private readonly plans: ShardPlan[];
  private readonly waits: DiskWaits;

  constructor(deps: RewriteDeps) {
    this.deps = deps;
    const { host, settings, access, memory } = deps;
    const location = dataSetLocation(settings, host);
    if (!isClaimed(access.process, location)) throw new DataSetError(AOF_DIRECTORY_CHANGED);
    this.files = host.files;
    this.location = location;
    this.waits = new DiskWaits(memory, host.realClock);
    this.plans = Array.from({ length: memory.shards }, (_, shard) => this.plan(location, shard));
  }

  private plan(location: DataSetLocation, shard: number): ShardPlan {
    const old = readShardManifest(location, shard);
    const sequence = 1 + Math.max(old.base?.sequence ?? 0, ...old.increments.map((file) => file.sequence));
    const directory = shardDirectory(location, shard);
    return {
      directory,
      old,
      base: { name: rdbBaseFileName(location.prefix, sequence), sequence },
      increment: { name: incrementFileName(location.prefix, sequence), sequence },
      fd: -1,
    };
  }

  async run(started: () => void): Promise<string | null> {
    const { snapshots } = this.deps;
    const rotation = await this.rotate();
    if (rotation === null) {
      this.forgetIncrements();
      return CANNOT_WRITE;
    }
    const { cut, isWhole } = rotation;
    if (!isWhole) return this.giveUp(cut);
    started();
    const result = await snapshots.write(cut, this.saveFiles(), false);
    if (result.errorText !== '') return result.errorText;
    await snapshots.whileRunning(() => this.finish());
    this.deps.log.line(
      'notice',
      `Background AOF rewrite finished successfully: ${result.keys} keys, ${result.fileBytes} bytes`,
    );
    return null;
  }

  private saveFiles(): SaveFile[] {
    return this.plans.map(({ directory, base }, shard) => ({
      shards: [shard],
      directory,
      workingName: this.deps.snapshots.workingName,
      finalName: base.name,
    }));
  }

  /**
   * Takes the snapshot point and switches the journals to their new increments. Returns null if a disk error occurred
   * before any journal was switched. `isWhole` is false if a disk error occurred later: then either some journals still
   * use their old increments, or the fsync failed and writes are rejected from now on.
   */
  private async rotate(): Promise<{ cut: Cut; isWhole: boolean } | null> {
    const { memory, snapshots, saves } = this.deps;
    const control = new JournalControl(memory);
    const journals = Array.from({ length: memory.shards }, (_, shard) => new Journal(memory, shard, this.files));
    await snapshots.whileRunning(async () => {
      await this.prepare();
      control.requestGap();
      while (!control.hasGap()) await this.deps.host.pause(GAP_POLL_MS);
    });
    let rotated: Rotated | null = null;
    const rotate = (): boolean => {
      const sizes: number[] = [];
      const begin = (shard: number, start: number) => {
        // The old increment has its final size only now, after its journal was drained.
        sizes.push(journals[shard].fileBytes());
        return beginIncrement(this.location, this.plans[shard].fd, { shard, shards: memory.shards, start });
      };
      rotated = control.rotateJournals(journals, begin, (shard) => this.renameManifest(this.plans[shard]));
      for (const bytes of sizes.slice(0, rotated?.rotated ?? 0)) saves[SAVE.closedIncrementBytes] += bytes;
      return rotated !== null;
    };
    const releaseManifests = this.retainManifests();
    const cut = await snapshots
      .cut(() => this.blocking(rotate))
      .finally(releaseManifests)
      .catch((error) => {
        this.forgetIncrements();
        throw error;
      });
    const done = rotated as Rotated | null;
    if (cut === null || done === null) return null;
    const isSynced = await this.syncRotated(control, done);
    this.forgetIncrements(done.rotated);
    return { cut, isWhole: isSynced && done.rotated === memory.shards };
  }

  /**
   * Keeps the current manifests open until the returned function is called. Otherwise each rename under the latches
   * would free a disk block, and all clients could wait for a busy disk.
   */
  private retainManifests(): () => void {
    const releases = this.directories.map((directory) => retainBlocks(this.files, `${directory}/${this.manifest}`));
    return () => {
      for (const release of releases) void release();
    };
  }

  /** Creates the new, empty increments, and temporary manifests that list them. */
  private async prepare(): Promise<void> {
    const { prefix } = this.location;
    try {
      // The manifests are written first, so that a shard never has more than two files open.
      await this.writeManifests(({ old, increment }) => ({
        base: old.base,
        increments: [...old.increments, increment],
      }));
      for (const plan of this.plans) {
        const order = { files: this.files, directory: plan.directory, prefix, sequence: plan.increment.sequence };
        plan.fd = this.blocking(() => prepareIncrement(order));
      }
      await this.sync([], this.directories);
    } catch (error) {
      this.forgetIncrements();
      throw error;
    }
  }

  /**
   * Syncs the old and new increments and their directories, then allows durable positions to advance again. Returns
   * false if a sync failed.
   */
  private async syncRotated(control: JournalControl, { heads, oldFds, rotated }: Rotated): Promise<boolean> {
    const newFds = this.plans.map(({ fd }) => fd);
    const fds = [...oldFds, ...newFds].filter((fd) => fd >= 0);
    this.waits.begin('fsync');
    const { errno, fd } = await this.deps.snapshots.sync({ fds, directories: this.directories });
    this.waits.end('fsync');
    if (errno !== 0) {
      const index = newFds.includes(fd) ? newFds.indexOf(fd) : oldFds.indexOf(fd);
      control.reportSyncFailure(Math.max(index, 0), errno);
    }
    control.endRotation(errno === 0 ? heads : null);
    for (const old of oldFds.slice(0, rotated)) if (old >= 0) closeQuietly(this.files, old);
    return errno === 0;
  }

  /** Aborts the rewrite: releases the snapshot without writing it, and returns the error message. */
  private async giveUp(cut: Cut): Promise<string> {
    const { snapshots, saves } = this.deps;
    saves[SAVE.stop] = 1;
    await snapshots.write(cut, this.saveFiles(), false);
    return CANNOT_WRITE;
  }

  /** Writes and syncs a manifest for each shard under a temporary name. Removes them all if that fails. */
  private async writeManifests(manifestOf: (plan: ShardPlan) => ShardManifest): Promise<void> {
    const paths = this.directories.map((directory) => `${directory}/temp-${this.manifest}`);
    const fds: number[] = [];
    try {
      this.blocking(() => {
        for (const [shard, path] of paths.entries()) {
          this.files.remove(path);
          fds.push(this.files.open(path, OPEN.create));
          writeAllParts(this.files, fds[shard], [formatManifest(manifestOf(this.plans[shard]))], 0);
        }
      });
      await this.sync(fds, []);
    } catch (error) {
      for (const path of paths) removeQuietly(this.files, path);
      throw error;
    } finally {
      for (const fd of fds) closeQuietly(this.files, fd);
    }
  }

  /** Syncs files and directories on the background thread. Throws DataSetError if a sync fails. */
  private async sync(fds: number[], directories: string[]): Promise<void> {
    const { errno } = await this.deps.snapshots.sync({ fds, directories });
    if (errno !== 0) throw new DataSetError(`fsync failed: ${errnoText(errno)}`);
  }

  /** Runs file operations that block the acceptor, and records their duration as a disk wait. */
  private blocking<T>(work: () => T): T {
    return this.waits.measure('rewrite', work);
  }

  private get directories(): string[] {
    return this.plans.map(({ directory }) => directory);
  }

  private get manifest(): string {
    return manifestFileName(this.location.prefix);
  }

  private renameManifest({ directory }: ShardPlan): void {
    this.files.rename(`${directory}/temp-${this.manifest}`, `${directory}/${this.manifest}`);
  }

  /**
   * Removes the new increment and the temporary manifest of the shards from `first` on. These shards keep using their
   * old files.
   */
  private forgetIncrements(first = 0): void {
    for (const { directory, fd, increment } of this.plans.slice(first)) {
      if (fd >= 0) closeQuietly(this.files, fd);
      removeQuietly(this.files, `${directory}/${increment.name}`);
      removeQuietly(this.files, `${directory}/temp-${this.manifest}`);
    }
  }

  /** Replaces the manifests with ones that list only the new base and increment, and removes the old files. */
  private async finish(): Promise<void> {
    await this.writeManifests(({ base, increment }) => ({ base, increments: [increment] }));
    for (const plan of this.plans) this.blocking(() => this.renameManifest(plan));
    // The new manifests are in use now, even if the sync fails.
    recordFileSizes(this.deps.saves, this.location, this.plans.length);
    await this.sync([], this.directories);
    for (let shard = 0; shard < this.plans.length; shard++) await this.removeObsoleteFiles(shard);
  }

  private async removeObsoleteFiles(shard: number): Promise<void> {
    for (const path of obsoleteFiles(this.location, shard)) {
      try {
        await this.blocking(() => removeInBackground(this.files, path));
      } catch (error) {
        if (!isSystemError(error)) throw error;
        this.deps.log.line(
          'warning',
          `Failed to remove an obsolete AOF file, the next rewrite or restart will try again: ${error.message}`,
        );
      }
    }
  }
}
