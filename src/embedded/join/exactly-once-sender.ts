/**
 * Sends one request at a time to the current owner of the directory, and ensures that a write executes exactly once
 * even if the owner changes.
 *
 *   send under CLIENT ONCE n ──► the owner exits ──► probe the next owner: an empty transaction with the same n
 *                                                      │ succeeds: the request was not executed, and is resent
 *                                                      └ SEQCONFLICT: it was executed, and its stored reply is fetched
 *
 * Resending without the probe would be wrong in two cases: the request's WATCH has been lost, and a rejection such as
 * NOSCRIPT does not reveal whether the first attempt was executed. The methods are generators that yield while waiting
 * for the connection, so that the same code serves synchronous calls and promises.
 *
 * Invariant 1: sequence number 1 is used only to create a session. A request whose session record has been lost is
 *              therefore rejected rather than executed again.
 */
import { NO_SESSION } from '../../engine/dispatch/modes/once-record.ts';
import type { Random } from '../../env/random.ts';
import { JOINED_SESSION } from '../../storage/keyspace/own-keys.ts';
import type { BlockingLink } from '../attach/server-link.ts';
import { errorText, isFailure, replyValue } from '../db/reply-values.ts';
import { Request } from '../db/request.ts';
import { replyError, serverClosed, skeinError } from '../errors.ts';
import { IpcConnection, type IpcConnectionListener } from './ipc-connection.ts';
import { EXEC, MULTI, type Outgoing } from './outgoing.ts';

export type Steps<Result> = Generator<void, Result, void>;

/** A CLIENT ONCE session and its last used sequence number. Only one connection uses a session at a time. */
export interface OnceSession {
  readonly name: string;
  number: number;
}

/** Creates a session with a random name, which is unique across processes. */
export function newOnceSession(random: Random): OnceSession {
  return { name: JOINED_SESSION + random.hex(8), number: 1 };
}

export interface SenderListener extends IpcConnectionListener {
  onGreeting(ownerId: string): void;
}

/** Limits the retries, so that a request that crashes every owner does not bring down all processes in turn. */
const MAX_SEND_ATTEMPTS = 6;
const MAX_PREPARATIONS = 30;
/**
 * The first bytes on a channel make the link thread connect it to the owner. On a direct connection they reach the
 * owner, which ignores an empty line.
 */
const CONNECT = Buffer.from('\n');
const NIL = Buffer.from('_\r\n');

/** Returns true if the reply is a success, or an error with one of these codes. */
function isSuccessOr(reply: Buffer, ...codes: string[]): boolean {
  return !isFailure(reply) || codes.includes(errorCode(reply));
}

/** Returns the first word of an error reply, or '' for any other reply. */
function errorCode(reply: Buffer): string {
  return errorText(reply).split(' ', 1)[0];
}

/**
 * Sends the requests of one logical connection, and keeps its state across takeovers. After abandoning a `deliver`
 * generator, the caller must call `disconnect`.
 */
export class ExactlyOnceSender {
  /** True while a request with side effects has been sent and its outcome is unknown. */
  mayHaveRun = false;
  connection: IpcConnection | null = null;
  /** Set by `cancel`. */
  cancellation: { readonly reason: unknown } | null = null;
  /** The connection on which the last request was sent. Recovery uses a later connection. */
  private requestConnection: IpcConnection | null = null;
  /** The id of the owner that sent the most recent greeting. */
  private ownerId = '';
  private readonly link: BlockingLink;
  private readonly listener: SenderListener;
  private readonly session: OnceSession;
  private hasSession = false;
  private db = 0;
  private watch: 'none' | 'held' | 'lost' = 'none';

  constructor(link: BlockingLink, listener: SenderListener, session: OnceSession) {
    this.link = link;
    this.listener = listener;
    this.session = session;
  }

  disconnect(): void {
    this.connection?.close();
    this.mayHaveRun = false;
  }

  /**
   * Cancels the request in flight, which `mayHaveRun`. `deliver` still determines the outcome, even across a takeover,
   * and throws `reason` if the request was not executed. No further request can be sent.
   */
  cancel(reason: unknown): void {
    if (this.cancellation === null) this.requestConnection!.halfClose();
    this.cancellation ??= { reason };
  }

