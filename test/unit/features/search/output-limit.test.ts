/**
 * Checks that a query's memory usage stays close to the output buffer limit, and that every reply within the limit is
 * still sent.
 */
import { afterEach, expect, test, vi } from 'vitest';
import { Budget } from '../../../../src/engine/api/budget.ts';
import { SearchServer } from './search-server.ts';

const LIMIT = 2 ** 20;
const COUNT = 200;
const VECTOR = 'PARAMS 2 q AAAA';
const KNN = `*=>[KNN\t${COUNT}\t@v\t$q] ${VECTOR} DIALECT 2`;
const HYBRID = `FT.HYBRID i SEARCH word VSIM @v $q KNN 2 K ${COUNT} COMBINE RRF 2 WINDOW ${COUNT} LOAD *`;

const server = new SearchServer({ shards: 3, journalled: false });
server.line('FT.CREATE i SCHEMA t TEXT n NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2');
server.line('FT.CREATE j ON JSON SCHEMA $.n AS n NUMERIC');
for (let n = 0; n < COUNT; n++)
  server.call(
    'HSET',
    `k${n}`,
    't',
    'word a b'.padEnd(10_000, ' a'),
    'n',
    n,
    'v',
    Buffer.of(0, n, 0, 65),
    'long',
    'x'.repeat(50_000),
  );
server.call('JSON.SET', 'json', '$', JSON.stringify({ n: 1, long: ['x'.repeat(5 * LIMIT)] }));
server.indexBytes();
afterEach(() => vi.restoreAllMocks());

/** Applies the output limit LIMIT to the following commands, and records their peak heap usage. */
function limitOutput(): { peakBytes: number } {
  const seen = { peakBytes: 0 };
  class WatchedBudget extends Budget {
    override hold(bytes: number): void {
      super.hold(bytes);
      seen.peakBytes = Math.max(seen.peakBytes, this.heapBytes);
    }
  }
  const { ctx } = server.parts().executor;
  vi.spyOn(ctx, 'newBudget').mockImplementation((kind) => new WatchedBudget(kind, ctx.shardLimits, 0, LIMIT));
  return seen;
}

test.each([
  'FT.SEARCH i * LIMIT 0 200',
  `FT.SEARCH i * RETURN 300 ${Array.from({ length: 100 }, (_, i) => `long AS f${i}`).join(' ')} LIMIT 0 1`,
  `FT.SEARCH i word RETURN 1 t HIGHLIGHT TAGS ${'<'.repeat(60_000)} > LIMIT 0 80`,
  'FT.SEARCH j *',
  'FT.AGGREGATE i * LOAD *',
  'FT.AGGREGATE i * LOAD * SORTBY 1 @n LIMIT 0 200',
  'FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 100',
  `FT.AGGREGATE i ${KNN} LOAD *`,
  `${HYBRID} LIMIT 0 200 ${VECTOR}`,
])('a reply over the output limit closes the connection before it is fully built (%#)', (line) => {
  const seen = limitOutput();
  expect(server.inSteps(line, () => {})).toBe('closed');
  expect(seen.peakBytes).toBeLessThan(4 * LIMIT);
});

test.each([
  'FT.SEARCH i * SORTBY n LIMIT 180 17',
  `FT.SEARCH i ${KNN}`,
  'FT.AGGREGATE i * LOAD 1 long APPLY 0-@n AS m SORTBY 1 @m LIMIT 170 17',
  `FT.SEARCH i * RETURN 100 ${'long '.repeat(100)}LIMIT 0 1`,
  'FT.SEARCH i word RETURN 1 t SUMMARIZE LIMIT 0 120',
  `FT.AGGREGATE i ${KNN} LOAD * LIMIT 100 50 LIMIT 20 17`,
  `${HYBRID} LIMIT 50 17 ${VECTOR}`,
])('a reply that fits is complete although its candidates do not fit (%#)', (line) => {
  const answer = (): unknown => (server.line(line) as unknown[]).slice(0, line.includes('HYBRID') ? -1 : undefined);
  const expected = answer();
  expect(JSON.stringify(expected).length).toBeGreaterThan(1000);
  const seen = limitOutput();
  expect(answer()).toEqual(expected);
  // Each row is counted three times: as a hit, as a pending row, and in encoded form. Keeping all candidates would take
  // twelve times the limit.
  expect(seen.peakBytes).toBeLessThan(6 * LIMIT);
});

test('rows that remain in a cursor do not count toward the output limit', () => {
  limitOutput();
  expect((server.line('FT.AGGREGATE i * LOAD * WITHCURSOR COUNT 2') as unknown[])[0]).toHaveLength(3);
});

test('a query returns complete hits while writes keep reordering its result page', () => {
  limitOutput();
  const reorder = (step: number): unknown => server.call('HSET', `k${(step * 7) % COUNT}`, 'n', -step);
  const reply = server.inSteps('FT.SEARCH i * SORTBY n RETURN 1 long LIMIT 150 10', reorder) as unknown[];
  expect(reply.filter(Array.isArray).map(([, long]) => long.length)).toEqual(new Array(10).fill(50_000));
});
