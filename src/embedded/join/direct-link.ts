/**
 * The synchronous calls of a joined process, on a socket that the application's thread reads and writes itself. Each
 * call then saves the two wake-ups of the link thread, which is only asked where the owner is.
 */
import { EventEmitter } from 'node:events';
import net from 'node:net';
import { copyOf } from '../../../native-free-shm/bytes.ts';
import { PolledSocket } from '../../env/descriptors/polled-socket.ts';
import { socketFd } from '../../server/net/node-internals/handles.ts';
import type { BlockingLink } from '../attach/server-link.ts';
import type { ByteStream } from '../db/db-connection.ts';
import { serverClosed } from '../errors.ts';
import { type DirectKind, type Endpoint, type Lookup, lineOf } from './ipc-messages.ts';

/** The interval at which a blocked call checks its timeout, and that the link thread still runs. */
const CHECK_MS = 200;

/** One connection to the owner. It is a channel of the link thread until that has answered the lookup. */
class DirectStream implements ByteStream {
  /** Set while the connection has its own socket. */
  polled: PolledSocket | null = null;
  /** The owner's token, from when the socket is opened until the owner has sent something. */
  silentToken = '';
  private readonly events = new EventEmitter();
  private readonly link: BlockingLink;
  private readonly kind: DirectKind;
  private transport: Pick<ByteStream, 'destroy'>;
  private send: (bytes: Buffer) => unknown;

  constructor(link: BlockingLink, lookup: Lookup) {
    this.link = link;
    this.kind = lookup.kind;
    const early: Buffer[] = [];
    this.send = (bytes) => early.push(bytes);
    const channel = (this.transport = link.openStream());
    channel.on('close', () => this.events.emit('close'));
    // The answer is short, so it arrives in one piece.
    channel.on('data', (answer) => {
      channel.destroy();
      const endpoint = JSON.parse(answer.toString()) as Endpoint | null;
      if (endpoint === null) this.relay();
      else this.connect(endpoint);
      for (const bytes of early) this.send(bytes);
    });
    channel.write(Buffer.from(lineOf(lookup)));
  }

  on(event: string, listener: Parameters<EventEmitter['on']>[1]): void {
    this.events.on(event, listener);
  }

  write(bytes: Buffer): void {
    this.send(bytes);
  }

  /** Only an asynchronous call can be cancelled by a half-close. */
  end(): never {
    throw new Error('a direct connection cannot be half-closed');
  }

  destroy(): void {
    this.polled = null;
    this.send = () => {};
    this.transport.destroy();
  }

  /** Works like `PolledSocket.poll`, and closes the stream at the end of the input. */
  poll(ms: number): boolean {
    const { polled } = this;
    const hasMoved = polled?.poll(ms) === true;
    if (polled?.hasEnded) this.close();
    return hasMoved;
  }

  close(): void {
    this.destroy();
    this.events.emit('close');
  }

  private relay(): void {
    const relayed = (this.transport = this.link.openStream());
    relayed.on('data', (bytes) => this.events.emit('data', bytes));
    relayed.on('close', () => this.events.emit('close'));
    this.send = (bytes) => relayed.write(bytes);
  }

  /** A Unix socket connects synchronously. If that has failed, reading it fails too. */
  private connect({ address, token }: Endpoint): void {
    // Pause the socket, so that the event loop never reads from it.
    const socket = (this.transport = net.connect({ path: address }).pause().unref());
    const fd = socketFd(socket);
    this.silentToken = token;
    socket.on('error', () => this.polled !== null && this.close());
    if (fd < 0) return this.close();
    const polled = (this.polled = new PolledSocket(fd, (buf, start, end) => {
      this.silentToken = '';
      this.events.emit('data', copyOf(buf, start, end));
    }));
    this.send = (bytes) => polled.send(bytes);
    polled.send(Buffer.from(lineOf({ kind: this.kind, token })));
  }
}

/** Opens one connection at a time, whose input is delivered only by `poll` and `waitUntil`. */
export class DirectLink implements BlockingLink {
  private readonly link: BlockingLink;
  private readonly kind: DirectKind;
  private stream: DirectStream | null = null;

  /** `link` leads to the link thread. */
  constructor(link: BlockingLink, kind: DirectKind) {
    this.link = link;
    this.kind = kind;
  }

  get isClosed(): boolean {
    return this.link.isClosed;
  }

  closedError(): Error {
    return this.link.closedError();
  }

  openStream(): ByteStream {
    return (this.stream = new DirectStream(this.link, { kind: this.kind, silentToken: this.stream?.silentToken }));
  }

  poll(): void {
    while (this.stream?.poll(0));
    if (!this.stream?.polled) this.link.poll();
  }

  waitUntil(isDone: () => boolean): void {
    while (!isDone()) {
      // Read the flag before polling, so that replies sent before the link thread stopped are still delivered.
      const wasClosed = this.link.isClosed;
      if (!this.stream?.polled) this.link.waitUntil(() => isDone() || Boolean(this.stream?.polled));
      else if (!this.stream.poll(wasClosed ? 0 : CHECK_MS) && wasClosed) throw serverClosed();
    }
  }

  /** Closes the connection. Call it when the link thread has exited. */
  end(): void {
    this.stream?.close();
  }
}
