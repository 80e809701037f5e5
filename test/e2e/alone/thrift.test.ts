/** What the server costs where it has nothing to do. These tests run after all others, for they measure the time of processors. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { afterEach, describe, expect, test } from 'vitest';
import { frame } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, SKEIN_FROM_SOURCE, serverUnderTest } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { waitForClock, waitUntil } from '../../support/wait-until.ts';
import { SHAPES, startShape } from '../clients/client-shapes.ts';

const command = serverUnderTest();
const stock = command.kind === 'stock';
const CLEAN = { code: 0, signal: null };
const servers = new ServerGroup();
afterEach(() => servers.removeAll());

const AOF = { appendonly: 'yes', appendfsync: 'everysec' };
const start = (options: Options = {}) => startShape(servers, SHAPES[0], { options });

/** Time that all threads of the process have run so far, in milliseconds. */
function cpuMs(pid: number): number {
  const threads = readdirSync(`/proc/${pid}/task`);
  const ran = threads.map((thread) =>
    Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]),
  );
  return ran.reduce((sum, nanoseconds) => sum + nanoseconds, 0) / 1e6;
}

/** What it takes to start Node.js itself here, in milliseconds of processors: limits are multiples of it, for machines differ. */
const nodeMs = Math.min(
  ...Array.from({ length: 5 }, () => {
    const program = 'const { user, system } = process.cpuUsage(); console.log((user + system) / 1000)';
    return Number(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' }));
  }),
);

const nameOf = (pid: number) => (thread: string) => readFileSync(`/proc/${pid}/task/${thread}/comm`, 'utf8').trim();

describe.skipIf(stock)('thrift', () => {
  test('an idle server sleeps', async () => {
    const server = await start(AOF);
    const clients = await Promise.all(Array.from({ length: 10 }, () => server.connect()));
    for (const client of clients) await client.must('SET', 'k', 'v');
    // the aim is 0.5 % where Node.js starts in 40 ms; a server that does not rest takes three times that
    const mostPercent = Math.max(0.5, nodeMs / 80);
    // V8 collects the garbage of the start at times of its own choice
    await waitUntil(`five seconds below ${mostPercent} % of a core`, async () => {
      const before = cpuMs(server.pid);
      await waitForClock(Date.now() + 5000);
      const percent = (cpuMs(server.pid) - before) / 50;
      console.log(`idle: ${percent.toFixed(2)} % of one core; Node.js starts in ${nodeMs.toFixed(0)} ms`);
      return percent < mostPercent;
    });
    // the first command ends the rest: keys of all workers expire within a tenth of a second, as ever
    const [client] = clients;
    const watcher = await server.connect(3);
    await watcher.must('CONFIG', 'SET', 'notify-keyspace-events', 'Ex');
    watcher.send(frame(['SUBSCRIBE', '__keyevent@0__:expired']));
    await waitForClock(Date.now() + 4000);
    const keys = Array.from({ length: 20 }, (_, n) => `short-${n}`);
    const beganMs = performance.now();
    for (const key of keys) await client.must('SET', key, 'v', 'PX', 50);
    await waitUntil('all have expired', () => watcher.pushes.length > keys.length);
    expect(performance.now() - beganMs).toBeLessThan(500);
  });

  test('threads that sync files at the same time are started when there are such files', async () => {
    const server = await start({ ...AOF, appendfsync: 'always' });
    const threads = () => readdirSync(`/proc/${server.pid}/task`).map(nameOf(server.pid)).sort();
    const client = await server.connect();
    await client.must('SET', 'k', 'v');
    expect(threads()).toContain('skein-journal');
    expect(threads()).not.toContain('skein-sync-0');
    await waitUntil('a sync lane', async () => {
      await client.must('MSET', ...Array.from({ length: 20 }, (_, n) => [`k${n}`, n]).flat());
      return threads().includes('skein-sync-0');
    });
    expect(await server.stop()).toEqual(CLEAN);
  });

  const ways: [string, ServerCommand, number][] =
    command === SKEIN
      ? [
          ['from its sources', SKEIN_FROM_SOURCE, 58],
          ['as a package', SKEIN, 31],
        ]
      : [['', command, 42]];
  test.each(ways)('it starts quickly %s', async (_, usual, mostStarts) => {
    const ready: number[] = [];
    const used: number[] = [];
    for (let i = 0; i < 3; i++) {
      // as a user starts it
      const server = await startShape(servers, SHAPES[0], { command: usual, startsOver: true });
      used.push(cpuMs(server.pid));
      ready.push(server.readyMs);
      await server.stop();
    }
    console.log(
      `Ready after ${Math.min(...ready).toFixed(0)} ms, ${Math.min(...used).toFixed(0)} ms of CPU (best of 3)`,
    );
    // it takes about 48 and 21; other programs take time, but little of its CPU
    expect(Math.min(...used)).toBeLessThan(mostStarts * nodeMs);
  });
});
