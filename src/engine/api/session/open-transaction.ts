/**
 * The interface of interactive transactions (src/engine/dispatch/atomic/transactions.ts). Their commands are
 * not queued: the client chooses each command after seeing the previous reply. All other clients are blocked in the
 * meantime, so only the host program of an embedded server may use them.
 */
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { CommandInfo } from '../spec/command-info.ts';
import { FLAG } from '../spec/spec.ts';

/** The error code with which EXEC reports `OpenTransaction.abort`. The reason follows after a space. */
export const TRANSACTION_ABORTED = 'TXABORT';

/** A running transaction. It is valid only during the call of its TransactionBody. */
export interface OpenTransaction {
  /** Contains the RESP3 reply of the last command, from offset 0. */
  readonly reply: ReplyWriter;
  /** The reason why the transaction can no longer commit, or null. */
  readonly abortReason: string | null;
  /**
   * Runs a command in database `db`. If `abortReason` is set afterwards, `reply` is not valid. `known` optionally
   * supplies the command, to skip the lookup by name; it must be the command that the lookup would return.
   */
  call(args: Args, db: number, known?: CommandInfo | null): void;
  /** Marks the transaction to be rolled back when its body returns. Afterwards, `call` and `abort` have no effect. */
  abort(reason: string): void;
}

/** Runs inside EXEC, under the latches of all shards. Returns true to commit, and false to roll back. */
export type TransactionBody = (transaction: OpenTransaction) => boolean;

/**
 * Returns true if the command is allowed in an interactive transaction: all its effects can be rolled back, and its
 * reply is written by this thread.
 */
export function runsInTransaction({ isScript, flagBits, spec }: CommandInfo): boolean {
  return isScript || ((flagBits & (FLAG.noscript | FLAG.admin)) === 0 && spec.movesKeys !== true);
}
