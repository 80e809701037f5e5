/**
 * Makes a transaction from the master atomic on the replica. All its commands succeeded on the master, so if one fails
 * here, the replica must roll back the preceding commands. Keeping them would expose a state that the master never had.
 */

import type { Transaction } from '../../../engine/api/session/transaction.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { TransactionGuard } from '../../../engine/dispatch/acquire/attempt.ts';
import { CompoundUndo } from '../../../engine/dispatch/run/compound-operation.ts';
import type { SavedLibraries } from '../../../engine/scripting/script-store.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { MasterErrors } from './master-errors.ts';

const changesLibraries = (command: CommandInfo): boolean => command.isWrite && command.spec.group === 'scripting';

/**
 * Guards one transaction at a time, under the transaction's latches, and records the errors of its commands. `undo`
 * also restores the function libraries. While errors are ignored, nothing is rolled back, so it keeps no undo log.
 */
export class MasterUndo implements TransactionGuard {
  private readonly worker: WorkerThread;
  private readonly errors: MasterErrors;
  private readonly shards: CompoundUndo;
  /**
   * The function libraries before the transaction, saved separately because they are not stored in the shards. Null if
   * the transaction does not change them.
   */
  private libraries: SavedLibraries | null = null;

  constructor(worker: WorkerThread, errors: MasterErrors) {
    this.worker = worker;
    this.errors = errors;
    this.shards = new CompoundUndo(worker.executor.ctx, worker.executor.latched);
  }

  begin({ commands }: Transaction): void {
    const { scripting } = this.worker;
    if (this.errors.areIgnored) return;
    this.shards.begin();
    this.libraries = commands.some(changesLibraries) ? scripting.store.saveLibraries() : null;
  }

  accepts(command: CommandInfo, replyAt: number): boolean {
    this.errors.checkReply(command, replyAt);
    return !this.errors.hasStopped;
  }

  keep(): void {
    if (!this.errors.areIgnored) this.shards.keep();
  }

  undo(): void {
    const { executor, scripting } = this.worker;
    executor.large.dropReplies();
    this.shards.undo();
    if (this.libraries !== null) scripting.store.restoreLibraries(this.libraries);
  }
}
