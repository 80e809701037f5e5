/**
 * The client end of a transaction whose server runs on another thread or in another process (transaction-messages.ts).
 */
import { TRANSACTION_ABORTED } from '../../engine/api/session/open-transaction.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import type { RunBody } from '../db/command-runner.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { errorText, isFailure, replyValue } from '../db/reply-values.ts';
import type { Request } from '../db/request.ts';
import { transactionAborted } from '../db/transactions/transaction.ts';
import { replyError } from '../errors.ts';
import type { BlockingLink } from './server-link.ts';
import { controlMessage, execReplyOf } from './transaction-messages.ts';

const COMMIT = controlMessage('COMMIT');
const ROLLBACK = controlMessage('ROLLBACK');
const DISCONNECTED = 'the server stopped or closed the connection. It is safe to run the transaction again';

export interface TransactionClientDeps {
  readonly link: BlockingLink;
  /** Throws if a request must not be sent. */
  checkRequest(request: Request): void;
  /** Returns a function that is called repeatedly while waiting for a reply, and that throws to abandon the wait. */
  watchWait?(mayHaveCommitted: boolean): () => void;
}

/** Runs one transaction at a time, and blocks the thread while it waits. It opens a new connection when needed. */
export class TransactionClient {
  private readonly deps: TransactionClientDeps;
  /** Null while no connection is open. */
  private stream: ByteStream | null = null;
  private input = new ReplySplitter();
  private db = 0;
  /** The error that aborted the open transaction, or null. */
  private failure: unknown = null;

  constructor(deps: TransactionClientDeps) {
    this.deps = deps;
  }

  /**
   * Begins a transaction, optionally with a CLIENT ONCE session and sequence number. Returns false if the connection
   * closed without a response, and throws if the server rejects the transaction. If it returns true, the caller must
   * call `run` next.
   */
  begin(timeoutMs: number, once: [session: string, number: number] | [] = []): boolean {
    this.deps.link.poll();
    if (!this.isOpen) this.open();
    this.db = 0;
    this.failure = null;
    return this.exchange(controlMessage('BEGIN', timeoutMs, ...once)) !== null;
  }

  /**
   * Runs the body, and commits or rolls back. Returns false if the connection has closed after COMMIT was sent, so
   * that the outcome is unknown. Throws if the transaction was aborted, or if the commit has failed.
   */
  run(body: RunBody): boolean {
    const commits = body((request) => this.call(request));
    if (this.failure !== null) throw this.failure;
    this.deps.link.poll();
    if (!this.isOpen) throw transactionAborted(DISCONNECTED);
    return this.exchange(commits ? COMMIT : ROLLBACK) !== null || !commits;
  }

  private get isOpen(): boolean {
    return this.stream !== null;
  }

  private open(): void {
    this.input = new ReplySplitter();
    this.stream = this.deps.link.openStream();
    this.stream.on('data', (bytes) => this.input.add(bytes));
    this.stream.on('close', () => (this.stream = null));
  }

  private call(request: Request): unknown {
    if (this.failure !== null) throw this.failure;
    this.deps.checkRequest(request);
    const bytes = request.copyBytes();
    if (request.db !== this.db) this.stream?.write(controlMessage('SELECT', (this.db = request.db)));
    let reply: Buffer | null;
    try {
      reply = this.exchange(bytes);
      if (reply === null) throw transactionAborted(DISCONNECTED);
    } catch (error) {
      throw (this.failure = error);
    }
    return replyValue(reply, 0, request.wantsBuffers);
  }

  /**
   * Sends `bytes` and blocks for the response. Returns null if the connection closes first. Throws if the response is
   * an end message that contains an error.
   */
  private exchange(bytes: Buffer): Buffer | null {
    const { link, watchWait } = this.deps;
    const check = watchWait?.(bytes === COMMIT);
    let message = null as Buffer | null;
    try {
      this.stream?.write(bytes);
      link.waitUntil(() => {
        if (message === null && this.input.next()) message = this.input.current();
        if (message === null && this.isOpen) check?.();
        return message !== null || !this.isOpen;
      });
    } finally {
      // Closing the connection rolls the transaction back, and keeps a late reply from answering the next message.
      if (message === null) this.close();
    }
    const execReply = message === null ? null : execReplyOf(message);
    if (execReply !== null && isFailure(execReply)) throw execError(errorText(execReply));
    return message;
  }

  private close(): void {
    this.stream?.destroy();
    this.stream = null;
  }
}

function execError(text: string): Error {
  const isAbort = text.startsWith(`${TRANSACTION_ABORTED} `);
  return isAbort ? transactionAborted(text.slice(TRANSACTION_ABORTED.length + 1)) : replyError(text);
}
