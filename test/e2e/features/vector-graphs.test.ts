/**
 * Real workers build the HNSW graphs of a vector set and of a search index concurrently, while clients search and
 * write.
 */
import { afterAll, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { blobOf } from '../../unit/features/search/search-server.ts';
import { clustered, randomNumbers, recallOf } from '../../unit/features/vectors/graph-checks.ts';

const COUNT = 6000;
const servers = new ServerGroup();
afterAll(() => servers.removeAll());

const nextVector = clustered(randomNumbers(), 24);
const nextBlob = (): Buffer => blobOf([...nextVector()]);
const queries = Array.from({ length: 40 }, nextBlob);
const writes = (i: number, blob = nextBlob()): Command[] => [
  ['VADD', 'v', 'FP32', blob, `d${i}`, 'EF', 60],
  ['HSET', `d${i}`, 'v', blob],
];
const searches = (blob: Buffer, isExact: boolean): Command[] => [
  ['VSIM', 'v', 'FP32', blob, ...(isExact ? ['TRUTH'] : ['EF', 50])],
  [
    'FT.SEARCH',
    'i',
    `*=>[KNN 10 @v $b EF_RUNTIME ${isExact ? COUNT : 30}]`,
    'NOCONTENT',
    'PARAMS',
    2,
    'b',
    blob,
    'DIALECT',
    2,
  ],
];
const namesIn = (reply: unknown): string[] => (reply as unknown[]).filter((name) => typeof name === 'string');

async function numberAfter(client: RespClient, name: string, ...command: Command): Promise<unknown> {
  const words = (await client.must(...command)) as unknown[];
  return words[words.indexOf(name) + 1];
}

async function isComplete(client: RespClient): Promise<boolean> {
  const ofSet = await numberAfter(client, 'hnsw-backlog', 'VINFO', 'v');
  return ofSet === 0 && (await numberAfter(client, 'hnsw_backlog', 'FT.INFO', 'i')) === 0;
}

/**
 * Checks the recall of approximate searches. Other clients may write concurrently, so the ground truth consists of the
 * hits that exact searches return both before and after the approximate search.
 */
async function expectRecall(client: RespClient): Promise<void> {
  const [found, truth]: string[][][] = [[], []];
  for (const blob of queries)
    for (const kind of [0, 1]) {
      const replies = await client.pipeline([true, false, true].map((isExact) => searches(blob, isExact)[kind]));
      const [before, approximate, after] = replies.map(namesIn);
      expect([before.length, approximate.length, after.length]).toEqual([10, 10, 10]);
      found.push(approximate);
      truth.push(before.filter((name) => after.includes(name)));
    }
  expect(recallOf(found, truth)).toBeGreaterThan(0.97);
}

async function fill(client: RespClient): Promise<void> {
  await client.must(
    ...'FT.CREATE i SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 24 DISTANCE_METRIC COSINE EF_CONSTRUCTION 60'.split(' '),
  );
  await client.pipeline(Array.from({ length: COUNT }, (_, i) => writes(i)).flat());
}

test('vector search is correct during a graph build, writes and saves, on a replica, and after a restart', async () => {
  const skeinOptions = { workers: 2, shards: 2, appendonly: 'yes', 'repl-diskless-sync-delay': 0 };
  const server = await servers.start({ command: SKEIN, skeinOptions });
  const [client, ...others] = await Promise.all([0, 1, 2, 3].map(() => server.connect()));
  await fill(client);
  await client.must('BGSAVE');
  await Promise.all([
    expectRecall(client)
      .then(() => client.must('CONFIG', 'SET', 'workers', 1))
      .then(() => client.must('CONFIG', 'SET', 'workers', 2)),
    ...others.map(async (other, first) => {
      for (let i = first; i < 600; i += others.length) {
        const blob = nextBlob();
        const replies = await other.pipeline([
          ...writes(i, blob),
          ...searches(blob, false),
          ['VREM', 'v', `d${COUNT - 1 - i}`],
        ]);
        for (const reply of replies.slice(2, 4)) expect(new Set(namesIn(reply)).size).toBe(10);
      }
    }),
  ]);
  await waitUntil('the graphs', () => isComplete(client));
  expect(await numberAfter(client, 'hnsw-linked', 'VINFO', 'v')).toBe(COUNT - 600);
  expect(await numberAfter(client, 'hnsw_linked', 'FT.INFO', 'i')).toBe(COUNT);
  await expectRecall(client);

  const replica = await (await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 1 } })).connect();
  await replica.must('REPLICAOF', '127.0.0.1', server.port);
  await waitUntil('the link', async () =>
    /master_link_status:up/.test(String(await replica.call('INFO', 'replication'))),
  );
  await expectRecall(replica);
  await server.kill();
  const restarted = await servers.add(await server.restart()).connect();
  await expectRecall(restarted);
  for (const one of [restarted, replica]) {
    await waitUntil('the graphs', () => isComplete(one));
    await expectRecall(one);
  }
});

test('a large backlog of vectors to link into the graph starts another worker', async () => {
  const skeinOptions = { workers: 2, 'min-workers': 1 };
  const client = await (
    await servers.start({ command: SKEIN, hasDefaults: true, options: { save: '', appendonly: 'no' }, skeinOptions })
  ).connect();
  const workers = async (): Promise<string> => /^workers:(\d+)/m.exec(String(await client.must('INFO', 'all')))![1];
  expect(await workers()).toBe('1');
  await client.must(
    'EVAL',
    "for i = 1, 30000 do redis.call('VADD', 'v', 'VALUES', 4, math.random(), math.random(), math.random(), math.random(), i) end",
    0,
  );
  await waitUntil('a second worker', async () => (await workers()) === '2');
});
