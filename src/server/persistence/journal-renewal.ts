/**
 * Replaces the journal files after a failed fsync (rule "a failed fsync is final"). The kernel may have discarded dirty
 * pages of the old files, so all data is written from memory into new files. Until the new files are in use, writes are
 * rejected and reads are served.
 *
 * Renewal is skipped if any shard or durability rule has the policy `always`, because clients may have received replies
 * for writes that only the old files contain. Writes are then rejected until a restart, which loads what is on disk.
 * That does not apply if the old files were closed to be replaced, and the new files could not be opened.
 *
 *   lock     excludes other operations on the data set
 *   bases    the background thread writes all data; writes are rejected meanwhile, so the bases miss nothing
 *   switch   under all latches: the new files replace the old ones, and the journals continue in new increments
 *
 * Invariant 1: after a crash at any point, recovery finds either the old files, as far as they reached the disk, or the
 *              complete new files.
 */

import { SAVE } from '../../engine/stats/save-state.ts';
import { closeQuietly } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import type { ManifestFile } from '../../storage/files/aof-manifest.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { type DataSetLocation, dropUnfinished, finishReplacing, isHalfMoved } from '../../storage/files/data-set.ts';
import { recoverShards, startOf } from '../../storage/files/recovery.ts';
import { JournalControl } from '../../storage/journal/journal-control.ts';
import { JOURNAL_STATE, JournalWords, reopenJournals } from '../../storage/journal/journal-memory.ts';
import { STATE } from '../../storage/shard/shared-memory.ts';
import { underAllLatchesSoon } from '../threads/all-latches.ts';
import { dataSetLocation } from './data-directory.ts';
import { lockDataSet, unlockDataSet, WORK } from './data-set-lock.ts';
import { writeBases } from './data-set-writer.ts';
import { isClaimed } from './directory-claim.ts';
import type { RewriteDeps } from './journal-rewrite.ts';
import { usesAlwaysPolicy, wantedPolicies } from './journal-switch.ts';

const RETRY_MS = 1000;

/** Replaces the journal files from memory after a failed sync. It runs on the acceptor. */
export class JournalRenewal {
  private readonly deps: RewriteDeps;
  private readonly control: JournalControl;
  private running = false;
  /** The last error message that was logged, so that a repeated error is logged only once. */
  private lastProblem = '';

  constructor(deps: RewriteDeps) {
    this.deps = deps;
    this.control = new JournalControl(deps.memory);
  }

  /** Starts the renewal after a failed fsync. Retries once a second until it succeeds or is no longer possible. */
  begin(): void {
    if (this.running) return;
    this.running = true;
    this.lastProblem = '';
    this.deps.host.watch(this.retry());
  }

  private readonly retry = async (): Promise<void> => {
    try {
      if (!this.isPossible()) {
        this.running = false;
        return;
      }
      await this.attemptAndReport();
    } catch (error) {
      // The disk also fails to look up files.
      if (!isSystemError(error)) throw error;
      this.reportOnce(error.message);
    }
    // Check again even after success, because another sync may have failed meanwhile.
    this.deps.host.after(RETRY_MS, () => this.deps.host.watch(this.retry())).unref();
  };

  private async attemptAndReport(): Promise<void> {
    // Keep retrying while `appendonly` is no, because the CONFIG SET that turns the AOF off may still fail.
    const errorText = this.deps.settings.flag('appendonly') ? await this.attempt() : null;
    if (errorText !== null && isHalfMoved(dataSetLocation(this.deps.settings, this.deps.host))) {
      const loss = `the new AOF files could not be moved into place (${errorText})`;
      this.deps.log.line('warning', `The disk has failed: ${loss}. Writes are refused until the server is restarted.`);
    } else if (errorText !== null) this.reportOnce(errorText);
  }

  private reportOnce(errorText: string): void {
    if (errorText === this.lastProblem) return;
    this.lastProblem = errorText;
    this.deps.log.line(
      'warning',
      `The AOF cannot be written to new files after the fsync error (retrying every second): ${errorText}`,
    );
  }

  private isPossible(): boolean {
    const { access, settings, memory } = this.deps;
    if ((this.control.state & JOURNAL_STATE.syncFailed) === 0 || (access.stateBits() & STATE.shuttingDown) !== 0)
      return false;
    const location = dataSetLocation(settings, this.deps.host);
    const { i32, fd } = new JournalWords(memory, 0);
    return (
      (i32[fd] < 0 || !usesAlwaysPolicy(access, memory)) &&
      isClaimed(access.process, location) &&
      !isHalfMoved(location)
    );
  }

  /**
   * Makes one attempt. Returns an error message, or null if it succeeded or was skipped because a snapshot or another
   * data set operation is running.
   */
  private async attempt(): Promise<string | null> {
    const { access, snapshots } = this.deps;
    if (snapshots.running || lockDataSet(access.process, WORK.renewal) !== 0) return null;
    const location = dataSetLocation(this.deps.settings, this.deps.host);
    try {
      return await this.renew(location);
    } catch (error) {
      if (!(error instanceof DamageError) && !isSystemError(error)) throw error;
      return error.message;
    } finally {
      dropUnfinished(location);
      unlockDataSet(access.process);
    }
  }

  private async renew(location: DataSetLocation): Promise<string | null> {
    const { access, memory, snapshots, saves } = this.deps;
    const written = await writeBases(location, memory.shards, snapshots, () => {});
    if (typeof written === 'string') return written;
    let failure: unknown = null;
    await underAllLatchesSoon(access, () => {
      try {
        this.switchFiles(location, written.bases);
        saves[SAVE.baseBytes] = written.fileBytes;
        saves[SAVE.closedIncrementBytes] = 0;
      } catch (error) {
        failure = error; // Rethrown below, after the latches have been released.
      }
    });
    if (failure !== null) throw failure;
    return null;
  }

  /** Puts the new files into use, and clears the journal's errors. Called under all latches. */
  private switchFiles(location: DataSetLocation, bases: readonly ManifestFile[]): void {
    const { settings, memory } = this.deps;
    const words = Array.from({ length: memory.shards }, (_, shard) => new JournalWords(memory, shard));
    const starts = words.map((one) => one.loadHead());
    const oldFds = words.map(({ i32, fd }) => i32[fd]);
    const dataSet = finishReplacing(location, memory, bases, starts);
    const policies = wantedPolicies(settings, memory.shards);
    const recovered = recoverShards(location, dataSet, { loadTruncated: false, warn() {} });
    const journalStarts = recovered.map((shard) => startOf(shard, policies[shard.shard]));
    reopenJournals(memory, journalStarts);
    for (const fd of oldFds) if (fd >= 0) closeQuietly(location.files, fd);
    this.control.clearErrors();
  }
}
