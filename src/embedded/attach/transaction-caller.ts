/**
 * Serves the transactions of a caller on another thread or in another process (transaction-messages.ts). No latch may
 * be held across an event loop iteration, so the server's thread blocks on the caller's input from BEGIN until the
 * commit, the rollback, the caller's termination, or the deadline.
 */

import { tryAllocate } from '../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import type { OpenTransaction } from '../../engine/api/session/open-transaction.ts';
import { Args } from '../../resp/args.ts';
import { ReplySplitter } from '../../resp/reply-splitter.ts';
import { RequestReader } from '../../resp/request-reader.ts';
import type { Connection } from '../../server/net/connection.ts';
import { MAX_CLIENT_ARGUMENTS } from '../../server/net/connection-limits.ts';
import { SinkSocket } from '../../server/net/local-socket.ts';
import { TOO_MANY } from '../../server/net/refused-connections.ts';
import type { WorkerThread } from '../../server/worker/worker-thread.ts';
import { makeOwnClient } from '../db/own-client.ts';
import { timeoutReason } from '../db/transactions/transaction.ts';
import { realUptime } from '../shared-clock.ts';
import { BEGUN, controlWords, endMessage, isControlMessage } from './transaction-messages.ts';

const MULTI_EXEC = Buffer.from('*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nEXEC\r\n');
const NO_MEMORY = 'the server could not allocate memory for a command or its reply';

/** The connection to a caller. */
export interface CallerTransport {
  /** Returns true once the connection has closed, or the caller has terminated. */
  isClosed(): boolean;
  /** The buffer may be queued, so it must not be modified afterwards. `isLast` is true outside of a transaction. */
  send(bytes: Buffer, isLast: boolean): void;
  /** Blocks the thread for at most `maxMs`, until it has passed input to `onBytes` or the connection has closed. */
  awaitInput(maxMs: number): void;
  close(): void;
}

/** The server's state of one caller. The transport calls `serve` after input, and when its connection has closed. */
export class TransactionCaller {
  private readonly worker: WorkerThread;
  private readonly name: string;
  private readonly mayBegin: () => boolean;
  private readonly transport: CallerTransport;
  private readonly input = new ReplySplitter();
  private readonly reader = new RequestReader(MAX_CLIENT_ARGUMENTS);
  /** The client that runs MULTI and EXEC, or null before the first BEGIN. */
  private connection: Connection | null = null;
  /** The number of replies to MULTI and EXEC that are still outstanding on `connection`. */
  private owedReplies = 0;
  /** True after input was dropped for lack of memory. */
  private hasGap = false;

  /**
   * `name` is the client name in CLIENT LIST. While `mayBegin` returns false, a BEGIN is answered by closing the
   * connection.
   */
  constructor(worker: WorkerThread, name: string, mayBegin: () => boolean, transport: CallerTransport) {
    this.worker = worker;
    this.name = name;
    this.mayBegin = mayBegin;
    this.transport = transport;
    this.reader.authenticated = true;
  }

  private get isClosed(): boolean {
    return this.hasGap || this.transport.isClosed();
  }

  /** Only buffers the input, so it may be called inside any transaction. */
  onBytes(buf: Buffer, start: number, end: number): void {
    this.hasGap ||= !tryAllocate(() => this.input.add(copyOf(buf, start, end)));
  }

  /** Handles the input outside a transaction. Returns true if a transaction has begun. */
  serve(): boolean {
    while (!this.isClosed && this.input.next()) {
      const message = this.input.current();
      const [verb, timeoutMs, onceName = '', onceNumber = 0] = isControlMessage(message) ? controlWords(message) : [];
      if (verb !== 'BEGIN') continue;
      if (!this.mayBegin()) this.transport.close();
      else {
        this.begin(Number(timeoutMs), onceName, Number(onceNumber));
        return true;
      }
    }
    if (!this.isClosed) return false;
    this.transport.close();
    this.connection?.close();
    return false;
  }

  /**
   * Sends MULTI and EXEC on the caller's connection, with `runBody` as the transaction body. Like any EXEC, this EXEC
   * may be parked, in which case the body runs later.
   */
  private begin(timeoutMs: number, onceName: string, onceNumber: number): void {
    const connection = (this.connection ??= this.connect());
    if (connection === null) return this.transport.send(endMessage(Buffer.from(TOO_MANY)), true);
    const { session } = connection;
    session.transactionBody = (transaction) => this.runBody(transaction, timeoutMs);
    session.onceName = onceName;
    session.onceNumber = onceNumber;
    this.owedReplies = 2;
    connection.onBytes(MULTI_EXEC, 0, MULTI_EXEC.length);
  }

  private connect(): Connection | null {
    const { transport } = this;
    const replies = new ReplySplitter();
    const socket = new SinkSocket({
      onReplies: (buf, start, end) => {
        replies.add(copyOf(buf, start, end));
        while (replies.next()) if (--this.owedReplies === 0) transport.send(endMessage(replies.current()), true);
        return true;
      },
      onClosed: () => transport.close(),
    });
    const connection = this.worker.clients.openInProcess(socket);
    if (connection !== null) makeOwnClient(connection.session, this.name);
    return connection;
  }

  /**
   * The TransactionBody: executes the caller's commands as they arrive. Returns true after COMMIT, and false after
   * ROLLBACK or an abort.
   */
  private runBody(transaction: OpenTransaction, timeoutMs: number): boolean {
    const { input, transport } = this;
    const deadlineMs = realUptime() + timeoutMs;
    const args = new Args();
    let db = 0;
    transport.send(BEGUN, false);
    while (transaction.abortReason === null) {
      const leftMs = deadlineMs - realUptime();
      if (leftMs <= 0) transaction.abort(timeoutReason(timeoutMs));
      else if (this.isClosed) transaction.abort('the caller disconnected');
      else if (!input.next()) transport.awaitInput(leftMs);
      else if (!isControlMessage(input.buf, input.start)) this.call(transaction, args, db);
      else {
        const [verb, argument] = controlWords(input.current());
        if (verb !== 'SELECT') return verb === 'COMMIT';
        db = Number(argument);
      }
    }
    return false;
  }

  /** Runs the current message, which is a command, and sends the reply. */
  private call(transaction: OpenTransaction, args: Args, db: number): void {
    const { reader, transport } = this;
    const { buf, start, end } = this.input;
    let next = -1;
    reader.maxBulkBytes = this.worker.limits.bulkBytes;
    if (!tryAllocate(() => (next = reader.read(buf, start, end, args)))) return transaction.abort(NO_MEMORY);
    if (next < 0) return transaction.abort(`the server cannot parse a command: ${reader.error}`);
    transaction.call(args, db);
    if (transaction.abortReason !== null) return;
    const { reply } = transaction;
    if (!tryAllocate(() => transport.send(copyOf(reply.buf, 0, reply.pos), false))) transaction.abort(NO_MEMORY);
  }
}
