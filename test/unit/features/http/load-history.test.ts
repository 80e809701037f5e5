import { expect, test } from 'vitest';
import type { Totals } from '../../../../src/features/http/dashboard/load-sample.ts';
import { createHttpMemory } from '../../../../src/features/http/http-memory.ts';
import { LoadHistory } from '../../../../src/features/http/load-history.ts';

const START_MS = 1_700_000_000_000;

function historyOf(seconds: readonly number[]): LoadHistory {
  const { history } = createHttpMemory();
  const writer = new LoadHistory(history);
  for (const second of seconds) {
    const totals: Totals = {
      timeMs: START_MS + second * 1000,
      commands: second * 7,
      memory: 1,
      resident: 2,
      clients: 3,
      latency: [],
      hits: 0,
      misses: 0,
      errors: 0,
      evicted: 0,
      expired: 0,
      received: 0,
      sent: 0,
    };
    writer.add(totals);
  }
  return new LoadHistory(history);
}

test('another thread reads the last hour, oldest first', () => {
  const samples = historyOf(Array.from({ length: 2001 }, (_, i) => i * 4)).read(START_MS + 8_000_000);
  expect([samples.length, samples[0].timeMs - START_MS]).toEqual([900, 4_404_000]);
  expect(samples.at(-1)).toMatchObject({ timeMs: START_MS + 8_000_000, commands: 7, resident: 2, median: null });
});

test('a period without samples is a gap, and samples from before the clock was set back are left out', () => {
  const rates = (seconds: number[]) =>
    historyOf(seconds)
      .read(START_MS + seconds.at(-1)! * 1000)
      .map(({ commands }) => commands);
  expect(rates([0, 4, 500, 504])).toEqual([7, null, 7]);
  expect(rates([500, 504, 100, 104])).toEqual([null, 7]);
});
