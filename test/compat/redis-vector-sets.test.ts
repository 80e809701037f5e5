/** Skein must load the vector sets that Redis 8.8 serializes in DUMP payloads, RDB files and replication snapshots. */
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../support/describe-with.ts';
import { damagedPayloads, TAIL_BYTES } from '../support/module-payloads.ts';
import { type Reply, ReplyError } from '../support/reply-reader.ts';
import type { Argument, RespClient } from '../support/resp-client.ts';
import { referenceServer, SKEIN } from '../support/server-command.ts';
import { ServerGroup, ServerProcess } from '../support/server-process.ts';
import { waitUntil } from '../support/wait-until.ts';
import { expectPayloadThroughSmallBuffers } from '../unit/storage/files/rdb/small-buffers.ts';

const REDIS = referenceServer('redis-8.8');
const ELEMENTS = 60;
const DIMENSIONS = 70;
/** These fields of VINFO describe the graph, which each server builds in its own way. */
const GRAPH_FACTS = /^(max-level|vset-uid|hnsw-(max-node-uid|linked|backlog))$/;

const SETS = ['NOQUANT', 'Q8', 'BIN'].flatMap((quantization) => [
  { key: quantization, before: [], after: [quantization], hasAttributes: false },
  { key: `reduced ${quantization}`, before: ['REDUCE', 33], after: [quantization, 'M', 5], hasAttributes: true },
]);

const vectorOf = (n: number): Argument[] => [
  ...['VALUES', DIMENSIONS],
  ...Array.from({ length: DIMENSIONS }, (_, i) => (n + 1) * Math.sin((n + 1) * (i + 1) ** 2)),
];

/** Returns everything that a client can observe about a vector set. Similarity scores are ordered by element name. */
async function contentsOf(client: RespClient, key: string): Promise<Reply[]> {
  const names = (await client.must('VRANGE', key, '-', '+')) as string[];
  const info = (await client.must('VINFO', key)) as Reply[];
  const facts = info.filter((_, i) => !GRAPH_FACTS.test(String(info[i - (i % 2)])));
  const hits = (await client.must('VSIM', key, 'ELE', 'e1', 'WITHSCORES', 'TRUTH', 'COUNT', 999)) as Reply[];
  const reads = names.flatMap((name) => ['VEMB', 'VGETATTR'].map((command) => [command, key, name]));
  const scores = names.map((name) => hits[hits.indexOf(name) + 1]);
  return [...facts, ...names, ...scores, ...(await client.pipeline(reads)).flat()];
}

