/** Compares random changes of series and rules with a plain model, and with a replay of their journal. */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { AGGREGATORS, Aggregate } from '../../../../src/features/time-series/aggregate.ts';
import { TIME_SERIES_TYPE } from '../../../../src/features/time-series/series-type.ts';
import { damagedPayloads, TAIL_BYTES } from '../../../support/module-payloads.ts';
import { SeriesServer } from './series-server.ts';

const text = (value: number): string => (Object.is(value, -0) ? '-0' : String(value));
const anyValue = fc.oneof(fc.integer({ min: 0, max: 3 }), fc.double({ noDefaultInfinity: true }));
const anyTimestamp = fc.oneof({ arbitrary: fc.nat(400), weight: 8 }, { arbitrary: fc.maxSafeNat(), weight: 1 });
const sorted = (model: Map<number, number>): number[][] => [...model].sort(([a], [b]) => a - b);

test('a series has the samples of its model after any additions and deletions, and after DUMP and RESTORE', async () => {
  const server = new SeriesServer({ shards: 1, journalled: false });
  server.must('SET other 1');
  const before = server.liveBytes();
  const change = fc.tuple(fc.nat(30), anyTimestamp, anyValue);
  const changes = fc.array(change, { maxLength: 600, size: 'max' });
  await fc.assert(
    fc.property(
      fc.constantFrom('CHUNK_SIZE 48', 'CHUNK_SIZE 96 UNCOMPRESSED', 'CHUNK_SIZE 4096'),
      changes,
      (options, all) => {
        const model = new Map<number, number>();
        server.must('DEL k', `TS.CREATE k DUPLICATE_POLICY LAST IGNORE 0 0 ${options} LABELS a b`);
        for (const [kind, timestamp, value] of all) {
          if (kind === 0) {
            const gone = [...model.keys()].filter(
              (one) => one >= timestamp && one <= timestamp + 40 && model.delete(one),
            );
            expect(server.must(`TS.DEL k ${timestamp} ${timestamp + 40}`)).toBe(gone.length);
          } else if (kind === 1) expect(server.call('RESTORE k 0', server.dump('k'), 'REPLACE')).toBe('OK');
          else {
            server.must(`TS.ADD k ${timestamp} ${text(value)}`);
            const isIgnored = timestamp === Math.max(...model.keys()) && model.get(timestamp) === value;
            if (!isIgnored && !(Number.isNaN(value) && model.has(timestamp))) model.set(timestamp, value);
          }
        }
        expect(server.samples('k')).toEqual(sorted(model));
        expect(server.info('k').totalSamples).toBe(model.size);
        server.must('DEL k');
        expect(server.liveBytes()).toBe(before);
      },
    ),
    { numRuns: 60 },
  );
});

test('each destination equals the aggregation of its source, also after renames and in a replay', async () => {
  const aggregators = AGGREGATORS.filter((name) => name !== 'twa');
  const change = fc.tuple(fc.nat(20), fc.nat(12), fc.constantFrom('1', '2.5', '-7', 'nan'));
  await fc.assert(
    fc.property(fc.nat(9), fc.array(change, { maxLength: 150, size: 'max' }), (alignment, changes) => {
      const [server, replayed] = [new SeriesServer(), new SeriesServer({ replays: true })];
      const keys = ['source', ...AGGREGATORS];
      server.must('TS.CREATE source DUPLICATE_POLICY LAST CHUNK_SIZE 48');
      for (const name of AGGREGATORS)
        server.must(`TS.CREATE ${name}`, `TS.CREATERULE source ${name} AGGREGATION ${name} 10 ${alignment}`);
      let now = 0;
      for (const [kind, step, value] of changes) {
        const past = Math.max(now - 3 * step, 0);
        if (kind === 0) server.must(`TS.DEL ${keys[0]} ${past} ${past + 14}`);
        else if (kind === 1) server.must(`RENAME ${keys[step]} ${(keys[step] += '+')}`);
        else if (kind === 2) server.call(`RESTORE ${keys[0]} 0`, server.dump(keys[0]), 'REPLACE');
        else if (kind < 6) server.must(`TS.ADD ${keys[0]} ${past} ${value}`);
        else if (kind < 9) server.must(`TS.MADD ${keys[0]} ${(now += step)} ${value} ${keys[0]} ${past} 3`);
        else server.must(`TS.ADD ${keys[0]} ${(now += step)} ${value}`);
      }
      const last = server.samples(keys[0]).at(-1)?.[0] ?? 0;
      const openStart = Math.max(last - ((last + 10 - alignment) % 10), 0);
      for (const name of aggregators) {
        const key = keys[1 + AGGREGATORS.indexOf(name)];
        const expected = server.samples(keys[0], `ALIGN ${alignment} AGGREGATION ${name} 10`);
        const isClosed = ([start]: number[]): boolean => start < openStart;
        expect(server.samples(key).filter(isClosed), name).toEqual(expected.filter(isClosed));
        if (expected.at(-1)?.[0] === openStart) expect(server.samples(key, 'LATEST'), name).toEqual(expected);
      }
      replayed.replay(server);
      for (const key of keys) expect(replayed.dump(key).equals(server.dump(key)), key).toBe(true);
    }),
    { numRuns: 40 },
  );
});

