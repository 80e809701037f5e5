/**
 * Checks that every byte reaches the right peer exactly once and in order, however clients send, read and disconnect.
 * The tests use the transport that `io-backend auto` selects; test/support/node-versions.ts also runs them without
 * `node:ffi`, and so without io_uring.
 */
import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { infoNumber } from '../../support/worker-churn.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let admin: RespClient;

beforeAll(async () => {
  const options = { appendonly: 'no', 'enable-debug-command': 'yes', 'busy-reply-threshold': 10, unixsocket: 'a.sock' };
  server = await servers.start({
    command: serverUnderTest(),
    options,
    skeinOptions: { workers: 2, shards: 2, 'io-backend': 'auto' },
  });
  admin = await server.connect();
});
afterAll(() => servers.removeAll());

/** These lengths straddle the size thresholds at which the transport switches to another code path. */
const LENGTHS = [1, 40, 2000, 2112, 4300, 8100, 8300, 70_000];

function textsOf(client: number, count: number): string[] {
  return Array.from({ length: count }, (_, n) =>
    `${client}:${n};`.padEnd(LENGTHS[(client + n * n) % LENGTHS.length], `${n}`),
  );
}

const echoes = (texts: readonly string[]): Command[] => texts.map((text) => ['ECHO', text]);
const areEqual = (replies: unknown[], texts: string[]): boolean => texts.every((text, i) => replies[i] === text);

test('io-backend uring either is in use or refuses to start, and auto agrees with it', async () => {
  const other = servers.add(
    await ServerProcess.spawn({ command: serverUnderTest(), skeinOptions: { 'io-backend': 'uring' } }),
  );
  const works = await other.ready();
  if (!works) expect(other.log()).toContain('io-backend uring is not possible: ');
  // If Node.js provides node:ffi, only the operating system can be the reason that io_uring is unavailable.
  const hasFfi = (await infoNumber(admin, 'mem_returns_pages')) === 1;
  if (!works && hasFfi) expect(other.log()).toContain('seccomp');
  expect(await admin.must('INFO', 'server')).toContain(`io_backend:${works ? 'uring' : 'node'}\r`);
  await other.remove();
});

test('300 clients that send at once get their own replies, while their connections move', async () => {
  const clients = await Promise.all(Array.from({ length: 300 }, () => server.connect()));
  for (let round = 0; round < 4; round++) {
    const work = clients.map(async (client, i) => {
      const texts = textsOf(i + round, 6);
      return areEqual(await client.pipeline(echoes(texts)), texts);
    });
    await admin.must('DEBUG', 'SHUFFLE-CLIENTS');
    expect(await Promise.all(work)).not.toContain(false);
  }
  await waitUntil('connections have moved', async () => (await infoNumber(admin, 'connection_moves')) >= 300);
  for (const client of clients) client.close();
});

test('commands that are written one by one keep their order while the transport changes how it reads', async () => {
  const client = await server.connect();
  // The bursts switch to direct reads, and the round trips in between switch back.
  for (let round = 0; round < 4; round++) {
    const texts = Array.from({ length: 300 }, (_, n) => `${round}:${n}`);
    const busy = client.call('DEBUG', 'SLEEP', 0.01);
    expect(await Promise.all(texts.map((text) => client.call('ECHO', text)))).toEqual(texts);
    await busy;
    for (const text of texts) expect(await client.call('ECHO', text)).toBe(text);
  }
  client.close();
});

test('short replies keep their order when the client stops reading and the kernel takes only a part of one', async () => {
  const client = await server.connect();
  const value = 'v'.repeat(7001);
  await admin.must('SET', 'short', value);
  client.pause();
  const replies: Promise<Buffer>[] = [];
  const isBackedUp = async () => /omem=\d{6}/.test(String(await admin.must('CLIENT', 'LIST')));
  // Each round trip of `admin` in isBackedUp() makes the server send the next replies to `client` in a separate write.
  for (let more = 3; more > 0; more -= +(await isBackedUp()))
    replies.push(
      ...client.pipelineEach([
        ['GET', 'short'],
        ['ECHO', replies.length],
      ]),
    );
  client.resume();
  const expected = replies
    .map((_, i) => (i % 2 === 0 ? value : `${i - 1}`))
    .map((text) => `$${text.length}\r\n${text}\r\n`);
  expect(areEqual((await Promise.all(replies)).map(String), expected)).toBe(true);
  client.close();
});

test('input that arrives during a slow script is answered in order', async () => {
  const [runner, ...others] = await Promise.all(Array.from({ length: 7 }, () => server.connect()));
  const script = runner.call('EVAL', 'while true do end', 0);
  await waitUntil('the script is slow', async () => String(await admin.callRaw(['GET', 'any'])).includes('BUSY'));
  const after = runner.pipeline(echoes(textsOf(0, 30)));
  const replies = await Promise.all(others.map((client, i) => client.callRaw(['ECHO', textsOf(i, 1)[0]])));
  expect(replies.map((reply) => reply.toString('latin1', 0, 5))).toEqual(others.map(() => '-BUSY'));
  await admin.must('SCRIPT', 'KILL');
  await script;
  expect(areEqual(await after, textsOf(0, 30))).toBe(true);
  for (const client of [runner, ...others]) client.close();
});

test('clients that reset, half-close or quit leave no descriptor, and no bytes for the next client', async () => {
  const descriptors = (): number => readdirSync(`/proc/${server.pid}/fd`).length;
  await waitUntil('earlier clients are gone', async () => (await infoNumber(admin, 'connected_clients')) === 1);
  const before = descriptors();
  const visit = async (number: number): Promise<void> => {
    const texts = textsOf(number, 3);
    const isUnix = number % 3 !== 0 && number % 2 === 0;
    const socket = isUnix ? net.connect(join(server.directory, 'a.sock')) : net.connect(server.port, '127.0.0.1');
    await once(socket, 'connect');
    socket.write(Buffer.concat(echoes(texts).map(frame)));
    if (number % 3 === 0) return void socket.resetAndDestroy();
    if (number % 3 === 1) socket.end();
    else socket.write('QUIT\r\n');
    const received = Buffer.concat(await socket.toArray()).toString();
    const expected =
      texts.map((text) => `$${text.length}\r\n${text}\r\n`).join('') + (number % 3 === 1 ? '' : '+OK\r\n');
    expect(received === expected).toBe(true);
  };
  const lanes = Array.from({ length: 10 }, async (_, lane) => {
    for (let n = 0; n < 30; n++) await visit(lane * 31 + n);
  });
  await Promise.all(lanes);
  await waitUntil('the descriptors are closed', () => descriptors() <= before);
});

test('a client whose connection is reset right after BLPOP is removed, and pops no element', async () => {
  await waitUntil('earlier clients are gone', async () => (await infoNumber(admin, 'connected_clients')) === 1);
  for (let n = 0; n < 20; n++) {
    const socket = net.connect(server.port, '127.0.0.1');
    socket.write('PING\r\n');
    await once(socket, 'data');
    socket.write('BLPOP jobs 0\r\n');
    socket.resetAndDestroy();
  }
  await waitUntil('they are gone', async () => (await infoNumber(admin, 'connected_clients')) === 1);
  await admin.must('RPUSH', 'jobs', 'one');
  expect(await admin.must('LLEN', 'jobs')).toBe(1);
});
