/**
 * Runs clients that misuse their connections concurrently. Each client checks that it receives only its own bytes. By
 * default each behaviour runs once. `npm run test:long -- connections` sets ATTACK_SECONDS, which repeats them for that
 * time and enlarges the crowd to 10,000 connections.
 */
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import net from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';

const SECONDS = Number(process.env['ATTACK_SECONDS'] ?? 0);
const CROWD = SECONDS > 0 ? 10_000 : 200;
const HUGE_BYTES = SECONDS > 0 ? 60_000_000 : 2_000_000;
/** Limits concurrent connection attempts, because the kernel drops connections that exceed the listen backlog. */
const CONNECTS_AT_ONCE = 200;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

/**
 * A client that sends ECHO requests with a random payload that is unique to it, and verifies every byte of the replies.
 */
class EchoClient {
  readonly socket: net.Socket;
  readonly closed: Promise<unknown>;
  private readonly request: Buffer;
  private readonly reply: Buffer;
  private owedBytes = 0;
  private receivedBytes = 0;
  private onAnswered = (): void => {};

  constructor(port: number, bytes: number, problems: string[]) {
    this.reply = Buffer.concat([
      Buffer.from(`$${bytes}\r\n`),
      Buffer.alloc(bytes, randomBytes(11)),
      Buffer.from('\r\n'),
    ]);
    this.request = Buffer.concat([Buffer.from('*2\r\n$4\r\nECHO\r\n'), this.reply]);
    // Errors can be ignored, because each is followed by 'close'.
    this.socket = net.connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
    this.closed = new Promise((resolve) => this.socket.once('close', resolve));
    this.socket.on('data', (chunk: Buffer) => {
      if (!this.isNext(chunk)) problems.push(`a client has got foreign bytes: ${chunk.toString('latin1', 0, 100)}`);
      if (this.receivedBytes >= this.owedBytes) this.onAnswered();
    });
  }

  private isNext(chunk: Buffer): boolean {
    const { reply } = this;
    let isSame = true;
    for (let pos = 0; pos < chunk.length;) {
      const at = this.receivedBytes % reply.length;
      const length = Math.min(reply.length - at, chunk.length - pos);
      isSame &&= chunk.compare(reply, at, at + length, pos, pos + length) === 0;
      pos += length;
      this.receivedBytes += length;
    }
    return isSame && this.receivedBytes <= this.owedBytes;
  }

  /**
   * Sends `count` complete requests and the fraction `share` of one more. Resolves when the data has been passed to the
   * kernel.
   */
  send(count: number, share = 0): Promise<unknown> {
    const { request } = this;
    this.owedBytes += count * this.reply.length;
    const bytes = Buffer.alloc(Math.floor((count + share) * request.length), request);
    return new Promise((resolve) => this.socket.write(bytes, resolve));
  }

  async expectReplies(): Promise<void> {
    if (this.receivedBytes < this.owedBytes)
      await Promise.race([this.closed, new Promise<void>((resolve) => (this.onAnswered = resolve))]);
    expect(this.receivedBytes).toBe(this.owedBytes);
  }

  async reset(): Promise<void> {
    this.socket.resetAndDestroy();
    await this.closed;
  }
}

type Connect = (bytes: number) => EchoClient;

const below = (limit: number): number => Math.floor(Math.random() * limit);
/** Returns a random payload size. Most are short, and some span several io_uring receive buffers. */
const anyBytes = (): number => 11 + below(2 ** (4 + below(12)));
const many = (count: number, run: () => Promise<unknown>) => Promise.all(Array.from({ length: count }, run));

const HABITS: Record<string, (connect: Connect) => Promise<unknown>> = {
  'reset with requests under way': (connect) =>
    many(20, async () => {
      const client = connect(anyBytes());
      await client.send(1 + below(20), Math.random());
      await client.reset();
    }),
  'half-closed': (connect) =>
    many(20, async () => {
      const client = connect(anyBytes());
      await client.send(1 + below(20), Math.random());
      client.socket.end();
      await client.expectReplies();
      await client.closed;
    }),
  'unread for a while': async (connect) => {
    const client = connect(1000 + below(7000));
    client.socket.pause();
    await client.send(1500);
    if (below(2) === 0) return client.reset();
    client.socket.resume();
    await client.expectReplies();
    await client.reset();
  },
  'huge requests, whole and broken off': async (connect) => {
    const client = connect(HUGE_BYTES);
    await client.send(1, Math.random());
    await client.expectReplies();
    await client.reset();
  },
  'a crowd': async (connect) => {
    const crowd: EchoClient[] = [];
    const ask = (client: EchoClient) => client.send(1).then(() => client.expectReplies());
    while (crowd.length < CROWD) await many(CONNECTS_AT_ONCE, () => ask(crowd[crowd.push(connect(20)) - 1]));
    await Promise.all(crowd.map(ask));
    await Promise.all(crowd.map((client) => client.reset()));
  },
};

/**
 * Counts only sockets, because other descriptors are opened once and stay open: each thread's event loop keeps a spare
 * descriptor after its first socket.
 */
function socketCount({ pid }: ServerProcess): number {
  const isSocket = (fd: string) => statSync(`/proc/${pid}/fd/${fd}`, { throwIfNoEntry: false })?.isSocket();
  return readdirSync(`/proc/${pid}/fd`).filter(isSocket).length;
}

function residentMegabytes({ pid }: ServerProcess): number {
  return Math.round(Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))![1]) / 1024);
}

test(
  'no client gets the bytes of another, and none leaves a descriptor or a buffer behind',
  async () => {
    const server = await servers.start({
      command: SKEIN,
      options: { maxclients: CROWD + 1000, 'enable-debug-command': 'yes' },
      skeinOptions: { workers: 2 },
    });
    const admin = await server.connect();
    const field = async (name: string) => new RegExp(`\n${name}:(\\w+)`).exec(String(await admin.must('INFO')))![1];
    const remains = async () => ({
      sockets: socketCount(server),
      clients: await field('connected_clients'),
      clientBytes: await field('mem_clients_normal'),
    });
    await admin.must('PING');
    const before = await remains();
    const problems: string[] = [];
    const endMs = performance.now() + SECONDS * 1000;
    const repeat = async ([name, habit]: [string, (typeof HABITS)[string]]) => {
      let rounds = 0;
      do {
        await habit((bytes) => new EchoClient(server.port, bytes, problems));
        if (++rounds % 10 === 0) await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
        await pauseFor(20);
      } while (problems.length === 0 && performance.now() < endMs);
      return [name, rounds];
    };
    const rounds = await Promise.all(Object.entries(HABITS).map(repeat));
    expect(problems).toEqual([]);
    await waitUntil('all clients are gone', async () => (await field('connected_clients')) === before.clients);
    await expect.poll(remains, { timeout: 20_000 }).toEqual(before);
    if (SECONDS === 0) return;
    // Wait before measuring, because Node.js frees buffers only at the next garbage collection.
    await pauseFor(30_000);
    console.log(await field('io_backend'), Object.fromEntries(rounds), `${residentMegabytes(server)} MB`);
  },
  SECONDS * 1000 + 240_000,
);
