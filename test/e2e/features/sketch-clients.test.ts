/** Tests the sketches through the typed methods of node-redis, and loads snapshots that RedisBloom wrote. */
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { createClient } from 'redis-6';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { outsideData } from '../../support/outside-data.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const DATA = outsideData('module-answers');
const servers = new ServerGroup();
let server: ServerProcess;
beforeAll(async () => {
  server = await servers.start({ command: SKEIN, skeinOptions: { 'notify-keyspace-events': 'Kd', shards: 4 } });
});
afterAll(() => servers.removeAll());

async function connect(resp: number) {
  const client = createClient({ RESP: resp as 3, socket: { port: server.port, reconnectStrategy: false } });
  client.on('error', (error) => expect.soft(error).toBeUndefined());
  return await client.connect();
}

describe.each([2, 3])('node-redis 6 in RESP%i', (resp) => {
  let client: Awaited<ReturnType<typeof connect>>;
  beforeAll(async () => {
    client = await connect(resp);
    await client.flushAll();
  });
  afterAll(() => client.close());

  test('runs the CF commands, which emit keyspace events', async () => {
    const [{ cf }, subscriber] = [client, await connect(3)];
    const events: string[] = [];
    await subscriber.subscribe('__keyspace@0__:cf', (event) => events.push(event));
    expect(await cf.reserve('cf', 100, { BUCKETSIZE: 4, MAXITERATIONS: 9, EXPANSION: 2 })).toBe('OK');
    expect([await cf.add('cf', 'a'), await cf.addNX('cf', 'a')]).toEqual([true, false]);
    expect(await cf.insert('cf', ['a', 'b'], { NOCREATE: true })).toEqual([true, true]);
    expect(await cf.insertNX('cf', ['b', 'c'], { CAPACITY: 50 })).toEqual([0, 1]);
    expect([await cf.del('cf', 'b'), await cf.exists('cf', 'b'), await cf.count('cf', 'a')]).toEqual([true, false, 2]);
    for (let part = await cf.scanDump('cf', 0); part.iterator !== 0; part = await cf.scanDump('cf', part.iterator))
      expect(part.chunk).not.toBeNull();
    expect(await cf.loadChunk('cf', 2, '\0')).toBe('OK');
    expect(await cf.info('cf')).toMatchObject({ 'Number of items inserted': 3, 'Bucket size': 4 });
    await waitUntil('the last event has come', () => events.includes('cf.loadchunk'));
    expect(events).toEqual(['cf.reserve', 'cf.add', 'cf.insert', 'cf.insertnx', 'cf.del', 'cf.loadchunk']);
    await subscriber.close();
  });

  test('runs the CMS commands', async () => {
    const { cms } = client;
    expect([await cms.initByDim('{a}', 20, 2), await cms.initByProb('{b}', 0.1, 0.25)]).toEqual(['OK', 'OK']);
    expect(await cms.incrBy('{a}', { item: 'x', incrementBy: 3 })).toEqual([3]);
    expect(await cms.merge('{b}', [{ name: '{a}', weight: 2 }])).toBe('OK');
    expect(await cms.query('{b}', ['x', 'y'])).toEqual([6, 0]);
    expect(await cms.info('{b}')).toEqual({ width: 20, depth: 2, count: 6 });
  });

  test('runs the TOPK commands', async () => {
    const { topK } = client;
    expect(await topK.reserve('top', 1, { width: 50, depth: 3, decay: 0.8 })).toBe('OK');
    expect(await topK.add('top', ['a', 'a'])).toEqual([null, null]);
    expect(await topK.incrBy('top', { item: 'b', incrementBy: 5 })).toEqual(['a']);
    expect(await topK.query('top', ['a', 'b'])).toEqual([false, true]);
    expect(await topK.count('top', ['a', 'b'])).toEqual([2, 5]);
    expect([await topK.list('top'), await topK.listWithCount('top')]).toEqual([['b'], [{ item: 'b', count: 5 }]]);
    expect(await topK.info('top')).toMatchObject({ k: 1, width: 50, depth: 3, decay: 0.8 });
  });

  test('runs the TDIGEST commands', async () => {
    const { tDigest } = client;
    expect(await tDigest.create('from', { COMPRESSION: 50 })).toBe('OK');
    expect(await tDigest.add('from', [1, 2, 3, 10])).toBe('OK');
    expect(await tDigest.merge('to', ['from'], { OVERRIDE: true })).toBe('OK');
    expect([await tDigest.reset('from'), await tDigest.min('from'), await tDigest.max('to')]).toEqual([
      'OK',
      Number.NaN,
      10,
    ]);
    expect([await tDigest.quantile('to', [0.5]), await tDigest.cdf('to', [2.5])]).toEqual([[3], [0.5]]);
    expect([await tDigest.rank('to', [2.5]), await tDigest.revRank('to', [11])]).toEqual([[2], [-1]]);
    expect(await tDigest.byRank('to', [1, 4])).toEqual([2, Number.POSITIVE_INFINITY]);
    expect([await tDigest.byRevRank('to', [1]), await tDigest.trimmedMean('to', 0, 0.75)]).toEqual([[3], 2]);
    expect(await tDigest.info('to')).toMatchObject({ Compression: 50, Capacity: 310, Observations: 4 });
  });
});

describe.runIf(DATA.isThere)(`a snapshot of RedisBloom${DATA.note}`, () => {
  test.each(['cuckoo', 'count-min', 'top-k', 't-digest'])('gives the same values as its payloads: %s', async (name) => {
    const empty = await servers.start({ command: SKEIN, skeinOptions: { 'enable-debug-command': 'yes' } });
    await empty.kill();
    copyFileSync(join(DATA.directory, `${name}.rdb`), join(empty.directory, 'dump.rdb'));
    const client = await servers.add(await empty.restart()).connect();
    const digest = await client.must('DEBUG', 'DIGEST');
    await client.must('FLUSHALL');
    const lines = gunzipSync(readFileSync(join(DATA.directory, `${name}-payloads.jsonl.gz`))).toString();
    for (const line of lines.trim().split('\n')) {
      const [restore] = (JSON.parse(line) as { setup?: string[][] }).setup ?? [];
      if (restore !== undefined) await client.must(...restore);
    }
    expect(await client.must('DBSIZE')).toBeGreaterThan(1);
    expect(await client.must('DEBUG', 'DIGEST')).toBe(digest);
  });
});
