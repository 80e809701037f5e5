/** Tests time series on real servers: through node-redis, and with compaction rules that link different shards. */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'redis-6';
import { afterAll, describe, expect, test } from 'vitest';
import { outsideData } from '../../support/outside-data.ts';
import { ReplyError } from '../../support/reply-reader.ts';
import { type Command, frame, type RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ask, RaftGroup } from '../raft/raft-group.ts';

const DATA = outsideData('module-answers');
const OPTIONS = { workers: 2, shards: 16, 'enable-debug-command': 'yes' };
const SOURCES = ['a', 'b', 'c', 'd'];
const servers = new ServerGroup();
const group = new RaftGroup();
const directories: string[] = [];
afterAll(async () => {
  await Promise.all([servers.removeAll(), group.removeAll()]);
  for (const directory of directories) rmSync(directory, { recursive: true });
});

const start = (options: Options = {}, directory?: string): Promise<ServerProcess> =>
  servers.start({ command: SKEIN, skeinOptions: { ...OPTIONS, ...options }, ...(directory ? { directory } : {}) });

function newDirectory(): string {
  directories.push(mkdtempSync(join(tmpdir(), 'skein-series-')));
  return directories.at(-1)!;
}

/** Returns the commands that create the sources, each with a rule that sums buckets of 10 ms. */
const createSeries = (): Command[] =>
  SOURCES.flatMap((key) => [
    ['TS.CREATE', key, 'DUPLICATE_POLICY', 'SUM', 'LABELS', 'kind', 'raw'],
    ['TS.CREATE', `${key}:sum`, 'LABELS', 'kind', 'sum'],
    ['TS.CREATERULE', key, `${key}:sum`, 'AGGREGATION', 'sum', 10],
  ]);

/** Returns the writes of one round: mostly new samples, and also late samples and deletions. */
function writesOf(round: number): Command[] {
  return SOURCES.flatMap((key): Command[] => [
    ['TS.ADD', key, 4 * round, round],
    round % 7 === 6 ? ['TS.DEL', key, 2 * round, 2 * round + 5] : ['TS.MADD', key, 3 * round, 1, 'a', round, 2],
  ]);
}

async function mustAll(client: RespClient, commands: Command[]): Promise<void> {
  expect((await client.pipeline(commands)).flat().filter((reply) => reply instanceof ReplyError)).toEqual([]);
}

async function write(client: RespClient, from: number, to: number): Promise<void> {
  await mustAll(client, Array.from({ length: to - from }, (_, i) => writesOf(from + i)).flat());
}

/** Checks that each destination has exactly the sums of its source. LATEST includes the open bucket. */
async function expectCompacted(client: RespClient): Promise<void> {
  const reads = SOURCES.flatMap((key): Command[] => [
    ['TS.RANGE', key, '-', '+', 'AGGREGATION', 'sum', 10],
    ['TS.RANGE', `${key}:sum`, '-', '+', 'LATEST'],
  ]);
  const replies = (await client.pipeline([['MULTI'], ...reads, ['EXEC']])).at(-1) as unknown[][];
  for (let i = 0; i < replies.length; i += 2) {
    expect(replies[i].length).toBeGreaterThan(0);
    expect(replies[i + 1]).toEqual(replies[i]);
  }
  expect(await client.must('TS.QUERYINDEX', 'kind=raw')).toEqual(SOURCES);
}

test.each([2, 3] as const)('node-redis 6 runs the TS commands in RESP%i, and they emit events', async (resp) => {
  const { port } = await start({ 'notify-keyspace-events': 'Kd' });
  const connect = () => createClient({ RESP: resp as 3, socket: { port, reconnectStrategy: false } }).connect();
  const [client, subscriber] = [await connect(), await connect()];
  const { ts } = client;
  const events: string[] = [];
  await subscriber.subscribe('__keyspace@0__:max', (event) => events.push(event));
  await ts.create('heat', { RETENTION: 1000, LABELS: { room: 'hall' }, DUPLICATE_POLICY: 'LAST' });
  await ts.create('max', { ENCODING: 'UNCOMPRESSED' });
  await ts.alter('max', { LABELS: { room: 'none' } });
  await ts.createRule('heat', 'max', 'MAX', 10);
  expect(await ts.add('heat', 1, 20.5)).toBe(1);
  const samples = [2, 12].map((timestamp) => ({ key: 'heat', timestamp, value: 21 }));
  expect(await ts.mAdd(samples)).toEqual([2, 12]);
  await ts.incrBy('heat', 3, { TIMESTAMP: 13 });
  await ts.decrBy('heat', 1, { TIMESTAMP: 14 });
  expect(await ts.del('heat', 12, 13)).toBe(2);
  const last = { timestamp: 14, value: 23 };
  expect(await ts.get('heat')).toEqual(last);
  expect(await ts.range('max', '-', '+')).toEqual([{ timestamp: 0, value: 21 }]);
  expect(await ts.revRange('heat', '-', '+', { COUNT: 1 })).toEqual([last]);
  expect(await ts.queryIndex('room=(hall,none)')).toEqual(['heat', 'max']);
  expect(await ts.mGetWithLabels('room=hall')).toEqual({ heat: { labels: { room: 'hall' }, sample: last } });
  expect(await ts.mRange(14, '+', 'room=hall')).toEqual({ heat: [last] });
  const grouped = await ts.mRevRangeGroupBy(14, '+', 'room=hall', { label: 'room', REDUCE: 'SUM' });
  expect(grouped).toMatchObject({ 'room=hall': { samples: [last] } });
  expect(await ts.info('heat')).toMatchObject({ totalSamples: 3, lastTimestamp: 14, retentionTime: 1000 });
  await ts.deleteRule('heat', 'max');
  await waitUntil('the last event has come', () => events.includes('ts.deleterule:dest'));
  expect(events).toEqual(['ts.create', 'ts.alter', 'ts.createrule:dest', 'ts.add:dest', 'ts.deleterule:dest']);
  await Promise.all([client.close(), subscriber.close()]);
});

