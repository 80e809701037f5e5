import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CHART, chartOfResults, RESULTS } from '../../bench/server/speed/speed-chart.ts';

test('the chart of the README shows the latest results: npm run bench -- chart', () => {
  expect(readFileSync(CHART, 'utf8')).toBe(chartOfResults(readFileSync(RESULTS, 'utf8')));
});
