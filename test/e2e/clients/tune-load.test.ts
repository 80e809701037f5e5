/** The load generator and the recorder, against Skein and Redis. A run of 0 ms sends one pipeline per client. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { diagnoseLive } from '../../../src/tools/tune/diagnose-server.ts';
import { IMITATIONS } from '../../../src/tools/tune/imitations.ts';
import { LoadGenerator } from '../../../src/tools/tune/load-generator.ts';
import { record } from '../../../src/tools/tune/recorder.ts';
import { gapsOf } from '../../../src/tools/tune/recording.ts';
import { parseTuneOptions } from '../../../src/tools/tune/tune-options.ts';
import { DEFAULT_WORKLOAD, type Workload } from '../../../src/tools/tune/workload.ts';
import { createKeys } from '../../../src/tools/tune/workload-data.ts';
import { makeCertificate, writeCertificate } from '../../support/certificates.ts';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { type ServerCommand, SKEIN, STOCK } from '../../support/server-command.ts';
import { freePort, ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const SMALL: Workload = { ...DEFAULT_WORKLOAD, keys: 70, clients: 5, pipeline: 8 };
const generator = new LoadGenerator(2);
const directory = mkdtempSync(join(tmpdir(), 'skein-test-'));
const authority = makeCertificate('authority');
const ca = writeCertificate(directory, authority).cert;
const { cert, key } = writeCertificate(directory, makeCertificate('server', authority));
afterAll(async () => {
  await generator.close();
  rmSync(directory, { recursive: true });
});

function against(command: ServerCommand): void {
  let server: ServerProcess;
  let admin: RespClient;
  let tlsPort: number;
  let target: { port: number };
  const info = async () => String(await admin.must('INFO', 'all'));
  const calls = async () =>
    Object.fromEntries(
      [...(await info()).matchAll(/cmdstat_(\S+):calls=(\d+)/g)].map(([, name, n]) => [name, Number(n)]),
    );
  const recorded = (...args: string[]) => parseTuneOptions(['--record', ...args]).recordedServer!;
  const prepare = async (workload: Workload) => {
    await createKeys(target, workload);
    await admin.must('CONFIG', 'RESETSTAT');
  };

  beforeAll(async () => {
    tlsPort = await freePort();
    const tls = { 'tls-port': tlsPort, 'tls-cert-file': cert, 'tls-key-file': key, 'tls-ca-cert-file': ca };
    server = await ServerProcess.start({
      command,
      options: { ...tls, appendonly: 'yes', appendfsync: 'no' },
      skeinOptions: { workers: 2, shards: 2 },
    });
    target = { port: server.port };
    admin = await server.connect();
  });
  beforeEach(async () => void (await admin.must('FLUSHALL')));
  afterAll(() => server.remove());

  test.each(['all', 'client', 'one'] as const)(
    'the load generator reports the same command count as the server, and no read misses: slots %s',
    async (slots) => {
      await prepare({ ...SMALL, slots });
      const run = await generator.measure(target, { ...SMALL, slots }, 50, 0);
      const { get, set = 0 } = await calls();
      expect(run.commands).toBe(get + set);
      expect(await info()).toContain('keyspace_misses:0\r');
      const keys = (await admin.must('KEYS', '*')) as string[];
      expect(keys).toHaveLength(70);
      expect(new Set(keys.flatMap((name) => name.match(/\{.*\}/) ?? [])).size).toBe(
        { all: 0, client: 5, one: 1 }[slots],
      );
    },
  );

  test('sends every imitated command without an error, according to its weight', async () => {
    const mix = { ...Object.fromEntries([...IMITATIONS.keys()].map((name) => [name, 1])), get: IMITATIONS.size - 1 };
    const workload = { ...SMALL, mix, pipeline: 2000 };
    await prepare(workload);
    expect((await generator.measure(target, workload, 0)).commands).toBe(10_000);
    const seen = await calls();
    expect(Object.keys(mix).filter((name) => !(name in seen))).toEqual([]);
    // The tolerance of 0.05 equals ten standard deviations.
    expect(seen['get'] / 10_000).toBeCloseTo(0.5, 1);
  });

  test('sends pipelines that are larger than the socket buffer', async () => {
    await prepare(SMALL);
    await generator.measure(target, { ...SMALL, mix: { set: 1 }, valueBytes: 1 << 20, clients: 3 }, 0);
    expect((await calls())['set']).toBe(24);
  });

  test('a recording describes the workload, and the recorder only reads stats', async () => {
    await prepare({ ...SMALL, valueBytes: 500 });
    const other = await server.connect();
    await waitUntil('earlier clients are gone', async () => (await info()).includes('connected_clients:2\r'));
    const name = 'string:000000001';
    const recording = await record(recorded(`127.0.0.1:${server.port}`), 3600, async () => {
      for (let n = 0; n < 100; n++)
        await other.pipeline([
          ['SET', name, 'x'.repeat(500)],
          ['GET', name],
          ['GET', name],
          ['GET', 'string:not-there'],
        ]);
      await admin.must('EVAL', 'return 1', 0);
    });
    other.close();
    const workload = {
      mix: { get: 300, set: 100 },
      valueBytes: expect.closeTo(500, -1),
      keys: 70,
      clients: 2,
      pipeline: 4,
      slots: 'all',
    };
    expect(recording).toMatchObject({ workload, fsync: 'no', notImitated: { eval: 1 } });
    expect(Object.keys(recording.workload.mix).sort()).toEqual(['get', 'set']);
    expect(gapsOf(recording)).toContain('Cannot imitate: EVAL 0.249 %.');
    expect(
      Object.keys(await calls())
        .filter((name) => !name.startsWith('hotkeys|'))
        .sort()
        .join(' '),
    ).toBe('client|list config|get config|resetstat eval get info set');
  });

  test('a single-key load is recorded and replayed on one key, and the recording warns without HOTKEYS', async () => {
    await prepare(SMALL);
    const hasHotKeys = (await admin.call('HOTKEYS', 'GET')) === null;
    const load = () => admin.pipeline(Array.from({ length: 2000 }, () => ['INCR', 'private-name']));
    const recording = await record(recorded(`127.0.0.1:${server.port}`), 0, load);
    expect(JSON.stringify(recording)).not.toContain('private-name');
    expect(gapsOf(recording)).toEqual(hasHotKeys ? [] : [expect.stringContaining('--hot-percent')]);
    await generator.measure(target, { ...recording.workload, clients: 1, pipeline: 50 }, 0);
    const counters = (await admin.must('KEYS', 'counter:*')) as string[];
    expect(counters.length === 1).toBe(command === SKEIN || hasHotKeys);
  });

  test('a load on one shard of Skein is recorded as one hash slot', async () => {
    const load = () => admin.pipeline(Array.from({ length: 10_000 }, (_, n) => ['INCR', `{tag}${n}`]));
    const { workload } = await record(recorded(`127.0.0.1:${server.port}`), 0, load);
    expect(workload).toMatchObject({ hotPercent: 0, slots: command === SKEIN ? 'one' : 'all' });
  });

  test('records and watches over TLS, as a user who may only run INFO', async () => {
    await admin.must('ACL', 'SETUSER', 'watcher', 'on', '>secret', '+info');
    const access = [
      `127.0.0.1:${tlsPort}`,
      '--cacert',
      ca,
      '--cert',
      cert,
      '--key',
      key,
      '--user',
      'watcher',
      '--pass',
    ];
    const recording = await record(recorded(...access, 'secret'), 1, () => admin.must('INCR', 'n'));
    expect(recording).toMatchObject({ workload: { mix: { incr: 1 } }, fsync: null, hotKeysUnknown: true });
    const verdict = await diagnoseLive(recorded(...access, 'secret'), 1, async () => {}).then(
      ({ notes }) => notes[0],
      String,
    );
    expect(verdict).toContain(command === SKEIN ? 'NOPERM' : 'not Skein');
    await expect(record(recorded(...access, 'wrong'), 1, async () => {})).rejects.toThrow('WRONGPASS');
  });

  // This test is the last one, because a batch that another worker has begun may still write after CLIENT KILL has
  // answered.
  test('an error reply or a lost connection fails the run', async () => {
    await admin.must('RPUSH', 'string:000000000', 'x');
    await expect(generator.measure(target, { ...SMALL, mix: { get: 1 }, keys: 1 }, 0)).rejects.toThrow('WRONGTYPE');
    await prepare(SMALL);
    const failure = generator.measure(target, { ...SMALL, mix: { incr: 1 } }, 600_000).catch((error) => error);
    await waitUntil('the load runs', async () => 'incr' in (await calls()));
    await admin.must('CLIENT', 'KILL', 'TYPE', 'normal');
    expect(String(await failure)).toMatch(/closed|ECONNRESET|EPIPE/);
  });
}

describe('Skein', () => against(SKEIN));
describeWith(['redis-server'], 'Redis', () => against(STOCK));
