/**
 * Tests errors and delays that strace injects into a running server, and a disk that is really full. Acknowledged
 * writes survive, reads are served, and writes are rejected with a reason and accepted again when that is safe.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { ConnectionLost, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { canMount, describeSkein, lastIncrement } from './data-files.ts';
import { recordChecked, recordFaults } from './fault-tally.ts';

const SHARDS = 2;
const servers = new ServerGroup();
const tracers: ChildProcess[] = [];
const mounts: string[] = [];
afterEach(async () => {
  for (const tracer of tracers.splice(0)) tracer.kill('SIGKILL');
  await servers.removeAll();
  for (const directory of mounts.splice(0)) {
    spawnSync('umount', ['-l', directory]);
    rmSync(directory, { recursive: true, force: true });
  }
});

const start = (appendfsync: string, directory?: string): Promise<ServerProcess> =>
  servers.start({
    command: SKEIN,
    ...(directory === undefined ? {} : { directory }),
    options: { appendonly: 'yes', appendfsync },
    skeinOptions: { workers: 2, shards: SHARDS },
  });

const traceFile = (server: ServerProcess): string => join(server.directory, 'strace.log');

/** Makes strace inject a fault into these calls on the server's journals. Returns a function that stops it. */
async function inject(server: ServerProcess, calls: string, what: string): Promise<() => Promise<void>> {
  const paths = Array.from({ length: SHARDS }, (_, shard) => ['-P', lastIncrement(server.directory, shard)]).flat();
  const log = traceFile(server);
  const args = ['-f', '-qq', '-o', log, ...paths, '-e', `trace=${calls}`, '-e', `inject=${calls}:${what}`];
  const tracer = spawn('strace', [...args, '-p', String(server.pid)], { stdio: 'ignore' });
  tracers.push(tracer);
  recordFaults(`calls of the system with strace's ${what.replace(/=\d+/, '')}`);
  const ended = new Promise((resolve) => tracer.once('close', resolve));
  await waitUntil('every thread is traced', () => {
    const threads = execFileSync('sh', ['-c', `grep -h TracerPid /proc/${server.pid}/task/*/status`], {
      encoding: 'utf8',
    });
    return !/TracerPid:\s+0\n/.test(threads);
  });
  return async () => {
    tracer.kill('SIGINT');
    await ended;
  };
}

/** Writes numbered keys up to `enough` or the first error. Returns how many were acknowledged, and the error. */
async function writeKeys(client: RespClient, from: number, enough: number) {
  for (let n = from; n < enough; n++) {
    const reply = await client.call('SET', `k${n}`, 'v'.repeat(100));
    if (reply instanceof ReplyError) return { acknowledged: n, refusal: reply.message };
  }
  return { acknowledged: enough, refusal: '' };
}

/** Returns the error that a write gets, or '' if it is accepted. The write has no effect. */
async function refusalOf(client: RespClient): Promise<string> {
  const reply = await client.call('SET', 'k0', '1', 'NX');
  return reply instanceof ReplyError ? reply.message : '';
}

async function expectKeys(server: ServerProcess, count: number): Promise<void> {
  const client = await server.connect();
  const keys = Array.from({ length: count }, (_, n) => `k${n}`);
  expect(await client.call('EXISTS', ...keys)).toBe(count);
  recordChecked(count);
  client.close();
}

