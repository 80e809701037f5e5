/**
 * Implements `db.transaction()` in a joined process. If the owner exits before the commit, the transaction is aborted.
 * If it exits during the commit, the next owner can determine the outcome: a commit stores a CLIENT ONCE record in the
 * same journal transaction, and an empty MULTI with the same sequence number returns the stored reply.
 */

import { NO_SESSION } from '../../engine/dispatch/modes/once-record.ts';
import type { Random } from '../../env/random.ts';
import { TransactionClient, type TransactionClientDeps } from '../attach/transaction-client.ts';
import type { RunBody } from '../db/command-runner.ts';
import { Request } from '../db/request.ts';
import { transactionAborted } from '../db/transactions/transaction.ts';
import { newOnceSession, type OnceSession, unknownOutcome } from './exactly-once-sender.ts';
import type { OwnerConnection } from './owner-connection.ts';

/** Runs the transactions of one process. `connection` carries the requests outside of transactions. */
export class JoinedTransactions {
  private readonly client: TransactionClient;
  private readonly connection: OwnerConnection;
  private readonly session: OnceSession;

  constructor(deps: TransactionClientDeps, connection: OwnerConnection, random: Random) {
    this.session = newOnceSession(random);
    this.client = new TransactionClient(deps);
    this.connection = connection;
  }

  /**
   * Works like CommandRunner.transaction. Returns false, without calling `body`, if the owner has not answered BEGIN.
   */
  run(timeoutMs: number, body: RunBody): boolean {
    let isRecorded = true;
    try {
      if (!this.beginRecorded(timeoutMs)) return false;
    } catch (error) {
      if (String(Object(error).code).startsWith('SKEIN_')) throw error;
      // Retry without CLIENT ONCE. The owner cannot store a session record at `maxmemory` or after a disk error, but
      // reads and deletions must still work.
      isRecorded = false;
      if (!this.client.begin(timeoutMs)) return false;
    }
    if (this.client.run(body)) return true;
    if (!isRecorded) throw unknownOutcome('The transaction may have committed');
    if (this.hasCommitted()) return true;
    throw transactionAborted('the directory owner exited. It is safe to run the transaction again');
  }

  /** Like TransactionClient.begin under CLIENT ONCE. Creates the session first if the server has no record of it. */
  private beginRecorded(timeoutMs: number): boolean {
    const { client, session } = this;
    try {
      return client.begin(timeoutMs, [session.name, ++session.number]);
    } catch (error) {
      if (!Error.isError(error) || error.message !== NO_SESSION) throw error;
    }
    this.runEmpty(1);
    return client.begin(timeoutMs, [session.name, ++session.number]);
  }

  /**
   * Asks the next owner whether the last commit succeeded. The query also consumes the sequence number, so the commit
   * cannot take effect later.
   */
  private hasCommitted(): boolean {
    try {
      return this.runEmpty(this.session.number) === 'OK';
    } catch (error) {
      throw unknownOutcome('The transaction may have committed', String(Object(error).message));
    }
  }

  /** Runs an empty MULTI under CLIENT ONCE, and returns the reply of EXEC. Sequence number 1 creates the session. */
  private runEmpty(number: number): unknown {
    const request = new Request();
    for (const words of [['CLIENT', 'ONCE', this.session.name, number], ['MULTI'], ['EXEC']]) request.addCommand(words);
    return this.connection.run(request);
  }
}
