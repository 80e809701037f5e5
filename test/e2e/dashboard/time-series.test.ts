/** The chart of a time series in the key browser. */
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';
import { details } from './key-page.ts';

/** Records the right-aligned texts that are drawn on a canvas, which are the labels of the value axis. */
const RECORD_LABELS = `(() => {
  const { fillText } = CanvasRenderingContext2D.prototype;
  window.labels = new Map();
  CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
    if (this.textAlign === 'right') labels.set(text, x - this.measureText(text).width);
    fillText.call(this, text, x, y);
  };
})()`;

describeWith([CHROMIUM], 'the chart of a time series', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer();
    address = `${started.address}#/keys`;
    client = await started.server.connect();
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  async function create(key: string, values: readonly number[]): Promise<void> {
    await client.must('TS.CREATE', key);
    await client.must('TS.MADD', ...values.flatMap((value, i) => [key, 1_800_000_000_000 + i * 60_000, value]));
  }

  test.each([
    ['millions', [12_000_000, 48_500_000, 31_000_000]],
    ['close', [-1_000_000_001, -1_000_000_004, -1_000_000_002]],
    ['small', [0.0001, 0.00014, 0.00012]],
    ['tiny', [1e-9, 4e-9, 2e-9]],
    ['huge', [1e20, 4e20, 2e20]],
  ])('has whole and distinct labels for %s values', async (key, values) => {
    await create(key, values);
    const page = await tests.open(address);
    await page.evaluate(RECORD_LABELS);
    await page.getByRole('link', { name: key }).click();
    await waitUntil('three labels', () => page.evaluate<boolean>('labels.size >= 3'));
    const labels = await page.evaluate<[text: string, left: number][]>('[...labels]');
    expect(labels.filter(([, left]) => left < 0)).toEqual([]);
    const numbers = labels.map(([text]) => Number(text.replaceAll('\u202f', '')));
    const inRange = numbers.filter((number) => number >= Math.min(...values) && number <= Math.max(...values));
    expect(inRange.length).toBeGreaterThanOrEqual(2);
  });

  test('shows the last value, and the value under the pointer with its time', async () => {
    await create('few', [0.00011, 1_234_567.5, 3]);
    const page = await tests.open(`${address}?key=few`, { timezoneId: 'UTC' });
    const legend = details(page).locator('.legend');
    await legend.getByText('3', { exact: true }).waitFor();
    await details(page).locator('.u-over').hover();
    await legend.getByText('1\u202f234\u202f567.5').waitFor();
    expect(await legend.locator('time').textContent()).toBe('2027-01-15 08:01:00.000');
  });

  test('names the two lines of a long series', async () => {
    await create(
      'many',
      Array.from({ length: 2000 }, (_, i) => i % 7),
    );
    const terms = details(await tests.open(`${address}?key=many`)).locator('.legend dt');
    await terms.first().waitFor();
    expect(await terms.allTextContents()).toEqual(['minimum', 'maximum']);
  });
});
