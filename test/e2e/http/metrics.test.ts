/** Tests the Prometheus metrics and the health endpoints for load balancers. */
import { spawn } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { isInstalled, SKEIN } from '../../support/server-command.ts';
import { freePort, ServerGroup, ServerProcess, type StartOptions } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { type HttpServer, HttpServers } from './http-server.ts';

const servers = new HttpServers();
const processes = new ServerGroup();
afterAll(async () => {
  await servers.removeAll();
  await processes.removeAll();
});

const EXPORTER = 'prometheus-redis-exporter';

/** Grafana's dashboard 763 and the redis-mixin dashboard query these metrics. */
const DASHBOARD_METRICS = [
  ...['redis_up', 'redis_uptime_in_seconds', 'redis_connected_clients', 'redis_instance_info'],
  ...['redis_memory_used_bytes', 'redis_memory_max_bytes', 'redis_memory_used_rss_bytes'],
  ...['redis_commands_processed_total', 'redis_commands_total', 'redis_commands_duration_seconds_total'],
  ...[
    'redis_keyspace_hits_total',
    'redis_keyspace_misses_total',
    'redis_expired_keys_total',
    'redis_evicted_keys_total',
  ],
  ...['redis_net_input_bytes_total', 'redis_net_output_bytes_total', 'redis_db_keys', 'redis_db_keys_expiring'],
  ...['redis_connected_slaves', 'redis_rejected_connections_total', 'redis_blocked_clients', 'redis_slowlog_length'],
];

interface Sample {
  readonly name: string;
  readonly labels: string;
  readonly value: number;
}

const LINE = /^([a-z_]+)(?:\{((?:[a-z_]+="(?:[^"\\\n]|\\[\\"n])*",?)+)\})? (-?[\d.]+(?:e[+-]?\d+)?)$/;

/** Parses the text format, and checks the rules that Prometheus enforces. */
function parse(text: string): { types: Map<string, string>; samples: Sample[] } {
  const types = new Map<string, string>();
  const samples: Sample[] = [];
  let current = '';
  for (const line of text.trimEnd().split('\n')) {
    const [, word, name, rest] = /^# (HELP|TYPE) (\S+) (.+)$/.exec(line) ?? [];
    if (word === 'TYPE') {
      expect(types.has(name), `${name} twice`).toBe(false);
      types.set((current = name), rest);
    }
    if (word !== undefined) continue;
    const found = LINE.exec(line);
    expect(found, line).not.toBeNull();
    const sample = { name: found![1], labels: found![2] ?? '', value: Number(found![3]) };
    expect(sample.name.replace(types.get(current) === 'gauge' ? '' : /_(bucket|sum|count)$/, '')).toBe(current);
    samples.push(sample);
  }
  const places = samples.map(({ name, labels }) => `${name}{${labels}}`);
  expect(new Set(places).size).toBe(places.length);
  return { types, samples };
}

describe('metrics', () => {
  let server: HttpServer;
  beforeAll(async () => {
    server = await servers.start({ options: { appendonly: 'yes', 'latency-monitor-threshold': 1 } });
    const client = await server.process.connect();
    await client.must('MSET', 'a', '1', 'b', '2');
    await client.must('SET', 'c', '3', 'EX', '100');
    for (let i = 0; i < 50; i++) await client.must('GET', 'a');
    await client.call('GET', 'missing');
    await client.call('INCR', 'a"\\\n', 'b');
    await client.call('LPUSH', 'a', 'b');
  });
  const read = async () => parse((await server.ask('/metrics', { headers: {} })).text);

  test('include everything that the redis_exporter dashboards use', async () => {
    const { types, samples } = await read();
    expect(DASHBOARD_METRICS.filter((name) => !types.has(name))).toEqual([]);
    const valueAt = (name: string, labels = '') =>
      samples.find((one) => one.name === name && one.labels === labels)?.value;
    expect(valueAt('redis_db_keys', 'db="db0"')).toBe(3);
    expect(valueAt('redis_db_keys_expiring', 'db="db0"')).toBe(1);
    expect(valueAt('redis_commands_total', 'cmd="get"')).toBe(51);
    expect(valueAt('redis_keyspace_misses_total')).toBe(1);
    expect(valueAt('redis_errors_total', 'err="WRONGTYPE"')).toBe(1);
    expect(valueAt('redis_commands_failed_calls_total', 'cmd="lpush"')).toBe(1);
    expect(valueAt('redis_commands_total', 'cmd="flushdb"')).toBe(0);
    expect(types.get('redis_commands_total')).toBe('counter');
    expect(types.get('redis_memory_used_bytes')).toBe('gauge');
  });

  test('histogram buckets are cumulative and end at the number of calls', async () => {
    const { samples } = await read();
    const buckets = samples.filter(({ name, labels }) => name.endsWith('_bucket') && labels.startsWith('cmd="get"'));
    const counts = buckets.map(({ value }) => value);
    expect(counts.length).toBeGreaterThan(1);
    expect(counts).toEqual(counts.toSorted((a, b) => a - b));
    expect(counts.at(-1)).toBe(51);
  });

  test('show the load of each shard and worker', async () => {
    const { samples } = await read();
    const sum = (name: string) =>
      samples.filter((one) => one.name === `skein_${name}`).reduce((total, { value }) => total + value, 0);
    expect(sum('shard_keys')).toBe(3);
    expect(sum('shard_busy_seconds_total')).toBeGreaterThan(0);
    expect(sum('shard_latch_held_seconds_total')).toBeGreaterThan(0);
    expect(samples.filter(({ name }) => name === 'skein_shard_latch_waits_total')).toHaveLength(2);
    expect(sum('worker_commands_total')).toBeGreaterThan(50);
    await waitUntil('a measured load', async () => {
      const { json } = await server.ask('/figures');
      return (json as { workers: { busyMs: number }[] }).workers.every(({ busyMs }) => busyMs > 0);
    });
  });
});

