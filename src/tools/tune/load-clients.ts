/**
 * The clients of one thread of the load generator. Each sends a pipeline, waits for its replies, and sends the next.
 */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import net from 'node:net';
import { performance } from 'node:perf_hooks';
import type { MessagePort } from 'node:worker_threads';
import { socketFd } from '../../server/net/node-internals/handles.ts';
import { type PreparedLoad, PreparedRequests, type RequestSource } from './prepared-load.ts';
import { ReplyCounter } from './reply-counter.ts';
import { RequestMix } from './request-templates.ts';
import { addTime, newBuckets } from './time-buckets.ts';
import type { Workload } from './workload.ts';

/** A server on this machine. */
export interface LoadTarget {
  readonly port: number;
  readonly password?: string;
}

export type Load = Workload | PreparedLoad;

export type LoadRequest =
  | { readonly kind: 'open'; readonly targets: readonly LoadTarget[]; readonly load: Load; readonly clients: number[] }
  | { readonly kind: 'run'; readonly ms: number }
  | { readonly kind: 'close' };

export interface ThreadResult {
  readonly commands: number;
  readonly ms: number;
  readonly times: Float64Array;
  /** The thread's event loop utilization: the fraction of time in which it was not waiting for the server. */
  readonly busy: number;
}

export type LoadAnswer = { readonly result?: ThreadResult; readonly failure?: string };

interface LoadClient {
  readonly socket: net.Socket;
  readonly replies: ReplyCounter;
  readonly group: number;
  fd: number;
  owed: number;
  sentAt: number;
}

class LoadClients {
  private readonly pipeline: number;
  private readonly requests: RequestSource;
  private readonly input = Buffer.allocUnsafe(256 << 10);
  private readonly clients: LoadClient[] = [];
  private readonly times = newBuckets();
  private commands = 0;
  private endsAt = 0;
  /** The number of clients that wait for replies. */
  private active = 0;
  private failure = '';
  private wake = (): void => {};

  constructor(load: Load) {
    this.pipeline = load.pipeline;
    this.requests = 'groups' in load ? new PreparedRequests(load) : new RequestMix(load);
  }

  async connect({ port, password }: LoadTarget, number: number): Promise<void> {
    const onread = { buffer: this.input, callback: (length: number) => this.read(client, length) };
    const socket = net.connect({ host: '127.0.0.1', port, noDelay: true, onread });
    const group = number % this.requests.groups;
    const client: LoadClient = { socket, replies: new ReplyCounter(), group, fd: -1, owed: 1, sentAt: 0 };
    this.clients.push(client);
    socket.on('error', (error) => this.fail(error.message));
    socket.on('close', () => this.fail('the server closed a connection'));
    await once(socket, 'connect');
    client.fd = socketFd(socket);
    socket.write(password === undefined ? 'PING\r\n' : `AUTH ${password}\r\n`);
    await this.finished(1);
  }

  async run(ms: number): Promise<ThreadResult> {
    const before = performance.eventLoopUtilization();
    const began = performance.now();
    this.endsAt = began + ms;
    this.commands = 0;
    this.times.fill(0);
    for (const client of this.clients) this.send(client, performance.now());
    await this.finished(this.clients.length);
    const busy = performance.eventLoopUtilization(before).utilization;
    return { commands: this.commands, ms: performance.now() - began, times: this.times, busy };
  }

  close(): void {
    for (const { socket } of this.clients) socket.destroy();
  }

  private async finished(clients: number): Promise<void> {
    this.active = clients;
    if (this.failure === '') await new Promise<void>((resolve) => (this.wake = resolve));
    if (this.failure !== '') throw new Error(this.failure);
  }

  private fail(reason: string): void {
    this.failure ||= reason;
    this.wake();
  }

  private read(client: LoadClient, length: number): boolean {
    const replies = client.replies.count(this.input, length);
    if (client.replies.error !== '') this.fail(`the server answered: ${client.replies.error}`);
    const now = performance.now();
    addTime(this.times, now - client.sentAt, replies);
    this.commands += replies;
    client.owed -= replies;
    if (client.owed > 0) return true;
    if (now < this.endsAt) this.send(client, now);
    else if (--this.active === 0) this.wake();
    return true;
  }

  /**
   * Sends a pipeline. Writes directly to the file descriptor if possible, because a stream write allocates several
   * objects.
   */
  private send(client: LoadClient, now: number): void {
    const out = this.requests.draw(client.group);
    const { length } = out;
    client.owed = this.pipeline;
    client.sentAt = now;
    let written = 0;
    try {
      if (client.fd >= 0 && !client.socket.destroyed) written = writeSync(client.fd, out, 0, length);
    } catch {
      // Fall back to the stream below, which waits for buffer space or reports the error.
    }
    if (written < length) client.socket.write(Buffer.from(out.subarray(written, length)));
  }
}

/** The main loop of a load thread: executes each LoadRequest from `port`, and replies with one LoadAnswer. */
export function serveLoadRequests(port: MessagePort): void {
  let clients: LoadClients | undefined;
  const handleRequest = async (order: LoadRequest): Promise<LoadAnswer> => {
    if (order.kind === 'run') return { result: await clients!.run(order.ms) };
    clients?.close();
    if (order.kind === 'close') return {};
    clients = new LoadClients(order.load);
    for (const number of order.clients) await clients.connect(order.targets[number % order.targets.length], number);
    return {};
  };
  port.on('message', async (order: LoadRequest) => {
    port.postMessage(await handleRequest(order).catch((error: Error) => ({ failure: error.message })));
  });
}
