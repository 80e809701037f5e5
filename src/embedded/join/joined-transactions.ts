/**
 * `db.transaction()` in a joined process. If the owner dies before the commit, the transaction is aborted. If it dies
 * during the commit, the next owner knows the outcome: a commit stores a record of CLIENT ONCE in the same journal
 * transaction, and an empty MULTI with the same number returns the stored reply.
 */
import { isNativeError } from 'node:util/types';
import { NO_SESSION } from '../../engine/dispatch/modes/once-record.ts';
import { TransactionClient, type TransactionClientDeps } from '../attach/transaction-client.ts';
import type { RunBody } from '../db/command-runner.ts';
import { Request } from '../db/request.ts';
import { transactionAborted } from '../db/transactions/transaction.ts';
import { skeinError } from '../errors.ts';
import { newOnceSession, unknownOutcome } from './deliveries.ts';
import type { OwnerConnection } from './owner-connection.ts';

/** Each attempt waits for an owner, so this many fail only if owners keep ending or closing the connection. */
const MAX_BEGIN_ATTEMPTS = 30;

/** Runs the transactions of one process. `connection` carries the requests outside of transactions. */
export class JoinedTransactions {
  private readonly client: TransactionClient;
  private readonly connection: OwnerConnection;
  private readonly session = newOnceSession();

  constructor(deps: TransactionClientDeps, connection: OwnerConnection) {
    this.client = new TransactionClient(deps);
    this.connection = connection;
  }

  /** See CommandRunner.transaction. */
  run(timeoutMs: number, body: RunBody): void {
    const isRecorded = this.beginRecorded(timeoutMs);
    if (!isRecorded) this.begin(timeoutMs, []);
    if (this.client.run(body)) return;
    if (!isRecorded) throw unknownOutcome('The transaction may have committed');
    if (!this.hasCommitted())
      throw transactionAborted('the owner of the directory has ended. It is safe to run the transaction again');
  }

  /**
   * Begins under CLIENT ONCE. Returns false, with nothing begun, if the owner cannot store the record: at maxmemory or
   * after a disk error. A transaction must then still be able to read and to delete.
   */
  private beginRecorded(timeoutMs: number): boolean {
    const { session } = this;
    try {
      try {
        this.begin(timeoutMs, [session.name, ++session.number]);
      } catch (error) {
        if (!isNativeError(error) || error.message !== NO_SESSION) throw error;
        this.runEmpty(1);
        this.begin(timeoutMs, [session.name, ++session.number]);
      }
      return true;
    } catch (error) {
      if (String(Object(error).code).startsWith('SKEIN_')) throw error;
      return false;
    }
  }

  private begin(timeoutMs: number, once: [string, number] | []): void {
    for (let attempt = 0; attempt < MAX_BEGIN_ATTEMPTS; attempt++) if (this.client.begin(timeoutMs, once)) return;
    throw skeinError('SKEIN_CONNECTION_CLOSED', 'The transaction has not begun: no connection to the owner stays open');
  }

  /** Asks the next owner for the outcome of the last commit. The question also prevents a later use of its number. */
  private hasCommitted(): boolean {
    try {
      return this.runEmpty(this.session.number) === 'OK';
    } catch (error) {
      throw unknownOutcome('The transaction may have committed', String(Object(error).message));
    }
  }

  /** Runs an empty MULTI under CLIENT ONCE, and returns the reply of EXEC. Number 1 begins the session. */
  private runEmpty(number: number): unknown {
    const request = new Request();
    for (const words of [['CLIENT', 'ONCE', this.session.name, number], ['MULTI'], ['EXEC']]) request.addCommand(words);
    return this.connection.run(request);
  }
}
