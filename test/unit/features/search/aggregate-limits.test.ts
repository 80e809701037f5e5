/** Tests the limits on one aggregation: heap usage, run time and maxmemory. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { parseExpression } from '../../../../src/features/search/aggregate/expression.ts';
import { budgetWith } from '../../../support/budgets.ts';
import type { Reply } from '../../../support/reply-reader.ts';
import { SearchServer } from './search-server.ts';

function serverWith(documents: number): SearchServer {
  const server = new SearchServer({ shards: 2, journalled: false });
  server.line('FT.CREATE i SCHEMA n NUMERIC');
  for (let n = 0; n < documents; n++) server.call('HSET', `k${n}`, 'n', n);
  return server;
}

test.each(['substr(format("%s%s", @n, $p), 0, 20)', 'split(format("%s is the first part,%s", @n, $p), ",", "x")'])(
  'the result of %s does not keep its long argument alive',
  (text) => {
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as () => void;
    const long = 'x'.repeat(900_000);
    const budget = budgetWith();
    const expression = parseExpression(text, { use() {}, parameter: () => long }, budget);
    collect();
    const before = getHeapStatistics().used_heap_size;
    const kept = Array.from({ length: 50 }, (_, n) => {
      budget.endStep();
      return expression({ id: '', values: new Map([['n', n]]) });
    });
    collect();
    expect(getHeapStatistics().used_heap_size - before).toBeLessThan((kept.length * long.length) / 2);
  },
);

test('many contains() calls on long strings in one row exceed the work limit', () => {
  const params = ['PARAMS', 4, 'a', 'a'.repeat(2 ** 19), 'b', 'b'.repeat(2 ** 17)];
  const run = (calls: number) =>
    serverWith(1).line(`FT.AGGREGATE i * APPLY 0${'+contains($a,$b)'.repeat(calls)} AS x`, ...params);
  expect(run(1)).toEqual([1, ['x', '0']]);
  expect(run(16)).toMatch('too much work');
});

test('search-max-aggregate-results bounds the count of LIMIT', () => {
  const server = serverWith(3);
  server.line('CONFIG SET search-max-aggregate-results 2');
  expect(server.line('FT.AGGREGATE i * LOAD 1 n LIMIT 0 2')).toHaveLength(3);
  expect(server.line('FT.AGGREGATE i * LOAD 1 n LIMIT 0 3')).toBe('-LIMIT exceeds maximum of 2');
  server.line('FT.CONFIG SET MAXAGGREGATERESULTS -1');
  expect(server.line('FT.AGGREGATE i * LOAD 1 n LIMIT 0 3')).toHaveLength(4);
});

test('the timeout counts the work of the stages, but not the build of the index', () => {
  const server = serverWith(500);
  let readings = 0;
  // Time passes with each reading of the clock, and much faster while the index grows.
  const indexBytes = () => server.access.spaces.reduce((sum, ks) => sum + ks.index!.arena.liveBytes(), 0);
  server.uptimeMs = () => (readings++ + indexBytes()) / 100;
  const beganMs = server.uptimeMs();
  expect(server.line('FT.AGGREGATE i @n:[7,7] LOAD 1 n TIMEOUT 2')).toEqual([1, ['n', '7']]);
  expect(server.uptimeMs() - beganMs).toBeGreaterThan(100);
  const longRows = (expression: string) =>
    server.line(`FT.AGGREGATE i @n:[1,400] FILTER ${expression} TIMEOUT 2 PARAMS 2 p`, 'x'.repeat(100_000));
  expect(longRows('0')).toEqual([0]);
  expect(longRows('!strlen($p)')).toBe('-Timeout limit was reached');
});

test('search-index-cursor-limit bounds the cursors of each index, within the limit of the server', () => {
  const server = serverWith(2);
  server.line('FT.CREATE other SCHEMA n TAG');
  const open = (index: string) => server.line(`FT.AGGREGATE ${index} * WITHCURSOR COUNT 1`) as Reply[];
  expect(server.line('FT.CONFIG SET INDEX_CURSOR_LIMIT 1')).toBe('OK');
  const [, id] = open('i');
  expect(open('i')).toBe('-INDEX_CURSOR_LIMIT of 1 has been reached for an index');
  expect(open('other')[1]).toBeGreaterThan(0);
  server.line(`FT.CURSOR DEL i ${id}`);
  expect(open('i')[1]).toBeGreaterThan(0);

  server.line('CONFIG SET search-index-cursor-limit 1000');
  expect(server.line('CONFIG GET search-index-cursor-limit')).toEqual(['search-index-cursor-limit', '512']);
  for (let count = 2; count < 512; count++) expect(open('i')[1]).toBeGreaterThan(0);
  expect(open('other')).toBe('-Too many cursors: at most 512 can be open');
});

test('cursors take at most a tenth of maxmemory, and FT.INFO counts them', () => {
  const server = serverWith(100);
  server.line('FT.CREATE other SCHEMA n TAG');
  server.line('CONFIG SET maxmemory 20mb');
  const open = (index: string) =>
    server.line(`FT.AGGREGATE ${index} * APPLY $p AS p WITHCURSOR COUNT 1 PARAMS 2 p`, 'x'.repeat(9000)) as Reply[];
  const [, id] = open('i');
  expect(open('other')[1]).toBeGreaterThan(0);
  expect(open('i')).toBe('-OOM the open cursors need too much memory');
  const info = server.line('FT.INFO i') as Reply[];
  expect(info[info.indexOf('cursor_stats') + 1]).toEqual([
    ...['global_idle', 2, 'global_total', 2, 'index_capacity', 128, 'index_total', 1],
  ]);
  server.line(`FT.CURSOR DEL i ${id}`);
  expect(open('i')[1]).toBeGreaterThan(0);
});