describeSkein('a disk that fails', () => {
  describeWith(['strace'], 'with injected system call errors', () => {
    test.each(['ENOSPC', 'EIO', 'EROFS'])('writes are rejected while %s lasts, and then resume', async (error) => {
      const server = await start('everysec');
      const client = await server.connect();
      expect(await writeKeys(client, 0, 100)).toEqual({ acknowledged: 100, refusal: '' });
      const end = await inject(server, 'pwrite64,pwritev,pwritev2', `error=${error}`);
      // The write has run, but it is not acknowledged.
      expect(((await client.call('SET', 'k100', 'unsaved')) as ReplyError).message).toMatch(/^UNSAVED /);
      const other = await server.connect();
      await waitUntil('a refusal', async () => (await other.call('SET', 'other', '1')) instanceof ReplyError);
      expect(((await other.call('SET', 'other', '1')) as ReplyError).message).toMatch(
        /^MISCONF Errors writing to the AOF/,
      );
      expect(await other.call('GET', 'k5')).toBe('v'.repeat(100));
      expect(String(await other.call('INFO', 'persistence'))).toMatch(/aof_last_write_status:err/);
      await end();
      await waitUntil('writes are taken again', async () => (await other.call('SET', 'k101', '1')) === 'OK');
      expect(String(await other.call('INFO', 'persistence'))).toMatch(/aof_last_write_status:ok/);
      const tells = /cannot be written.*Writes are refused[\s\S]*The AOF is writable again/;
      await waitUntil('both in the log', () => tells.test(server.log()));
      await server.kill();
      await expectKeys(servers.add(await server.restart()), 102);
    });

    test('after one failed fsync under everysec, all data is rewritten to new files', async () => {
      const server = await start('everysec');
      const client = await server.connect();
      const end = await inject(server, 'fdatasync', 'error=EIO:when=1');
      await client.must('SET', 'k0', '1');
      await waitUntil('a refusal', async () => (await client.call('SET', 'other', '1')) instanceof ReplyError);
      expect(await client.call('GET', 'k0')).toBe('1');
      await end();
      await waitUntil('writes are taken again', async () => (await client.call('SET', 'k1', '1')) === 'OK');
      await waitUntil('that is in the log', () => server.log().includes('The AOF is writable again'));
      // The size of the new bases decides when the next rewrite is due.
      expect(await client.call('INFO', 'persistence')).not.toContain('aof_base_size:0\r');
      await server.kill();
      await expectKeys(servers.add(await server.restart()), 2);
    });

    test('after one failed fsync under always, writes are rejected until a restart', async () => {
      const server = await start('always');
      const client = await server.connect();
      await client.must('SET', 'k0', '1');
      const end = await inject(server, 'fdatasync', 'error=EIO:when=1');
      // The outcome of the write is unknown, so the server closes the connection.
      await expect(client.call('SET', 'k1', '1')).rejects.toBeInstanceOf(ConnectionLost);
      const other = await server.connect();
      await waitUntil('a refusal', async () => /^MISCONF /.test(await refusalOf(other)));
      await end();
      // Writes stay rejected, although later syncs would succeed.
      expect(await refusalOf(other)).toMatch(/^MISCONF /);
      await server.kill();
      const again = servers.add(await server.restart());
      await expectKeys(again, 1);
      expect(await (await again.connect()).call('SET', 'other', '1')).toBe('OK');
    });

    test('without space to write the tail again, a start serves reads, and writes once it has new files', async () => {
      const first = await start('everysec');
      await (await first.connect()).must('SET', 'k0', '1');
      await first.kill();
      const paths = [0, 1].flatMap((shard) => ['-P', lastIncrement(first.directory, shard)]);
      const fault = [...paths, '-e', 'inject=pwrite64,pwritev,pwritev2:error=ENOSPC'];
      // Without -f only the main thread is traced, which runs the recovery.
      const args = ['-D', '-qq', '-o', '/dev/null', ...fault, SKEIN.program, ...SKEIN.args];
      const server = servers.add(await first.restart({ command: { ...SKEIN, program: 'strace', args } }));
      await expectKeys(server, 1);
      await waitUntil('new files', () => /no space left[\s\S]*The AOF is writable again/i.test(server.log()));
      await (await server.connect()).must('SET', 'k1', '1');
      await server.kill();
      await expectKeys(servers.add(await first.restart()), 2);
    });

    test('a slow fsync under everysec is counted and does not block reads or writes', async () => {
      const server = await start('everysec');
      const client = await server.connect();
      const end = await inject(server, 'fdatasync', 'delay_enter=2500000');
      // strace logs the name of a call before the delay, and the word DELAYED when the call returns.
      const logged = (text: string): number => readFileSync(traceFile(server), 'latin1').split(text).length - 1;
      await waitUntil('a write and a read are answered within one sync', async () => {
        const begun = logged('fdatasync(');
        await client.must('SET', 'k0', '1');
        expect(await client.call('GET', 'k0')).toBe('1');
        return logged('DELAYED') < begun;
      });
      await waitUntil('a delayed sync', async () => {
        await client.must('SET', 'k0', '1');
        return /aof_delayed_fsync:[1-9]/.test(String(await client.call('INFO', 'persistence')));
      });
      expect(logged('DELAYED')).toBeGreaterThan(0);
      await end();
      await client.must('SET', 'k1', '1');
      await server.kill();
      await expectKeys(servers.add(await server.restart()), 2);
    });
  });

  describe.skipIf(!canMount())('by being full', () => {
    test('saves and writes fail, reads are served, and writes resume when space is freed', async () => {
      const directory = mkdtempSync(join(tmpdir(), 'skein-full-'));
      mounts.push(directory);
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=2m', 'tmpfs', directory]);
      mkdirSync(join(directory, 'data'));
      const filler = join(directory, 'filler');
      const server = await start('everysec', join(directory, 'data'));
      const client = await server.connect();
      expect(await writeKeys(client, 0, 3000)).toEqual({ acknowledged: 3000, refusal: '' });
      const { bfree, bsize } = statfsSync(directory);
      recordFaults('disks filled up');
      writeFileSync(filler, Buffer.alloc(bfree * bsize - 24_000));
      expect(await client.call('SAVE')).toBeInstanceOf(ReplyError);
      await client.call('BGREWRITEAOF');
      await waitUntil('the rewrite has failed', async () =>
        /aof_last_bgrewrite_status:err/.test(String(await client.call('INFO', 'persistence'))),
      );
      // The journal uses up the remaining space.
      const others = await server.connect();
      const owed = Array.from({ length: 8 }, (_, n) => others.call('SET', `k${3000 + n}`, 'x'.repeat(200_000)));
      await waitUntil('the journal is known to be refused', async () =>
        /aof_last_write_status:err/.test(String(await client.call('INFO', 'persistence'))),
      );
      expect(await client.call('SET', 'other', '1')).toBeInstanceOf(ReplyError);
      expect(await client.call('GET', 'k7')).toBe('v'.repeat(100));
      rmSync(filler);
      await waitUntil('writes are taken again', async () => (await client.call('SET', 'last', '1')) === 'OK');
      const settled = await Promise.all(owed);
      const acknowledged = settled.flatMap((reply, n) => (reply === 'OK' ? [`k${3000 + n}`] : []));
      await server.kill();
      const again = servers.add(await server.restart());
      await expectKeys(again, 3000);
      const reader = await again.connect();
      expect(await reader.call('EXISTS', 'last', ...acknowledged)).toBe(1 + acknowledged.length);
    });
  });
});
