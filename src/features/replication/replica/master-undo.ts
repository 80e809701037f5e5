/**
 * Makes a transaction from the master atomic on the replica. All its commands succeeded on the master, so if one fails
 * here, the replica must roll back the preceding commands. Keeping them would expose a state that the master never had.
 */

import type { Transaction } from '../../../engine/api/session/transaction.ts';
import type { CommandInfo } from '../../../engine/api/spec/command-info.ts';
import type { TransactionGuard } from '../../../engine/dispatch/acquire/attempt.ts';
import { CompoundUndo } from '../../../engine/dispatch/run/compound-operation.ts';
import type { SavedLibraries } from '../../../engine/scripting/script-store.ts';
import type { MasterCommandsDeps } from './master-commands.ts';
import type { MasterErrors } from './master-errors.ts';

const changesLibraries = (command: CommandInfo): boolean => command.isWrite && command.spec.group === 'scripting';

/** Guards one transaction at a time, under the transaction's latches. `undo` also restores the function libraries. */
export class MasterUndo implements TransactionGuard {
  private readonly deps: MasterCommandsDeps;
  private readonly errors: MasterErrors;
  private readonly shards: CompoundUndo;
  /**
   * The function libraries before the transaction, saved separately because they are not stored in the shards. Null if
   * the transaction does not change them.
   */
  private libraries: SavedLibraries | null = null;

  constructor(deps: MasterCommandsDeps, errors: MasterErrors) {
    this.deps = deps;
    this.errors = errors;
    this.shards = new CompoundUndo(deps.executor.ctx, deps.executor.latched);
  }

  begin({ commands }: Transaction): void {
    const { scripting } = this.deps;
    this.shards.begin();
    this.libraries = commands.some(changesLibraries) ? scripting.store.saveLibraries() : null;
  }

  accepts(command: CommandInfo, replyAt: number): boolean {
    if (!this.errors.isFatal(command, replyAt)) return true;
    this.errors.checkReply(command, replyAt);
    return false;
  }

  keep(): void {
    this.shards.keep();
  }

  undo(): void {
    const { executor, scripting } = this.deps;
    executor.large.dropReplies();
    this.shards.undo();
    if (this.libraries !== null) scripting.store.restoreLibraries(this.libraries);
  }
}
