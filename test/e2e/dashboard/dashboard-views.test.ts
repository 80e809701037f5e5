/** Each view of the dashboard, as an operator uses it. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, signIn } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the dashboard', () => {
  const tests = new DashboardTests();
  let address: string;
  let server: ServerProcess;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer({ options: { appendonly: 'yes', 'slowlog-log-slower-than': 0 } });
    ({ address, server } = started);
    client = await server.connect();
    await client.must('CLIENT', 'SETNAME', 'the-slow-one');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const figure = (page: Page, card: string) =>
    page.getByRole('region', { name: card, exact: true }).locator('dd').first();
  const open = (view: string) => tests.open(`${address}#/${view}`);

  test('fits the header into the window, with a long user name', async () => {
    const user = 'an-operator-with-a-long-name';
    await client.must('ACL', 'SETUSER', user, 'on', '>pw', '+@all');
    const page = await open('console');
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signIn(page, user, 'pw');
    await page.locator('.state .uptime').waitFor();
    for (const width of [1280, 1366, 1440]) {
      await page.setViewportSize({ width, height: 800 });
      expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    }
  });

  test('shows live stats, shards and the state of the journal', async () => {
    const page = await open('overview');
    await waitUntil('the rate of commands', async () => {
      for (let i = 0; i < 500; i++) void client.must('SET', `key:${i}`, 'x');
      await client.must('PING');
      return /^\d+(\.\d+)? k$/.test((await figure(page, 'Commands').textContent()) ?? '');
    });
    await waitUntil('percentiles', async () =>
      /µs|ms/.test((await figure(page, 'Time per command').textContent()) ?? ''),
    );
    expect(await page.getByRole('region', { name: 'Shards' }).getByRole('row').count()).toBe(3);
    expect(Number(await figure(page, 'Shards').textContent())).toBeGreaterThanOrEqual(1);
    expect(await page.getByRole('region', { name: 'Busiest commands' }).textContent()).toContain('SET');
    await client.must('CONFIG', 'SET', 'shard-appendfsync', '1 always');
    await waitUntil('the policy and sync time of each shard', async () => {
      await client.must('MSET', 'key:0', 'x', 'key:2', 'x');
      const rows = await page.getByRole('region', { name: 'Fsync by shard' }).getByRole('row').allTextContents();
      return /^0everysec/.test(rows[1]) && /^1always[\d.]+\s[µm]?s/.test(rows[2]);
    });
    await client.must('CONFIG', 'SET', 'shard-appendfsync', '');
    // On a busy machine the card can say "slow disk" for a while.
    await waitUntil('the state of the journal', async () =>
      /AOF on/.test((await page.getByRole('region', { name: 'Persistence' }).textContent()) ?? ''),
    );
  });

  test('shows where the memory is, and when the container is full', async () => {
    const page = await open('overview');
    const card = page.getByRole('region', { name: 'Process memory' });
    await card.getByText('Blocks moved').waitFor();
    expect(await card.textContent()).toMatch(/Resident [\d.]+ [MG]B.*Runtime[\d.]+ [MG]B/);
    // Fakes the INFO of a server in a container by appending fields. If a field name occurs twice, the page uses the
    // last value.
    const fields = ['container_memory_limit:1048576', 'container_memory_used:1000000', 'container_max_data:0'];
    const figures = (await (await fetch(new URL('/figures', address))).json()) as { info: string };
    const json = { ...figures, info: figures.info + fields.join('\r\n') };
    await page.route('**/figures', (route) => route.fulfill({ json }));
    await card.getByText('full: writes evict keys or are refused').waitFor();
    expect(await card.textContent()).toContain('Limit1 MBUsed977 KB');
  });

  test('diagnoses memory or a hot shard as the bottleneck, and a hot key once HOTKEYS runs', async () => {
    const own = await tests.startServer({ options: { maxmemory: 1 } });
    const writer = await own.server.connect();
    const page = await tests.open(own.address);
    const card = page.getByRole('region', { name: 'Diagnosis' });
    const shows = (text: string) =>
      waitUntil(text, async () => {
        await writer.call('INCR', 'counter');
        return (await card.textContent())!.includes(text);
      });
    await shows('The limit is memory.');
    await page.getByRole('region', { name: 'Problems' }).getByText('writes-refused').waitFor();
    await page.locator('.state.critical i').waitFor();
    await writer.must('CONFIG', 'SET', 'maxmemory', 0);
    // On a busy machine the test cannot saturate a shard, so it rewrites the response to report that shard 0 was busy
    // all the time.
    await page.route('**/figures', async (route) => {
      const json = (await (await fetch(new URL('/figures', own.address))).json()) as { info: string };
      const uptime = /process_uptime_usec:(\d+)/.exec(json.info)![1];
      json.info = json.info.replace(/(?<=^shard(\d):.*busy_usec=)\d+/gm, (_, shard) => (shard === '0' ? uptime : '0'));
      await route.fulfill({ json });
    });
    await page.reload();
    await shows('The limit is a hot shard.');
    await writer.must('HOTKEYS', 'START', 'METRICS', 2, 'CPU', 'NET');
    await shows('The limit is a hot key."counter" had 100 %');
    await page.unrouteAll({ behavior: 'wait' });
  });

  test('lists the clients, and disconnects one', async () => {
    const other = await server.connect();
    await other.must('CLIENT', 'SETNAME', 'unwanted');
    const page = await open('clients');
    await page.getByRole('row', { name: 'unwanted' }).getByRole('button', { name: 'Disconnect' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Disconnect' }).click();
    await waitUntil('its end', async () => !String(await client.must('CLIENT', 'LIST')).includes('name=unwanted'));
  });

  test('shows prefixes and consumer groups, and adds a key but overwrites none', async () => {
    await client.must('SELECT', 5);
    for (const id of [1, 2, 3]) await client.must('XADD', 'shop:orders', id, 'a', 'b');
    await client.must('XGROUP', 'CREATE', 'shop:orders', 'billing', 0);
    await client.must('XREADGROUP', 'GROUP', 'billing', 'ann', 'COUNT', 2, 'STREAMS', 'shop:orders', '>');
    const page = await open('keys?db=5');
    await page.getByText('Tree', { exact: true }).click();
    await page.getByRole('button', { name: 'shop: 1' }).click();
    await page.getByRole('link', { name: 'shop:orders' }).click();
    await page.getByRole('row', { name: 'billing 1 2 1 2-0' }).getByRole('button').click();
    await page.getByRole('row', { name: 'ann 2' }).waitFor();

    await page.getByRole('button', { name: 'New key' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Type').selectOption('hash');
    const values = { Name: 'shop:orders', 'Seconds to live': '5000', Field: 'f', Value: 'v' };
    for (const [name, value] of Object.entries(values)) await dialog.getByRole('textbox', { name }).fill(value);
    await dialog.getByRole('button', { name: 'Add' }).click();
    await dialog.getByText('already exists').waitFor();
    await dialog.getByRole('textbox', { name: 'Name' }).fill('shop:new');
    await dialog.getByRole('button', { name: 'Add' }).click();
    await page.getByRole('button', { name: 'shop: 2' }).waitFor();
    expect(String(await client.must('HGET', 'shop:new', 'f'))).toBe('v');
    expect(Number(await client.must('TTL', 'shop:new'))).toBeGreaterThan(4000);
    await client.must('SELECT', 0);
  });

  test('finds hot keys, big keys and slow commands with their clients', async () => {
    await client.must('SET', 'enormous', 'x'.repeat(200_000));
    const page = await open('hot-spots');
    await page.getByRole('button', { name: 'Track for a minute' }).click();
    await page.getByRole('button', { name: 'Stop' }).waitFor();
    const hotKeys = page.getByRole('region', { name: 'Hot keys' });
    await waitUntil('the hot key', async () => {
      for (let i = 0; i < 100; i++) void client.must('INCR', 'counter');
      await client.must('PING');
      return (await hotKeys.getByRole('link', { name: 'counter' }).count()) === 2;
    });
    await hotKeys.getByRole('button', { name: 'Stop' }).click();
    await page.getByRole('button', { name: 'Search' }).click();
    const largest = page.getByRole('region', { name: 'Biggest keys' }).getByRole('row').nth(1);
    await page.getByRole('button', { name: 'Search again' }).waitFor();
    // The table has a column for the database if another test has left keys in one.
    expect(await largest.textContent()).toMatch(/^enormous0?string/);
    const slow = page.getByRole('region', { name: 'Slow commands' });
    await waitUntil('a command with its client', async () => {
      // Repeats the command on each poll, because the page's own commands push it out of the newest SLOWLOG entries.
      await client.must('INCR', 'counter');
      return (await slow.getByRole('row', { name: 'INCR counter the-slow-one' }).count()) > 0;
    });
  });

  test('the server records a history of its stats, and does not count dashboard requests as commands', async () => {
    const read = async (path: string) => (await fetch(new URL(path, address))).text();
    const loadOf = async (headers: Record<string, string>) => {
      const before = JSON.parse(await read('/figures')).commands;
      for (let i = 0; i < 20; i++)
        await (await fetch(new URL('/ping', address), { headers: { Authorization: 'Bearer any', ...headers } })).text();
      return JSON.parse(await read('/figures')).commands - before;
    };
    expect(await loadOf({})).toBeGreaterThanOrEqual(20);
    // A request of a page that has just closed may still arrive, so the numbers are not exact.
    expect(await loadOf({ 'Skein-Dashboard': '1' })).toBeLessThan(10);
    await waitUntil('a sample', async () => /"resident":[1-9]/.test(await read('/figures/history')), 60_000);
  });
});
