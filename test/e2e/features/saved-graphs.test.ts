/** Real servers save the graphs of a vector set and of an index, and restore them after a restart. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import type { Command, RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { blobOf } from '../../unit/features/search/search-server.ts';
import { clustered, randomNumbers } from '../../unit/features/vectors/graph-checks.ts';
import { RaftGroup } from '../raft/raft-group.ts';
import { untilShown } from '../replication/info-waits.ts';
import { infoField } from '../replication/scripted-master.ts';

/** Each of two shards gets enough documents for a graph. */
const COUNT = 2600;
const servers = new ServerGroup();
const group = new RaftGroup();
afterEach(() => Promise.all([servers.removeAll(), group.removeAll()]));

const nextVector = clustered(randomNumbers(), 16);
const blobs = Array.from({ length: 2 * COUNT }, () => blobOf([...nextVector()]));
const createIndex = (efConstruction: number): Command => [
  ...'FT.CREATE i SCHEMA v VECTOR HNSW 8 TYPE FLOAT32 DIM 16 DISTANCE_METRIC COSINE EF_CONSTRUCTION'.split(' '),
  efConstruction,
];
const start = (skeinOptions: Options): Promise<ServerProcess> =>
  servers.start({ command: SKEIN, skeinOptions: { workers: 2, shards: 2, ...skeinOptions } });
const cacheOf = ({ directory }: ServerProcess): string => join(directory, 'dump.rdb.hnsw');
const filesOf = (server: ServerProcess): string[] =>
  readdirSync(cacheOf(server)).map((name) => join(cacheOf(server), name));

async function field(client: RespClient, name: string): Promise<string | undefined> {
  return new RegExp(`vector_graph_${name}:(\\w+)`).exec(String(await client.must('INFO', 'vectors')))?.[1];
}

async function untilLinked(client: RespClient, count: number): Promise<void> {
  const isLinked = async (name: string, ...command: Command): Promise<boolean> => {
    const reply = await client.call(...command);
    return Array.isArray(reply) && reply[reply.indexOf(name) + 1] === count;
  };
  await waitUntil('the graph of the set', () => isLinked('hnsw-linked', 'VINFO', 'v'));
  await waitUntil('the graphs of the index', () => isLinked('hnsw_linked', 'FT.INFO', 'i'));
}

async function write(client: RespClient, first: number, end: number): Promise<void> {
  const writes = blobs.slice(first, end).flatMap((blob, i): Command[] => [
    ['VADD', 'v', 'FP32', blob, `d${first + i}`, 'EF', 40],
    ['HSET', `d${first + i}`, 'v', blob],
  ]);
  await client.pipeline(writes);
  await untilLinked(client, end);
}

async function fill(server: ServerProcess): Promise<RespClient> {
  const client = await server.connect();
  await client.must(...createIndex(40));
  await write(client, 0, COUNT);
  return client;
}

async function shutDownAndRestart(server: ServerProcess, between = (): void => {}): Promise<ServerProcess> {
  (await server.connect()).send('SHUTDOWN\r\n');
  expect((await server.exit()).code).toBe(0);
  between();
  return servers.add(await server.restart());
}

/** Waits until all graphs are complete. A save omits up to 255 changes of each of the three graphs. */
async function expectRestored(client: RespClient, restored: number, count = COUNT): Promise<void> {
  await untilLinked(client, count);
  const isRestored = async () => Number(await field(client, 'restored_vectors')) > restored - 3 * 256;
  await waitUntil('the count of restored vectors', isRestored);
  expect(Number(await field(client, 'restored_vectors'))).toBeLessThanOrEqual(restored);
  const search = ['FT.SEARCH', 'i', '*=>[KNN 1 @v $b]', 'NOCONTENT', 'PARAMS', 2, 'b', blobs[7], 'DIALECT', 2];
  expect(await client.must(...search)).toEqual([1, 'd7']);
  expect(await client.must('VSIM', 'v', 'FP32', blobs[7], 'COUNT', 1, 'EF', 16)).toEqual(['d7']);
}

test.each<Options>([{ appendonly: 'yes', 'memory-rule': 'v 100mb noeviction' }, { save: '3600 1' }])(
  'with %j a shutdown saves the graphs, and they are restored when the server is ready',
  async (options) => {
    const first = await start(options);
    await fill(first);
    const server = await shutDownAndRestart(first);
    // The first line is for the set, and the second for the index.
    expect(server.log()).toMatch(/(Restored the graph links of \d+ vectors.*){2}Ready to accept/s);
    const client = await server.connect();
    await expectRestored(client, 2 * COUNT);
    expect(filesOf(server)).toHaveLength(3);

    await client.must('FT.DROPINDEX', 'i');
    await client.must(...createIndex(80));
    const before = await field(client, 'restored_vectors');
    await untilLinked(client, COUNT);
    expect(await field(client, 'restored_vectors'), 'another EF_CONSTRUCTION needs another graph').toBe(before);
    expect(filesOf(await shutDownAndRestart(server))).toHaveLength(3);
  },
);

