/** How `skein cli` exits when it cannot write its output. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const servers = new ServerGroup();
let server: ServerProcess;

beforeAll(async () => {
  server = await servers.start({ command: SKEIN });
});
afterAll(() => servers.removeAll());

/** Runs `skein cli` in bash, followed by `rest`. */
function cliInShell(rest: string) {
  const cli = [process.execPath, ...SKEIN.args, 'cli', '-p', String(server.port)];
  return run('bash', ['-o', 'pipefail', '-c', `"$@" ${rest}`, 'bash', ...cli]);
}

test('a full disk is reported, and the exit status is 1', async () => {
  const { code, stderr } = await cliInShell('PING > /dev/full');
  expect([code, stderr]).toEqual([1, expect.stringContaining('Cannot write to standard output: ENOSPC')]);
});

test('a pipe that its reader closes early is not an error', async () => {
  expect(await cliInShell('-r -1 PING | head -n 1')).toMatchObject({ code: 0, stdout: 'PONG\n', stderr: '' });
});
