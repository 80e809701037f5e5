/**
 * Brings one request at a time to the current owner of the directory, and gets its replies.
 *
 *   send it under CLIENT ONCE n ──► the owner is gone ──► ask the next one: an empty transaction with the same n
 *                                                           │ it runs: the request has not, and is sent anew
 *                                                           └ refused: the request has run, and its reply is fetched
 *
 * Sending the request again at once would be wrong in two cases: its WATCH is gone, and a refusal such as NOSCRIPT says
 * nothing of the first attempt. The methods are generators that yield while they wait for the wire, so that the same
 * code serves synchronous calls and promises.
 *
 * Invariant 1: number 1 of a session only begins it. So a request whose record is gone is refused, and not run again.
 */
import { NO_SESSION } from '../../engine/dispatch/modes/once-record.ts';
import { randomHex } from '../../env/random.ts';
import { JOINED_SESSION } from '../../storage/keyspace/own-keys.ts';
import type { ServerLink } from '../attach/server-link.ts';
import { errorText, isFailure, replyValue } from '../db/reply-values.ts';
import { Request } from '../db/request.ts';
import { replyError, serverClosed, skeinError } from '../errors.ts';
import { EXEC, MULTI, type Outgoing } from './outgoing.ts';
import { Wire, type WireListener } from './wire.ts';

export type Steps<Result> = Generator<void, Result, void>;

/** A session of CLIENT ONCE, and the last number that it has used. One connection at a time has it. */
export interface OnceSession {
  readonly name: string;
  number: number;
}

/** Returns a session with a name that no other process has. */
export function newOnceSession(): OnceSession {
  return { name: JOINED_SESSION + randomHex(8), number: 1 };
}

export interface DeliveryListener extends WireListener {
  onGreeting(ownerId: string): void;
}

/** A request that ends every server it reaches must not go on to the end of all processes. */
const MAX_SENDINGS = 6;
const MAX_PREPARATIONS = 30;
/** The link thread takes any first bytes of a channel as the wish for a connection. */
const KNOCK = Buffer.from('\n');
const NIL = Buffer.from('_\r\n');

/** Returns true if the reply is no error, or an error with one of these codes. */
function isSuccessOr(reply: Buffer, ...codes: string[]): boolean {
  return !isFailure(reply) || codes.includes(errorCode(reply));
}

/** Returns the first word of an error reply, or '' for any other reply. */
function errorCode(reply: Buffer): string {
  return errorText(reply).split(' ', 1)[0];
}

/** The state of one connection across take-overs. After a delivery that was given up, `disconnect` must be called. */
export class Deliveries {
  /** True while a change has been sent, and nobody knows whether it has run. */
  mayHaveRun = false;
  wire: Wire | null = null;
  /** Who has greeted last. */
  private ownerId = '';
  private readonly link: ServerLink;
  private readonly listener: DeliveryListener;
  private readonly session: OnceSession;
  private hasSession = false;
  private db = 0;
  private watch: 'none' | 'held' | 'lost' = 'none';

  constructor(link: ServerLink, listener: DeliveryListener, session: OnceSession) {
    this.link = link;
    this.listener = listener;
    this.session = session;
  }

  disconnect(): void {
    this.wire?.close();
    this.mayHaveRun = false;
  }

  /** Returns the replies to a request. A transaction whose WATCH was lost with its owner gets only a null. */
  *deliver(request: Outgoing): Steps<Buffer[]> {
    const { watching } = request;
    try {
      // UNWATCH needs no owner, so it cannot hide the error of a call before it.
      if (watching === 'ends' && this.wire?.isClosed !== false) return [NIL];
      // Beginning a session would end a watch, so this is the last chance to renew one that has lapsed.
      if (watching === 'adds' && this.watch === 'none') this.hasSession = false;
      const replies = yield* this.sendUntilAnswered(request);
      if (watching === 'adds' && this.watch === 'none' && !isFailure(replies[0])) this.watch = 'held';
      return replies;
    } finally {
      if (watching === 'checks' || watching === 'ends') this.watch = 'none';
    }
  }

  /** Connects again after the wire has closed. Throws if that was no take-over, but CLIENT KILL or a limit. */
  *reconnect(db: number): Steps<void> {
    const { ownerId } = this;
    const { wasDismissed } = this.wire!;
    yield* this.prepare(db, false);
    if (this.ownerId === ownerId && !wasDismissed) throw this.link.closedError();
  }

  private *sendUntilAnswered(request: Outgoing): Steps<Buffer[]> {
    const { repeat, watching } = request;
    for (let sending = 0; sending < MAX_SENDINGS; sending++) {
      yield* this.prepare(request.db, (repeat === 'once' || watching === 'adds') && this.watch === 'none');
      if (watching === 'checks' && this.watch === 'lost') return [NIL];
      const isOnce = repeat === 'once' && this.hasSession;
      const replies = yield* isOnce ? this.sendOnce(request) : this.sendPlainly(request);
      this.mayHaveRun = false;
      if (replies !== null) return replies;
    }
    throw skeinError('SKEIN_CONNECTION_CLOSED', `The call has not run: ${MAX_SENDINGS} owners have left in a row`);
  }

