/** The console: its replies, its confirmations, and commands that block. */
import type { Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, enterLine, untilBlocked } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the console', () => {
  const tests = new DashboardTests();
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const started = await tests.startServer();
    address = started.address;
    client = await started.server.connect();
  });
  afterEach(async () => {
    await tests.closePages();
    await untilBlocked(client, 0);
    await client.must('FLUSHALL');
  });
  afterAll(() => tests.end());

  const open = () => tests.open(`${address}#/console`);
  const replyOf = (entry: Locator) => entry.locator('pre').textContent();
  const run = async (page: Page, line: string) => replyOf(await enterLine(page, line));
  const expectJobToStay = async () => {
    await untilBlocked(client, 0);
    await client.must('RPUSH', 'jobs', 'job');
    expect(String(await client.must('LPOP', 'jobs'))).toBe('job');
  };

  test('runs commands in the console, completes their names, and recalls earlier lines', async () => {
    const page = await open();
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

  test('shows errors inside a reply, and tells them from strings', async () => {
    await client.must('TS.CREATE', 'series');
    await client.must('SET', 'text', 'x');
    const page = await open();
    expect(await run(page, 'TS.MADD series 1 1 text 1 1')).toMatch(/^1\) \(integer\) 1\n2\) \(error\) \w+ /);
    // The text of this error is also valid base64.
    expect(await run(page, `EVAL "return {{err='NOPE'}, 'NOPE'}" 0`)).toMatch(/^1\) \(error\) .*NOPE\n2\) "NOPE"$/);
    expect(await run(page, 'UNSUBSCRIBE')).toBe("ERR Command is not available: 'unsubscribe'");
    expect(await run(page, '"info" server')).toMatch(/^# Server\n/);
  });

  test('runs long commands, and shows long replies', async () => {
    const page = await open();
    for (const bytes of [200, 59_000, 70_000]) {
      expect(await run(page, `SET long ${'x'.repeat(bytes)}`)).toBe('OK');
      expect(await run(page, 'GET long')).toBe(`"${'x'.repeat(bytes)}"`);
    }
  });

  test('asks before a destructive command, however it is spelled', async () => {
    await client.must('SET', 'kept', 'x');
    const page = await open();
    for (const line of ['FLUSHDB', '"FLUSHDB"', "'flushall' sync", '"\\x46LUSHDB"', 'swapdb 0 1']) {
      await enterLine(page, line);
      await page.getByRole('dialog').getByRole('button', { name: 'Cancel' }).click();
      await page.getByRole('dialog').waitFor({ state: 'detached' });
    }
    expect(await run(page, 'DBSIZE')).toBe('(integer) 1');
    const entry = await enterLine(page, '"FLUSHDB"');
    await page.getByRole('dialog').getByRole('button', { name: 'Run' }).click();
    expect(await replyOf(entry)).toBe('OK');
    expect(Number(await client.must('DBSIZE'))).toBe(0);
  });

  test('runs a line in the database of a SELECT that has not been answered yet', async () => {
    await client.must('SET', 'kept', 'x');
    const page = await open();
    const held = Promise.withResolvers<void>();
    await page.routeWebSocket('**/console', async (socket) => {
      const server = socket.connectToServer();
      server.onMessage((message) => void held.promise.then(() => socket.send(message)));
    });
    await page.reload();
    await enterLine(page, 'SELECT 7');
    const entry = await enterLine(page, 'DEL kept');
    held.resolve();
    expect(await replyOf(entry)).toBe('(integer) 0');
    expect(await entry.textContent()).toContain('db 7 >');
  });

  test('runs nothing in database 0 when the selected database has become forbidden', async () => {
    await client.must('SET', 'kept', 'x');
    const page = await open();
    expect(await run(page, 'SELECT 7')).toBe('OK');
    await client.must('ACL', 'SETUSER', 'default', '-select');
    const reply = await run(page, 'DEL kept');
    await client.must('ACL', 'SETUSER', 'default', '+select');
    expect(reply).toMatch(/^NOPERM/);
    expect(Number(await client.must('EXISTS', 'kept'))).toBe(1);
  });

  test('cancels a blocked command, which clearing the console does not hide', async () => {
    const page = await open();
    const entry = await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(client, 1);
    await page.keyboard.press('Control+l');
    await entry.getByRole('button', { name: 'Cancel' }).click();
    expect(await replyOf(entry)).toBe('Cancelled.');
    await expectJobToStay();
  });

  test('shows an element that was popped just before the cancellation', async () => {
    const page = await open();
    const cancelled = Promise.withResolvers<void>();
    await page.routeWebSocket('**/console', (socket) => {
      const server = socket.connectToServer();
      socket.onMessage((message) => (message === 'cancel' ? cancelled.resolve() : server.send(message)));
      server.onMessage((message) => void cancelled.promise.then(() => socket.send(message)));
    });
    await page.reload();
    const entry = await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(client, 1);
    await client.must('RPUSH', 'jobs', 'job');
    await entry.getByRole('button', { name: 'Cancel' }).click();
    expect(await replyOf(entry)).toBe('1) "jobs"\n2) "job"');
  });

  test.each<[string, (page: Page) => Promise<unknown>]>([
    ['signs out', (page) => page.getByRole('button', { name: 'Sign out' }).click()],
    ['reloads the page', (page) => page.reload()],
    ['leaves the page', (page) => page.goto(new URL('/healthz', address).href)],
    ['closes the page', (page) => page.close()],
  ])('ends a blocked command when the user %s', async (_, leave) => {
    const page = await open();
    await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(client, 1);
    await leave(page);
    await expectJobToStay();
  });

  test('answers a blocked command after any time, and while another view is open', async () => {
    const page = await open();
    await page.clock.install();
    await page.reload();
    const entry = await enterLine(page, 'BLPOP jobs 4000');
    await untilBlocked(client, 1);
    await page.getByRole('link', { name: 'Overview' }).click();
    await page.clock.fastForward('10:00');
    await client.must('RPUSH', 'jobs', 'late');
    await page.getByRole('link', { name: 'Console' }).click();
    expect(await replyOf(entry)).toBe('1) "jobs"\n2) "late"');
  });

  test('serves other commands and views beside many blocked commands, up to a limit', async () => {
    const page = await open();
    const entries: Locator[] = [];
    for (let i = 0; i < 31; i++) entries.push(await enterLine(page, `BLPOP queue:${i} 0`));
    await untilBlocked(client, 31);
    expect(await run(page, 'PING')).toBe('"PONG"');
    await enterLine(page, 'BLPOP jobs 0');
    expect(await run(page, 'PING')).toBe('32 commands are still running. Cancel one first.');
    await client.must('RPUSH', 'queue:30', 'job');
    expect(await replyOf(entries[30])).toContain('"job"');
    await page.waitForResponse('**/figures');
    await page.getByRole('link', { name: 'Clients' }).click();
    await page.getByRole('row', { name: 'BLPOP blocked' }).nth(30).waitFor();
  });

  test('reports that the server has closed the connection of a blocked command', async () => {
    const page = await open();
    const entry = await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(client, 1);
    const id = /^id=(\d+) .* cmd=blpop /m.exec(String(await client.must('CLIENT', 'LIST')))![1];
    await client.must('CLIENT', 'KILL', 'ID', id);
    expect(await replyOf(entry)).toContain('The connection closed before the reply arrived.');
  });

  test('runs and cancels commands over HTTP if the WebSocket is refused', async () => {
    const page = await open();
    // The server refuses a handshake that lacks the console's subprotocol, as a proxy without WebSockets would.
    await page.evaluate('globalThis.WebSocket = class extends WebSocket { constructor(url) { super(url); } }; 0');
    expect(await run(page, 'PING')).toBe('"PONG"');
    const entry = await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(client, 1);
    await entry.getByRole('button', { name: 'Cancel' }).click();
    expect(await replyOf(entry)).toContain('The connection closed before the reply arrived.');
    await expectJobToStay();
  });
});
