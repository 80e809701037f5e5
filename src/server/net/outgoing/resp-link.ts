/**
 * A minimal RESP client for commands to other nodes, such as those that move keys. Each reply must be a single line, or
 * an array containing one such reply.
 */

import type net from 'node:net';
import Denque from 'denque';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { Host, Timer } from '../../../env/host.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { type Reply, ReplyDecoder } from '../../../resp/reply-decoder.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { keepAlive, LINK_IDLE_SECONDS } from '../keep-alive.ts';
import { dial } from './dial.ts';

/**
 * The arguments of a command. Strings are encoded as latin1, and an array of buffers is concatenated into one argument.
 */
export type CommandArguments = readonly (string | number | Buffer | Buffer[])[];

/** Buffers below this size are copied and coalesced into one write. */
const SHORT_BYTES = 16 * 1024;
/** The maximum reply size: a string of 64 KiB plus its RESP framing. */
const MAX_REPLY_BYTES = 65 * 1024;
const MAX_TIMER_MS = 2 ** 31 - 1;
const MARKS: Partial<Record<Reply['kind'], string>> = {
  status: '+',
  error: '-',
  integer: ':',
  string: '$',
  nil: '*-1',
};

/** The error with which a RespLink has closed. `phase` is what the link was doing at the time. */
export class RespLinkError extends Error {
  readonly phase: 'connecting' | 'writing' | 'reading';
  readonly isTimeout: boolean;

  constructor(message: string, phase: RespLinkError['phase'], isTimeout: boolean) {
    super(message);
    this.phase = phase;
    this.isTimeout = isTimeout;
  }
}

interface Request {
  count: number;
  lines: string[];
  /** True if a reply may be a bulk string. Its header is dropped. */
  allowsBulk: boolean;
  resolve(lines: string[]): void;
  reject(error: RespLinkError): void;
}

/**
 * A RESP client connection that connects on construction and pipelines commands. After its first error or timeout it is
 * closed, and all calls reject.
 */
export class RespLink {
  /** The link fails if it waits this long for a reply without sending or receiving any bytes. */
  timeoutMs: number;
  /** The error with which the link has closed, or null while it is open. */
  error: RespLinkError | null = null;
  /**
   * If set, the next timeout calls this function instead of failing, and the link waits for one more timeout period.
   */
  onSilence: (() => void) | null = null;
  private readonly host: Host;
  private socket: net.Socket | null = null;
  private timer: Timer | null = null;
  private isConnected = false;
  private isWriting = false;
  private readonly unsent = new Denque<Buffer>();
  private readonly requests = new Denque<Request>();
  private readonly decoder = new ReplyDecoder({ maxBytes: MAX_REPLY_BYTES });

  /** Uses TLS if `tls-cluster` is set. */
  constructor(thread: { host: Host; settings: SettingsStore }, name: string, port: number, timeoutMs: number) {
    const { host, settings } = thread;
    this.host = host;
    this.timeoutMs = timeoutMs;
    const onConnect = host.guard(() => {
      this.isConnected = true;
      this.writeNext();
    }, undefined);
    try {
      this.socket = dial(host.network, settings, name, port, { tls: settings.flag('tls-cluster'), onConnect });
    } catch (error) {
      this.fail((error as Error).message);
      return;
    }
    const onData = host.guard((bytes: Buffer) => this.onData(bytes), undefined);
    // If a host name resolves to several addresses, the connection error has only a code and no message.
    const onError = host.guard(
      (error: NodeJS.ErrnoException) => this.fail(error.message || String(error.code)),
      undefined,
    );
    const onEnd = host.guard(() => this.fail('the target has closed the connection'), undefined);
    keepAlive(this.socket.setNoDelay(true).unref(), LINK_IDLE_SECONDS);
    this.socket.on('data', onData).on('error', onError).on('end', onEnd);
  }

  /**
   * Sends a command, and returns the reply without its CRLF, such as '+OK', ':3' or '-ERR …'. Rejects with
   * RespLinkError. Calls may overlap.
   */
  async call(...words: CommandArguments): Promise<string> {
    return (await this.pipeline([words]))[0];
  }

  /**
   * Like `call`, for a command that may also reply with a bulk string of up to 64 KiB. A bulk string is returned as '$'
   * followed by its contents.
   */
  async callForText(...words: CommandArguments): Promise<string> {
    return (await this.send([words], true))[0];
  }

  /**
   * Sends several commands like `call`, and returns their replies in order. Large buffers are not copied, and must not
   * be modified until the replies have arrived.
   */
  pipeline(commands: readonly CommandArguments[]): Promise<string[]> {
    return this.send(commands, false);
  }