test('queries by label find what a scan of all series finds, after any change of the keys', async () => {
  const server = new SeriesServer({ journalled: false });
  const key = fc.constantFrom(...'abcdefg');
  const labels = fc.constantFrom('', 'x 1', 'x 2 y 1', 'y 1 y 1', 'y 2 x 1');
  const change = fc.oneof(
    { arbitrary: fc.tuple(key, labels).map(([a, l]) => `TS.ADD ${a} 1 1 LABELS ${l}`), weight: 4 },
    fc.tuple(key, labels).map(([a, l]) => `TS.ALTER ${a} LABELS ${l}`),
    fc.tuple(fc.constantFrom('RENAME', 'COPY'), key, key).map((words) => words.join(' ')),
    fc
      .tuple(fc.constantFrom('DEL _', 'SET _ v', 'MOVE _ 1', 'PEXPIRE _ 1', 'SWAPDB 0 1', 'FLUSHDB'), key)
      .map(([line, a]) => line.replace('_', a)),
  );
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 40, size: 'max' }), (changes) => {
      for (const line of changes) {
        server.call(line.trim());
        server.nowMs++;
        const found = ['x=1', 'x=(1,2) y=', 'y=1 x!=2'].map((filter) => server.must(`TS.QUERYINDEX ${filter}`));
        const all = [...'abcdefg'].filter((one) => server.call(`TYPE ${one}`) === 'TSDB-TYPE');
        const having = (matches: (labels: Record<string, string>) => boolean): string[] =>
          all.filter((one) => matches(Object.fromEntries(server.info(one).labels as string[][])));
        expect(found).toEqual([
          having(({ x }) => x === '1'),
          having(({ x, y }) => x !== undefined && y === undefined),
          having(({ x, y }) => y === '1' && x !== '2'),
        ]);
      }
      server.must('FLUSHALL');
      expect(server.liveBytes()).toBe(0);
    }),
    { numRuns: 60 },
  );
});

test('a damaged payload is refused or gives a series that works, and no memory is lost', () => {
  const server = new SeriesServer({ shards: 1, journalled: false, settings: { rdbcompression: 'no' } });
  const outcomes = new Set<unknown>();
  for (const encoding of ['COMPRESSED', 'UNCOMPRESSED']) {
    server.must('FLUSHALL', `TS.CREATE k CHUNK_SIZE 48 ENCODING ${encoding} LABELS a b`, 'TS.CREATE d', 'TS.CREATE e');
    server.must('TS.CREATERULE k d AGGREGATION twa 10', 'TS.CREATERULE k e AGGREGATION std.s 7 3');
    server.must('TS.MADD k 1 0.1 k 15 0.7 k 16 3 k 9000000000 1e100 k 9000000001 2');
    const body = server.dump('k').subarray(0, -TAIL_BYTES);
    server.must('DEL k d e', 'SET other 1');
    const before = server.liveBytes();
    for (const payload of damagedPayloads(body, [0, 1, 5, 63, 0x7f, 0x80, 0x81, 0xff])) {
      const reply = server.call('RESTORE k 0', payload) as string;
      outcomes.add(reply.slice(0, 4));
      if (reply === 'OK') {
        for (const line of ['TS.ADD k 14 1', 'TS.ADD k 9000000100 1', 'TS.DEL k 15 15', 'TS.INFO k', 'TS.RANGE k - +'])
          expect(String(server.call(line))).not.toMatch(/internal/);
        expect(server.call('RESTORE k 0', server.dump('k'), 'REPLACE')).toBe('OK');
      }
      server.call('DEL k');
      expect(server.liveBytes()).toBe(before);
    }
  }
  expect(outcomes).toEqual(new Set(['OK', '-ERR']));
});

