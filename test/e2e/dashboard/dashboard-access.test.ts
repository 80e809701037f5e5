/** Tests who may use the dashboard, how it behaves while the server is down, and how its files are served. */
import { gzipSync } from 'node:zlib';
import type { Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { FILES } from '../../support/tls-server.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests, enterLine, signIn, untilBlocked } from './dashboard-browser.ts';

const MAX_BYTES = 150 * 1024;

describeWith([CHROMIUM], 'access to the dashboard', () => {
  const tests = new DashboardTests();
  let server: ServerProcess;
  let address: string;
  let client: RespClient;

  beforeAll(async () => {
    const config = [
      'user default on >secret ~* &* +@all',
      'user ro on >readonly ~app:* +@read',
      'user watcher on >watching +info +client|list +command|docs',
      'user nobody on >nothing',
    ];
    ({ server, address } = await tests.startServer({ config: config.join('\n') }));
    client = await server.connect();
    await client.must('AUTH', 'secret');
    await client.must('MSET', 'app:a', 'shown', 'private:a', 'hidden');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const tabsOf = (page: Page) => page.getByRole('navigation').getByRole('link').allTextContents();

  /** Signs in, runs `use`, and checks that the server has refused no request and logged no denial meanwhile. */
  const withoutDenials = async (user: string, password: string, use: (page: Page) => Promise<void>) => {
    await client.must('ACL', 'LOG', 'RESET');
    const page = await tests.open(address);
    await page.getByRole('button', { name: 'Sign in' }).waitFor();
    const refused: string[] = [];
    page.on('response', (response) => response.ok() || refused.push(response.url()));
    await signIn(page, user, password);
    await page.getByRole('navigation').waitFor();
    await use(page);
    // The second poll begins after the first has sent all its requests.
    for (let i = 0; i < 2; i++) await page.waitForResponse('**/readyz');
    expect(refused).toEqual([]);
    expect(await client.must('ACL', 'LOG')).toEqual([]);
  };

  test('rejects a wrong password, accepts the right one, and keeps the login across reloads', async () => {
    const page = await tests.open(address);
    await signIn(page, 'default', 'wrong');
    await page.getByText('Wrong user name or password.').waitFor();
    await signIn(page, 'default', 'secret');
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await page.reload();
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await page.reload();
    await page.getByRole('button', { name: 'Sign in' }).waitFor();
  });

  test('keeps the user name after a mistyped password', async () => {
    const page = await tests.open(address);
    await signIn(page, 'ro', 'readonyl');
    await page.getByText('Wrong user name or password.').waitFor();
    await page.getByRole('textbox', { name: 'Password' }).fill('readonly');
    await page.getByRole('button', { name: 'Sign in' }).click();
    await page.getByRole('banner').getByText('ro', { exact: true }).waitFor();
  });

  test('offers a reader only the views that need no statistics, and begins with the keys', () =>
    withoutDenials('ro', 'readonly', async (page) => {
      await page.getByRole('link', { name: 'app:a' }).waitFor();
      expect(await tabsOf(page)).toEqual(['Hot spots', 'Keys', 'Search', 'Console']);
      await page.getByRole('link', { name: 'Console' }).click();
      await (await enterLine(page, 'GET app:a')).getByText('"shown"').waitFor();
      await page.goto(`${address}#/clients`);
      await page.getByRole('link', { name: 'app:a' }).waitFor();
    }));

  test('offers a monitoring user no button and no completion that would be refused', () =>
    withoutDenials('watcher', 'watching', async (page) => {
      await page.getByRole('region', { name: 'Shards' }).waitFor();
      expect(await tabsOf(page)).toEqual(['Overview', 'Topology', 'Clients', 'Console']);
      await page.getByRole('link', { name: 'Topology' }).click();
      await page.getByText('this server').waitFor();
      await page.getByRole('link', { name: 'Clients' }).click();
      await page.getByRole('row', { name: 'watcher' }).first().waitFor();
      expect(await page.getByRole('button', { name: 'Disconnect' }).count()).toBe(0);
      await page.getByRole('link', { name: 'Console' }).click();
      await page.getByRole('textbox', { name: 'Command' }).fill('cli');
      const completions = page.getByRole('list', { name: 'Completions' });
      await completions.waitFor();
      expect(await completions.getByRole('button').allTextContents()).toEqual(['CLIENT LIST']);
    }));

  test('follows changes of the permissions, and signs out a user who is deleted', async () => {
    const page = await tests.open(address);
    await signIn(page, 'nobody', 'nothing');
    await page.getByRole('textbox', { name: 'Command' }).waitFor();
    expect(await tabsOf(page)).toEqual(['Console']);
    await client.must('ACL', 'SETUSER', 'nobody', '+info');
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await client.must('ACL', 'DELUSER', 'nobody');
    await page.getByRole('button', { name: 'Sign in' }).waitFor();
  });

  test('works over HTTPS, also beside blocked commands', async () => {
    // Chromium cannot decode the tests' EC certificate, whichever server presents it.
    const skeinOptions = { 'http-tls': 'yes', 'tls-cert-file': FILES.rsa.cert, 'tls-key-file': FILES.rsa.key };
    const secure = await tests.startServer({ options: { requirepass: 'ä?>~' }, skeinOptions });
    const admin = await secure.server.connect();
    await admin.must('AUTH', Buffer.from('ä?>~'));
    await admin.must('SET', 'greeting', 'hello');
    const url = secure.address.replace('http:', 'https:');
    expect(secure.server.log()).toContain(`Dashboard: ${url}`);
    const page = await tests.open(url, { ignoreHTTPSErrors: true });
    await signIn(page, 'default', 'ä?>~');
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await page.getByRole('link', { name: 'Console' }).click();
    for (let i = 0; i < 7; i++) await enterLine(page, 'BLPOP jobs 0');
    await untilBlocked(admin, 7);
    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByRole('link', { name: 'greeting' }).click();
    await page.getByText('hello').waitFor();
    await page.close();
    await untilBlocked(admin, 0);
  });

  test('recovers after a server restart', async () => {
    const page = await tests.open(address);
    await signIn(page, 'default', 'secret');
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await server.kill();
    await page.getByText('The server is not responding. Trying again').waitFor();
    server = await server.restart();
    await page.getByText('The server is not responding. Trying again').waitFor({ state: 'detached' });
    client = await server.connect();
    await client.must('AUTH', 'secret');
    await waitUntil('a command of the new process', async () => {
      await client.must('ECHO', 'x');
      return page.getByRole('region', { name: 'Busiest commands' }).getByText('ECHO').isVisible();
    });
  });

  test('its files are small and cacheable', async () => {
    let bytes = 0;
    for (const name of ['', 'dashboard.js', 'dashboard.css', 'icon.svg']) {
      const response = await fetch(address + name);
      expect(response.headers.get('content-security-policy')).not.toContain('unsafe');
      bytes += gzipSync(await response.bytes()).length;
      const etag = response.headers.get('etag') ?? '';
      expect((await fetch(address + name, { headers: { 'If-None-Match': etag } })).status).toBe(304);
    }
    expect(bytes).toBeLessThan(MAX_BYTES);
    expect((await fetch(`${address}../dashboard/page.ts`)).status).toBe(404);
  });
});
