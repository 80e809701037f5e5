/**
 * Workloads that redis-benchmark cannot generate. Each function performs one complete run, and returns
 * `thousandsPerSecond` and `p99Ms`. The replies are known in advance, so they need no parsing.
 */
import { once } from 'node:events';
import net from 'node:net';
import { frame } from '../../../test/support/resp-client.ts';
import type { ServerProcess } from '../../../test/support/server-process.ts';
import { percentile } from '../../support/reply-times.ts';
import type { Stats } from '../../support/taking-turns.ts';

/** A read buffer shared by all sockets, which is safe because the bytes are consumed as soon as they are read. */
const INPUT = Buffer.allocUnsafe(256 * 1024);

/** A connection that compares incoming bytes with an expected reply instead of parsing them. */
class ScriptedConnection {
  private readonly socket: net.Socket;
  private expected = Buffer.alloc(0);
  private received = 0;
  private arrival = Promise.withResolvers<void>();
  /** Called after each read with the number of expected bytes received so far. */
  onProgress = (_bytes: number): void => {};

  private constructor(port: number) {
    const onread = { buffer: INPUT, callback: (bytes: number) => this.take(bytes) };
    this.socket = net.connect({ port, host: '127.0.0.1', noDelay: true, onread });
    this.socket.on('error', (error) => this.arrival.reject(error));
    this.socket.on('end', () => this.arrival.reject(new Error('the server closed a connection')));
  }

  static async open({ port }: ServerProcess, count: number): Promise<ScriptedConnection[]> {
    const lines = Array.from({ length: count }, () => new ScriptedConnection(port));
    await Promise.all(lines.map(({ socket }) => once(socket, 'connect')));
    return lines;
  }

  /** Sends `request`, if given, and resolves when `reply` has been received. Rejects on any other data. */
  expect(reply: Buffer<ArrayBuffer>, request?: Buffer): Promise<void> {
    [this.expected, this.received, this.arrival] = [reply, 0, Promise.withResolvers()];
    if (request !== undefined) this.socket.write(request);
    return this.arrival.promise;
  }

  private take(bytes: number): boolean {
    const wanted = this.expected.subarray(this.received, (this.received += bytes));
    if (wanted.compare(INPUT, 0, bytes) !== 0)
      this.arrival.reject(new Error(`unexpected reply: ${INPUT.toString('latin1', 0, Math.min(bytes, 200))}`));
    this.onProgress(this.received);
    if (this.received === this.expected.length) this.arrival.resolve();
    return true;
  }

  close(): void {
    this.socket.destroy();
  }
}

function statsSince(beganMs: number, requests: number, timesMs: readonly number[]): Stats {
  return { thousandsPerSecond: requests / (performance.now() - beganMs), p99Ms: percentile(timesMs, 0.99) };
}

/** Each run uses a new channel, because the server may still count the subscribers of the previous run. */
let channels = 0;

/** One client sends `writes` pipelines of PUBLISH. The p99 is the delivery latency to the first subscriber. */
export async function publish(server: ServerProcess, subscribers: number, pipeline: number, writes: number) {
  const [channel, text] = [`news:${channels++}`, 'sixteen-byte-msg'];
  const [publisher, ...listeners] = await ScriptedConnection.open(server, 1 + subscribers);
  const subscribed = Buffer.from(`*3\r\n$9\r\nsubscribe\r\n$${channel.length}\r\n${channel}\r\n:1\r\n`);
  await Promise.all(listeners.map((line) => line.expect(subscribed, frame(['SUBSCRIBE', channel]))));
  const message = frame(['message', channel, text]);
  const [sentMs, timesMs]: number[][] = [[], []];
  listeners[0].onProgress = (bytes) => {
    while ((timesMs.length + 1) * message.length <= bytes)
      timesMs.push(performance.now() - sentMs[Math.floor(timesMs.length / pipeline)]);
  };
  const request = Buffer.concat(Array(pipeline).fill(frame(['PUBLISH', channel, text])));
  const reply = Buffer.from(`:${subscribers}\r\n`.repeat(pipeline));
  const send = async (): Promise<void> => {
    while (sentMs.push(performance.now()) <= writes) await publisher.expect(reply, request);
  };
  const messages = Buffer.concat(Array(pipeline * writes).fill(message));
  const beganMs = performance.now();
  await Promise.all([...listeners.map((line) => line.expect(messages)), send()]);
  const stats = statsSince(beganMs, pipeline * writes, timesMs);
  for (const line of [publisher, ...listeners]) line.close();
  return stats;
}

/**
 * Measures the time from RPUSH until a client blocked in BLPOP receives the element. The reported rate is the
 * reciprocal of the median time.
 */
export async function blockingPops(server: ServerProcess, pushes: number): Promise<Stats> {
  const [sink, pusher] = [await server.connect(), await server.connect()];
  const timesMs: number[] = [];
  while (timesMs.length < pushes) {
    const taken = sink.must('BLPOP', 'queue', 0);
    // Make two round trips, so that the other client's BLPOP has blocked before the push.
    await pusher.must('PING');
    await pusher.must('PING');
    const beganMs = performance.now();
    const pushed = pusher.must('RPUSH', 'queue', 'x');
    await taken;
    timesMs.push(performance.now() - beganMs);
    await pushed;
  }
  for (const client of [sink, pusher]) client.close();
  return { thousandsPerSecond: 1 / percentile(timesMs, 0.5), p99Ms: percentile(timesMs, 0.99) };
}
