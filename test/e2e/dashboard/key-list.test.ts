/** The list of the key browser: its filters, its layout, and how it follows changes of the server. */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { FEATURE_TYPES } from '../../../src/features/type-list.ts';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';
import { answer, details, expectNames, keyList } from './key-page.ts';

describeWith([CHROMIUM], 'the list of keys', () => {
  const tests = new DashboardTests();
  let server: ServerProcess;
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    ({ server, address } = await tests.startServer());
    client = await server.connect();
  });
  beforeEach(() => client.must('FLUSHALL').then(() => {}));
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const create = (names: readonly string[]) => client.must('MSET', ...names.flatMap((name) => [name, 'the value']));
  const numbered = (count: number) => Array.from({ length: count }, (_, i) => `key:${i}`);
  const open = (view = 'keys') => tests.open(`${address}#/${view}`);

  test('finds names that contain the special characters of patterns', async () => {
    const [user1, user12] = ['App\\Models\\User:1', 'App\\Models\\User:12'];
    await create(['cart[42]', 'old-cart[42]', 'cart4', user1, user12, 'page?id=1', 'page-id=1']);
    const page = await open();
    for (const [text, names] of [
      ['cart[42]', ['cart[42]', 'old-cart[42]']],
      [user1, [user1, user12]],
      ['cart[42]*', ['cart[42]']],
      ['App\\Models\\*', [user1, user12]],
      ['?id', ['page?id=1']],
      ['cart[0-9]', ['cart4']],
    ] as const) {
      await page.getByRole('searchbox').fill(text);
      await expectNames(page, names);
    }
  });

  test('filters by every type, under a readable name', async () => {
    const types = {
      array: 'ARSET # 0 a',
      JSON: 'JSON.SET # $ 1',
      'time series': 'TS.CREATE #',
      'vector set': 'VADD # VALUES 2 1 0 a',
      suggestions: 'FT.SUGADD # a 1',
      'Bloom filter': 'BF.ADD # a',
      'cuckoo filter': 'CF.ADD # a',
      'count-min': 'CMS.INITBYDIM # 9 2',
      'top-k': 'TOPK.RESERVE # 2',
      't-digest': 'TDIGEST.CREATE #',
    };
    expect(Object.keys(types)).toHaveLength(FEATURE_TYPES.length);
    for (const [i, line] of Object.values(types).entries()) await client.must(...line.replace('#', `k${i}`).split(' '));
    const page = await open();
    for (const [i, label] of Object.keys(types).entries()) {
      await page.getByRole('combobox', { name: 'Type' }).selectOption({ label });
      await expectNames(page, [`k${i}`]);
      expect(await keyList(page).getByRole('listitem').textContent()).toBe(`${label}k${i}`);
    }
  });

  test('tells apart names and fields that differ in spaces', async () => {
    await create(['a b', 'a  b', 'a b ', ' a b']);
    await client.must('HSET', Buffer.from('a\u00a0b'), 'f', '1', 'f ', '2');
    const page = await open();
    await expectNames(page, ['a b', 'a\\x20\\x20b', 'a b\\x20', '\\x20a b', 'a\\xc2\\xa0b']);
    await page.getByRole('link', { name: 'a\\xc2\\xa0b' }).click();
    await page.getByRole('row', { name: 'f\\x20 2' }).waitFor();
  });

  test('shows the value beside a key far down the list, at 1280 x 800', async () => {
    await create(numbered(100));
    const page = await open();
    await keyList(page).getByRole('link').nth(99).click();
    const box = (await details(page).getByText('the value').boundingBox())!;
    expect(box.y).toBeGreaterThan(0);
    expect(box.y + box.height).toBeLessThan(800);
    expect(await page.evaluate('document.documentElement.scrollHeight')).toBe(800);
  });

  test('stays on its page when a key is deleted, and when it is refreshed', async () => {
    await create(numbered(201));
    const page = await open();
    const links = keyList(page).getByRole('link');
    const deleteFirst = async () => {
      await links.first().click();
      await details(page).getByRole('button', { name: 'Delete' }).click();
      await answer(page, 'Delete');
    };
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText('Page 2').waitFor();
    const second = await links.allTextContents();
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByText('Page 3').waitFor();
    await deleteFirst();
    await expectNames(page, second);
    await deleteFirst();
    await expectNames(page, second.slice(1));
    await client.must('DEL', second[1]);
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectNames(page, second.slice(2));
    await page.getByText('Page 2').waitFor();
  });

  test('does not take a double click on Next for Stop', async () => {
    await create(numbered(201));
    const page = await open();
    await keyList(page).getByRole('link').nth(99).waitFor();
    const held = Promise.withResolvers<void>();
    await page.route('**/pipeline', (route) => held.promise.then(() => route.continue()));
    await page.getByRole('button', { name: 'Next' }).click();
    await page.getByRole('button', { name: 'Stop' }).waitFor();
    await page.mouse.down();
    await page.mouse.up();
    held.resolve();
    await page.getByText('Page 2').waitFor();
  });

  test('Refresh shows the changes of other clients in the list, the tree and the value', async () => {
    await create(['a:1']);
    const page = await open('keys?key=a:1');
    await expectNames(page, ['a:1']);
    await details(page).getByText('the value').waitFor();
    await client.must('MSET', 'a:1', 'changed', 'a:2', 'new');
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectNames(page, ['a:1', 'a:2']);
    await details(page).getByText('changed').waitFor();
    await page.getByText('Tree', { exact: true }).click();
    await page.getByRole('button', { name: 'a: 2' }).click();
    await create(['a:3']);
    await page.getByRole('button', { name: 'Refresh' }).click();
    await expectNames(page, ['a:1', 'a:2', 'a:3']);
  });

  test('opens a hot key in its database, and asks if several have it', async () => {
    await client.must('HOTKEYS', 'START', 'METRICS', 1, 'NET');
    await client.must('SET', 'twice', 'in 0');
    await client.must('SELECT', 3);
    await client.must('MSET', 'once', 'only in 3', 'twice', 'also in 3');
    await client.must('SELECT', 0);
    await client.must('HOTKEYS', 'STOP');
    const page = await open('hot-spots');
    await page.getByRole('link', { name: 'once' }).click();
    await details(page).getByText('only in 3').waitFor();
    await page.goBack();
    await page.getByRole('region', { name: 'Hot keys' }).getByRole('link', { name: 'twice' }).click();
    await details(page).getByRole('link', { name: 'db 3' }).click();
    await details(page).getByText('also in 3').waitFor();
  });

  test('recovers by itself from a restart, whether or not it was used meanwhile', async () => {
    await create(['saved']);
    await client.must('SAVE');
    await create(['lost']);
    const [idle, used] = [await open(), await open()];
    for (const page of [idle, used]) {
      await expectNames(page, ['saved', 'lost']);
      await page.getByText(/^up /).waitFor();
    }
    await server.kill();
    await used.getByRole('link', { name: 'saved' }).click();
    await used.getByRole('button', { name: 'Refresh' }).click();
    for (const pane of [details(used), keyList(used)]) await pane.getByText('not responding').waitFor();
    // Without statistics, as for a user who may not run INFO, the page cannot see the restart and has to retry.
    await used.route('**/figures', (route) => route.abort());
    server = await server.restart();
    client = await server.connect();
    await details(used).getByText('the value').waitFor();
    for (const page of [idle, used]) await expectNames(page, ['saved']);
  });
});
