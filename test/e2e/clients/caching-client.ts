/** A RESP3 client that caches what it reads and drops entries when the server invalidates them. */
import net from 'node:net';
import { decodeReply, type Reply, ReplyPush, replyEnd } from '../../support/reply-reader.ts';
import { type Command, ConnectionLost, frame } from '../../support/resp-client.ts';

export class CachingClient {
  readonly cache = new Map<string, Reply>();
  invalidations = 0;
  private readonly waiting: ((reply: Reply) => void)[] = [];
  private answers = 0;
  /** Commands queued since the last flush. A microtask sends them in one socket write. */
  private output: Buffer[] = [];
  private input = Buffer.alloc(0);
  private readonly socket: net.Socket;
  private readonly lost: Promise<never>;

  /** `tracking` holds the options that follow CLIENT TRACKING ON. */
  constructor(port: number, ...tracking: Command) {
    this.socket = net.connect(port, '127.0.0.1');
    this.socket.setNoDelay(true);
    this.socket.on('error', () => {}); // Callers learn of a failure through `lost`.
    this.socket.on('data', (bytes: Buffer) => this.take(bytes));
    this.lost = new Promise((_, reject) =>
      this.socket.on('close', () => reject(new ConnectionLost('connection closed'))),
    );
    this.lost.catch(() => {}); // Prevents an unhandled rejection. `call` reports the failure.
    this.send(['HELLO', '3']);
    this.send(['CLIENT', 'TRACKING', 'ON', ...tracking]);
  }

  /** The number of commands that have no reply yet. */
  get owed(): number {
    return this.waiting.length - this.answers;
  }

  /** Sends a command. `answered` runs when its reply is parsed, before any later bytes. */
  send(command: Command, answered: (reply: Reply) => void = () => {}): void {
    this.waiting.push(answered);
    if (this.output.push(frame(command)) > 1) return;
    queueMicrotask(() => this.socket.write(Buffer.concat(this.output.splice(0))));
  }

  /** Returns the reply, or rejects if the connection closes first. */
  call(...command: Command): Promise<Reply> {
    return Promise.race([new Promise<Reply>((resolve) => this.send(command, resolve)), this.lost]);
  }

  close(): void {
    this.socket.destroy();
  }

  private take(bytes: Buffer): void {
    this.input = Buffer.concat([this.input, bytes]);
    let pos = 0;
    for (let end = replyEnd(this.input, 0); end >= 0; end = pos < this.input.length ? replyEnd(this.input, pos) : -1) {
      this.onReply(decodeReply(this.input.subarray(pos, end)));
      pos = end;
    }
    this.input = this.input.subarray(pos);
  }

  private onReply(reply: Reply): void {
    if (!(reply instanceof ReplyPush)) {
      if (this.owed === 0) throw new Error('an answer that nobody asked for');
      return this.waiting[this.answers++](reply);
    }
    const [kind, keys] = reply.items as [string, string[] | null];
    if (kind !== 'invalidate') throw new Error(`a push ${kind}`);
    this.invalidations++;
    if (keys === null) this.cache.clear();
    else for (const key of keys) this.cache.delete(key);
  }
}