  /** The local and remote IP addresses. The link must be connected. */
  get addresses(): { local: string; remote: string } {
    return { local: this.socket!.localAddress!, remote: this.socket!.remoteAddress! };
  }

  private send(commands: readonly CommandArguments[], allowsBulk: boolean): Promise<string[]> {
    if (this.error !== null) return Promise.reject(this.error);
    if (commands.length === 0) return Promise.resolve([]);
    return new Promise((resolve, reject) => {
      for (const piece of encodeInChunks(commands)) this.unsent.push(piece);
      const request = { count: commands.length, lines: [], allowsBulk, resolve, reject };
      if (this.requests.push(request) === 1) this.restartTimer();
      if (this.isConnected && !this.isWriting) this.writeNext();
    });
  }

  close(): void {
    this.fail('the link was closed');
  }

  private writeNext(): void {
    const piece = this.unsent.shift();
    this.isWriting = piece !== undefined;
    if (piece === undefined) return;
    const onWritten = (error?: Error | null): void => {
      if (error) return this.fail(error.message);
      this.restartTimer();
      // Yield to the event loop between writes, which would otherwise starve if the kernel accepts all of them
      // immediately.
      if (this.unsent.length > 0) this.host.soon(() => this.writeNext());
      else this.isWriting = false;
    };
    this.socket!.write(piece, this.host.guard(onWritten, undefined));
  }

  private onData(bytes: Buffer): void {
    try {
      this.decoder.push(bytes);
      for (let reply = this.decoder.next(); reply !== null; reply = this.decoder.next()) this.take(reply);
    } catch (error) {
      if (isAllocationFailure(error)) return this.fail('out of memory for the reply of the target');
      return this.fail(`the target has sent an unexpected reply: ${(error as Error).message}`);
    }
    this.restartTimer();
  }

  private take(reply: Reply): void {
    const request = this.requests.peekFront();
    if (request === undefined) throw new Error('no command is waiting for a reply');
    const line = lineOf(reply, request.allowsBulk);
    if (request.lines.push(line) === request.count) this.requests.shift()!.resolve(request.lines);
  }

  private restartTimer(): void {
    this.timer?.close();
    this.timer = null;
    if (this.requests.length === 0) return;
    // Defer the timeout with `soon`: if this thread was busy, the reply may already be in the socket, and is then read
    // first.
    const expire = (): void => this.host.soon(() => this.timer === timer && this.timeOut());
    const timer: Timer = this.host.after(Math.min(this.timeoutMs, MAX_TIMER_MS), expire);
    this.timer = timer;
  }

  private timeOut(): void {
    const { onSilence } = this;
    if (onSilence === null || this.error !== null) return this.fail('timeout', true);
    this.onSilence = null;
    onSilence();
    this.restartTimer();
  }

  get phase(): RespLinkError['phase'] {
    return !this.isConnected ? 'connecting' : this.isWriting ? 'writing' : 'reading';
  }

  private fail(message: string, isTimeout = false): void {
    this.error ??= new RespLinkError(message, this.phase, isTimeout);
    this.timer?.close();
    this.socket?.destroy();
    this.unsent.clear();
    while (this.requests.length > 0) this.requests.shift()!.reject(this.error);
  }
}

/** Formats a reply as the string that `call` and `callForText` return. Throws for any other reply type. */
function lineOf({ kind, text, items }: Reply, allowsBulk: boolean): string {
  if (kind === 'array' && items.length === 1) return lineOf(items[0], allowsBulk);
  const mark = MARKS[kind];
  if (mark === undefined || (kind === 'string' && !allowsBulk)) throw new Error(`its type is ${kind}`);
  return mark + text;
}

/** Encodes the commands as RESP, and yields the bytes in chunks of about THRESHOLDS.linkWriteBytes. */
function* encodeInChunks(commands: readonly CommandArguments[]): Generator<Buffer> {
  let text = '';
  for (const words of commands) {
    text += `*${words.length}\r\n`;
    for (const word of words) {
      const parts = Array.isArray(word) ? word : [typeof word === 'number' ? String(word) : word];
      text += `$${parts.reduce((bytes, part) => bytes + part.length, 0)}\r\n`;
      for (const part of parts) {
        if (typeof part === 'string' || (part.length < SHORT_BYTES && text.length < THRESHOLDS.linkWriteBytes)) {
          text += typeof part === 'string' ? part : part.toString('latin1');
          continue;
        }
        if (text !== '') yield Buffer.from(text, 'latin1');
        text = '';
        for (let at = 0; at < part.length; at += THRESHOLDS.linkWriteBytes)
          yield part.subarray(at, at + THRESHOLDS.linkWriteBytes);
      }
      text += '\r\n';
    }
  }
  yield Buffer.from(text, 'latin1');
}
