/** Each view of the dashboard, as an operator uses it. */
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { ScriptedMaster, snapshotOf } from '../replication/scripted-master.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the dashboard', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer({ options: { appendonly: 'yes', 'slowlog-log-slower-than': 0 } });
    address = started.address;
    client = await started.server.connect();
    await client.must('CLIENT', 'SETNAME', 'the-slow-one');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const figure = (page: Page, card: string) =>
    page.getByRole('region', { name: card, exact: true }).locator('dd').first();
  const open = (view: string) => tests.open(`${address}#/${view}`);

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
    expect(await page.getByRole('region', { name: 'Busiest commands' }).textContent()).toContain('SET');
    expect(await page.getByRole('region', { name: 'Persistence' }).textContent()).toContain('Journal on');
  });

  test('shows where the memory is, and when the container is full', async () => {
    const page = await open('overview');
    const card = page.getByRole('region', { name: 'Memory of the process' });
    await card.getByText('Blocks moved').waitFor();
    expect(await card.textContent()).toMatch(/Resident [\d.]+ [MG]B.*Runtime[\d.]+ [MG]B/);
    // The page gets the INFO of a server in a container. Of two fields with one name it takes the last.
    const fields = ['container_memory_limit:1048576', 'container_memory_used:1000000', 'container_max_data:0'];
    const result = Buffer.from(`${await client.must('INFO')}${fields.join('\r\n')}`).toString('base64');
    await page.route('**/pipeline', (route) => route.fulfill({ json: [{ result }] }));
    await card.getByText('full: writes evict keys or are refused').waitFor();
    expect(await card.textContent()).toContain('Limit1 MBUsed977 KB');
  });

  test('says why a replica has stopped', async () => {
    const master = await new ScriptedMaster().listen();
    const replica = await tests.startServer({ options: { replicaof: master.address } });
    (await (await master.next()).fullSync(snapshotOf({}))).send([['ARSET', 'array', 0, 'x']]);
    master.close();
    const page = await tests.open(`${replica.address}#/overview`);
    await page.getByText(/This replica is not ready.*ARSET/).waitFor();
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
    await waitUntil('the big key', async () => (await largest.textContent())?.startsWith('enormousstring') === true);
    const slow = page.getByRole('region', { name: 'Slow commands' });
    await waitUntil('a command with its client', async () => {
      // The page's own commands push this one out of the newest entries.
      await client.must('INCR', 'counter');
      return (await slow.getByRole('row', { name: 'INCR counter the-slow-one' }).count()) > 0;
    });
  });

  test('runs commands in the console, completes their names, and recalls earlier lines', async () => {
    const page = await open('console');
    const input = page.getByRole('textbox', { name: 'Command' });
    await input.fill('SET greeting "hello\\n\\x00"');
    await input.press('Enter');
    await page.getByText('OK', { exact: true }).waitFor();
    await input.pressSequentially('getr');
    await page.getByRole('button', { name: 'GETRANGE' }).waitFor();
    await input.press('Tab');
    expect(await input.inputValue()).toBe('GETRANGE ');
    await page.getByText('key start end').waitFor();
    await input.pressSequentially('greeting 0 -1');
    await input.press('Enter');
    await page.getByText('"hello\\n\\x00"', { exact: true }).waitFor();
    await input.press('ArrowUp');
    await input.press('ArrowUp');
    expect(await input.inputValue()).toBe('SET greeting "hello\\n\\x00"');
    await input.fill('GET');
    await input.press('Enter');
    await page.getByText("ERR wrong number of arguments for 'get' command").waitFor();
  });

  test('asks before a console command deletes everything', async () => {
    await client.must('SELECT', 7);
    await client.must('SET', 'kept', 'x');
    const page = await open('console');
    const input = page.getByRole('textbox', { name: 'Command' });
    for (const line of ['SELECT 7', 'FLUSHDB']) {
      await input.fill(line);
      await input.press('Enter');
    }
    await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
    expect(String(await client.must('DBSIZE'))).toBe('1');
    await input.fill('FLUSHDB');
    await input.press('Enter');
    await page.getByRole('dialog').getByRole('button', { name: 'Run' }).click();
    await waitUntil('the database is empty', async () => String(await client.must('DBSIZE')) === '0');
    await client.must('SELECT', 0);
  });
});
