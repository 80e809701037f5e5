/** Tests the estimate of compression in `skein tune --live` against what a server then really saves. */
import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { SAMPLE_LIMITS } from '../../../src/diagnosis/key-sample/random-keys.ts';
import { diagnoseLive } from '../../../src/tools/tune/diagnose-server.ts';
import { parseTuneOptions } from '../../../src/tools/tune/tune-options.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { run as runProgram } from '../../support/run-program.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { writeRecords } from '../../support/similar-records.ts';

const RECORDS = 20_000;

const servers = new ServerGroup();
let server: ServerProcess;
let admin: RespClient;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 16 } });
  admin = await server.connect();
});
beforeEach(async () => {
  const settings = 'CONFIG SET maxmemory 0 maxmemory-policy allkeys-lfu string-compression no';
  for (const line of [settings, 'SELECT 0', 'FLUSHALL SYNC', 'ACL DELUSER watcher', 'CONFIG RESETSTAT'])
    await run(line);
});
afterAll(() => servers.removeAll());

const run = (line: string) => admin.must(...line.split(' '));
const info = async (field: string) =>
  Number(new RegExp(`^${field}[:=](\\d+)`, 'm').exec(String(await run('INFO all')))![1]);
const live = (login = '') =>
  diagnoseLive(parseTuneOptions(['--live', `redis://${login}127.0.0.1:${server.port}`]).liveServer!, 0, async () => {});
const repeat = (count: number, command: (n: number) => (string | number | Buffer)[]) =>
  admin.pipeline(Array.from({ length: count }, (_, n) => command(n)));

const LOADS: Record<string, () => Promise<unknown>> = {
  records: () => writeRecords(admin, RECORDS, ['EX', 9999]),
  'records, and random bytes in another database': async () => {
    await writeRecords(admin, RECORDS);
    await run('SELECT 9');
    await repeat(RECORDS / 2, (n) => ['SET', n, randomBytes(400)]);
    await run('SELECT 0');
  },
  'records beside one huge set': async () => {
    await writeRecords(admin, RECORDS);
    await repeat(1000, () => ['SADD', 'huge', randomBytes(10_000)]);
  },
  'so few records that the sample has the huge set': async () => {
    await writeRecords(admin, 1300);
    await repeat(50, () => ['SADD', 'huge', randomBytes(10_000)]);
  },
};

test.each(Object.keys(LOADS))('the estimate for %s is close to the outcome', async (name) => {
  await LOADS[name]();
  const [{ compression: estimate }, plainBytes] = [await live(), await info('allocator_allocated')];
  for (const line of ['FLUSHALL SYNC', 'CONFIG SET string-compression yes']) await run(line);
  await LOADS[name]();
  const outcome = plainBytes / (await info('allocator_allocated'));
  expect(estimate!.ratio / outcome).toBeGreaterThan(0.8);
  expect(estimate!.ratio / outcome).toBeLessThan(1.2);
  const { compression: actual } = await live();
  expect(actual!.status).toBe('on');
  expect(Math.abs(actual!.ratio / outcome - 1)).toBeLessThan(0.15);
});

test('recommends compression only when memory is short, and the exit status does not depend on it', async () => {
  await writeRecords(admin, RECORDS);
  expect((await live()).compression).toMatchObject({ status: 'not-needed', nextStep: null });
  await run('CONFIG SET maxmemory 6mb');
  await writeRecords(admin, RECORDS);
  const args = ['tune', '--live', `127.0.0.1:${server.port}`, '--seconds', '1'];
  const { code, stdout } = await runProgram(SKEIN.program, [...SKEIN.args, ...args]);
  expect(stdout).toMatch(/Compression \(recommended\)\n +The server has evicted .*Set string-compression yes/s);
  expect(stdout).not.toMatch(/order:\d|High Street/);
  expect(code).toBe(stdout.startsWith('The server has no known problem') ? 0 : 3);
});

test('finds no gain in random bytes, also if the sample draws each key several times', async () => {
  await run('CONFIG SET maxmemory 1mb');
  await repeat(4000, (n) => ['SET', n, randomBytes(400)]);
  const { compression } = await live();
  expect(compression!.status).toBe('little-gain');
  expect(compression!.ratio).toBeLessThan(1.02);
});

test('leaves the access counters as they are, and reads a bounded amount', async () => {
  await repeat(400, (n) => ['SET', n, 'x'.repeat(200_000)]);
  await admin.must('SETRANGE', 'huge', 30e6, 'x');
  const counters = () => repeat(400, (n) => ['OBJECT', 'FREQ', n]);
  await run('CONFIG SET lfu-decay-time 0');
  const before = await counters();
  expect((await live()).compression).not.toBeNull();
  expect(await counters()).toEqual(before);
  expect(await info('total_net_output_bytes')).toBeLessThan(1.1 * SAMPLE_LIMITS.bytes);
});

test('needs only the permissions that the guide lists, and stops at the first keys that it may not read', async () => {
  await writeRecords(admin, 2000);
  const commands = '+info +hotkeys +randomkey +type +memory|usage +getrange +select +client|no-touch';
  await run(`ACL SETUSER watcher on >secret %R~* ${commands}`);
  expect(await live('watcher:secret@')).toMatchObject({ compression: { status: 'not-needed' }, notes: [] });
  await run('ACL SETUSER watcher resetkeys ~order:1*');
  expect(await live('watcher:secret@')).toMatchObject({
    compression: null,
    notes: [expect.stringMatching(/^The gain of compression was not estimated: NOPERM/)],
  });
  expect(await info('acl_access_denied_key')).toBeLessThan(64);
});
