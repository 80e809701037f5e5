/** A connection to the client port of another member, for one client of this node. */

import type net from 'node:net';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Timer } from '../../../env/host.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { MINUS } from '../../../resp/ascii.ts';
import { ReplyScanner } from '../../../resp/reply-end.ts';
import { frameOf } from '../../../resp/request-frame.ts';
import { keepAlive, LINK_IDLE_SECONDS } from '../../../server/net/keep-alive.ts';
import { dial } from '../../../server/net/outgoing/dial.ts';
import { UnparsedInput } from '../../../server/net/unparsed-input.ts';
import type { WorkerThread } from '../../../server/worker/worker-thread.ts';
import type { Member } from '../core/raft-types.ts';
import { deposedError, outputLimitError } from '../relayed.ts';
import { type LinkedState, notLeaderError, proofOf, STEP } from './link-protocol.ts';

/** The number of the reply to the first step `adopt`, which follows the reply to `challenge`. */
export const FIRST_ADOPT_REPLY = 1;
const HANDSHAKE_MS = 5000;
const PUSH = 62;
/** The errors of a member that is starting, and does not know its group or its id yet. A retry may succeed. */
const STARTING = /^(LOADING|NOTMEMBER) /;
/** The buffer into which all links of a thread read. */
const readBuffer = Buffer.allocUnsafeSlow(64 * 1024);

export interface LinkEnd {
  /** True if it is certain that the member did not execute the unanswered commands. */
  readonly ranNothing: boolean;
  /** The error with which the member rejects this client permanently, or null if a retry may succeed. */
  readonly refusal: string | null;
}

export const BROKEN: LinkEnd = { ranNothing: false, refusal: null };

/** The callbacks of a link. None is called after `close` or `ended`, or from within a method of the link. */
export interface LinkEvents {
  ready(): void;
  /** Receives one complete reply or push. The bytes stay valid until `received` or `ended`. */
  reply(buf: Buffer, start: number, end: number): void;
  /** Runs after all replies from one socket read have been delivered. */
  received(): void;
  ended(end: LinkEnd): void;
}

/**
 * A relay link. Connects immediately, and fails if the handshake is not complete within five seconds. Failures are
 * reported through `events.ended`.
 */
export class MemberLink {
  readonly member: Member;
  /** The number of replies received so far, without pushes. */
  replies = 0;
  private phase: 'challenge' | 'adopt' | 'ready' | 'closed' = 'challenge';
  private readonly worker: WorkerThread;
  private readonly events: LinkEvents;
  private readonly scanner = new ReplyScanner();
  private readonly input: UnparsedInput;
  private readonly timer: Timer;
  private socket: net.Socket | null = null;
  private nonce = '';
  private state: string;
  private readonly client: Session;
  private takeRaw: ((bytes: Buffer) => void) | null = null;

  constructor(worker: WorkerThread, member: Member, client: Session, state: LinkedState, events: LinkEvents) {
    this.client = client;
    this.worker = worker;
    this.member = member;
    this.events = events;
    this.state = JSON.stringify(state);
    this.input = new UnparsedInput(worker.inputs);
    this.timer = worker.host.after(HANDSHAKE_MS, () => this.end(BROKEN));
    try {
      this.socket = this.connect();
      this.send(frameOf([STEP, 'challenge']));
    } catch (error) {
      const refusal = `ERR This node cannot connect to the leader: ${(error as Error).message}`;
      worker.host.soon(() => this.end({ ranNothing: true, refusal }));
    }
  }

  private connect(): net.Socket {
    const { host, settings } = this.worker;
    const onread = { buffer: readBuffer, callback: host.guard((bytes: number) => this.onBytes(bytes), false) };
    const socket = dial(host.network, settings, this.member.host, this.member.port, {
      tls: settings.flag('tls-cluster'),
      onread,
    });
    const onBreak = host.guard(() => this.end(BROKEN), undefined);
    keepAlive(socket, LINK_IDLE_SECONDS);
    return socket.setNoDelay(true).on('error', onBreak).on('close', onBreak);
  }

  get isReady(): boolean {
    return this.phase === 'ready';
  }

  private get isClosed(): boolean {
    return this.phase === 'closed';
  }

