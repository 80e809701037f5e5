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

test.each([
  'key-memory-histograms yes',
  'watchdog-period 200',
  'cluster-manual-failover-timeout 60000',
  'aof-use-rdb-preamble no',
  'repl-disable-tcp-nodelay yes',
])('CONFIG SET refuses %s, but a configuration file with it starts', async (line) => {
  const words = line.split(' ');
  await expect(client.must('CONFIG', 'SET', ...words)).rejects.toThrow('this version has no');
  const other = await servers.start({ command: SKEIN, config: line, skeinOptions: { workers: 1 } });
  expect(other.log()).toContain(`Settings without effect in this version: ${words[0]}`);
  expect(await (await other.connect()).call('CONFIG', 'SET', ...words)).toBe('OK');
});

test.runIf(process.platform === 'linux')('oom-score-adj follows its values and the role', async () => {
  const scoreOf = (pid: number) => Number(readFileSync(`/proc/${pid}/oom_score_adj`, 'utf8'));
  const inherited = scoreOf(process.pid);
  const options = { 'oom-score-adj': 'yes', 'oom-score-adj-values': [1, 2, 3] };
  const own = await servers.start({ command: SKEIN, options, skeinOptions: { workers: 1 } });
  const admin = await own.connect();
  expect(scoreOf(own.pid)).toBe(Math.min(inherited + 1, 1000));
  await admin.must('REPLICAOF', '127.0.0.1', server.port);
  await waitUntil("a replica's score", () => scoreOf(own.pid) === Math.min(inherited + 2, 1000));
  await admin.must('CONFIG', 'SET', 'oom-score-adj', 'absolute', 'oom-score-adj-values', '0 2000 0');
  expect(scoreOf(own.pid)).toBe(1000);
  await admin.must('CONFIG', 'SET', 'oom-score-adj', 'no');
  expect(scoreOf(own.pid)).toBe(inherited);
});

test('a replica redirects the writes of a client that has sent CLIENT CAPA REDIRECT', async () => {
  const options = { replicaof: ['127.0.0.1', server.port] };
  const replica = await (await servers.start({ command: SKEIN, options, skeinOptions: { workers: 1 } })).connect();
  await expect(replica.must('SET', 'k', 'v')).rejects.toThrow('READONLY');
  await replica.must('CLIENT', 'CAPA', 'redirect');
  await expect(replica.must('SET', 'k', 'v')).rejects.toThrow(`REDIRECT 127.0.0.1:${server.port}`);
});
