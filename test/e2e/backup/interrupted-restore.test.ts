/** Kills a restore at each of its renames, and starts a server on what is left. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { run } from '../../support/run-program.ts';
import { SKEIN, STOCK } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { ask } from '../raft/raft-group.ts';
import { scratchDirectory, skein } from './guide.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const killAfterRenames = (count: number): string =>
  `data:text/javascript,import fs from 'node:fs'; import { syncBuiltinESMExports } from 'node:module';
  const { renameSync } = fs; let left = ${count};
  fs.renameSync = (...paths) => { if (left-- === 0) process.kill(process.pid, 'SIGKILL'); renameSync(...paths); };
  syncBuiltinESMExports();`;

test.each([
  ['Skein', 'yes', SKEIN],
  ['Skein', 'no', SKEIN],
  ['Redis', 'yes', STOCK],
])('for %s with appendonly %s, a killed restore leaves the old data or the new', async (_, appendonly, command) => {
  const [original, backup] = [scratchDirectory(), join(scratchDirectory(), 'backup.rdb')];
  const options = { appendonly, 'repl-diskless-sync-delay': 0, ...(command === SKEIN && { workers: 1 }) };
  const start = (directory: string) => servers.start({ command, directory, options });
  const server = await start(original);
  await ask(server, 'SET', 'key', 'new');
  await skein('backup', backup, '-p', server.port);
  await ask(server, 'SET', 'key', appendonly === 'yes' ? 'stale' : 'old');
  await ask(server, 'SAVE');
  await ask(server, 'SET', 'key', 'old');
  await server.stop();
  const seen: unknown[] = [];
  for (let renames = 0, code = null; code === null; renames++) {
    const directory = scratchDirectory();
    cpSync(original, directory, { recursive: true });
    const args = ['--import', killAfterRenames(renames), ...SKEIN.args, 'restore', backup, '--dir', directory];
    ({ code } = await run(SKEIN.program, args));
    seen.push(await ask(await start(directory), 'GET', 'key'));
  }
  expect(seen.join(' ')).toMatch(/^(old )+(new )*new$/);
});
