/** One connection of `db.async`. */

import { ReplySplitter } from '../../resp/reply-splitter.ts';
import { type CodedError, skeinError } from '../errors.ts';
import { abortable } from './abortable.ts';
import { hasSideEffects } from './command-forms.ts';
import type { PushReceiver } from './command-runner.ts';
import type { PooledConnection } from './connection-pool.ts';
import { replyValue, withCause } from './reply-values.ts';
import type { Request } from './request.ts';

const PUSH = '>'.charCodeAt(0);
const MINUS = '-'.charCodeAt(0);
const HELLO = Buffer.from('*2\r\n$5\r\nHELLO\r\n$1\r\n3\r\n');

/** The members of Request that are needed to send it. */
export type SentRequest = Pick<Request, 'db' | 'frames' | 'wantsBuffers' | 'copyBytes'>;

/**
 * The subset of Duplex that DbConnection uses. The buffer of a 'data' event must never be modified, because the
 * connection may retain it.
 */
export interface ByteStream {
  write(bytes: Buffer): unknown;
  /** Closes the sending side only (half-close). */
  end(): unknown;
  destroy(): unknown;
  on(event: 'data', listener: (bytes: Buffer) => void): unknown;
  on(event: 'close' | 'end', listener: () => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
}

interface Pending {
  /** The number of outstanding replies. The last reply is the result. */
  replies: number;
  readonly wantsBuffers: boolean;
  /** The first error among the replies that precede the last one. */
  cause: unknown;
  resolve(value: unknown): void;
  reject(error: unknown): void;
  next: Pending | null;
}

/**
 * A client connection for `db.async`. It speaks RESP3 over any byte stream, and matches replies to requests in order.
 * It serves one database, and does not reconnect after its stream has closed.
 */
export class DbConnection implements PooledConnection {
  isClosed = false;
  onIdle = (): void => {};
  /** The id of the connection in the server (CLIENT ID), or 0 until HELLO has replied. */
  clientId = 0;
  private readonly stream: ByteStream;
  private readonly closedError: () => Error;
  private readonly input = new ReplySplitter();
  private first: Pending | null = null;
  private last: Pending | null = null;
  private receiver: PushReceiver | null = null;
  private pushesAsBuffers = false;
  private readonly db: number;
  /** Set by `cancel`. */
  private cancellation: { readonly reason: unknown } | null = null;
  /**
   * Requests that are buffered until SELECT has succeeded, or null afterwards. If they were pipelined, they would run
   * in database 0 after a failed SELECT.
   */
  protected unsent: Buffer[] | null = null;

  /**
   * All requests must be for database `db`. `closedError` creates the error for requests that are unanswered when the
   * stream closes. `hello` is the first command; it must select RESP3, and authenticate if the server requires it.
   */
  constructor(stream: ByteStream, db: number, closedError: () => Error, hello: Buffer = HELLO) {
    this.stream = stream;
    this.db = db;
    this.closedError = closedError;
    stream.on('data', (bytes) => this.onBytes(bytes));
    stream.on('error', (error) => this.end(error));
    stream.on('end', () => this.onStreamEnd());
    stream.on('close', () => this.onStreamEnd());
    const fail = (error: unknown): void => this.end(error);
    this.enqueue(hello, 1, false, (reply) => (this.clientId = (reply as { id: number }).id), fail);
    if (db === 0) return;
    this.enqueue(Buffer.from(`SELECT ${db}\r\n`), 1, false, () => this.sendUnsent(), fail);
    this.unsent = [];
  }

  get isIdle(): boolean {
    return this.first === null;
  }

  /** See CommandRunner.runAsync. Aborting `signal` ends the connection. */
  runAsync(request: Request, signal?: AbortSignal): Promise<unknown> {
    const needsOutcome = signal !== undefined && hasSideEffects(request);
    return this.send(request, signal, (reason) => (needsOutcome ? this.cancel(reason) : this.end(reason)));
  }