test('graphs are saved while the server runs, and after a kill only the later vectors are linked again', async () => {
  const first = await start({ appendonly: 'yes' });
  const client = await fill(first);
  const isSaved = async () =>
    (await field(client, 'files')) === '3' && Number(await field(client, 'unsaved_changes')) < 3 * 256;
  await waitUntil('the saved graphs', isSaved);
  await client.must('CONFIG', 'SET', 'save-vector-graphs', 'no');
  await write(client, COUNT, COUNT + 1000);
  await first.kill();
  await expectRestored(await servers.add(await first.restart()).connect(), 2 * COUNT, COUNT + 1000);
});

test('damaged graph files or an unusable directory cause a warning and a rebuild', async () => {
  let server = await start({ appendonly: 'yes' });
  await fill(server);
  server = await shutDownAndRestart(server, () => {
    expect(filesOf(server), server.log()).toHaveLength(3);
    for (const [i, path] of filesOf(server).entries()) truncateSync(path, [0, 1000, 100_000][i]);
    writeFileSync(join(cacheOf(server), 'left.tmp'), 'x');
  });
  let client = await server.connect();
  await untilLinked(client, COUNT);
  const warnings = server.log().match(/Discarding the saved vector graph .*: the file is truncated/g);
  expect(warnings, server.log()).toHaveLength(3);
  expect([await field(client, 'restored_vectors'), existsSync(join(cacheOf(server), 'left.tmp'))]).toEqual([
    '0',
    false,
  ]);

  server = await shutDownAndRestart(server, () => {
    rmSync(cacheOf(server), { recursive: true });
    writeFileSync(cacheOf(server), 'not a directory');
  });
  client = await server.connect();
  await untilLinked(client, COUNT);
  await waitUntil('the failed save', async () => (await field(client, 'last_save_status')) === 'err');
  expect(server.log()).toMatch(/Cannot read the directory.*Cannot save a vector graph/s);
  expect(await infoField(client, 'aof_last_write_status')).toBe('ok');
});

test('a FIFO or a directory with the name of a graph file does not block the start', async () => {
  const first = await start({ appendonly: 'yes' });
  const server = await shutDownAndRestart(first, () => {
    mkdirSync(join(cacheOf(first), 'directory.graph'), { recursive: true });
    execFileSync('mkfifo', [join(cacheOf(first), 'fifo.graph')]);
  });
  expect(server.log()).toMatch(/(it is not a regular file.*){2}Ready to accept/s);
});

test('a server without persistence writes no graph', async () => {
  const server = await start({});
  await fill(server);
  await shutDownAndRestart(server);
  expect(existsSync(cacheOf(server))).toBe(false);
});

test('a server without persistence leaves the files of another server in its directory alone', async () => {
  const owner = await start({ appendonly: 'yes' });
  mkdirSync(cacheOf(owner));
  for (const name of ['a.tmp', 'b.graph']) writeFileSync(join(cacheOf(owner), name), 'x');
  await servers.start({ command: SKEIN, directory: owner.directory });
  expect(filesOf(owner)).toHaveLength(2);
});

test('a replica restores its graphs after a full synchronization with repl-diskless-load swapdb', async () => {
  const master = await start({ 'repl-diskless-sync-delay': 0, 'enable-debug-command': 'yes' });
  const atMaster = await fill(master);
  const options = { save: '3600 1', 'repl-diskless-load': 'swapdb', replicaof: ['127.0.0.1', master.port] };
  const first = await start(options);
  await untilLinked(await first.connect(), COUNT);
  const client = await (await shutDownAndRestart(first)).connect();
  await expectRestored(client, 2 * COUNT);
  const before = Number(await field(client, 'restored_vectors'));
  await atMaster.must('DEBUG', 'CHANGE-REPL-ID');
  await atMaster.must('CLIENT', 'KILL', 'TYPE', 'replica');
  await expectRestored(client, 2 * before);
});

test('a replica restores its own graphs after a full synchronization', async () => {
  const master = await start({ 'repl-diskless-sync-delay': 0 });
  await fill(master);
  const first = await start({ save: '3600 1', replicaof: ['127.0.0.1', master.port] });
  await untilLinked(await first.connect(), COUNT);
  const replica = await shutDownAndRestart(first, () => rmSync(join(first.directory, 'dump.rdb')));
  const client = await replica.connect();
  await untilShown(client, /master_link_status:up/);
  await expectRestored(client, 2 * COUNT);
});

test('a member of a Raft group restores its graphs after it has replayed its log', async () => {
  const node = await group.add({ workers: 1, shards: 2 });
  const client = await fill(node);
  client.send('SHUTDOWN\r\n');
  await node.exit();
  await expectRestored(await (await group.restart(node)).connect(), 2 * COUNT);
});
