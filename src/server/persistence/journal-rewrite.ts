import { SAVE } from '../../engine/stats/save-state.ts';
import { type FileSystem, removeInBackground, retainBlocks } from '../../env/file-system.ts';
import { closeQuietly, errnoText, OPEN, removeQuietly, writeAllParts } from '../../env/files.ts';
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
  hasReplaced,
  obsoleteFiles,
  readShardManifest,
  shardDirectory,
} from '../../storage/files/data-set.ts';
import { beginIncrement, prepareIncrement } from '../../storage/files/journal-file.ts';
import { DiskWaits } from '../../storage/journal/disk-waits.ts';
import type { JournalControl } from '../../storage/journal/journal-control.ts';
import { type SaveResult, STOPPED } from '../threads/background-tasks.ts';
import type { ServerLocation } from './data-directory.ts';
import { CANNOT_WRITE, type DataFiles, type DataFilesDeps } from './data-files.ts';
import { AOF_DIRECTORY_CHANGED, claimsOf } from './directory-claim.ts';
import { NewDataSet, sweepInBackground } from './new-data-set.ts';
import type { Cut } from './snapshots.ts';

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
export function rewriteJournals(owner: DataFiles, started: () => void): Promise<string | null> {
  return trackRewrite(owner.deps, async () =>
    owner.isOn ? new Rewrite(owner).run(started) : rewriteWhileOff(owner, started),
  );
}

/** Runs `rewrite` and records its duration and outcome for INFO. Returns null on success, or an error message. */
export async function trackRewrite(
  { host, saves, log }: Pick<DataFilesDeps, 'host' | 'saves' | 'log'>,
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
async function rewriteWhileOff(owner: DataFiles, started: () => void): Promise<string | null> {
  const inUse = claimsOf(owner.deps.host).takePath('journal', owner.location.directory);
  return inUse ?? new NewDataSet(owner, { staysOff: true, isWanted: () => true, started }).replace();
}

class Rewrite {
  private readonly owner: DataFiles;
  private readonly deps: DataFilesDeps;
  private readonly files: FileSystem;
  private readonly location: ServerLocation;
  private readonly plans: ShardPlan[];
  private readonly waits: DiskWaits;

  constructor(owner: DataFiles) {
    this.owner = owner;
    this.deps = owner.deps;
    const { host, memory } = owner.deps;
    if (!owner.isClaimed) throw new DataSetError(AOF_DIRECTORY_CHANGED);
    this.files = host.files;
    this.location = owner.location;
    this.waits = new DiskWaits(memory, host.realClock);
    this.plans = Array.from({ length: memory.shards }, (_, shard) => this.plan(this.location, shard));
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
    const result = await this.writeBases(cut);
    if (result.errorText !== '') return result.errorText;
    await snapshots.whileRunning(() => this.finish());
    // A disk error may have left a whole replaced data set, which would otherwise stay until the next start.
    if (hasReplaced(this.location)) await sweepInBackground(this.deps, this.location);
    this.deps.log.line(
      'notice',
      `Background AOF rewrite finished successfully: ${result.keys} keys, ${result.fileBytes} bytes`,
    );
    return null;
  }

  private writeBases(cut: Cut): Promise<SaveResult> {
    return this.deps.snapshots.writeBases(cut, this.directories, (shard) => this.plans[shard].base.name);
  }

  /**
   * Takes the snapshot point and switches the journals to their new increments. Returns null if a disk error occurred
   * before any journal was switched. `isWhole` is false if a disk error occurred later: then either some journals still
   * use their old increments, or the fsync failed and writes are rejected from now on.
   */
  private async rotate(): Promise<{ cut: Cut; isWhole: boolean } | null> {
    const { memory, snapshots, saves } = this.deps;
    const { control, journals } = this.owner;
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
    this.deps.saves[SAVE.stop] = 1;
    await this.writeBases(cut);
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
    try {
      for (const plan of this.plans) this.blocking(() => this.renameManifest(plan));
    } finally {
      // The new manifests are in use now, even if a later rename or the sync fails.
      this.owner.recordSizes(this.location);
    }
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
