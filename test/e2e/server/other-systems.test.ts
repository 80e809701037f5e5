/** Runs the server without Linux-only features. other-system.ts explains what this does and does not prove. */
import { fileURLToPath } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

describeSkein('on a system without /proc and execve', () => {
  test.each(['darwin', 'win32'])('%s: starts, saves and restarts', async (system) => {
    const server = await servers.start({
      command: serverUnderTest(),
      options: { appendonly: 'yes', appendfsync: 'always' },
      skeinOptions: { workers: 2, shards: 2 },
      nodeOptions: ['--import', fileURLToPath(new URL('other-system.ts', import.meta.url))],
      env: { OTHER_SYSTEM: system },
      startsOver: true,
    });
    const client = await server.connect();
    await client.must('MSET', 'a', 1, 'b', 2);
    await client.must('SAVE');
    await client.must('CONFIG', 'SET', 'maxclients', 20_000);
    expect(await client.call('EVAL', "return redis.call('GET', KEYS[1])", 1, 'a')).toBe('1');
    await client.must('BGREWRITEAOF');
    await server.kill();
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('MGET', 'a', 'b')).toEqual(['1', '2']);
    expect(await again.stop()).toEqual({ code: 0, signal: null });
  });
});