  /**
   * Sends the session state if it has changed; the link is then not ready until the member has accepted it. The link
   * must be ready and have no outstanding replies.
   */
  update(state: LinkedState): void {
    const text = JSON.stringify(state);
    if (text === this.state) return;
    this.state = text;
    this.sendState();
  }

  /** Forces the next `update` to send the session state, because a command has changed that state on the member. */
  forgetState(): void {
    this.state = '';
  }

  private sendState(): void {
    const secret = this.worker.server.features.raft!.node.read()?.secret ?? '';
    const state = Buffer.from(this.state).toString('base64');
    this.phase = 'adopt';
    this.send(frameOf([STEP, 'adopt', proofOf(secret, this.nonce, this.member.id, state), state]));
  }

  /** Sends the bytes without copying them, so the caller must not change them. */
  send(bytes: Buffer): void {
    this.socket?.write(bytes);
  }

  /** Half-closes the link. The member still replies, up to the first command that is blocked. */
  endInput(): void {
    this.socket?.end();
  }

  /** The request bytes that have not been written to the operating system yet. */
  get unsentBytes(): number {
    return this.socket?.writableLength ?? 0;
  }

  /**
   * Passes all further input to `take` instead of parsing it. The bytes are valid only during the call. The link must
   * have no outstanding replies.
   */
  endParsing(take: (bytes: Buffer) => void): void {
    this.takeRaw = take;
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.socket?.pause();
    else if (this.socket?.isPaused()) this.socket.resume();
  }

  private onBytes(bytes: number): boolean {
    const { input, scanner } = this;
    if (this.takeRaw !== null) {
      this.takeRaw(readBuffer.subarray(0, bytes));
      return !this.isClosed;
    }
    if (this.isReady && scanner.knownBytes > (this.client.peer?.outputCapacity ?? 0)) return this.closeClient();
    if (input.buf !== null && !this.keepInput(0, bytes, scanner.knownBytes)) return false;
    const buf = input.buf ?? readBuffer;
    const end = input.buf === null ? bytes : input.end;
    let pos = input.start;
    while (pos < end && !this.isClosed) {
      const next = scanner.scan(buf, pos, end);
      if (next < 0) break;
      this.onReply(buf, pos, next);
      pos = next;
    }
    if (this.isClosed) return false;
    this.events.received();
    if (pos === end) input.drop();
    else if (buf === readBuffer) return this.keepInput(pos, end, 0);
    else input.start = pos;
    return true;
  }

  /**
   * Appends readBuffer[start, end) to the unparsed input. If the allocation fails, closes the link and the client, and
   * returns false.
   */
  private keepInput(start: number, end: number, frameBytes: number): boolean {
    try {
      this.input.append(readBuffer, start, end, frameBytes);
      return true;
    } catch (error) {
      if (!isAllocationFailure(error)) throw error;
      this.worker.control.logAt('warning', 'The system has no memory for a reply of another member');
      return this.closeClient();
    }
  }

  private onReply(buf: Buffer, start: number, end: number): void {
    const error = buf[start] === MINUS ? buf.toString('latin1', start + 1, end - 2) : null;
    if (error !== null && error === notLeaderError(this.nonce)) return this.end({ ranNothing: true, refusal: null });
    if (error !== null && error === deposedError(this.nonce)) return this.end(BROKEN);
    if (error !== null && error === outputLimitError(this.nonce)) return void this.closeClient();
    if (buf[start] !== PUSH) this.replies++;
    if (this.isReady || buf[start] === PUSH) this.events.reply(buf, start, end);
    else if (error !== null) this.end({ ranNothing: true, refusal: STARTING.test(error) ? null : error });
    else if (this.phase === 'challenge') {
      this.nonce = buf.toString('latin1', start + 1, end - 2);
      this.sendState();
    } else {
      this.phase = 'ready';
      this.timer.close();
      this.events.ready();
    }
  }

  /** Closes the client, because a reply exceeds its output limit, here or at the member. */
  private closeClient(): false {
    this.close();
    this.client.peer?.closeOverOutput();
    return false;
  }

  private end(end: LinkEnd): void {
    if (this.isClosed) return;
    this.close();
    this.events.ended(end);
  }

  close(): void {
    this.phase = 'closed';
    this.timer.close();
    this.socket?.destroy();
  }
}
