/** Per-shard fsync policies: validation, KEYSHARD, and the statistics in INFO and /metrics. */
import { availableParallelism } from 'node:os';
import { afterEach, expect, test, vi } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { freePort, type Options, ServerGroup, ServerProcess } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

function withAof(options: Options) {
  return { command: SKEIN, skeinOptions: { workers: 1, appendonly: 'yes', appendfsync: 'no', ...options } };
}

/** Returns one field of INFO shards for each shard. */
async function shardField(client: RespClient, name: string): Promise<string[]> {
  const info = String(await client.must('INFO', 'shards'));
  return Array.from(info.matchAll(new RegExp(`[:,]${name}=(\\w+)`, 'g')), ([, value]) => value);
}

test('CONFIG SET refuses an unknown shard and changes nothing, also inside MULTI', async () => {
  const client = await (await servers.start(withAof({ shards: 2, 'shard-appendfsync': [1, 'always'] }))).connect();
  const set = ['CONFIG', 'SET', 'appendfsync', 'everysec', 'shard-appendfsync', '0 always 2 no'];
  const refusal = new ReplyError(expect.stringContaining('names shard 2, but the data set has only shards 0 to 1'));
  expect(await client.pipeline([set, ['MULTI'], set, ['EXEC']])).toEqual([refusal, 'OK', 'QUEUED', [refusal]]);
  expect(await client.must('CONFIG', 'GET', 'shard-appendfsync')).toEqual(['shard-appendfsync', '1 always']);
  expect(await shardField(client, 'fsync')).toEqual(['no', 'always']);
});

test('startup refuses a shard that the existing data set lacks, whatever the default count is', async () => {
  const first = await servers.start(withAof({ shards: 1 }));
  await first.kill();
  const start = { ...withAof({ 'shard-appendfsync': [1, 'always'] }), directory: first.directory };
  const refused = servers.add(await ServerProcess.spawn(start));
  expect(await refused.ready()).toBe(false);
  expect(refused.log()).toContain('shard-appendfsync names shard 1, but the data set has only shard 0');
});

test('startup accepts a shard of the existing data set beyond the default count', async () => {
  const last = availableParallelism();
  const first = await servers.start(withAof({ shards: last + 1 }));
  await first.kill();
  const start = { ...withAof({ 'shard-appendfsync': [last, 'always'] }), directory: first.directory };
  const client = await (await servers.start(start)).connect();
  expect((await shardField(client, 'fsync'))[last]).toBe('always');
  expect(await client.call('CONFIG', 'SET', 'shard-appendfsync', `${last} everysec`)).toBe('OK');
});

test('KEYSHARD applies the rules of the selected database, and reports none without AOF', async () => {
  const client = await (await servers.start(withAof({ shards: 2, 'durability-rule': ['db:3', 'always'] }))).connect();
  const lookUp = async () => String(await client.must('KEYSHARD', 'a'));
  expect(await lookUp()).toBe('slot,15495,shard,1,shard-fsync,no,fsync,no');
  await client.must('SELECT', 3);
  expect(await lookUp()).toBe('slot,15495,shard,1,shard-fsync,no,fsync,always');
  await client.must('CONFIG', 'SET', 'appendonly', 'no');
  expect(await lookUp()).toBe('slot,15495,shard,1,shard-fsync,none,fsync,none');
  expect(await shardField(client, 'fsync')).toEqual(['none', 'none']);
});

test('KEYSHARD uses the striped slot map of a cluster node, and is not redirected', async () => {
  const cluster = { shards: 3, 'cluster-enabled': 'yes', 'cluster-port': await freePort() };
  const client = await (await servers.start(withAof(cluster))).connect();
  expect(String(await client.must('KEYSHARD', 'a'))).toMatch(/^slot,15495,shard,0,/);
});

test('INFO and /metrics count syncs only for the shard that was synced', async () => {
  const port = await freePort();
  const server = await servers.start(withAof({ shards: 2, 'shard-appendfsync': [1, 'always'], 'http-port': port }));
  const client = await server.connect();
  for (const key of ['a', 'b', 'a', 'b']) await client.must('INCR', key);
  expect(await shardField(client, 'keys')).toEqual(['1', '1']);
  // Retry the check: a write that went to the commit log causes one more sync later, which can occur between two of
  // these readings.
  await vi.waitFor(async () => {
    const syncs = await shardField(client, 'fsyncs');
    expect(syncs).toEqual(['0', expect.stringMatching(/^[2-4]$/)]);
    const micros = (await shardField(client, 'fsync_usec')).map(Number);
    expect(micros.map(Math.sign)).toEqual([0, 1]);
    expect(await client.must('INFO', 'persistence')).toContain(`aof_fsync_usec:${micros[1]}\r\n`);
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    expect(metrics).toContain('skein_shard_fsync_policy{shard="0",policy="no"} 1\n');
    expect(metrics).toContain('skein_shard_fsync_policy{shard="1",policy="always"} 1\n');
    expect(metrics).toContain(`skein_shard_fsyncs_total{shard="1"} ${syncs[1]}\n`);
    expect(Number(/skein_shard_fsync_seconds_total\{shard="1"\} (.+)/.exec(metrics)![1])).toBeCloseTo(
      micros[1] / 1e6,
      5,
    );
  }, TIMEOUT_MS);
});
