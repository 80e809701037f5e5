/**
 * Replaces the data set with one that is written from memory. Every operation uses this if the old files, continued
 * with new records, would not give the right data.
 *
 *   begin     creates the temporary directory
 *   cut       under all latches: the snapshot point
 *   bases     the background thread and its helpers write one RDB file for each shard
 *   seal      syncs the increments and writes the manifests. A failure up to here leaves the old data set in use
 *   move      closes the old files, and moves the new data set to its final path
 *   install   under all latches: opens the journals, applies policies and rules, records the sizes, clears the errors
 *
 * Invariant 1: after a crash at any point, startup finds either the old or the complete new data set (data-set.ts).
 * Invariant 2: each change after the snapshot point is in the new increments. So either the journals use them from the
 *              snapshot point on, or writes and expiry are paused. Each later step verifies that the pause has held.
 * Invariant 3: nothing is confirmed as durable because of the new files before they are in place.
 * Invariant 4: if a step fails after the old files were closed, writes are rejected until a renewal has succeeded.
 * Invariant 5: all syncs run on the background thread, and no latch is held meanwhile.
 */

import { SAVE } from '../../engine/stats/save-state.ts';
import { closeQuietly, errnoOf, OPEN } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { IS_WINDOWS } from '../../env/windows-files.ts';
import { FIRST_SEQUENCE, incrementFileName, rdbBaseFileName } from '../../storage/files/aof-manifest.ts';
import { DataSetError, shardDirectory } from '../../storage/files/data-set.ts';
import { type BegunIncrement, beginIncrement, prepareIncrement } from '../../storage/files/journal-file.ts';
import type { RotatedFile } from '../../storage/journal/journal-control.ts';
import { reopenJournals } from '../../storage/journal/journal-memory.ts';
import { wantedPolicies } from '../../storage/journal/journal-policies.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { type DataSetSteps, STOPPED, type StepArguments } from '../threads/background-tasks.ts';
import type { ServerLocation } from './data-directory.ts';
import { type DataFiles, type DataFilesDeps, POLL_MS } from './data-files.ts';
import { AOF_DIRECTORY_CHANGED, claimsOf, isClaimed, recordClaim } from './directory-claim.ts';
import { writeOutJournals } from './journal-write-out.ts';
import type { HiddenData } from './snapshots.ts';

const DATA_CHANGED = 'the data has changed while the new files were written';

/** What a new data set contains, and what happens around it. */
export interface Replacement {
  /** If true, the journals stay off. Otherwise they continue in the new data set. */
  readonly staysOff?: boolean;
  /** The durability rules of the new files, by default those in effect. They take effect together with the files. */
  readonly rules?: string;
  /** Writes the hidden databases instead of the visible ones. `swap` makes them visible once the files have them. */
  readonly hidden?: HiddenData & { swap(): Promise<void> };
  /** If true, the old data set is kept as a backup. */
  readonly keepsOld?: boolean;
  /** The replacement is stopped if this returns false before the move. */
  isWanted(): boolean;
  /** Called right after the snapshot point. */
  started?(): void;
}

/** One replacement of the data set. Use it inside `DataFiles.run`, with the directory claimed. */
export class NewDataSet {
  keys = 0;
  baseBytes = 0;
  /** The directory to which the old data set was moved, or null if there was none. */
  aside: string | null = null;
  /** True once there is no way back: the new rules and data are in effect, even if `replace` fails. */
  isInEffect = false;
  /** The system's error number after a failure, as `errnoOf` returns it. */
  errno = 0;
  private readonly owner: DataFiles;
  private readonly deps: DataFilesDeps;
  private readonly order: Replacement;
  private readonly location: ServerLocation;
  private readonly wasOn: boolean;
  /**
   * How Invariant 2 is kept. The journals cannot use `provisional` files while the old files must stay current, nor on
   * Windows, which cannot rename a directory that contains an open file.
   */
  private readonly changes: 'ignored' | 'provisional' | 'paused';
  /** The files that this object has opened, until the journals take them over. */
  private readonly fds: number[] = [];
  /** The first position of each new increment. */
  private starts: number[] = [];
  private changeCount = 0;

  constructor(owner: DataFiles, order: Replacement) {
    this.owner = owner;
    this.deps = owner.deps;
    this.order = order;
    this.location = owner.location;
    this.wasOn = owner.isOn;
    if (order.staysOff) this.changes = 'ignored';
    else this.changes = this.wasOn || IS_WINDOWS ? 'paused' : 'provisional';
  }

