/** A connection for long requests and long replies. It only checks where replies end. */
import { readdirSync, readFileSync } from 'node:fs';
import net from 'node:net';
import { replyEnd } from '../../../test/support/reply-reader.ts';
import { type Command, encode } from './large-case.ts';

/** Its reply is the last one, in each state of a connection. */
const LAST = encode(['PING', 'this was the last reply']);
const END = Buffer.from('this was the last reply\r\n');
const PIECE_BYTES = 1 << 20;

export interface Taken {
  /** From the first byte of the request to the last byte of the reply. */
  readonly ms: number;
  /** CPU time of all threads of the server meanwhile. */
  readonly cpuMs: number;
}

export class LargeClient {
  private readonly socket: net.Socket;
  private readonly pid: number;

  private constructor(socket: net.Socket, pid: number) {
    this.socket = socket;
    this.pid = pid;
  }

  static async connect(port: number, pid: number): Promise<LargeClient> {
    const socket = net.connect(port, '127.0.0.1');
    await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('error', reject));
    return new LargeClient(socket, pid);
  }

  /** Sends commands in several pieces, and returns their replies. */
  async send(commands: Iterable<Command>): Promise<Buffer> {
    let replies: Buffer = Buffer.alloc(0);
    let pending: Buffer[] = [];
    let bytes = 0;
    for (const command of commands) {
      const frame = encode(command);
      pending.push(frame);
      bytes += frame.length;
      if (bytes < PIECE_BYTES) continue;
      replies = await this.exchange(Buffer.concat(pending));
      pending = [];
      bytes = 0;
    }
    return pending.length === 0 ? replies : this.exchange(Buffer.concat(pending));
  }

  async measure(commands: Iterable<Command>): Promise<Taken & { readonly reply: Buffer }> {
    const frames = Buffer.concat([...commands].map(encode));
    const cpuBefore = cpuMsOf(this.pid);
    const begun = performance.now();
    const reply = await this.exchange(frames);
    const ms = performance.now() - begun;
    return { ms, cpuMs: cpuMsOf(this.pid) - cpuBefore, reply };
  }

  close(): void {
    this.socket.destroy();
  }

  private exchange(frames: Buffer): Promise<Buffer> {
    const { socket } = this;
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      const onClose = () => reject(new Error('the server has closed the connection'));
      socket.once('close', onClose);
      socket.on('data', (chunk) => {
        chunks.push(chunk);
        if (!endsHere(chunks)) return;
        socket.removeAllListeners('data').off('close', onClose);
        resolve(Buffer.concat(chunks));
      });
      socket.write(frames);
      socket.write(LAST);
    });
  }
}

function endsHere(chunks: Buffer[]): boolean {
  let tail = chunks[chunks.length - 1];
  if (tail.length < END.length && chunks.length > 1) tail = Buffer.concat(chunks.splice(-2));
  if (tail !== chunks[chunks.length - 1]) chunks.push(tail);
  return tail.subarray(-END.length).equals(END);
}

/** The payload of the last reply, a bulk string. */
export function lastPayload(replies: Buffer): Buffer {
  let begin = 0;
  for (let next = 0; ; next = replyEnd(replies, next)) {
    if (replies.length - replyEnd(replies, next) <= 0) break;
    begin = next;
  }
  return replies.subarray(replies.indexOf('\n', begin) + 1, replyEnd(replies, begin) - 2);
}

/** CPU milliseconds that all threads of a process have used. */
function cpuMsOf(pid: number): number {
  let ns = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`))
    ns += Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'latin1').split(' ')[0]);
  return ns / 1e6;
}
