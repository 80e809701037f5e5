/**
 * With a low limit of open files, clients cannot use up the descriptors that the server needs, and EMFILE fails only
 * one operation.
 */
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Reply, ReplyError } from '../../support/reply-reader.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const CLEAN = { code: 0, signal: null };
const options = { appendonly: 'yes' };
const skeinOptions = { workers: 2, shards: 2 };
const CANNOT_START = /the background thread cannot start/;

/** Sets the process's limit of open files. */
const allow = (server: ServerProcess, files: number): unknown =>
  execFileSync('prlimit', ['--pid', String(server.pid), `--nofile=${files}:20000`]);

const refusal = (reply: Reply): string => (reply instanceof ReplyError ? reply.message : `no error: ${reply}`);

describeSkein('a low limit of open files', () => {
  describeWith(['prlimit'], 'set by ulimit', () => {
    test('reduces maxclients, and snapshots and rewrites still work', async () => {
      const command = { ...SKEIN, program: 'prlimit', args: ['--nofile=200', SKEIN.program, ...SKEIN.args] };
      const server = await servers.start({ command, options, skeinOptions });
      const client = await server.connect();
      const max = Number(((await client.must('CONFIG', 'GET', 'maxclients')) as string[])[1]);
      expect(max).toBeGreaterThan(20);
      expect(server.log()).toContain(`maxclients has been reduced to ${max}: the system allows 200 open files`);
      const others = await Promise.all(Array.from({ length: 250 }, () => server.connect().catch(() => null)));
      const answers = await Promise.all(others.map((one) => one?.call('PING').catch(() => null) ?? null));
      expect(answers.filter((answer) => answer === 'PONG').length).toBe(max - 1);
      // The server closes rejected connections, even if the client keeps its side open.
      const open = (): number => readdirSync(`/proc/${server.pid}/fd`).length;
      await waitUntil('free file numbers', () => open() < 200 - 16);
      await client.must('BGREWRITEAOF');
      await waitUntil('the rewrite', async () => /aof_rewrites:1\r/.test(String(await client.call('INFO'))));
      await client.must('SAVE');
      expect(refusal(await client.call('CONFIG', 'SET', 'maxclients', max + 50))).toMatch(
        /not able to handle the specified number of clients, try with \d+/,
      );
      expect(await client.call('CONFIG', 'SET', 'maxclients', 10)).toBe('OK');
      expect(await server.stop()).toEqual(CLEAN);
    });

    test('a background thread that cannot start makes a snapshot fail, not the server', async () => {
      const server = await servers.start({ command: SKEIN, options, skeinOptions });
      const client = await server.connect();
      await client.must('SET', 'k', 'v');
      // Wait until the journal thread runs, because it needs file descriptors to start.
      expect(await client.call('WAITAOF', 1, 0, 0)).toEqual([1, 0]);
      allow(server, readdirSync(`/proc/${server.pid}/fd`).length);
      expect(await client.call('INFO', 'memory')).toMatch(/used_memory_rss:\d/);
      expect(await client.call('MEMORY', 'STATS')).toBeInstanceOf(Array);
      expect(refusal(await client.call('BGSAVE'))).toMatch(CANNOT_START);
      expect(await client.call('SAVE')).toBeInstanceOf(ReplyError);
      expect(server.log()).toMatch(CANNOT_START);
      expect(refusal(await client.call('BGREWRITEAOF'))).toMatch(/Can't rewrite the append only file: EMFILE/);
      allow(server, 20_000);
      await client.must('BGREWRITEAOF');
      await waitUntil('the rewrite', async () => /aof_rewrites:1\r/.test(String(await client.call('INFO'))));
      expect(await client.call('SAVE')).toBe('OK');
      expect(await client.call('SET', 'k', 'w')).toBe('OK');
      server.signal('SIGTERM');
      expect(await server.exit()).toEqual(CLEAN);
      const again = servers.add(await server.restart());
      expect(await (await again.connect()).call('GET', 'k')).toBe('w');
    });
  });
});