  /** Runs all steps, after any running snapshot. Returns null on success, or an error message. */
  replace(): Promise<string | null> {
    return this.withBases(() => this.commit());
  }

  /**
   * Writes only the bases, passes their paths to `use`, and then removes whatever is left in the temporary directory.
   * Returns null on success, or an error message.
   */
  async withBases(use: (paths: string[]) => Promise<void>): Promise<string | null> {
    const { host, snapshots } = this.deps;
    while (snapshots.running && this.order.isWanted()) await host.pause(POLL_MS);
    if (!this.order.isWanted()) return STOPPED;
    try {
      const paths = await this.writeBases();
      await snapshots.whileRunning(() => use(paths));
      return null;
    } catch (error) {
      if (!(error instanceof DataSetError) && !isSystemError(error)) throw error;
      this.errno = errnoOf(error);
      return this.hasDiskError ? this.owner.control.diskErrorText() : error.message;
    } finally {
      await snapshots.whileRunning(() => this.cleanUp());
    }
  }

  private async writeBases(): Promise<string[]> {
    const { snapshots } = this.deps;
    const { hidden = null, rules = this.owner.rules } = this.order;
    const directories = await snapshots.whileRunning(() => this.begin());
    let failure: unknown = null;
    const atCut = (): boolean => {
      try {
        this.recordStarts();
        if (this.changes === 'provisional') this.openProvisionally(rules);
      } catch (error) {
        failure = error; // Thrown below, after the latches have been released.
      }
      return failure === null;
    };
    const cut = await snapshots.cut(atCut, hidden);
    if (cut === null) throw failure;
    this.order.started?.();
    const written = await snapshots.writeBases({ ...cut, rules }, directories, () => this.baseName);
    if (written.errorText !== '') throw Object.assign(new DataSetError(written.errorText), { errno: written.errno });
    this.keys = written.keys;
    this.baseBytes = written.fileBytes;
    return directories.map((directory) => `${directory}/${this.baseName}`);
  }

  /** Creates the temporary directory, and returns the directories of its shards. */
  private async begin(): Promise<string[]> {
    const { memory, writePause } = this.deps;
    const { files, prefix } = this.location;
    this.checkClaim();
    const directories = await this.step('beginCreation', memory.shards);
    if (this.changes === 'provisional')
      for (const directory of directories)
        this.fds.push(prepareIncrement({ files, directory, prefix, sequence: FIRST_SEQUENCE }));
    // Clients cannot change the hidden databases, so their pause need not begin before the bases are written.
    if (this.changes === 'paused' && this.order.hidden === undefined) await writePause.hold(this);
    return directories;
  }

  /** Records where the new increments begin. No write may be running. */
  private recordStarts(): void {
    this.starts = this.owner.journals.map((journal) => journal.head());
    this.changeCount = this.deps.snapshots.changes();
  }

  /** Lets the journals write to the increments in the temporary directory. Called under all latches. */
  private openProvisionally(rules: string): void {
    const { shards } = this.deps.memory;
    const increments = this.fds.map((fd, shard) =>
      beginIncrement(this.location, fd, { shard, shards, start: this.starts[shard] }),
    );
    this.owner.control.isProvisional = true;
    this.openJournals(increments);
    this.owner.setRules(rules);
    this.recordSizes();
  }

  private async commit(): Promise<void> {
    const { memory, writePause } = this.deps;
    if (this.order.hidden !== undefined) {
      await writePause.hold(this);
      this.recordStarts();
    }
    this.checkComplete();
    const sharding = { shards: memory.shards, isStriped: memory.isStriped };
    const base = { name: this.baseName, sequence: FIRST_SEQUENCE };
    const increments = await this.step(
      'sealCreation',
      sharding,
      base,
      this.changes === 'provisional' ? null : this.starts,
    );
    // Without an old data set, the sealed one is what a restart would load, so it is moved in any case.
    if (this.wasOn) {
      this.checkComplete();
      this.isInEffect = true;
      writeOutJournals(this.deps.host, memory);
      this.owner.control.detachFiles(this.location.files);
    }
    await this.moveAndInstall(increments);
  }

