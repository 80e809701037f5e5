/** Tests threads whose event loops are blocked, temporarily or forever. */
import { afterEach, expect, test } from 'vitest';
import { type Plant, planted } from '../../support/planted-server.ts';
import { frame } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { describeSkein } from '../crash/data-files.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const LOUD = { code: 1, signal: null };
const START: StartOptions = {
  command: serverUnderTest(),
  options: { appendonly: 'yes', 'enable-debug-command': 'yes' },
  skeinOptions: { workers: 2, shards: 2 },
};

const started = (plants: readonly Plant[] = []) => servers.start({ ...START, ...planted(plants) });

describeSkein('a worker that is stuck', () => {
  test('gets no new connection', async () => {
    const server = await started();
    const other = await server.connect();
    const sleeper = await server.connect();
    sleeper.send(frame(['DEBUG', 'SLEEP', 60]));
    // Wait until the worker's heartbeat is stale.
    const since = performance.now();
    await waitUntil('an old heartbeat', () => performance.now() - since > 1500);
    const late = await Promise.all(Array.from({ length: 6 }, () => server.connect()));
    for (const client of late) expect(await client.call('PING')).toBe('PONG');
    expect(await other.call('PING')).toBe('PONG');
  });
});

describeSkein('a long command', () => {
  const earlyReport: Plant = {
    file: 'src/server/main/latch-hold-report.ts',
    text: 'const FIRST_REPORT_MS = 5000;',
    replacement: 'const FIRST_REPORT_MS = 200;',
  };
  const nap = (ms: number) => `Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${ms});`;
  /**
   * DEBUG DIGEST holds all latches. With this plant it takes half a second per key, or ten minutes if database 3 has a
   * key.
   */
  const slowDigest: Plant = {
    file: 'src/commands/server/debug-digest.ts',
    text: '      const digest = Buffer.alloc(DIGEST_BYTES);\n',
    replacement: `${nap(500).replace('500', 'ks.count(3) > 0 ? 600000 : 500')} const digest = Buffer.alloc(DIGEST_BYTES);\n`,
  };

  test('is logged but not fatal, and signals can still stop the server', async () => {
    const server = await started([earlyReport, slowDigest]);
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    expect(await client.call('DEBUG', 'DIGEST')).toMatch(/^[0-9a-f]{40}$/);
    await waitUntil('the report', () =>
      /Worker \d has been running DEBUG DIGEST for \d s; commands on shards 0, 1 wait for it/.test(server.log()),
    );
    await client.must('SELECT', 3);
    await client.must('SET', 'k', 'v');
    client.send(frame(['DEBUG', 'DIGEST']));
    const reports = () => server.log().split('DEBUG DIGEST').length;
    const before = reports();
    await waitUntil('another report', () => reports() > before);
    server.signal('SIGTERM');
    await waitUntil('the first signal', () => server.log().includes('scheduling shutdown'));
    server.signal('SIGTERM');
    expect(await server.exit()).toEqual(LOUD);
    expect(server.log()).toContain('exiting now without waiting');
    expect(server.log()).not.toContain('SKEIN BUG');
  });

  const byWriter: Plant = {
    file: 'src/engine/dispatch/run/executor.ts',
    text: '    this.latched.release();\n    if (this.large.active',
    replacement: "    if (command.fullName !== 'getdel') this.latched.release(); if (this.large.active",
  };
  const byReader: Plant = {
    file: 'src/engine/dispatch/run/executor.ts',
    text: '    this.latched.release();\n    if (this.large.active',
    replacement: "    if (command.fullName !== 'strlen') this.latched.release(); if (this.large.active",
  };

  test.each([
    ['GETDEL', byWriter],
    ['STRLEN', byReader],
  ])('a latch that %s has not released crashes the process', async (name, forgets) => {
    const server = await started([forgets]);
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    client.send(frame([name, 'k']));
    expect(await server.exit()).toEqual(LOUD);
    expect(server.log()).toMatch(/the latch of shard \d was not released/);
  });
});
