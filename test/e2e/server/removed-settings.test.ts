/** The settings that only earlier versions had stop no server, and the log names them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { createServer } from '../../../src/embedded/embedded-server.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test('a file and the command line may have them, and CONFIG REWRITE drops them', async () => {
  const config = 'Warm-Up no\nmaxmemory 100mb\n';
  const server = await servers.start({ command: SKEIN, config, skeinOptions: { 'shard-balancing': 'yes' } });
  expect(server.log()).toContain('Settings without effect in this version: warm-up, shard-balancing');
  const client = await server.connect();
  await client.must('CONFIG', 'REWRITE');
  const rewritten = readFileSync(join(server.directory, 'server.conf'), 'utf8');
  expect(rewritten).toContain('maxmemory 100mb');
  expect(rewritten).not.toMatch(/warm-up|shard-balancing/i);
});

test('CONFIG SET accepts them, alone or beside others, and CONFIG GET does not show them', async () => {
  const server = await servers.start({ command: SKEIN });
  const client = await server.connect();
  expect(await client.must('CONFIG', 'SET', 'WARM-UP', 'yes')).toBe('OK');
  await client.must('CONFIG', 'SET', 'shard-balancing', 'no', 'timeout', 77);
  expect(await client.must('CONFIG', 'GET', 'warm-up', 'shard-bal*', 'timeout')).toEqual(['timeout', '77']);
  for (const name of ['warm-up', 'shard-balancing'])
    await waitUntil('the log warns', () => server.log().includes(`CONFIG SET ${name} is accepted, but has no effect`));
});

test('createServer accepts them', async () => {
  const lines: string[] = [];
  const options = { 'warm-up': true, log: (line: string) => lines.push(line) };
  await (await createServer(options)).close();
  expect(lines.join('\n')).toContain('Settings without effect in this version: warm-up');
});
