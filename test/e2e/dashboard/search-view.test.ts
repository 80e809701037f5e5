/** Tests the dashboard's Search view: indexes, their schemas, and queries. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

const SHOES = 'name TEXT WEIGHT 2 city TAG price AS cost NUMERIC SORTABLE';
const VECTOR = 'VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2';

describeWith([CHROMIUM], 'the search view of the dashboard', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer();
    address = started.address;
    client = await started.server.connect();
    await client.must(...`FT.CREATE shoes PREFIX 1 shoe: SCHEMA ${SHOES} look ${VECTOR}`.split(' '));
    await client.must(...`FT.CREATE looks ON JSON SCHEMA $.look AS look ${VECTOR}`.split(' '));
    for (let i = 10; i < 35; i++)
      await client.must('HSET', `shoe:${i}`, 'name', `<b>boot</b> ${i}`, 'city', i < 20 ? 'Oslo' : 'Rome', 'price', i);
    await client.must('HSET', 'shoe:wrong', 'price', 'much');
    await client.must('JSON.SET', 'picture', '$', '{"look":[1,2]}');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  async function rowsOf(page: Page, table: string): Promise<string[]> {
    const rows = await page.getByRole('table', { name: table }).getByRole('row').allInnerTexts();
    return rows.map((row) => row.trim().replace(/\s+/g, ' '));
  }

  /** Runs a query, and waits until the page shows the text `outcome`. */
  async function ask(page: Page, query: string, steps: string, outcome: string): Promise<void> {
    await page.getByRole('textbox', { name: 'Query' }).fill(query);
    await page.getByRole('textbox', { name: 'Steps' }).fill(steps);
    await page.getByRole('button', { name: 'Run' }).click();
    await page.getByText(outcome).waitFor();
  }

  test('lists the indexes, and shows the state and the schema of one', async () => {
    const page = await tests.open(`${address}#/search`);
    const list = page.getByRole('region', { name: 'Indexes' });
    await list.getByRole('link', { name: 'shoes' }).click();
    expect(await list.getByRole('link').allTextContents()).toEqual(['looks', 'shoes']);
    await list.getByText(/^[\d.]+ [KM]B$/).waitFor();
    const card = page.getByRole('region', { name: 'Index shoes' });
    await card.getByText('built', { exact: true }).waitFor();
    expect(await card.textContent()).toMatch(/TypeHASHPrefixesshoe:Documents25Terms\d+Failed to index1/);
    expect((await rowsOf(page, 'Schema')).slice(1)).toEqual([
      'name TEXT WEIGHT 2',
      'city TAG SEPARATOR ,',
      'cost price NUMERIC SORTABLE',
      'look VECTOR algorithm FLAT · data_type FLOAT32 · dim 2 · distance_metric L2',
    ]);

    await list.getByRole('link', { name: 'looks' }).click();
    await page.getByText('all keys').waitFor();
    await ask(page, '', '', '1 to 1 of 1');
    expect(await rowsOf(page, 'Result')).toEqual(['Key', 'picture']);
    await client.must('FT.DROPINDEX', 'looks');
    await page.getByRole('button', { name: 'Refresh' }).click();
    await page.getByRole('alert').getByText('Unknown index name').waitFor();
  });

  test('pages through results, runs aggregations, shows errors, and links to a document', async () => {
    const page = await tests.open(`${address}#/search?key=shoes`);
    await ask(page, 'boot', '', '1 to 20 of 25');
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText('21 to 25 of 25').waitFor();
    expect((await rowsOf(page, 'Result')).slice(0, 2)).toEqual([
      'Key name city cost',
      'shoe:30 <b>boot</b> 30 Rome 30',
    ]);
    expect(await page.getByRole('button', { name: 'Next' }).isDisabled()).toBe(true);

    await ask(page, '@cost:[18 21]', 'GROUPBY 1 @city REDUCE SUM 1 @cost AS sum SORTBY 2 @sum DESC', '1 to 2 of 2');
    expect(await rowsOf(page, 'Result')).toEqual(['city sum', 'Rome 41', 'Oslo 37']);
    await ask(page, '@cost:[', '', 'Syntax error');
    await ask(page, '*', 'FILTER "@cost', 'A quote in the steps is not closed.');
    await ask(page, 'sandal', '', 'Nothing found.');

    await ask(page, '@city:{oslo} @cost<11', '', '1 to 1 of 1');
    await page.getByRole('link', { name: 'shoe:10' }).click();
    await page.getByText('3 fields').waitFor();
  });
});
