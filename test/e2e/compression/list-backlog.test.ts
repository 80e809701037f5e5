/** A backlog with list-compress-depth: it fits again after a load, and follows a change of the setting. */
import { afterEach, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { pauseFor, waitUntil } from '../../support/wait-until.ts';

const QUEUES = ['queue:a', 'queue:b', 'mail:c'];
const JOBS = 20_000;
const group = new ServerGroup();
afterEach(() => group.removeAll());

const job = (n: number): string =>
  JSON.stringify({ class: 'Mailer', queue: 'default', retry: true, args: [n], jid: Math.imul(n, 0x9e3779b1) });
const settings = (depth: number): Options => ({
  'list-compress-depth': depth,
  workers: 2,
  'enable-debug-command': 'yes',
});

async function field(client: RespClient, name: string, ...command: string[]): Promise<number> {
  const text = String(await client.must(...(command.length > 0 ? command : ['INFO'])));
  return Number(new RegExp(`\\b${name}[:=]([\\d.]+)`).exec(text)![1]);
}

async function fill(client: RespClient): Promise<void> {
  for (const queue of QUEUES) {
    for (let first = 0; first < JOBS; first += 1000)
      await client.must('LPUSH', queue, ...Array.from({ length: 1000 }, (_, n) => job(first + n)));
  }
}

/** Waits for the conversion, and returns the number of plain nodes of each queue, or 'all'. */
async function plainNodes(client: RespClient): Promise<(number | 'all')[]> {
  await waitUntil('the conversion has ended', async () => (await field(client, 'compression_converting')) === 0);
  const counts: (number | 'all')[] = [];
  for (const queue of QUEUES) {
    const compressed = await field(client, 'ql_compressed_nodes', 'DEBUG', 'OBJECT', queue);
    counts.push(compressed === 0 ? 'all' : (await field(client, 'ql_nodes', 'DEBUG', 'OBJECT', queue)) - compressed);
  }
  return counts;
}

test('a backlog fits within a tenth on a replica and after each kind of restart', async () => {
  const skeinOptions = { ...settings(1), shards: 4, appendonly: 'yes', 'auto-aof-rewrite-percentage': 0 };
  const master = await group.start({ command: SKEIN, skeinOptions });
  const client = await master.connect();
  await fill(client);
  const used = await field(client, 'used_memory');
  const digest = await client.must('DEBUG', 'DIGEST');
  expect(await field(client, 'used_memory_uncompressed')).toBeGreaterThan(2 * used);
  const expectSame = async (other: RespClient): Promise<void> => {
    expect(await field(other, 'used_memory_peak')).toBeLessThan(1.1 * used);
    expect(await other.must('DEBUG', 'DIGEST')).toEqual(digest);
  };

  const replicaOptions = { ...settings(1), shards: 4, replicaof: ['127.0.0.1', master.port] };
  const replica = await (await group.start({ command: SKEIN, skeinOptions: replicaOptions })).connect();
  await waitUntil('the link is up', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
  await expectSame(replica);

  await client.must('SAVE');
  await master.kill();
  const replayed = group.add(await master.restart());
  await expectSame(await replayed.connect());
  await replayed.kill();
  const loaded = group.add(await master.restart({ skeinOptions: { ...settings(1), shards: 4, appendonly: 'no' } }));
  await expectSame(await loaded.connect());
});

test('a full sync leaves the lists plain that a user of the replica can only push to', async () => {
  const start = () => group.start({ command: SKEIN, skeinOptions: { ...settings(1), shards: 2 } });
  const master = await start();
  await fill(await master.connect());
  const replica = await (await start()).connect();
  await replica.must('ACL', 'SETUSER', 'producer', '~mail:*', '+lpush');
  await waitUntil('the first pass has ended', async () => (await field(replica, 'compression_converting')) === 0);
  await replica.must('REPLICAOF', '127.0.0.1', master.port);
  await waitUntil('the link is up', async () => String(await replica.must('INFO')).includes('master_link_status:up'));
  expect(await plainNodes(replica)).toEqual([2, 2, 'all']);
});

test('existing lists follow the depth and the ACL rules, and expand only within maxmemory', async () => {
  const skeinOptions = { ...settings(0), shards: 4, 'memory-rule': 'mail:* 100mb noeviction' };
  const client = await (await group.start({ command: SKEIN, skeinOptions })).connect();
  await fill(client);
  // With these keys the tables have overflow buckets, which the pass also visits.
  await client.must('MSET', ...Array.from({ length: 10_000 }, (_, n) => [String(n), '1']).flat());
  const plain = await field(client, 'used_memory');
  const plainOfRule = await field(client, 'used');
  const digest = await client.must('DEBUG', 'DIGEST');

  await client.must('CONFIG', 'SET', 'list-compress-depth', 1);
  expect(await plainNodes(client)).toEqual([2, 2, 2]);
  expect(await field(client, 'used_memory')).toBeLessThan(0.6 * plain);
  expect(await field(client, 'used')).toBeLessThan(plainOfRule / 2);
  await client.must('ACL', 'SETUSER', 'producer', 'on', '%W~mail:*', '+lpush');
  await client.must('CONFIG', 'SET', 'list-compress-depth', 4);
  expect(await plainNodes(client)).toEqual([8, 8, 'all']);
  await client.must('ACL', 'DELUSER', 'producer');
  expect(await plainNodes(client)).toEqual([8, 8, 8]);

  const limit = Math.floor(0.8 * plain);
  await client.must('CONFIG', 'SET', 'maxmemory', limit, 'list-compress-depth', 0);
  await waitUntil('the memory is nearly full', async () => (await field(client, 'used_memory')) > 0.9 * limit);
  await pauseFor(200);
  expect(await field(client, 'used_memory')).toBeLessThan(limit);
  expect(await field(client, 'compression_converting')).toBe(1);

  await client.must('CONFIG', 'SET', 'maxmemory', 0);
  expect(await plainNodes(client)).toEqual(['all', 'all', 'all']);
  expect(await field(client, 'used')).toBe(plainOfRule);
  expect([await client.must('DEBUG', 'DIGEST'), await client.must('DEBUG', 'CHECK')]).toEqual([digest, 'OK']);
});
