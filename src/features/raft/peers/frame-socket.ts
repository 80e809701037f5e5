/**
 * A framed connection between members. Each frame consists of a length, a type and a body.
 *
 * Each side sends pings while idle, and closes the connection if the other side stays silent. TCP alone would take
 * minutes to time out, and its retransmission backoff would delay the first messages after a partition.
 */

import type { Socket } from 'node:net';
import Denque from 'denque';
import { type Host, repeat, type Timer } from '../../../env/host.ts';
import { ReceivedBytes } from '../../../resp/received-bytes.ts';
import { CallRefusedError, receivedError, type SentError } from '../call-refusals.ts';
import { BadMessageError } from '../message-codec.ts';

/**
 * The frame types. A `long` frame announces the length of a message that follows in fragments of the type `piece`. A
 * `fatal` frame contains a connection tag (../failover/fatal-requests.ts). A link begins with the `incarnation` of each
 * side: a random id of its process.
 */
export const FRAME = { ping: 0, json: 1, message: 2, long: 3, piece: 4, fatal: 5, incarnation: 6 } as const;
const MAX_FRAME_BYTES = 256 * 1024;
const HEADER_BYTES = 5;
const CHECK_MS = 250;

type OnFrame = (type: number, body: Buffer) => void;

/**
 * Sends and receives frames on a socket. Callers read frames one at a time with `next`, or subscribe to all further
 * frames with `follow`.
 */
export class FrameSocket {
  readonly host: Host;
  readonly socket: Socket;
  /** Resolves with the reason when the connection closes. */
  readonly closed: Promise<string>;
  /** Why the connection was closed, or null while it is open. */
  reason: string | null = null;
  private readonly resolveClosed: (reason: string) => void;
  private readonly timer: Pick<Timer, 'close'>;
  private timeoutMs: number;
  /**
   * The time without input, counted in timer ticks instead of elapsed time, because this thread cannot receive anything
   * while it is stalled.
   */
  private silentMs = 0;
  private hasSent = false;
  private isTrusted = false;
  private readonly maxUntrustedBytes: number;
  private readonly input = new ReceivedBytes();
  private neededBytes = HEADER_BYTES;
  private readonly unread = new Denque<[type: number, body: Buffer]>();
  private wake = (): void => {};
  private onFrame: OnFrame = (type, body) => {
    this.unread.push([type, body]);
    this.wake();
  };

  /** The connection closes unless `trust` is called within `handshakeMs`. */
  constructor(host: Host, socket: Socket, handshakeMs: number, maxUntrustedBytes = Number.POSITIVE_INFINITY) {
    this.host = host;
    this.timer = repeat(host, CHECK_MS, () => this.check());
    this.maxUntrustedBytes = maxUntrustedBytes;
    this.socket = socket;
    this.timeoutMs = handshakeMs;
    ({ promise: this.closed, resolve: this.resolveClosed } = Promise.withResolvers<string>());
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('error', (error) => this.close(error.message));
    for (const event of ['end', 'close']) socket.on(event, () => this.close('the connection was closed'));
    socket.resume();
  }

  /** Marks the handshake as complete. From now on the connection closes after `timeoutMs` without input. */
  trust(timeoutMs: number): void {
    this.isTrusted = true;
    this.timeoutMs = timeoutMs;
    this.silentMs = 0;
  }

  /** Sends one frame. `bytes` is the total length of `parts`, at most MAX_FRAME_BYTES. */
  send(type: number, parts: readonly Uint8Array[], bytes: number): void {
    if (this.reason !== null) return;
    const frame = Buffer.allocUnsafe(HEADER_BYTES + bytes);
    let at = frame.writeUInt8(type, frame.writeUInt32LE(bytes));
    for (const part of parts) {
      frame.set(part, at);
      at += part.length;
    }
    this.hasSent = true;
    this.socket.write(frame);
  }

  sendJson(value: object): void {
    const body = Buffer.from(JSON.stringify(value));
    this.send(FRAME.json, [body], body.length);
  }

  /** Returns the body of the next frame. Rejects if it has another type, or if none comes. */
  async next(wanted: number): Promise<Buffer> {
    if (this.unread.length === 0 && this.reason === null) await new Promise<void>((resolve) => (this.wake = resolve));
    const [type, body] = this.unread.shift() ?? [];
    if (type !== wanted) throw new Error(this.reason ?? 'a frame has an unexpected type');
    return body!;
  }

  /** Returns the value of the next JSON frame. Rejects like `next`, and also if the other side has called `refuse`. */
  async nextJson<T>(): Promise<T> {
    const value = JSON.parse((await this.next(FRAME.json)).toString()) as T & Partial<SentError>;
    if (value.problem !== undefined) throw receivedError(value as SentError);
    return value;
  }

  /** Passes all further frames to `onFrame` instead of `next`. `onFrame` may throw BadMessageError. */
  follow(onFrame: OnFrame): void {
    this.onFrame = onFrame;
    for (let left = this.unread.length; left > 0; left--) this.deliver(...this.unread.shift()!);
  }

  /** Sends an error, after which the peer closes the connection. Closing it here could discard the error message. */
  refuse(error: Error): void {
    const code = error instanceof CallRefusedError ? error.code : undefined;
    this.sendJson({ problem: error.message, code } satisfies SentError);
    this.follow(() => {});
  }

  close(reason = 'the connection is no longer needed'): void {
    if (this.reason !== null) return;
    this.reason = reason;
    this.timer.close();
    this.socket.destroy();
    this.wake();
    this.resolveClosed(reason);
  }

  private check(): void {
    if ((this.silentMs += CHECK_MS) > this.timeoutMs) return this.close(`no answer for ${this.timeoutMs} ms`);
    if (this.isTrusted && !this.hasSent) this.send(FRAME.ping, [], 0);
    this.hasSent = false;
  }

  private receive(chunk: Buffer): void {
    if (this.isTrusted) this.silentMs = 0;
    else if (this.socket.bytesRead > this.maxUntrustedBytes) return this.close('the handshake is too long');
    const { input } = this;
    // Preallocate only for a trusted peer: an unauthenticated peer gets memory only for the bytes that it has actually
    // sent.
    input.add(chunk, this.isTrusted ? this.neededBytes : 0);
    while (this.reason === null) {
      const { buf, start } = input;
      const length = input.length < HEADER_BYTES ? 0 : buf.readUInt32LE(start);
      if (length > MAX_FRAME_BYTES) return this.close('the other side speaks another protocol');
      this.neededBytes = HEADER_BYTES + length;
      if (this.neededBytes > input.length) return;
      input.skip(this.neededBytes);
      this.deliver(buf[start + HEADER_BYTES - 1], buf.subarray(start + HEADER_BYTES, start + this.neededBytes));
    }
  }

  private deliver(type: number, body: Buffer): void {
    try {
      if (type !== FRAME.ping) this.onFrame(type, body);
    } catch (error) {
      if (!(error instanceof BadMessageError)) throw error;
      this.close(error.message);
    }
  }
}