  /** Sends a request, and resolves with its reply. Calls `onAbort` if `signal` aborts before the reply arrives. */
  send(request: SentRequest, signal: AbortSignal | undefined, onAbort: (reason: unknown) => void): Promise<unknown> {
    if (request.db !== this.db) throw new Error(`Request for db ${request.db} on a connection to db ${this.db}`);
    const bytes = request.copyBytes();
    return abortable(signal, onAbort, (resolve, reject) =>
      this.enqueue(bytes, request.frames, request.wantsBuffers, resolve, reject),
    );
  }

  async subscribe(request: Request, count: number, receiver: PushReceiver): Promise<void> {
    this.receiver = receiver;
    this.pushesAsBuffers = request.wantsBuffers;
    await new Promise((resolve, reject) =>
      this.enqueue(request.copyBytes(), count, request.wantsBuffers, resolve, reject),
    );
  }

  close(): void {
    if (!this.isClosed) this.end(this.closedError());
  }

  /**
   * Cancels the pending requests with a half-close. The server then discards a command that is blocked or paused,
   * answers the commands that it executes, and closes the connection. Unanswered requests reject with `reason`.
   */
  cancel(reason: unknown): void {
    if (this.isClosed || this.cancellation !== null) return;
    if (this.unsent !== null) return this.end(reason);
    this.cancellation = { reason };
    this.stream.end();
  }

  private onStreamEnd(): void {
    if (this.cancellation === null) this.close();
    else this.end(this.cancellation.reason);
  }

  private enqueue(
    bytes: Buffer,
    replies: number,
    wantsBuffers: boolean,
    resolve: Pending['resolve'],
    reject: Pending['reject'],
  ): void {
    if (this.isClosed) return reject(this.closedError());
    const pending = { replies, wantsBuffers, cause: undefined, resolve, reject, next: null };
    if (this.first === null) this.first = pending;
    else this.last!.next = pending;
    this.last = pending;
    if (this.unsent === null) this.stream.write(bytes);
    else this.unsent.push(bytes);
  }

  private sendUnsent(): void {
    const unsent = this.unsent!;
    this.unsent = null;
    for (const bytes of unsent) this.stream.write(bytes);
  }

  private onBytes(bytes: Buffer): void {
    const { input } = this;
    try {
      input.add(bytes);
    } catch (error) {
      return this.end(error as Error);
    }
    while (!this.isClosed && input.next()) this.onReply(input.buf, input.start, input.end);
  }

  private onReply(buf: Buffer, start: number, end: number): void {
    const pending = this.first;
    let value: unknown;
    let hasFailed = false;
    try {
      value = replyValue(buf, start, pending?.wantsBuffers ?? this.pushesAsBuffers);
    } catch (error) {
      value = error;
      hasFailed = true;
    }
    if (buf[start] === PUSH && !hasFailed && String((value as unknown[])[0]).endsWith('message'))
      return this.receiver?.onPush(value as unknown[], end - start);
    // Close the connection after an unsolicited reply, or after an error that rejects a whole subscription.
    if (pending === null || (this.receiver !== null && buf[start] === MINUS))
      return this.end(hasFailed ? value : skeinError('SKEIN_INVALID_STATE', 'The server closed the subscription'));
    if (--pending.replies > 0) {
      if (hasFailed) pending.cause ??= value;
      return;
    }
    this.first = pending.next;
    if (hasFailed) pending.reject(withCause(value as CodedError, pending.cause));
    else pending.resolve(value);
    if (this.first !== null) return;
    if (this.cancellation === null) this.onIdle();
    else this.close();
  }

  /** Closes the connection. Requests without a reply reject with `error`. */
  end(error: unknown): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.stream.destroy();
    for (; this.first !== null; this.first = this.first.next) this.first.reject(error);
    this.receiver?.onClosed(error as Error);
    this.onIdle();
  }
}
