/**
 * Checks that the resident set size stays within the formula of docs/guide/sizing.md while value sizes change and the
 * AOF is rewritten.
 */
import { readFileSync } from 'node:fs';
import { afterEach, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { infoNumber } from '../../support/worker-churn.ts';

const MB = 2 ** 20;
const MAXMEMORY_MB = 100;
const WORKERS = 1;
const SNAPSHOT_MB = 0.3 * MAXMEMORY_MB;
const RUNTIME_MB = 180 + 40 * (WORKERS - 1) + 2 * 25;
const RULE_MB = 1.4 * MAXMEMORY_MB + RUNTIME_MB + SNAPSHOT_MB;

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test('peak memory of a cache stays within the sizing rule, and the parts in INFO add up to its RSS', async () => {
  const server = await servers.start({
    command: SKEIN,
    options: { maxmemory: MAXMEMORY_MB * MB, 'maxmemory-policy': 'allkeys-random', appendonly: 'yes' },
    skeinOptions: { workers: WORKERS, shards: 8 },
  });
  const client = await server.connect();
  for (const size of [1000, 3000, 7000, 30_000]) {
    const value = Buffer.alloc(size, 'v');
    const keysPerBatch = Math.floor(MB / size);
    for (let batch = 0; batch < MAXMEMORY_MB; batch++)
      await client.pipeline(Array.from({ length: keysPerBatch }, (_, i) => ['SET', `${size}:${batch}:${i}`, value]));
  }
  const peakMb = Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${server.pid}/status`, 'latin1'))![1]) / 1024;
  expect(await infoNumber(client, 'evicted_keys')).toBeGreaterThan(50_000);
  expect(peakMb).toBeLessThan(RULE_MB);

  const info = String(await client.must('INFO', 'memory'));
  const field = (name: string): number => Number(new RegExp(`^${name}:(\\d+)`, 'm').exec(info)![1]);
  const parts = [
    'allocator_allocated',
    'allocator_frag_bytes',
    'allocator_rss_bytes',
    'mem_logs_and_snapshots',
    'mem_runtime',
  ];
  expect(parts.reduce((sum, name) => sum + field(name), 0)).toBe(field('used_memory_rss'));
  // mem_runtime is computed as the remainder, so bound it separately: it would absorb any pages that the pool fails to
  // account for.
  expect(field('mem_runtime') / MB).toBeLessThan(RUNTIME_MB);
});
