/** A restricted user sees only the keys and actions that the ACL rules allow, and the page adds nothing to ACL LOG. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, signIn } from './dashboard-browser.ts';
import { answer, details, expectNames, keyList, submit } from './key-page.ts';

const KEYS = [
  'SET app:string text',
  'HSET app:hash field value',
  'RPUSH app:list element',
  'SADD app:set member',
  'ZADD app:zset 1 member',
  'XADD app:stream 1 field value',
  'ARSET app:array 1 element',
  'JSON.SET app:json $ [1]',
  'BF.ADD app:bloom item',
  'TS.ADD app:series 1 1',
].map((line) => line.split(' '));
const NAMES = KEYS.map(([, name]) => name);

describeWith([CHROMIUM], 'the dashboard of a restricted user', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;
  /** The bodies of all responses to the page's requests for data. */
  let received: string[];

  beforeAll(async () => {
    const started = await tests.startServer({ options: { requirepass: 'root' } });
    address = started.address;
    client = await started.server.connect();
    await client.must('AUTH', 'root');
  });
  beforeEach(async () => {
    received = [];
    for (const line of ['FLUSHALL', 'ACL LOG RESET', 'SLOWLOG RESET']) await client.must(...line.split(' '));
    for (const command of KEYS) await client.must(...command);
    await client.must('MSET', ...Array.from({ length: 400 }, (_, i) => [`classified:app:${i}`, 'x']).flat());
  });
  afterEach(async () => {
    for (const { page } of tests.pages) await page.unrouteAll({ behavior: 'ignoreErrors' });
    await tests.closePages();
    expect(await client.must('ACL', 'LOG')).toEqual([]);
    expect(received.filter((body) => body.includes('classified'))).toEqual([]);
  });
  afterAll(() => tests.end());

  async function openAs(rules: string, view: string): Promise<Page> {
    await client.must('ACL', 'SETUSER', 'ann', 'reset', 'on', '>pw', ...rules.split(' '));
    const page = await tests.open(`${address}#/${view}`);
    await page.route(/\/(pipeline|dashboard-data|figures|compression-estimate)/, async (route) => {
      const response = await route.fetch();
      received.push(await response.text());
      await route.fulfill({ response });
    });
    await signIn(page, 'ann', 'pw');
    return page;
  }

  /** Opens a key, and returns the buttons of its pane once the value is shown. */
  async function actionsOf(page: Page, name: string): Promise<string[]> {
    await keyList(page).getByRole('link', { name, exact: true }).click();
    await details(page).getByRole('heading', { name }).waitFor();
    await details(page).locator('.value').locator('pre, td, dd').first().waitFor();
    expect(await page.getByRole('alert').allTextContents()).toEqual([]);
    return details(page).getByRole('button').allTextContents();
  }

  test('lists, filters and shows only readable keys, and offers a reader no change', async () => {
    const page = await openAs('~app:* +@read', 'keys');
    await expectNames(page, NAMES);
    for (const name of NAMES) expect(await actionsOf(page, name), name).toEqual(['Reload']);
    expect(await page.getByRole('button', { name: 'New key' }).count()).toBe(0);
    await page.getByRole('searchbox').fill('app:se');
    await expectNames(page, ['app:set', 'app:series']);
    await page.getByRole('searchbox').fill('app');
    await expectNames(page, NAMES);
    await page.getByText('Tree', { exact: true }).click();
    await page.getByRole('button', { name: 'app: 10 100 %' }).waitFor();
    await page.goto(`${address}#/keys?key=other`);
    await details(page).getByText('This user does not have permission').waitFor();
    expect(received.join()).toContain('app:string');
  });

  test('follows read-only and write-only patterns', async () => {
    const page = await openAs('%R~app:hash ~app:set %W~classified:* +@all', 'keys');
    await expectNames(page, ['app:hash', 'app:set']);
    expect(await actionsOf(page, 'app:hash')).toEqual(['Reload']);
    expect(await actionsOf(page, 'app:set')).toEqual(['Reload', 'Change expiry', 'Delete', 'Add', 'Delete']);
    await page.getByRole('button', { name: 'New key' }).click();
    await (await submit(page, 'Add', 'other', '', 'value')).getByText('No permissions to access a key').waitFor();
  });

  test('follows selectors, and offers only the changes whose commands are allowed', async () => {
    const page = await openAs('~* +set (~app:hash ~app:string +@read) (~app:hash +hsetnx +hdel)', 'keys');
    await expectNames(page, ['app:hash', 'app:string']);
    expect(await actionsOf(page, 'app:string')).toEqual(['Reload', 'Edit']);
    expect(await actionsOf(page, 'app:hash')).toEqual(['Reload', 'Add', 'Delete']);
    await details(page).getByRole('button', { name: 'Add' }).click();
    await answer(page, 'Add', 'new', 'value');
    await details(page).getByText('2 fields').waitFor();
    await page.getByRole('button', { name: 'New key' }).click();
    expect(await page.getByRole('dialog').getByRole('option').allTextContents()).toEqual(['string']);
  });

  test('starts in a database that the user may use', async () => {
    await client.must('MOVE', 'app:set', 3);
    const page = await openAs('~* db=3 +@all', 'keys');
    await expectNames(page, ['app:set']);
    expect(await page.getByRole('combobox', { name: 'Database' }).inputValue()).toBe('3');
  });

  test('starts in an empty database if the user may use no other', async () => {
    const page = await openAs('~* db=7 +@all', 'keys');
    await page.getByRole('button', { name: 'New key' }).click();
    await answer(page, 'Add', 'first', '', 'value');
    await expectNames(page, ['first']);
    expect(await page.getByRole('combobox', { name: 'Database' }).inputValue()).toBe('7');
  });

  test('finds the biggest keys of a reader, who gets no other hot spots', async () => {
    const page = await openAs('~app:* +@read', 'hot-spots');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('button', { name: 'Search again' }).waitFor();
    expect((await page.getByRole('main').getByRole('link').allTextContents()).sort()).toEqual(NAMES.toSorted());
    expect(await page.getByRole('heading', { level: 2 }).allTextContents()).toEqual(['Biggest keys']);
  });

  test('skips the keys that a selector lets the user read, but not measure', async () => {
    const page = await openAs('~app:set +@all (~app:* +get)', 'hot-spots');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('button', { name: 'Search again' }).waitFor();
    const links = page.getByRole('region', { name: 'Biggest keys' }).getByRole('link');
    expect(await links.allTextContents()).toEqual(['app:set']);
    await page.getByRole('button', { name: 'Sample' }).click();
    await page.getByText(/Estimated from 1 random|found no keys/).waitFor();
  });

  test('omits unreadable names from hot keys, the slow log and the prefixes', async () => {
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', 0);
    await client.must('HOTKEYS', 'START', 'METRICS', 2, 'CPU', 'NET');
    for (const line of [
      'GET classified:app:1',
      'GET app:string',
      'MGET app:string classified:app:2',
      'KEYS classified',
    ])
      await client.must(...line.split(' '));
    await client.must('EVAL', "return 'classified'", 1, 'app:string');
    await client.must('SORT', 'app:list', 'BY', 'classified:*');
    await client.must('HOTKEYS', 'STOP');
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', -1);
    const page = await openAs('~app:* +@all', 'hot-spots');
    const hotKeys = page.getByRole('region', { name: 'Hot keys' }).getByRole('link');
    await hotKeys.first().waitFor();
    expect(new Set(await hotKeys.allTextContents())).toEqual(new Set(['app:string', 'app:list']));
    const slow = page.getByRole('region', { name: 'Slow commands' });
    for (const text of ['GET app:string', 'GET (redacted)', 'MGET (redacted)', 'KEYS (redacted)', 'EVAL (redacted)'])
      await slow.getByText(text, { exact: true }).waitFor();
    await page.getByRole('button', { name: 'Sample' }).click();
    const prefixes = page.getByRole('region', { name: 'Memory by prefix' }).getByRole('rowheader');
    await prefixes.first().waitFor();
    expect(await prefixes.allTextContents()).toEqual(['app:*']);
    expect(String(await client.must('KEYS', 'classified:app:1'))).toBe('classified:app:1');
  });

  test('redacts a slow command that the slow log has truncated', async () => {
    const streams = ['app', 'classified'].flatMap((prefix) => Array.from({ length: 15 }, (_, i) => `${prefix}:${i}`));
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', 0);
    await client.must('XREAD', 'STREAMS', ...streams, ...streams.map(() => 0));
    await client.must('CONFIG', 'SET', 'slowlog-log-slower-than', -1);
    const page = await openAs('~app:* +@all', 'hot-spots');
    expect(await page.getByText(/^XREAD/).textContent()).toBe('XREAD (redacted)');
  });

  test('searches an index of readable keys, and no index of others', async () => {
    await client.must('FT.CREATE', 'mine', 'PREFIX', 1, 'app:', 'SCHEMA', 'field', 'TEXT');
    await client.must('FT.CREATE', 'all', 'SCHEMA', 'field', 'TEXT');
    const page = await openAs('~app:* +@read +@search', 'search');
    await page.getByRole('link', { name: 'mine' }).click();
    await page.getByRole('button', { name: 'Run' }).click();
    await page.getByRole('link', { name: 'app:hash' }).waitFor();
    await page.getByRole('link', { name: 'all', exact: true }).click();
    await page.getByText('This user does not have permission').waitFor();
  });

  test('refuses malformed requests for data, other commands, and requests without a login', async () => {
    const post = async (name: string, body: string, password = 'root') => {
      const headers = { 'Content-Type': 'application/json', ...(password && { Authorization: `Bearer ${password}` }) };
      return (await fetch(new URL(`/dashboard-data/${name}`, address), { method: 'POST', headers, body })).status;
    };
    expect(await post('databases', '{}')).toBe(200);
    expect(await post('databases', '{}', '')).toBe(401);
    expect(await post('unknown', '{}')).toBe(404);
    const tooMany = JSON.stringify({ commands: Array(2001).fill(['PING']) });
    for (const body of ['', 'null', '{"db":16}', '{"db":"0"}', '{"commands":[[]]}', '{"commands":[[1]]}', tooMany])
      expect(await post('denials', body), body).toBe(400);
    for (const commands of [[], [['FLUSHALL']], [['SCAN', 'x']]])
      expect(await post('redacted', JSON.stringify({ commands }))).toBe(400);
    expect(await client.must('EXISTS', 'app:string')).toBe(1);
  });
});