  /** Returns the replies, or null if the request is to be sent again. */
  private *sendPlainly({ bytes, frames, db, repeat }: Outgoing): Steps<Buffer[] | null> {
    this.mayHaveRun = repeat !== 'again';
    const replies = yield* this.exchange(bytes, frames);
    if (replies !== null || this.wire!.wasDismissed) return replies;
    yield* this.reconnect(db);
    if (this.mayHaveRun) throw unknownOutcome('This call leaves no record, so it may have run');
    return null;
  }

  /** Works like `sendPlainly`, under CLIENT ONCE. */
  private *sendOnce(request: Outgoing): Steps<Buffer[] | null> {
    const head = this.onceCommand(++this.session.number);
    const bytes = Buffer.concat([head, request.bytes]);
    this.mayHaveRun = true;
    const replies = yield* this.exchange(bytes, request.frames + 1);
    if (replies === null) return this.wire!.wasDismissed ? null : yield* this.recover(request, head, bytes);
    // The code is not enough here: a script may write, then return its own NOSESSION error, and must not run again.
    if (errorText(replies.at(-1)!) !== NO_SESSION) return replies;
    this.hasSession = false;
    if (request.watching === 'checks' && this.watch === 'held') this.watch = 'lost';
    return null;
  }

  /** Returns the stored replies of a request that an earlier owner has run, or null if none has. */
  private *recover({ db, frames }: Outgoing, head: Buffer, bytes: Buffer): Steps<Buffer[] | null> {
    const probe = (yield* this.askNextOwner(db, Buffer.concat([head, MULTI, EXEC]), 3))[2];
    if (!isFailure(probe)) return null;
    if (errorCode(probe) !== 'SEQCONFLICT') throw unknownOutcome('The call may have run', errorText(probe));
    const replies = yield* this.askNextOwner(db, bytes, frames + 1);
    const result = replies.at(-1)!;
    // Any other error may be a refusal of this attempt, and not the stored reply.
    if (isSuccessOr(result, 'ERR', 'WRONGTYPE')) return replies;
    throw unknownOutcome('The call has run, but its reply cannot be had', errorText(result));
  }

  private *askNextOwner(db: number, bytes: Buffer, count: number): Steps<Buffer[]> {
    for (let sending = 0; sending < MAX_SENDINGS; sending++) {
      if (this.wire!.isClosed) yield* this.reconnect(db);
      const replies = yield* this.exchange(bytes, count);
      if (replies !== null) return replies;
    }
    throw unknownOutcome('The call may have run');
  }

  /** Returns with an open wire in database `db`. A server that is full or has no disk may refuse the session. */
  private *prepare(db: number, wantsSession: boolean): Steps<void> {
    for (let step = 0, mayBegin = wantsSession; step < MAX_PREPARATIONS; step++) {
      if (this.link.isClosed) throw serverClosed();
      if (this.wire?.isClosed !== false) yield* this.open();
      else if (this.db !== db) yield* this.select(db);
      else if (mayBegin && !this.hasSession) mayBegin = yield* this.beginSession();
      else return;
    }
    throw skeinError('SKEIN_CONNECTION_CLOSED', 'No connection to the owner stays open. The call may have run');
  }

  private *open(): Steps<void> {
    this.wire = new Wire(this.link.openStream(), this.listener);
    this.db = 0;
    if (this.watch === 'held') this.watch = 'lost';
    const [greeting] = (yield* this.exchange(KNOCK, 1)) ?? [];
    if (greeting === undefined) return;
    if (isFailure(greeting) && this.mayHaveRun) throw unknownOutcome('The call may have run', errorText(greeting));
    this.ownerId = replyValue(greeting, 0, false) as string;
    this.listener.onGreeting(this.ownerId);
  }

  private *select(db: number): Steps<void> {
    const [reply] = (yield* this.exchange(encoded('SELECT', db), 1)) ?? [];
    if (reply === undefined) return;
    if (isFailure(reply)) throw replyError(errorText(reply));
    this.db = db;
  }

  /** Makes sure that the session has a record. Returns false if the server refuses that. */
  private *beginSession(): Steps<boolean> {
    const replies = yield* this.exchange(Buffer.concat([this.onceCommand(1), MULTI, EXEC]), 3);
    if (replies === null) return true;
    // These two errors show that the record is there.
    return (this.hasSession = replies.every((reply) => isSuccessOr(reply, 'SEQCONFLICT', 'OLDSEQ')));
  }

  private onceCommand(number: number): Buffer {
    return encoded('CLIENT', 'ONCE', this.session.name, number);
  }

  /** Returns the next `count` replies, or null if the wire closes before. */
  private *exchange(bytes: Buffer, count: number): Steps<Buffer[] | null> {
    const wire = this.wire!;
    wire.send(bytes);
    while (wire.replies.length < count && !wire.isClosed) yield;
    return wire.replies.length < count ? null : wire.replies.splice(0, count);
  }
}

const scratch = new Request();

function encoded(...words: (string | number)[]): Buffer {
  scratch.clear();
  scratch.addCommand(words);
  return scratch.copyBytes();
}

/** Returns the error for a call whose outcome nobody can know. `refusal` is the error reply that shows this. */
export function unknownOutcome(text: string, refusal?: string): Error {
  const options = refusal === undefined ? undefined : { cause: replyError(refusal) };
  return skeinError('SKEIN_OUTCOME_UNKNOWN', `The owner of the directory has ended during the call. ${text}`, options);
}
