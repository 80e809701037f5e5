/** Checks that an accepted CONFIG SET either takes effect or logs that it has none. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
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

test('a setting changed inside MULTI is reverted if it cannot be applied after EXEC', async () => {
  writeFileSync(join(server.directory, 'appendonlydir'), 'a file where the directory belongs');
  await client.pipeline([['MULTI'], ['CONFIG', 'SET', 'appendonly', 'yes'], ['EXEC']]);
  expect(await client.must('CONFIG', 'GET', 'appendonly')).toEqual(['appendonly', 'no']);
});

test('the log reports a setting that has no effect', async () => {
  await client.must('CONFIG', 'SET', 'activerehashing', 'no');
  await waitUntil('the line', () => server.log().includes('CONFIG SET activerehashing is accepted, but has no effect'));
});
