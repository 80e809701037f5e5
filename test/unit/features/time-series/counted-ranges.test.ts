/** Range queries with COUNT, which read only the chunks that their rows need. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { AGGREGATORS } from '../../../../src/features/time-series/aggregate.ts';
import { ChunkReader } from '../../../../src/features/time-series/gorilla.ts';
import { SeriesServer } from './series-server.ts';

const server = new SeriesServer();

/** Creates the series `k` with short chunks, from pairs of a time step and a value. */
function fill(samples: (readonly [number, number | string])[]): void {
  let at = 0;
  server.must('DEL k', 'TS.CREATE k CHUNK_SIZE 48');
  for (const [step, value] of samples) server.must(`TS.ADD k ${(at += step)} ${value}`);
}

test('COUNT returns the first rows of the query without it', async () => {
  const value = fc.oneof(
    fc.constant('nan'),
    fc.double({ min: 0, max: 9, noNaN: true }).map((x) => x + 0.1),
  );
  const samples = fc.array(fc.tuple(fc.constantFrom(1, 1, 2, 40), value), { minLength: 20, maxLength: 80 });
  const aggregation = fc
    .tuple(
      fc.constantFrom(...AGGREGATORS, 'twa', 'twa,countnan'),
      fc.constantFrom(1, 3, 50),
      fc.constantFrom('', ' EMPTY'),
    )
    .map(([name, duration, empty]) => ` AGGREGATION ${name} ${duration}${empty}`);
  const query = fc.tuple(
    fc.constantFrom('TS.RANGE k ', 'TS.REVRANGE k '),
    fc.constantFrom('- +', '30 +', '- 200', '45 300'),
    fc.constantFrom('', ' FILTER_BY_VALUE 2 8'),
    fc.option(aggregation, { nil: '' }),
  );
  await fc.assert(
    fc.property(samples, fc.array(query, { minLength: 5 }), fc.integer({ min: 1, max: 6 }), (all, queries, count) => {
      fill(all);
      for (const line of queries.map((parts) => parts.join('')))
        expect(server.must(`${line} COUNT ${count}`), line).toEqual((server.must(line) as unknown[]).slice(0, count));
    }),
  );
});

test.each(['AGGREGATION avg 10', 'FILTER_BY_VALUE 0 5000'])(
  'the newest row with %s decodes only the last chunks',
  (option) => {
    fill(Array.from({ length: 2000 }, (_, i) => [1, i + 0.1]));
    using opens = vi.spyOn(ChunkReader.prototype, 'open');
    expect(server.must(`TS.REVRANGE k - + COUNT 1 ${option}`)).toEqual([[2000, '1999.1']]);
    expect(opens.mock.calls.length).toBeLessThan(4);
    expect(server.info('k')['chunkCount']).toBeGreaterThan(50);
  },
);