test('a crafted rule cannot write to a series that does not name its source', () => {
  const server = new SeriesServer();
  server.must('TS.CREATE k', 'TS.CREATE victim', 'TS.CREATERULE k victim AGGREGATION sum 10');
  const payload = server.dump('k');
  server.must('DEL k victim', 'TS.CREATE victim');
  server.call('RESTORE k 0', payload);
  server.must('TS.MADD k 1 1 k 20 1');
  expect([server.samples('victim'), server.info('k').rules]).toEqual([[], []]);
  expect(server.call('TS._APPLY victim PUT 1 1')).toMatch(/only valid in an append-only file/);
});

test('retention frees old chunks, and regular samples take less than 3 bytes each', () => {
  const server = new SeriesServer({ journalled: false });
  server.must('TS.CREATE all', 'TS.CREATE recent RETENTION 100000');
  for (let first = 0; first < 200_000; first += 1000)
    for (const key of ['all', 'recent'])
      server.call(
        'TS.MADD',
        ...Array.from({ length: 1000 }, (_, i) => [key, `${1000 * (first + i)}`, `${(i * 37) % 100}`]).flat(),
      );
  expect(server.call('MEMORY USAGE all')).toBeLessThan(3 * 200_000);
  expect(server.call('MEMORY USAGE recent')).toBeLessThan(10_000);
  expect(server.info('recent').totalSamples).toBe(101);
});

test('a record has the time and the settings that its command has used', () => {
  const settings = { 'ts-duplicate-policy': 'sum', 'ts-retention-policy': '5000', 'ts-ignore-max-val-diff': '0.5' };
  const [server, replayed] = [new SeriesServer({ settings }), new SeriesServer({ replays: true })];
  server.must('TS.ADD a * 1 LABELS retention 7', 'TS.ADD a * 2', 'TS.CREATE b', 'TS.MADD b * 1 b * 1', 'TS.DECRBY c 2');
  replayed.replay(server);
  expect(replayed.samples('a')).toEqual([[server.nowMs, 3]]);
  for (const key of 'abc') expect(replayed.dump(key).equals(server.dump(key)), key).toBe(true);
});

test('a query by label obeys the key patterns of the user', () => {
  const server = new SeriesServer();
  server.must('TS.ADD mine 1 1 LABELS x 1 y 1', 'TS.ADD secret 1 1 LABELS x 1 z 1');
  server.must('ACL SETUSER app on nopass ~mine +@all', 'AUTH app any');
  expect(server.call('TS.QUERYINDEX x=1')).toEqual(['mine']);
  expect(server.call('TS.QUERYLABELS LABELS')).toEqual(['x', 'y']);
  for (const line of ['TS.MGET FILTER x=1', 'TS.MRANGE - + FILTER x=1']) expect(server.call(line)).toMatch(/^-NOPERM/);
  expect(server.call('TS.MGET FILTER y=1')).toEqual([['mine', [], [1, '1']]]);
});

test('a transaction and a script run the rules, and a watcher of the destination notices', () => {
  const server = new SeriesServer();
  server.must(
    'TS.CREATE k',
    ...[...'abcd'].flatMap((key) => [`TS.CREATE ${key}`, `TS.CREATERULE k ${key} AGGREGATION sum 10`]),
  );
  const watcher = server.connect();
  server.runAs(watcher, 'WATCH', 'c');
  server.must('MULTI', 'TS.ADD k 1 1', 'TS.ADD k 11 2', 'RENAME d e', 'EXEC');
  expect(server.call('EVAL', "return redis.call('TS.ADD', KEYS[1], 21, 3)", '1', 'k')).toBe(21);
  for (const key of 'abce') expect(server.samples(key).flat()).toEqual([0, 1, 10, 2]);
  server.runAs(watcher, 'MULTI');
  expect(server.runAs(watcher, 'EXEC')).toBe('*-1\r\n');
});

test('a compaction counts as a use of its destination, so that eviction does not prefer it', () => {
  const server = new SeriesServer();
  server.must('TS.ADD k 1 1', 'TS.CREATE sum', 'TS.CREATERULE k sum AGGREGATION sum 1', 'TS.ADD k 2 1');
  server.nowMs += 100_000;
  server.must('TS.ADD k 3 1');
  expect(server.call('OBJECT IDLETIME sum')).toBe(0);
});

