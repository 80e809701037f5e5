/** `appendonlydir` can be a symbolic link, usually to a directory on another disk. */
import { existsSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { describeSkein } from './data-files.ts';

const servers = new ServerGroup();
const made: string[] = [];
afterEach(async () => {
  await servers.removeAll();
  for (const path of made.splice(0)) rmSync(path, { recursive: true, force: true });
});

function makeDirectory(parent: string): string {
  made.push(mkdtempSync(join(parent, 'skein-linked-')));
  return made.at(-1)!;
}

describeSkein('a link to an empty directory', () => {
  test.each([tmpdir(), '/dev/shm'].filter((path) => existsSync(path)))('in %s gets the AOF', async (parent) => {
    const [directory, target] = [makeDirectory(tmpdir()), join(makeDirectory(parent), 'aof')];
    mkdirSync(target);
    symlinkSync(target, join(directory, 'appendonlydir'));
    const options = { appendonly: 'yes' };
    const server = await servers.start({ command: SKEIN, directory, options, skeinOptions: { shards: 2 } });
    const client = await server.connect();
    await client.must('SET', 'a', '1');
    // This replaces the whole data set.
    await client.must('CONFIG', 'SET', 'appendonly', 'no');
    await client.must('SET', 'b', '2');
    await client.must('CONFIG', 'SET', 'appendonly', 'yes');
    await server.kill();
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('MGET', 'a', 'b')).toEqual(['1', '2']);
    expect(lstatSync(join(directory, 'appendonlydir')).isSymbolicLink()).toBe(true);
    expect(readdirSync(target)).toContain('skein.manifest');
    expect([directory, target].flatMap((path) => readdirSync(path)).join()).not.toContain('making');
  });
});