  /**
   * Sends a request and returns its replies. A transaction whose WATCH was lost in a takeover gets a single null reply.
   */
  *deliver(request: Outgoing): Steps<Buffer[]> {
    const { watching } = request;
    try {
      // Answer UNWATCH locally if the connection is closed. It then cannot fail and mask the error of an earlier call.
      if (watching === 'ends' && this.connection?.isClosed !== false) return [NIL];
      // Before the first WATCH, force the session to be renewed in case it has expired. Renewing it later would run
      // EXEC, which clears the watched keys.
      if (watching === 'adds' && this.watch === 'none') this.hasSession = false;
      const replies = yield* this.sendUntilAnswered(request);
      if (watching === 'adds' && this.watch === 'none' && !isFailure(replies[0])) this.watch = 'held';
      return replies;
    } finally {
      if (watching === 'checks' || watching === 'ends') this.watch = 'none';
    }
  }

  /**
   * Reconnects after the connection has closed. Throws if the cause was not a takeover, but `cancel`, CLIENT KILL or a
   * client limit.
   */
  *reconnect(db: number): Steps<void> {
    const { ownerId } = this;
    const { receivedGoaway } = this.connection!;
    yield* this.prepare(db, false);
    if (this.ownerId === ownerId && !receivedGoaway)
      throw this.cancellation === null ? this.link.closedError() : this.cancellation.reason;
  }

  private *sendUntilAnswered(request: Outgoing): Steps<Buffer[]> {
    const { repeat, watching } = request;
    for (let sending = 0; sending < MAX_SEND_ATTEMPTS; sending++) {
      yield* this.prepare(request.db, (repeat === 'once' || watching === 'adds') && this.watch === 'none');
      if (watching === 'checks' && this.watch === 'lost') return [NIL];
      this.requestConnection = this.connection;
      const isOnce = repeat === 'once' && this.hasSession;
      const replies = yield* isOnce ? this.sendOnce(request) : this.sendWithoutOnce(request);
      this.mayHaveRun = false;
      if (replies !== null) return replies;
      if (this.cancellation !== null) throw this.cancellation.reason;
    }
    throw skeinError('SKEIN_CONNECTION_CLOSED', `Call not executed: the owner exited ${MAX_SEND_ATTEMPTS} times`);
  }

  /** Sends a request without CLIENT ONCE. Returns the replies, or null if the request must be resent. */
  private *sendWithoutOnce({ bytes, frames, db, repeat }: Outgoing): Steps<Buffer[] | null> {
    this.mayHaveRun = repeat !== 'again';
    const replies = yield* this.exchange(bytes, frames);
    if (replies !== null || this.connection!.receivedGoaway) return replies;
    yield* this.reconnect(db);
    if (this.mayHaveRun) throw unknownOutcome('The call may have been executed and cannot be safely retried');
    return null;
  }

  /** Sends a request under CLIENT ONCE. Returns the replies, or null if the request must be resent. */
  private *sendOnce(request: Outgoing): Steps<Buffer[] | null> {
    const head = this.onceCommand(++this.session.number);
    const bytes = Buffer.concat([head, request.bytes]);
    this.mayHaveRun = true;
    const replies = yield* this.exchange(bytes, request.frames + 1);
    if (replies === null) return this.connection!.receivedGoaway ? null : yield* this.recover(request, head, bytes);
    // Compare the whole message, not only the code: a script may write and then return its own NOSESSION error, and
    // must not run again. The wording is therefore part of the protocol between processes, and must not change.
    if (errorText(replies.at(-1)!) !== NO_SESSION) return replies;
    this.hasSession = false;
    if (request.watching === 'checks' && this.watch === 'held') this.watch = 'lost';
    return null;
  }

