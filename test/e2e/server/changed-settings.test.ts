/** Checks that an accepted CONFIG SET either takes effect or logs that it has none. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort } from '../../support/free-port.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
let server: ServerProcess;
let client: RespClient;

beforeAll(async () => {
  server = await servers.start({ command: SKEIN, options: { 'tcp-keepalive': 0 }, skeinOptions: { workers: 1 } });
  client = await server.connect();
});
afterAll(() => servers.removeAll());

/** The number of the server's connections for which the kernel has a keepalive timer. */
function keptAlive(): number {
  const port = server.port.toString(16).toUpperCase().padStart(4, '0');
  const sockets = readFileSync('/proc/net/tcp', 'latin1').split('\n');
  return sockets.filter((line) => new RegExp(`: \\w+:${port} \\S+ 01 \\S+ 02:`).test(line)).length;
}

test.skipIf(process.platform !== 'linux')('tcp-keepalive applies to new connections', async () => {
  expect(keptAlive()).toBe(0);
  await client.must('CONFIG', 'SET', 'tcp-keepalive', 100);
  const later = await server.connect();
  await waitUntil('the timer is set', () => keptAlive() === 1);
  later.close();
});

test('EXEC reports an error for a maxclients that is too high', async () => {
  const [, , replies] = await client.pipeline([['MULTI'], ['CONFIG', 'SET', 'maxclients', 4e9], ['EXEC']]);
  expect(replies).toEqual([expect.any(ReplyError)]);
});

async function exec(...commands: (string | number)[][]): Promise<unknown[]> {
  const replies = (await client.pipeline([['MULTI'], ...commands, ['EXEC']])).at(-1) as unknown[];
  return replies.map((reply) => (reply instanceof ReplyError ? reply.message : reply));
}

const failureOf = (name: string) =>
  expect.stringContaining(`CONFIG SET failed (possibly related to argument '${name}')`);

test('EXEC reports a setting that cannot be applied, and runs the other commands', async () => {
  writeFileSync(join(server.directory, 'appendonlydir'), 'a file where the directory belongs');
  const long = 'v'.repeat(200_000);
  await client.must('SET', 'long', long);
  const turnOn = ['CONFIG', 'SET', 'appendonly', 'yes'];
  expect(await exec(['GET', 'long'], turnOn, ['CONFIG', 'SET', 'timeout', 900], turnOn, ['INCR', 'n'])).toEqual([
    long,
    failureOf('appendonly'),
    'OK',
    failureOf('appendonly'),
    1,
  ]);
  expect(await client.must('CONFIG', 'GET', 'appendonly', 'timeout')).toEqual(['appendonly', 'no', 'timeout', '900']);
});

test('EXEC reports a busy port and an address that cannot be bound, between the replies of other threads', async () => {
  const busy = createServer().listen(0, '127.0.0.1');
  await once(busy, 'listening');
  const before = await client.must('CONFIG', 'GET', 'port', 'bind');
  const setPort = ['CONFIG', 'SET', 'port', (busy.address() as AddressInfo).port];
  expect(await exec(setPort, ['CLIENT', 'UNPAUSE'], ['ECHO', 'a'], setPort, ['CONFIG', 'SET', 'timeout', 0])).toEqual([
    failureOf('port'),
    'OK',
    'a',
    failureOf('port'),
    'OK',
  ]);
  busy.close();
  expect(await exec(['CLIENT', 'UNPAUSE'], ['CONFIG', 'SET', 'bind', '192.0.2.1'])).toEqual(['OK', failureOf('bind')]);
  expect(await client.must('CONFIG', 'GET', 'port', 'bind')).toEqual(before);
});

test('a new port is open when EXEC replies', async () => {
  const port = await freePort();
  expect(await exec(['CONFIG', 'SET', 'port', port])).toEqual(['OK']);
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.destroy();
  await client.must('CONFIG', 'SET', 'port', server.port);
});

test('the log reports a setting that has no effect', async () => {
  await client.must('CONFIG', 'SET', 'activerehashing', 'no');
  await waitUntil('the line', () => server.log().includes('CONFIG SET activerehashing is accepted, but has no effect'));
});
