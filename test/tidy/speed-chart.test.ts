import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { CHART, chartOfResults, RESULTS } from '../../bench/support/chart.ts';

test('the chart of GET and SET shows the latest results: npm run bench -- chart', () => {
  expect(readFileSync(CHART, 'utf8')).toBe(chartOfResults(readFileSync(RESULTS, 'utf8')));
});
