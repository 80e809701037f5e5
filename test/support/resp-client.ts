/**
 * A raw RESP2 and RESP3 client for tests. It supports pipelining, exposes the raw bytes of replies, and can send
 * malformed input.
 */

import net from 'node:net';
import { ReceivedBytes } from '../../src/resp/received-bytes.ts';
import { decodeReply, type Reply, ReplyError, type ReplyPush, replyEnd } from './reply-reader.ts';

export type Argument = string | number | bigint | Buffer;
export type Command = readonly Argument[];

/** The connection closed before the reply arrived, so it is unknown whether the command was executed. */
export class ConnectionLost extends Error {}

/** Encodes one command as a RESP multibulk frame. Strings are encoded as latin1. */
export function frame(command: Command): Buffer {
  const parts: Buffer[] = [];
  let text = `*${command.length}\r\n`;
  for (const argument of command) {
    if (Buffer.isBuffer(argument)) {
      parts.push(Buffer.from(`${text}$${argument.length}\r\n`, 'latin1'), argument);
      text = '\r\n';
    } else text += `$${String(argument).length}\r\n${argument}\r\n`;
  }
  const last = Buffer.from(text, 'latin1');
  return parts.length === 0 ? last : Buffer.concat([...parts, last]);
}

interface Waiting {
  resolve(bytes: Buffer): void;
  reject(error: Error): void;
}

export class RespClient {
  /** Out-of-band RESP3 pushes, in order of arrival. */
  readonly pushes: ReplyPush[] = [];
  /** Settles when either side has closed the connection. */
  readonly closed: Promise<void>;
  private readonly socket: net.Socket;
  private readonly waiting: Waiting[] = [];
  private readonly unread = new ReceivedBytes();
  private lost: ConnectionLost | null = null;
  /** Holds replies that arrived before anyone waited for them (after `send`), in order. */
  private readonly early: Buffer[] = [];

  private constructor(socket: net.Socket) {
    this.socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.arrived(chunk));
    socket.on('error', () => {});
    this.closed = new Promise((resolve) => socket.on('close', () => resolve(this.ended('connection closed'))));
  }

  /** Connects to a TCP port on 127.0.0.1 or to a Unix socket path. Sends HELLO 3 if `resp` is 3. */
  static async connect(to: number | string, resp: 2 | 3 = 2): Promise<RespClient> {
    const socket = typeof to === 'number' ? net.connect(to, '127.0.0.1') : net.connect(to);
    await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject));
    return RespClient.speak(socket, resp);
  }

  /** Creates a client on an already connected socket. Sends HELLO 3 if `resp` is 3. */
  static async speak(socket: net.Socket, resp: 2 | 3 = 2): Promise<RespClient> {
    const client = new RespClient(socket);
    if (resp === 3) await client.call('HELLO', 3);
    return client;
  }

  /** Sends one command and decodes its reply. An error reply is returned as a `ReplyError`, not thrown. */
  async call(...command: Command): Promise<Reply> {
    return decodeReply(await this.callRaw(command));
  }

  /** Like `call`, but throws on an error reply. */
  async must(...command: Command): Promise<Reply> {
    const reply = await this.call(...command);
    if (reply instanceof ReplyError) throw new Error(`${String(command[0])}: ${reply.message}`);
    return reply;
  }

  /** True once the connection is closed and all pending replies have been rejected. */
  get isLost(): boolean {
    return this.lost !== null;
  }

  callRaw(command: Command): Promise<Buffer> {
    const reply = this.nextReply();
    this.send(frame(command));
    return reply;
  }

  /** Sends all commands in one write, and returns all replies. */
  async pipeline(commands: readonly Command[]): Promise<Reply[]> {
    return (await this.pipelineRaw(commands)).map(decodeReply);
  }

  pipelineRaw(commands: readonly Command[]): Promise<Buffer[]> {
    return Promise.all(this.pipelineEach(commands));
  }

  /** Sends all commands in one write, and returns a promise for each reply. */
  pipelineEach(commands: readonly Command[]): Promise<Buffer>[] {
    const replies = commands.map(() => this.nextReply());
    this.send(Buffer.concat(commands.map(frame)));
    return replies;
  }

  /** Sends raw bytes, well-formed or not. `nextReply` fetches the replies. */
  send(bytes: Buffer | string): void {
    this.socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes);
  }

  /** Returns the bytes of the next reply that no other caller is waiting for. */
  nextReply(): Promise<Buffer> {
    const early = this.early.shift();
    if (early) return Promise.resolve(early);
    if (this.lost) return Promise.reject(this.lost);
    const reply = new Promise<Buffer>((resolve, reject) => this.waiting.push({ resolve, reject }));
    reply.catch(() => {}); // This avoids an unhandled rejection. A caller that awaits the reply still sees it.
    return reply;
  }

  /** Stops reading, so that the server's socket buffer fills up. */
  pause(): void {
    this.socket.pause();
  }

  resume(): void {
    this.socket.resume();
  }

  /** Half-closes the connection after all written data has been sent. */
  end(): void {
    this.socket.end();
  }

  close(): void {
    this.socket.destroy();
  }

  private arrived(chunk: Buffer): void {
    const { unread } = this;
    unread.add(chunk);
    try {
      for (let end = replyEnd(unread.buf, unread.start); end >= 0; end = replyEnd(unread.buf, unread.start)) {
        this.deliver(Buffer.from(unread.buf.subarray(unread.start, end)));
        unread.skip(end - unread.start);
      }
    } catch (error) {
      this.ended(`malformed reply: ${(error as Error).message}`);
      this.socket.destroy();
    }
  }

  private deliver(bytes: Buffer): void {
    if (bytes[0] === 0x3e) {
      this.pushes.push(decodeReply(bytes) as ReplyPush);
      return;
    }
    const first = this.waiting.shift();
    if (first) first.resolve(bytes);
    else this.early.push(bytes);
  }

  private ended(why: string): void {
    this.lost ??= new ConnectionLost(why);
    for (const one of this.waiting.splice(0)) one.reject(this.lost);
  }
}
