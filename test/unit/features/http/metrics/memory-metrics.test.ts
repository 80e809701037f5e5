/** Tests what the metrics and the health checks report about memory. */
import { expect, test } from 'vitest';
import { COUNTER } from '../../../../../src/engine/stats/server-counters.ts';
import { answerLiveness, answerReadiness } from '../../../../../src/features/http/health-checks.ts';
import type { HttpExchange } from '../../../../../src/features/http/http-exchange.ts';
import { answerMetrics } from '../../../../../src/features/http/metrics/metrics.ts';
import { InProcess } from '../../../commands/in-process.ts';

function ask({ server }: InProcess, route: (exchange: HttpExchange) => void): { status: number; text: string } {
  let answer = { status: 0, text: '' };
  const send = (status: number, _type: string, text: string) => (answer = { status, text });
  route({ client: { hasLoggedIn: true, server }, send } as unknown as HttpExchange);
  return answer;
}

/** Returns the metrics without labels. */
function metricsOf(server: InProcess): Record<string, number> {
  const samples = ask(server, answerMetrics).text.matchAll(/^(\w+) (\S+)$/gm);
  return Object.fromEntries(Array.from(samples, ([, name, value]) => [name, Number(value)]));
}

test('the parts of the memory add up to the resident size, and times are in seconds', () => {
  const server = new InProcess();
  server.run('SET', 'key', 'value');
  server.server.ownCounters[COUNTER.defragTotalMs] = 2500;
  server.server.ownCounters[COUNTER.defragCurrentMs] = 500;
  const metrics = metricsOf(server);
  const parts = [
    ...['redis_allocator_allocated_bytes', 'redis_allocator_frag_bytes', 'redis_allocator_rss_bytes'],
    ...['skein_memory_logs_and_snapshots_bytes', 'skein_memory_runtime_bytes'],
  ];
  expect(parts.reduce((sum, name) => sum + metrics[name], 0)).toBe(metrics['redis_memory_used_rss_bytes']);
  expect(metrics).toMatchObject({ skein_defrag_seconds_total: 2.5, skein_defrag_current_seconds: 0.5 });
  expect(server.run('INFO', 'memory')).toContain(`mem_returns_pages:${metrics['skein_memory_returns_pages']}\r\n`);
});

test('the metrics show what compression saves', () => {
  const server = new InProcess();
  expect(metricsOf(server)).toMatchObject({ skein_compressed_strings: 0, skein_compressed_strings_ratio: 1 });
  server.run('CONFIG', 'SET', 'string-compression', 'yes');
  server.run('SET', 'key', 'value '.repeat(100));
  const metrics = metricsOf(server);
  const stored = metrics['skein_compressed_strings_bytes'];
  expect(metrics).toMatchObject({ skein_compressed_strings: 1, skein_compressed_strings_original_bytes: 600 });
  expect(metrics['skein_compressed_strings_ratio']).toBeCloseTo(600 / stored, 1);
  expect(metrics['skein_memory_uncompressed_bytes']).toBeGreaterThan(metrics['redis_memory_used_bytes']);
});

test("the container's use is shown only while it has a limit", () => {
  const server = new InProcess();
  const shown = () => Object.entries(metricsOf(server)).filter(([name]) => name.startsWith('skein_container_'));
  expect(shown()).toEqual([['skein_container_memory_limit_bytes', 0]]);
  server.server.samples.container.set(1000, 700, { evictAbove: 200, refuseAbove: 250 });
  expect(shown()).toEqual([
    ['skein_container_memory_limit_bytes', 1000],
    ['skein_container_memory_used_bytes', 700],
    ['skein_container_max_data_bytes', 200],
  ]);
});

test.each(['maxmemory', "its container's limit"])('a server that refuses writes at %s is alive and ready', (limit) => {
  const server = new InProcess();
  const { container } = server.server.samples;
  server.parts().executor.memory.container = container;
  server.run('SET', 'key', 'value');
  if (limit === 'maxmemory') server.run('CONFIG', 'SET', 'maxmemory', 1);
  else container.set(1000, 1000, { evictAbove: 0, refuseAbove: 0 });
  expect(server.run('SET', 'other', 'value')).toMatch(/^-OOM/);
  expect([ask(server, answerLiveness).status, ask(server, answerReadiness).status]).toEqual([200, 200]);
});