  /**
   * Determines whether the previous owner executed a request. Returns the stored replies if it did, and null otherwise.
   */
  private *recover({ db, frames }: Outgoing, head: Buffer, bytes: Buffer): Steps<Buffer[] | null> {
    const probe = (yield* this.askNextOwner(db, Buffer.concat([head, MULTI, EXEC]), 3))[2];
    if (!isFailure(probe)) return null;
    if (errorCode(probe) !== 'SEQCONFLICT') throw unknownOutcome('The call may have been executed', errorText(probe));
    const replies = yield* this.askNextOwner(db, bytes, frames + 1);
    const result = replies.at(-1)!;
    // Any other error could be a rejection of this second attempt rather than the stored reply.
    if (isSuccessOr(result, 'ERR', 'WRONGTYPE')) return replies;
    throw unknownOutcome('The command was executed, but its reply was lost. Do not retry it', errorText(result));
  }

  private *askNextOwner(db: number, bytes: Buffer, count: number): Steps<Buffer[]> {
    for (let sending = 0; sending < MAX_SEND_ATTEMPTS; sending++) {
      if (this.connection!.isClosed) yield* this.reconnect(db);
      const replies = yield* this.exchange(bytes, count);
      if (replies !== null) return replies;
    }
    throw unknownOutcome('The call may have been executed');
  }

  /**
   * Ensures that a connection is open with database `db` selected. With `wantsSession`, also tries to create the CLIENT
   * ONCE session, which a server that is out of memory or has a disk error may reject.
   */
  private *prepare(db: number, wantsSession: boolean): Steps<void> {
    for (let step = 0, mayBegin = wantsSession; step < MAX_PREPARATIONS; step++) {
      if (this.link.isClosed) throw serverClosed();
      if (this.connection?.isClosed !== false) yield* this.open();
      else if (this.db !== db) yield* this.select(db);
      else if (mayBegin && !this.hasSession) mayBegin = yield* this.beginSession();
      else return;
    }
    throw skeinError(
      'SKEIN_CONNECTION_CLOSED',
      'Cannot stay connected to the directory owner. The call may have been executed',
    );
  }

  private *open(): Steps<void> {
    this.connection = new IpcConnection(this.link.openStream(), this.listener);
    this.db = 0;
    if (this.watch === 'held') this.watch = 'lost';
    const [greeting] = (yield* this.exchange(CONNECT, 1)) ?? [];
    if (greeting === undefined) return;
    if (isFailure(greeting) && this.mayHaveRun)
      throw unknownOutcome('The call may have been executed', errorText(greeting));
    this.ownerId = replyValue(greeting, 0, false) as string;
    this.listener.onGreeting(this.ownerId);
  }

  private *select(db: number): Steps<void> {
    const [reply] = (yield* this.exchange(encoded('SELECT', db), 1)) ?? [];
    if (reply === undefined) return;
    if (isFailure(reply)) throw replyError(errorText(reply));
    this.db = db;
  }

  /** Ensures that the server has a record for the session. Returns false if the server rejects it. */
  private *beginSession(): Steps<boolean> {
    const replies = yield* this.exchange(Buffer.concat([this.onceCommand(1), MULTI, EXEC]), 3);
    if (replies === null) return true;
    // SEQCONFLICT and OLDSEQ both prove that the session record already exists.
    return (this.hasSession = replies.every((reply) => isSuccessOr(reply, 'SEQCONFLICT', 'OLDSEQ')));
  }

  private onceCommand(number: number): Buffer {
    return encoded('CLIENT', 'ONCE', this.session.name, number);
  }

  /** Sends `bytes` and returns the next `count` replies, or null if the connection closes first. */
  private *exchange(bytes: Buffer, count: number): Steps<Buffer[] | null> {
    const connection = this.connection!;
    connection.send(bytes);
    while (connection.replies.length < count && !connection.isClosed) yield;
    return connection.replies.length < count ? null : connection.replies.splice(0, count);
  }
}

const scratch = new Request();

function encoded(...words: (string | number)[]): Buffer {
  scratch.clear();
  scratch.addCommand(words);
  return scratch.copyBytes();
}

/**
 * Creates the SKEIN_OUTCOME_UNKNOWN error for a call interrupted by the owner's exit. `refusal` is the error reply that
 * prevented recovery, and becomes the `cause`.
 */
export function unknownOutcome(text: string, refusal?: string): Error {
  const options = refusal === undefined ? undefined : { cause: replyError(refusal) };
  return skeinError('SKEIN_OUTCOME_UNKNOWN', `The directory owner exited during the call. ${text}`, options);
}
