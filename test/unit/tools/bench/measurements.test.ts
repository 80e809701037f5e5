/** Tests the parts of the benchmarks that compute or parse published figures. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { loadTable, meanTable } from '../../../../bench/server/sweep/sweep-tables.ts';
import { coreCounts, parseCpuList } from '../../../../bench/support/affinity.ts';
import { totalsOf } from '../../../../bench/support/memtier.ts';
import { type Costs, warmUp } from '../../../../bench/support/operation-costs.ts';

test('reads the totals of a real run of memtier_benchmark', () => {
  const report = readFileSync(new URL('memtier-stdout.txt', import.meta.url), 'utf8');
  expect(totalsOf(report)).toEqual({ perSecond: 8397.54, p50Ms: 80.895, p99Ms: 675.839 });
  expect(() => totalsOf('connection refused')).toThrow('reported no Ops/sec');
});

test('a warm-up lasts until the JIT compiler is idle, and reports when it reaches its limit instead', async () => {
  const shares = [0.5, 0.01, 0.2, 0.04, 0, 0.9];
  const run = async () => ({ cpuMicros: shares.length, compilerShare: shares.shift() ?? 1 });
  expect(await warmUp(run, 2)).toEqual({ first: 6, isSteady: true });
  expect(shares).toEqual([0.9]);
  expect(await warmUp(run, 2)).toEqual({ first: 1, isSteady: false });
});

test('core counts double up to the number of available cores, and CPU lists are parsed', () => {
  expect([1, 2, 6, 8].map(coreCounts)).toEqual([[1], [1, 2], [1, 2, 4, 6], [1, 2, 4, 8]]);
  expect(parseCpuList('2-4,8,10-11')).toEqual([2, 3, 4, 8, 10, 11]);
});

test('the sweep sorts by the ratios of Skein, and compares its shard counts by geometric means', () => {
  const skein = { kind: 'skein', program: 'node', args: [] } as const;
  const specs = [
    ...['Redis', 'Valkey'].map((name) => ({ name, command: { kind: 'stock', program: name, args: [] } as const })),
    { name: 'Skein, 1 shard', command: skein, skeinOptions: { shards: 1 } },
    { name: 'Skein, 16 shards', command: skein, skeinOptions: { shards: 16 } },
  ];
  const row = (template: string, ...ratios: (number | undefined)[]) => ({
    template,
    costs: ratios.map((cpuRatio) => (cpuRatio === undefined ? undefined : ({ cpuRatio, isSteady: true } as Costs))),
  });
  const rows = [row('cheap', 1, 20, 1, 1), row('costly', 1, undefined, 4, 9)];
  expect(loadTable(specs, rows).join()).toMatch(/costly.*cheap/);
  expect(meanTable(specs, rows).slice(1)).toEqual([
    '| Valkey | 1 | 20.00 | – | 1 | 20.00 |',
    '| Skein, 1 shard | 2 | 2.00 | 1.00 | 1 | 4.00 |',
    '| Skein, 16 shards | 2 | 3.00 | 1.50 | 1 | 9.00 |',
  ]);
});
