/** Checks that with a million keys the dashboard stays usable and the server keeps serving other clients. */
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SAMPLE_LIMITS } from '../../../src/diagnosis/key-sample/random-keys.ts';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';
import { expectNames } from './key-page.ts';

const KEYS = 1_000_000;

describeWith([CHROMIUM], 'a million keys in the dashboard', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer({ options: { 'enable-debug-command': 'yes' } });
    address = started.address;
    client = await started.server.connect();
    await client.must('DEBUG', 'POPULATE', KEYS, 'key', 10);
    await client.must('SET', 'the-needle', 'found');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const callsOf = async (command: string) => {
    const text = String(await client.must('INFO', 'commandstats'));
    return Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(text)?.[1] ?? 0);
  };

  test('are listed and searched with incremental SCAN calls, never with KEYS', async () => {
    const page = await tests.open(`${address}#/keys`);
    const rows = page.getByRole('region', { name: 'Keys' }).getByRole('listitem');
    await waitUntil('the first page', async () => (await rows.count()) === 100);
    expect(await callsOf('scan')).toBeLessThan(5);

    await page.getByRole('searchbox').fill('*needle');
    await waitUntil('the only one', async () => (await rows.count()) === 1, 30_000);
    // Waits for the scan to finish. The page must scan the whole keyspace to establish that there is no other match.
    await page.getByText('Page 1').waitFor();
    expect(await callsOf('scan')).toBeGreaterThan(KEYS / 10_000);
    expect(await callsOf('keys')).toBe(0);
  });

  test('are scanned in large steps for a user who may read few of them', async () => {
    await client.must('ACL', 'SETUSER', 'default', 'resetkeys', '~the-*');
    onTestFinished(async () => void (await client.must('ACL', 'SETUSER', 'default', 'allkeys')));
    const before = await callsOf('scan');
    const page = await tests.open(`${address}#/keys`);
    await expectNames(page, ['the-needle']);
    await page.getByText('Page 1').waitFor();
    expect((await callsOf('scan')) - before).toBeLessThan(KEYS / 1000);
  });

  test('give their memory by prefix from a bounded sample', async () => {
    const page = await tests.open(`${address}#/hot-spots`);
    await page.getByRole('button', { name: 'Sample' }).click();
    await page.getByRole('row', { name: /^key:\* (1 M|99\d k) / }).waitFor();
    expect(await callsOf('randomkey')).toBeLessThanOrEqual(SAMPLE_LIMITS.draws);
  });

  test('can be scanned for the biggest keys without blocking other clients or the page', async () => {
    const page = await tests.open(`${address}#/hot-spots`);
    await page.getByRole('button', { name: 'Search' }).click();
    const bigKeys = page.getByRole('region', { name: 'Biggest keys' });
    await bigKeys.getByRole('row').nth(20).waitFor();
    const seen = new Set<number>();
    await waitUntil(
      'answers in the middle of the search',
      async () => seen.add(await callsOf('memory\\|usage')).size > 3,
    );
    expect(Math.max(...seen)).toBeLessThan(KEYS);
    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByRole('region', { name: 'Keys' }).getByRole('listitem').nth(99).waitFor();
    await page.getByRole('link', { name: 'Hot spots' }).click();
    await bigKeys.getByRole('button', { name: 'Stop' }).click();
    await bigKeys.getByRole('button', { name: 'Search again' }).waitFor();
  });
});