describe('a source and its compaction agree', () => {
  test('for concurrent readers, on a replica, and after a kill', async () => {
    const master = await start({ appendonly: 'yes' });
    const [client, reader, second] = [await master.connect(), await master.connect(), await master.connect()];
    await mustAll(client, createSeries());
    await write(client, 0, 100);
    const replica = await (await start({ shards: 3, replicaof: ['127.0.0.1', master.port] })).connect();
    await waitUntil('the replica is in sync', async () => /link_status:up/.test(String(await replica.must('INFO'))));
    for (let from = 100; from < 1000; from += 100) {
      if (from === 500) await client.must('BGREWRITEAOF');
      const writes = [write(client, from, from + 100), write(second, from, from + 100)];
      await Promise.all([...writes, expectCompacted(reader), expectCompacted(replica)]);
    }
    expect(await client.must('WAIT', 1, 0)).toBe(1);
    expect(await replica.must('DEBUG', 'DIGEST')).toBe(await client.must('DEBUG', 'DIGEST'));

    const inFlight = client.pipelineEach(Array.from({ length: 5000 }, (_, i) => writesOf(1000 + i)).flat());
    const settled = Promise.allSettled(inFlight);
    await inFlight[2000];
    await master.kill();
    await settled;
    const restarted = servers.add(await master.restart());
    const again = await restarted.connect();
    await expectCompacted(again);
    await write(again, 7000, 7100);
    await expectCompacted(again);
  });

  // A series of 50,000 samples is large enough to be copied in steps if it has no rule.
  test.each([0, 50_000])('after RENAME of either key, with %i more samples', async (count) => {
    const client = await (await start()).connect();
    await mustAll(client, createSeries());
    await write(client, 0, 50);
    const more = Array.from(
      { length: count },
      (_, i): Command => ['TS.ADD', 'a', 1000 + i, ((i * 2654435761) % 2 ** 32) * 2 ** 5 + i],
    );
    await mustAll(client, [
      ...more,
      ['RENAME', 'a', 'x'],
      ['RENAME', 'a:sum', 'y'],
      ['TS.ADD', 'x', 100_000, 1],
      ['RENAME', 'y', 'a:sum'],
      ['RENAME', 'x', 'a'],
    ]);
    await write(client, 51, 100);
    await expectCompacted(client);
  });

  test('on the followers of a Raft group', async () => {
    const leader = await group.add({ workers: 1, shards: 4, 'enable-debug-command': 'yes' });
    const client = await leader.connect();
    await mustAll(client, createSeries());
    await write(client, 0, 50);
    const follower = await group.add({ workers: 1, shards: 4, 'enable-debug-command': 'yes' });
    await group.untilVoters(2);
    await write(client, 50, 100);
    await group.untilApplied();
    await expectCompacted(client);
    expect(await ask(follower, 'DEBUG', 'DIGEST')).toBe(await client.must('DEBUG', 'DIGEST'));
  });

  test("after loading Redis's AOF, which has no records for the compactions", async () => {
    const directory = newDirectory();
    const commands = [...createSeries(), ...Array.from({ length: 200 }, (_, round) => writesOf(round)).flat()];
    writeFileSync(join(directory, 'appendonly.aof'), Buffer.concat(commands.map((words) => frame(words))));
    await expectCompacted(await (await start({ appendonly: 'yes' }, directory)).connect());
  });
});

test.runIf(DATA.isThere)(`loads the same series from Redis's snapshot and its rewritten AOF${DATA.note}`, async () => {
  const load = async (file: string, name: string, options: Options): Promise<unknown[]> => {
    const directory = newDirectory();
    copyFileSync(join(DATA.directory, file), join(directory, name));
    const client = await (await start(options, directory)).connect();
    const keys = ((await client.must('KEYS', '*')) as string[]).sort();
    return client.pipeline(keys.map((key) => ['TS.RANGE', key, '-', '+']));
  };
  const series = await load('time-series.rdb', 'dump.rdb', {});
  expect(series.flat().length).toBeGreaterThan(1000);
  expect(await load('time-series-rewritten.aof', 'appendonly.aof', { appendonly: 'yes' })).toEqual(series);
});
