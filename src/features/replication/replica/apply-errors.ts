/**
 * Enters and leaves the apply error state, in which a replica has stopped because it cannot apply its master's data
 * (rule "a replica that differs says so").
 *
 * A file next to `dbfilename` preserves the state across a restart. Without that file, a replica that restarts while
 * its master is down would be eligible for failover, although it lacks every write after the error.
 */

import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Log } from '../../../engine/stats/log.ts';
import { type Files, readWhole, replaceFile } from '../../../env/files.ts';
import { isSystemError } from '../../../env/thrown.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { refuseStaleReads } from './role-switch.ts';

const ADVICE =
  'This replica applies no further writes and cannot be elected. To continue with data that differs from the master, set replica-ignore-apply-errors yes.';

const fileName = (settings: SettingsStore): string => `${settings.path('dbfilename')}.apply-error`;
const filePath = (settings: SettingsStore): string => `${settings.path('dir')}/${fileName(settings)}`;

/**
 * Restores the apply error of the previous run from its file. The acceptor calls it at startup, before clients or the
 * cluster can query the role.
 */
export function restoreApplyError(files: Files, settings: SettingsStore, stream: StreamLog, log: Log): void {
  const path = filePath(settings);
  if (!files.exists(path)) return;
  const match = /^(\d{1,15}) (.+)\n$/.exec(readWhole(files, path).toString('latin1'));
  // The offset of the error cannot be read from a corrupt file, so only a full sync clears the state.
  if (match === null) stream.applyError.set(`${path} is damaged`, Number.MAX_SAFE_INTEGER);
  else stream.applyError.set(match[2], Number(match[1]));
  log.line('warning', `Before the restart this server could not follow its master: ${stream.applyError.text}`);
}

/** Sets and clears the apply error, in shared memory and in its file. It runs on worker 0. */
export class ApplyErrors {
  private readonly worker: WorkerThread;

  constructor(worker: WorkerThread) {
    this.worker = worker;
  }

  /** True if the operator accepts divergence from the master (replica-ignore-apply-errors). */
  get areIgnored(): boolean {
    return this.worker.settings.flag('replica-ignore-apply-errors');
  }

  /**
   * Sets the apply error at the current offset, unless errors are ignored. `reason` is a single line for INFO and the
   * log.
   */
  report(reason: string, advice = ADVICE): void {
    if (this.areIgnored) return;
    const { host, replication, settings, access, control } = this.worker;
    const { applyError } = replication;
    // Keep the offset of an earlier error if it is higher: a failed full sync may have flushed the data and reset the
    // replication offset.
    applyError.set(reason, Math.max(replication.headNow(), applyError.exists ? applyError.offset : 0));
    refuseStaleReads(settings, access, replication);
    replication.link.notifier.recordApplyError(applyError.text);
    control.logAt('warning', `Replication has stopped: ${applyError.text}. ${advice}`);
    const content = Buffer.from(`${applyError.offset} ${applyError.text}\n`, 'latin1');
    this.changeFile(() => replaceFile(host.files, settings.path('dir'), fileName(settings), content));
  }

  /** Clears the apply error if the replica has now applied the stream beyond the offset of the error. */
  recordApplied(offset: number): void {
    const { applyError } = this.worker.replication;
    if (applyError.exists && offset > applyError.offset) this.end('the failed write was applied on retry');
  }

  /**
   * Clears the apply error if the operator has enabled replica-ignore-apply-errors or promoted this server to master.
   */
  followSettings(): void {
    if (!this.worker.replication.follows)
      this.end('this server is a master now, without the writes that it has missed');
    else if (this.areIgnored) this.end('replica-ignore-apply-errors is set');
  }

  /** Clears the apply error, if one is set. `reason` is logged. */
  end(reason: string): void {
    const { host, replication, settings, access, control } = this.worker;
    if (!replication.applyError.exists) return;
    this.changeFile(() => host.files.remove(filePath(settings)));
    replication.applyError.clear();
    replication.link.notifier.recordApplyError('');
    refuseStaleReads(settings, access, replication);
    control.logAt('warning', `The replication error is cleared: ${reason}`);
  }

  /**
   * Runs `change`, which writes or removes the apply error file. A failure is only logged, because a replica does not
   * require a writable disk.
   */
  private changeFile(change: () => void): void {
    const { control, settings } = this.worker;
    let errorText = control.claim('snapshot', settings.path('dir'), settings.path('dbfilename'));
    try {
      if (errorText === null) change();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      errorText = error.message;
    }
    if (errorText !== null)
      control.logAt(
        'warning',
        `Cannot update the apply error file, so this change will not survive a restart: ${errorText}`,
      );
  }
}
