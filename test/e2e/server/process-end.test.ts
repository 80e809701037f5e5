/** Tests shutdown under difficult conditions: stuck or crashing threads, and a disk that rejects writes. */
import { execFileSync } from 'node:child_process';
import { afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { type Plant, planted } from '../../support/planted-server.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { frame } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const CLEAN = { code: 0, signal: null };
const LOUD = { code: 1, signal: null };
const START: StartOptions = {
  command: serverUnderTest(),
  options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
  skeinOptions: { workers: 2, shards: 2 },
};

const started = (plants: readonly Plant[] = []) => servers.start({ ...START, ...planted(plants) });

async function sayWhen(server: ServerProcess, text: string | RegExp): Promise<void> {
  await waitUntil(`${text} in the log`, () => server.log().search(text) >= 0);
}

/** Starts a server and blocks one of its workers for a minute. */
async function stuckServer(): Promise<ServerProcess> {
  const server = await started();
  const client = await server.connect();
  await client.must('SET', 'kept', 'yes');
  client.send(frame(['DEBUG', 'SLEEP', 60]));
  return server;
}

describeSkein('shutdown', () => {
  test.each(['SIGTERM', 'SIGINT'] as const)('that waits for a thread is forced by a second %s', async (signal) => {
    const server = await stuckServer();
    server.signal(signal);
    await sayWhen(server, 'User requested shutdown');
    server.signal(signal);
    expect(await server.exit()).toEqual(LOUD);
    expect(server.log()).toContain('again, exiting now');
    const again = servers.add(await server.restart());
    expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
  });

  test('is not triggered by SIGHUP', async () => {
    const server = await started();
    server.signal('SIGHUP');
    const client = await server.connect();
    for (let i = 0; i < 20; i++) expect(await client.call('PING')).toBe('PONG');
    expect(await server.stop()).toEqual(CLEAN);
  });

  test.each([
    [
      'a worker',
      {
        file: 'src/server/worker/worker-messages.ts',
        text: '    clients.endAll();',
        replacement: 'process.exit(3);',
      },
    ],
    [
      'the journal thread',
      {
        file: 'src/storage/journal/committer.ts',
        text: '  finish(): boolean {',
        replacement: 'finish(): boolean { throw new Error("planted");',
      },
    ],
  ])('in which %s crashes exits with status 1 and logs a bug', async (_name, plant) => {
    const server = await started([plant]);
    const client = await server.connect();
    await client.must('SET', 'kept', 'yes');
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(LOUD);
    expect(server.log()).toMatch(/SKEIN BUG: (worker \d ended with code 3|the journal thread failed: Error: planted)/);
    const again = servers.add(await server.restart(planted([])));
    expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
  });

  test('before the threads have started is immediate', async () => {
    const pauseBefore: Plant = {
      file: 'src/server/main/acceptor.ts',
      text: '    await this.startThreads(staticReader, usesUring);',
      replacement:
        'await new Promise((resolve) => setTimeout(resolve, 60000, this.log.line("notice", "no threads yet")));',
    };
    const server = servers.add(await ServerProcess.spawn({ ...START, ...planted([pauseBefore]) }));
    await sayWhen(server, 'no threads yet');
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(CLEAN);
  });

  test('saves a snapshot with shutdown-on-sigterm save', async () => {
    const server = await servers.start({ ...START, options: { ...START.options, 'shutdown-on-sigterm': 'save' } });
    expect(await server.stop()).toEqual(CLEAN);
    expect(server.log()).toContain('Saving the final RDB snapshot');
  });
});

test('logs no warning for files that one thread opened and another one closed', async () => {
  const server = await started();
  const client = await server.connect();
  await client.must('SET', 'k', 'v');
  await client.must('BGREWRITEAOF');
  await waitUntil('the rewrite', async () => /aof_rewrites:1\r/.test(String(await client.call('INFO', 'persistence'))));
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  await client.must('CONFIG', 'SET', 'appendonly', 'yes');
  expect(await server.stop()).toEqual(CLEAN);
  expect(server.log()).not.toContain('Warning:');
});

describeSkein('with a disk that rejects writes', () => {
  describeWith(['prlimit'], 'SHUTDOWN', () => {
    async function brokenServer() {
      const options = { ...START.options, appendfsync: 'always' };
      const server = await servers.start({ ...START, options });
      const client = await server.connect();
      await client.must('SET', 'kept', 'yes');
      execFileSync('prlimit', ['--pid', String(server.pid), '--fsize=20000:unlimited']);
      const writer = await server.connect();
      writer.send(frame(['SET', 'big', 'v'.repeat(50_000)]));
      await sayWhen(server, 'cannot be written');
      return { server, client };
    }

    test('is rejected, but FORCE exits although replies are waiting for the disk', async () => {
      const { server } = await brokenServer();
      const asker = await server.connect();
      expect(await asker.call('SHUTDOWN')).toEqual(new ReplyError('ERR Errors trying to SHUTDOWN. Check logs.'));
      expect(await asker.call('ECHO', 'x')).toBe('x');
      asker.send(frame(['SHUTDOWN', 'FORCE']));
      expect(await server.exit()).toEqual(CLEAN);
      const again = servers.add(await server.restart());
      expect(await (await again.connect()).call('GET', 'kept')).toBe('yes');
    });

    test('DEBUG RELOAD is rejected, and unwritten data stays in memory', async () => {
      const { server } = await brokenServer();
      const asker = await server.connect();
      expect(await asker.call('DEBUG', 'RELOAD')).toEqual(new ReplyError('ERR the AOF cannot be written'));
      execFileSync('prlimit', ['--pid', String(server.pid), '--fsize=unlimited:unlimited']);
      await waitUntil('writes are taken again', async () => (await asker.call('SET', 'later', '1')) === 'OK');
      expect(await asker.call('STRLEN', 'big')).toBe(50_000);
      expect(await asker.call('DEBUG', 'RELOAD')).toBe('OK');
      expect(await asker.call('DBSIZE')).toBe(3);
    });

    test('the first SIGTERM is rejected too, and the second one forces the exit', async () => {
      const { server } = await brokenServer();
      server.signal('SIGTERM');
      await sayWhen(server, 'shutdown is refused');
      server.signal('SIGTERM');
      expect(await server.exit()).toEqual(LOUD);
    });

    test('after a rejected SIGTERM and the recovery of the disk, the next SIGTERM exits cleanly', async () => {
      const { server, client } = await brokenServer();
      server.signal('SIGTERM');
      await sayWhen(server, 'shutdown is refused');
      execFileSync('prlimit', ['--pid', String(server.pid), '--fsize=unlimited:unlimited']);
      await waitUntil('writes are taken again', async () => (await client.call('SET', 'later', '1')) === 'OK');
      server.signal('SIGTERM');
      expect(await server.exit()).toEqual(CLEAN);
      expect(server.log().match(/scheduling shutdown/g)?.length).toBe(2);
    });
  });
});

const REFUSED = "throw new RangeError('Array buffer allocation failed');";

describeSkein('an exit for lack of memory', () => {
  test.each<[string, string, RegExp]>([
    ['in a command that has changed data', REFUSED, /the system refused an allocation in worker \d/],
    ['between commands', `setImmediate(() => { ${REFUSED} });`, /the system refused an allocation in worker \d/],
    [
      'when the heap is full',
      'for (const all = []; ; ) all.push(new Array(1e5).fill(0.5));',
      /the heap of worker \d is full/,
    ],
  ])('%s logs one line, and keeps the acknowledged writes', async (_, code, cause) => {
    const text = "if (!pairsComplete(args, reply, 'mset') ||";
    const change = 'ctx.hasExplicitEffects = true;';
    const plant = {
      file: 'src/commands/strings/string-multi.ts',
      text,
      replacement: `${code === REFUSED ? change : ''} ${code} ${text}`,
    };
    const options = planted([plant]);
    const nodeOptions = [...(options.nodeOptions ?? []), '--max-old-space-size=128'];
    const server = await servers.start({ ...START, ...options, nodeOptions });
    const client = await server.connect();
    await client.must('SET', '{a}kept', 'yes');
    await Promise.allSettled([client.call('MSET', '{a}other', 1)]);
    expect(await server.exit()).toEqual(LOUD);
    expect(server.log().match(/Out of memory, exiting: .*/g)).toEqual([expect.stringMatching(cause)]);
    expect(server.log()).not.toMatch(/BUG|===|\n\s+at /);
    const again = servers.add(await server.restart(planted([])));
    expect(await (await again.connect()).call('GET', '{a}kept')).toBe('yes');
  });
});