test('metrics show the latch wait time caused by a slow script, and the fsync time', async () => {
  const skeinOptions = { workers: 2, shards: 1, 'connection-routing': 'even' };
  const server = await servers.start({ options: { appendonly: 'yes', appendfsync: 'always' }, skeinOptions });
  const [slow, other] = [await server.process.connect(), await server.process.connect()];
  const names = ['latch_holds', 'latch_commands', 'latch_spin_seconds', 'latch_wait_seconds', 'aof_fsync_seconds'];
  await waitUntil('all of them have grown', async () => {
    const script = slow.must('EVAL', 'for i = 1, 20000 do redis.call("GET", KEYS[1]) end', 1, 'k');
    await Promise.all([script, other.must('INCR', 'k')]);
    const { samples } = parse((await server.ask('/metrics')).text);
    return names.every((name) => samples.some((one) => one.name === `skein_${name}_total` && one.value > 0));
  });
});

/**
 * Metrics excluded from the comparison: they describe the exporter itself or features that Skein lacks, or come from
 * INFO keysizes, which Debian's exporter misparses.
 */
const OF_EXPORTER = /^redis_(db\d+_distrib_|exporter_|target_|last_key_groups_|db_keys_cached|config_io_threads)/;

test.skipIf(!isInstalled(EXPORTER))('metric types and labels match those of the real exporter', async () => {
  const server = await servers.start({ options: { 'latency-monitor-threshold': 1 } });
  const client = await server.process.connect();
  await client.must('MSET', 'a', '1', 'b', '2');
  for (const command of [
    ['SET', 'c', '3', 'EX', '100'],
    ['GET', 'a'],
    ['INCR', 'a', 'b'],
    ['LPUSH', 'a', 'b'],
  ])
    await client.call(...command);
  const port = await freePort();
  const address = ['-redis.addr', `redis://127.0.0.1:${server.process.port}`];
  const exporter = spawn(EXPORTER, [...address, '-web.listen-address', `127.0.0.1:${port}`], { stdio: 'ignore' });
  try {
    const ask = (): Promise<string> =>
      fetch(`http://127.0.0.1:${port}/metrics`).then(
        (response) => response.text(),
        () => '',
      );
    await waitUntil('the exporter', async () => (await ask()).includes('redis_up 1'));
    const theirs = typesAndLabels(await ask());
    const own = typesAndLabels((await server.ask('/metrics')).text);
    const different = [...theirs].filter(([name, form]) => !OF_EXPORTER.test(name) && own.get(name) !== form);
    expect(different).toEqual([]);
  } finally {
    exporter.kill();
  }
});

/** Maps each metric name to its type and label names. */
function typesAndLabels(text: string): Map<string, string> {
  const types = new Map([...text.matchAll(/^# TYPE (redis_\S+) (\w+)$/gm)].map(([, name, type]) => [name, type]));
  for (const [, name, labels] of text.matchAll(/^(redis_\w+)\{(.*)\} /gm)) {
    // Skein has no build id. A missing label is equivalent to an empty one.
    const names = [...labels.matchAll(/(\w+)="/g)]
      .map(([, label]) => label)
      .filter((label) => label !== 'redis_build_id');
    if (types.has(name)) types.set(name, `${types.get(name)!.split(' ')[0]} ${names.sort().join(',')}`);
  }
  return types;
}

test('/readyz returns 503 until the data is loaded', async () => {
  const options = { appendonly: 'yes' };
  const start: StartOptions = { command: SKEIN, options, skeinOptions: { workers: 2, shards: 2 } };
  const first = await processes.start(start);
  await (await first.connect()).pipeline(Array.from({ length: 400 }, (_, i) => ['SET', `k:${i}`, i]));
  await first.kill();
  const port = await freePort();
  processes.add(
    await ServerProcess.spawn({
      ...start,
      directory: first.directory,
      port: first.port,
      options: { ...options, 'key-load-delay': 10_000 },
      skeinOptions: { ...start.skeinOptions, 'http-port': port },
    }),
  );
  const status = (path: string) =>
    fetch(`http://127.0.0.1:${port}${path}`).then(
      (response) => response.status,
      () => 0,
    );
  await waitUntil('a server that loads', async () => (await status('/readyz')) === 503);
  expect(await status('/healthz')).toBe(200);
  await waitUntil('the data', async () => (await status('/readyz')) === 200, 30_000);
});