test('a rule that is not active does not restrict TS.DEL', () => {
  const server = new SeriesServer();
  server.must('TS.CREATE k RETENTION 10', 'TS.CREATE sum', 'TS.CREATERULE k sum AGGREGATION sum 10', 'TS.ADD k 100 1');
  expect(server.call('TS.DEL k - +')).toMatch(/older than the retention period/);
  expect(server.must('DEL sum', 'TS.DEL k - +')).toBe(1);
});

test('a source accepts samples if its destination is in another region', () => {
  const server = new SeriesServer();
  server.must('TS.CREATE a', 'TS.CREATE b', 'TS.CREATERULE a b AGGREGATION sum 10');
  const { ctx } = server.parts().executor;
  ctx.mayUse = (shard) => shard !== ctx.shardOfKey(Buffer.from('b'), 0, 1);
  server.must('TS.MADD a 1 1 a 11 1');
  expect(server.info('a')).toMatchObject({ totalSamples: 2, rules: [] });
});

test('the bytes after a value of one digit do not make it hexadecimal', () => {
  const server = new SeriesServer();
  server.must('TS.CREATE x');
  expect(server.call('EVAL', "return redis.call('TS.MADD', 'x', 1, 1, 'x', 2, 1)", '1', 'x')).toEqual([1, 2]);
  expect(server.call('TS.ADD x 3 0x10')).toMatch(/invalid value/);
});

test('a reverse query with EMPTY and COUNT returns the last rows of the forward query, however long a gap is', async () => {
  const server = new SeriesServer();
  const samples = fc.uniqueArray(fc.nat(300), { minLength: 1 });
  const aggregator = fc.constantFrom(...AGGREGATORS);
  const positive = fc.integer({ min: 1, max: 12 });
  await fc.assert(
    fc.property(samples, aggregator, positive, positive, fc.nat(350), (timestamps, name, duration, count, to) => {
      server.must('DEL k', ...timestamps.map((timestamp) => `TS.ADD k ${timestamp} ${timestamp % 7}`));
      const options = `ALIGN 5 AGGREGATION ${name} ${duration} EMPTY`;
      const all = server.must(`TS.RANGE k 3 ${to} ${options}`) as unknown[];
      expect(server.must(`TS.REVRANGE k 3 ${to} COUNT ${count} ${options}`)).toEqual(all.reverse().slice(0, count));
    }),
  );
  server.must('TS.ADD gap 1 1', 'TS.ADD gap 1000000000000 2');
  expect(server.must('TS.REVRANGE gap - + COUNT 2 AGGREGATION sum 1 EMPTY')).toEqual([
    [1e12, '2'],
    [1e12 - 1, '0'],
  ]);
});

test.each(['UNCOMPRESSED', 'UNCOMPRESSED CHUNK_SIZE 65536'])(
  'the payload of a series with %s is within the bound that RENAME reserves',
  (options) => {
    const server = new SeriesServer({ shards: 1 });
    server.must(`TS.CREATE k ${options}`);
    for (let from = 0; from < 40_000; from += 1000)
      server.must(`TS.MADD ${Array.from({ length: 1000 }, (_, i) => `k ${from + i} 1`).join(' ')}`);
    const [ks] = server.access.spaces;
    const key = Buffer.from('k');
    const root = ks.structure(ks.find(0, ks.hasher.hash(key, 0, 1), key, 0, 1));
    expect(server.dump('k').length).toBeGreaterThan(server.call('MEMORY USAGE k') as number);
    expect(server.dump('k').length).toBeLessThanOrEqual(TIME_SERIES_TYPE.payloadBytes!(ks, root));
  },
);

test('a gap with more empty buckets than a command may hold is refused before any is computed', () => {
  const server = new SeriesServer();
  for (const timestamp of [1, 9e15]) server.must(`TS.ADD gap ${timestamp} 1`);
  const result = vi.spyOn(Aggregate.prototype, 'result');
  onTestFinished(() => result.mockRestore());
  expect(() => server.must('TS.RANGE gap - + AGGREGATION sum 1 EMPTY')).toThrow(/heap/);
  expect(result).toHaveBeenCalledOnce();
});
