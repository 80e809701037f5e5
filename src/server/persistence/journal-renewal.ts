/**
 * Replaces the journal files after a failed fsync (rule "a failed fsync is final"). The kernel may have discarded dirty
 * pages of the old files, so all data is written from memory into a new data set. Until that is in use, writes are
 * rejected and reads are served.
 *
 * Renewal is skipped if any shard or durability rule has the policy `always`, because clients may have received replies
 * for writes that only the old files contain. Writes are then rejected until a restart, which loads what is on disk.
 * That does not apply if the old files have been given up (`DataFiles.abandonFiles`).
 */

import { isSystemError } from '../../env/thrown.ts';
import { JOURNAL_STATE } from '../../storage/journal/journal-memory.ts';
import type { DataFiles, DataFilesDeps } from './data-files.ts';
import { NewDataSet } from './new-data-set.ts';

const RETRY_MS = 1000;

/** Replaces the journal files from memory after a failed sync. It runs on the acceptor. */
export class JournalRenewal {
  private readonly files: DataFiles;
  private readonly deps: DataFilesDeps;
  private running = false;
  /** The last error message that was logged, so that a repeated error is logged only once. */
  private lastProblem = '';

  constructor(files: DataFiles) {
    this.files = files;
    this.deps = files.deps;
  }

  /** Starts the renewal after a failed fsync. Retries once a second until it succeeds or is no longer possible. */
  begin(): void {
    if (this.running) return;
    this.running = true;
    this.lastProblem = '';
    this.deps.host.watch(this.retry());
  }

  private readonly retry = async (): Promise<void> => {
    const { files } = this;
    try {
      // Another operation may repair the files or give them up, so its outcome is awaited.
      if (files.state === 'idle' && !this.deps.snapshots.running) {
        this.running = this.isPossible();
        if (!this.running) return;
        const dataSet = new NewDataSet(files, { isWanted: () => !files.isShuttingDown });
        this.reportOnce(await files.run('renewing', () => dataSet.replace()));
      }
    } catch (error) {
      // The disk also fails to look up files.
      if (!isSystemError(error)) throw error;
      this.reportOnce(error.message);
    }
    // Check again even after success, because another sync may have failed meanwhile.
    this.deps.host.after(RETRY_MS, () => this.deps.host.watch(this.retry())).unref();
  };

  private reportOnce(errorText: string | null): void {
    if (errorText === null || errorText === this.lastProblem) return;
    this.lastProblem = errorText;
    this.deps.log.line(
      'warning',
      `The AOF cannot be written to new files after the fsync error (retrying every second): ${errorText}`,
    );
  }

  private isPossible(): boolean {
    const { control, syncsAlways, isShuttingDown } = this.files;
    if ((control.state & JOURNAL_STATE.syncFailed) === 0 || isShuttingDown) return false;
    return (!control.hasFiles || !syncsAlways) && this.files.isClaimed;
  }
}
