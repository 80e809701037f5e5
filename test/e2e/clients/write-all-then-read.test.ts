/**
 * These clients send a whole pipeline before they read the first reply, as redis-py, Jedis and go-redis do. Requests
 * and replies each exceed the socket buffers, so a server that waits for the client to read would deadlock.
 */
import net from 'node:net';
import { afterAll, describe, expect, test } from 'vitest';
import { type Command, frame } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil, within } from '../../support/wait-until.ts';
import { SHAPES } from './client-shapes.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const isStock = serverUnderTest().kind === 'stock';
const VALUE = 'v'.repeat(1000);
const bulk = `$${VALUE.length}\r\n${VALUE}\r\n`;
/** The commands that a client repeats, and their replies. */
const COMMANDS: Command[] = [['ECHO', VALUE], ['MULTI'], ['GET', 'k1'], ['EXEC']];
const REPLIES = `${bulk}+OK\r\n+QUEUED\r\n*1\r\n${bulk}`;
const TIMES = 12_000;

/** Sends everything, and reads only after the kernel has accepted all of it. */
async function writeThenRead(server: ServerProcess): Promise<string> {
  const socket = net.connect({ port: server.port, host: '127.0.0.1' });
  socket.pause();
  const once = Buffer.concat(COMMANDS.map(frame));
  await sendAll(socket, [...Array<Buffer>(TIMES).fill(once), frame(['ECHO', 'end'])]);
  const chunks: string[] = [];
  socket.on('data', (bytes) => chunks.push(bytes.toString('latin1')));
  socket.resume();
  await waitUntil('the last reply', () => chunks.at(-1)?.endsWith('end\r\n') === true, 30_000);
  socket.destroy();
  return chunks.join('');
}

function sendAll(socket: net.Socket, frames: Buffer[]): Promise<void> {
  const sent = new Promise<void>((resolve) => socket.write(Buffer.concat(frames), () => resolve()));
  return within('the pipeline is taken', sent, 30_000);
}

async function start(options: Partial<StartOptions> = {}): Promise<ServerProcess> {
  const server = await servers.start({
    command: serverUnderTest(),
    skeinOptions: { workers: 2, shards: 4 },
    ...options,
  });
  const client = await server.connect();
  await client.must('SET', 'k1', VALUE);
  return server;
}

const WAYS: [name: string, options: Partial<StartOptions>][] = [
  ...SHAPES.map(({ reader }): [string, Partial<StartOptions>] => [
    `reader ${reader}`,
    { env: reader === 'data' ? { SKEIN_READER: 'data' } : {} },
  ]),
  ['appendfsync always', { options: { appendonly: 'yes', appendfsync: 'always' } }],
];

describe.each(isStock ? WAYS.slice(0, 1) : WAYS)('%s', (_, options) => {
  test('all replies arrive', async () => {
    const server = await start(options);
    expect((await writeThenRead(server)) === `${REPLIES.repeat(TIMES)}$3\r\nend\r\n`).toBe(true);
  });
});

test('the server keeps reading a long pipeline while its first command is blocked', async () => {
  const server = await start();
  const other = await server.connect();
  const socket = net.connect({ port: server.port, host: '127.0.0.1' });
  await sendAll(socket, [frame(['BLPOP', 'list', 0]), ...Array<Buffer>(TIMES).fill(frame(['ECHO', VALUE]))]);
  let bytes = 0;
  socket.on('data', (chunk) => (bytes += chunk.length));
  await other.must('RPUSH', 'list', 'x');
  const expected = '*2\r\n$4\r\nlist\r\n$1\r\nx\r\n'.length + TIMES * bulk.length;
  await waitUntil('all replies', () => bytes === expected, 30_000);
  socket.destroy();
});