  private async moveAndInstall(increments: readonly BegunIncrement[]): Promise<void> {
    const { files, prefix } = this.location;
    let failure: unknown = null;
    try {
      this.aside = await this.step('moveCreation', this.order.keepsOld === true);
      if (this.changes === 'ignored') return;
      recordClaim(this.deps.access.process, this.location);
      const name = incrementFileName(prefix, FIRST_SEQUENCE);
      if (this.changes === 'paused')
        for (const shard of increments.keys())
          this.fds.push(files.open(`${shardDirectory(this.location, shard)}/${name}`, OPEN.update));
    } catch (error) {
      if (!this.isInEffect) throw error;
      failure = error;
    }
    await this.order.hidden?.swap();
    await underAllLatchesSoon(this.deps.access, () => {
      if (this.hasChanged) failure ??= new DataSetError(DATA_CHANGED);
      if (failure === null) this.install(increments);
      else if (this.isInEffect) this.owner.abandonFiles(errnoOf(failure));
      if (this.isInEffect) this.owner.setRules(this.order.rules ?? this.owner.rules);
    });
    if (failure !== null) throw failure;
  }

  /** Puts the new data set into use. Called under all latches. */
  private install(increments: readonly BegunIncrement[]): void {
    const { control } = this.owner;
    if (this.changes === 'paused') {
      this.openJournals(increments.map((increment, shard) => ({ ...increment, fd: this.fds[shard] })));
      control.clearErrors();
    }
    control.isProvisional = false;
    this.isInEffect = true;
    this.recordSizes();
  }

  /** The positions continue instead of starting at 0, because pending replies may be waiting for them. */
  private openJournals(increments: readonly RotatedFile[]): void {
    const { settings, memory } = this.deps;
    const policies = wantedPolicies(settings, memory.shards);
    reopenJournals(
      memory,
      increments.map((file, shard) => ({ ...file, position: this.starts[shard], policy: policies[shard] })),
    );
    this.fds.length = 0;
  }

  private recordSizes(): void {
    this.deps.saves[SAVE.baseBytes] = this.baseBytes;
    this.deps.saves[SAVE.closedIncrementBytes] = 0;
  }

  /** Throws DataSetError if the new data set must not replace the old one. */
  private checkComplete(): void {
    if (!this.order.isWanted() || this.hasDiskError) throw new DataSetError(STOPPED);
    if (this.hasChanged) throw new DataSetError(DATA_CHANGED);
    this.checkClaim();
  }

  /** True if the journals have failed to write or sync the new increments. */
  private get hasDiskError(): boolean {
    const { control } = this.owner;
    return control.isProvisional && control.state !== 0;
  }

  /** Throws DataSetError if the open files are elsewhere. What is at the path now may be another server's data. */
  private checkClaim(): void {
    const { host, access } = this.deps;
    if (this.wasOn && (claimsOf(host).isLost('journal') || !isClaimed(access.process, this.location)))
      throw new DataSetError(AOF_DIRECTORY_CHANGED);
  }

  /**
   * True if the data has changed despite the pause. Unjournalled keys move no position, so changes are counted too,
   * unless the visible databases are being replaced.
   */
  private get hasChanged(): boolean {
    if (this.changes !== 'paused') return false;
    if (this.order.hidden === undefined && this.deps.snapshots.changes() !== this.changeCount) return true;
    return this.owner.journals.some((journal, shard) => journal.head() !== this.starts[shard]);
  }

  private async cleanUp(): Promise<void> {
    const { access, writePause } = this.deps;
    const { control } = this.owner;
    const { files } = this.location;
    if (control.isProvisional) await underAllLatchesSoon(access, () => control.discardJournals(files));
    for (const fd of this.fds.splice(0)) closeQuietly(files, fd);
    if (this.changes === 'paused') writePause.release(this);
    await sweepInBackground(this.deps, this.location);
  }

  private get baseName(): string {
    return rdbBaseFileName(this.location.prefix, FIRST_SEQUENCE);
  }

  /** Runs a function of data-set.ts on the background thread. Throws DataSetError and system errors. */
  private step<Name extends keyof DataSetSteps>(
    name: Name,
    ...args: StepArguments<Name>
  ): Promise<ReturnType<DataSetSteps[Name]>> {
    return this.deps.snapshots.background.runStep(this.location, name, args, this.deps.memory);
  }
}

/** Removes replaced and incomplete data sets on the background thread, because that can take seconds. */
export async function sweepInBackground({ snapshots, memory }: DataFilesDeps, location: ServerLocation): Promise<void> {
  try {
    await snapshots.background.runStep(location, 'sweepCreation', [], memory);
  } catch (error) {
    // The next rewrite, replacement or startup tries again.
    if (!(error instanceof DataSetError) && !isSystemError(error)) throw error;
  }
}