describeWith([REDIS?.program ?? 'redis-8.8'], 'vector sets that Redis 8.8 has saved', () => {
  const servers = new ServerGroup();
  let redis: ServerProcess;
  let theirs: RespClient;
  let ours: RespClient;
  const dump = async (key: string): Promise<Buffer> => Buffer.from(String(await theirs.must('DUMP', key)), 'latin1');

  /**
   * Compares all sets with the sets in Redis. Numbers are compared with a tolerance, because Redis computes in float32.
   */
  async function expectAllSets(client: RespClient): Promise<void> {
    for (const { key } of SETS) {
      const [found, expected] = [await contentsOf(client, key), await contentsOf(theirs, key)];
      const isClose = (word: Reply, i: number): boolean =>
        word !== null && Math.abs(Number(word) - Number(expected[i])) < 1e-5 * Math.max(Math.abs(Number(word)), 1);
      expect(
        found.map((word, i) => (isClose(word, i) ? expected[i] : word)),
        key,
      ).toEqual(expected);
    }
  }

  beforeAll(async () => {
    const options = { 'repl-diskless-sync-delay': 0, rdbcompression: 'no', rdbchecksum: 'no' };
    redis = await servers.start({ command: REDIS!, options });
    theirs = await redis.connect();
    ours = await (await servers.start({ command: SKEIN, options: { workers: 1 } })).connect();
    for (const { key, before, after, hasAttributes } of SETS) {
      for (let n = 0; n < ELEMENTS; n++) {
        const attributes = hasAttributes && n % 3 > 0 ? ['SETATTR', `{"n":${n}}`] : [];
        await theirs.must('VADD', key, ...before, ...vectorOf(n), n % 2 ? `e${n}` : n, ...after, ...attributes);
      }
      await theirs.must('VREM', key, 'e7');
    }
  });
  afterAll(() => servers.removeAll());

  test('load from a file through small buffers', async () => {
    for (const { key } of SETS) expectPayloadThroughSmallBuffers(await dump(key));
  });

  test('can be restored with RESTORE, and VSIM finds an element that is added afterwards', async () => {
    for (const { key } of SETS) await ours.must('RESTORE', key, 0, await dump(key));
    await expectAllSets(ours);
    for (const { key, before, after } of SETS) {
      await ours.must('VADD', key, ...before, ...vectorOf(5), 'twin', ...after);
      const twins = (await ours.must('VSIM', key, ...vectorOf(5), 'TRUTH', 'COUNT', 2)) as string[];
      expect(twins.sort(), key).toEqual(['e5', 'twin']);
    }
  });

  test('are loaded by a replica in a full synchronization', async () => {
    const options = { replicaof: ['127.0.0.1', redis.port], 'repl-diskless-load': 'swapdb', workers: 2 };
    const replica = await (await servers.start({ command: SKEIN, options })).connect();
    await waitUntil('the link', async () => /master_link_status:up/.test(String(await replica.call('INFO'))));
    await expectAllSets(replica);
  });

  test('load from an RDB file, except a set with a different REDUCE projection matrix', async () => {
    await theirs.must('VADD', 'turned', 'REDUCE', 1, 'VALUES', 4, 1, 2, 3, 5, 'e');
    await theirs.must('SAVE');
    const directory = mkdtempSync(join(redis.directory, 'copy-'));
    const file = join(directory, 'dump.rdb');
    const bytes = readFileSync(join(redis.directory, 'dump.rdb'));
    bytes.writeFloatLE(0.3, bytes.indexOf(Buffer.from(new Float32Array(4).fill(0.5).buffer)));
    writeFileSync(file, bytes);
    const start = { command: SKEIN, directory, options: { workers: 2 } };
    const refused = servers.add(await ServerProcess.spawn(start));
    expect((await refused.exit()).code).toBe(1);
    expect(refused.log()).toMatch(/different projection matrix.*\(key 'turned'\).*skip-unknown-types yes/);

    const server = await servers.start({ ...start, skeinOptions: { 'skip-unknown-types': 'yes' } });
    expect(server.log().match(/Left out: key .*/g)).toEqual([expect.stringContaining('"turned" in database 0')]);
    await expectAllSets(await server.connect());
  });

  test('with any one byte corrupted are either rejected by RESTORE or remain usable', async () => {
    for (const [name, last] of Object.entries({ a: 5, b: 'inf' }))
      await theirs.must('VADD', 'small', 'REDUCE', 2, 'VALUES', 3, 1, 2, last, name, 'SETATTR', '{"n":1}');
    const body = (await dump('small')).subarray(0, -TAIL_BYTES);
    const outcomes = new Set<unknown>();
    for (const payload of damagedPayloads(body, [0, 1, 3, 0x7f, 0x80, 0xc3, 0xff])) {
      const reply = await ours.call('RESTORE', 'damaged', 0, payload, 'REPLACE');
      outcomes.add(reply instanceof ReplyError ? reply.message : reply);
      if (reply !== 'OK') continue;
      const hits = await ours.must('VSIM', 'damaged', 'VALUES', 3, 1, 2, 3, 'WITHSCORES');
      expect(String(hits)).not.toMatch(/nan|inf/i);
      await ours.must('RESTORE', 'damaged', 0, String(await ours.must('DUMP', 'damaged')), 'REPLACE');
    }
    expect(outcomes).toEqual(new Set(['OK', 'ERR Bad data format']));
  });
});
