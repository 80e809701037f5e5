/** Tests who may use the dashboard, how it behaves while the server is down, and how its files are served. */
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { ServerProcess } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

const MAX_BYTES = 150 * 1024;

describeWith([CHROMIUM], 'access to the dashboard', () => {
  const tests = new DashboardTests();
  let server: ServerProcess;
  let address: string;

  beforeAll(async () => {
    const config = [
      'user default on >secret ~* &* +@all',
      'user reader on >readonly ~public:* -@all +get +scan +type +pttl +strlen +getrange',
    ];
    ({ server, address } = await tests.startServer({ config: config.join('\n') }));
    const client = await server.connect();
    await client.must('AUTH', 'secret');
    await client.must('MSET', 'public:a', 'shown', 'private:a', 'hidden');
  });
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  const signIn = async (page: Awaited<ReturnType<typeof tests.open>>, user: string, password: string) => {
    await page.getByRole('textbox', { name: 'User name' }).fill(user);
    await page.getByRole('textbox', { name: 'Password' }).fill(password);
    await page.getByRole('button', { name: 'Sign in' }).click();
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

  test('shows a restricted user the permitted data and explains missing permissions', async () => {
    const page = await tests.open(address);
    await signIn(page, 'reader', 'readonly');
    await page.getByText('This user is not allowed to view server statistics.').waitFor();
    await page.getByRole('link', { name: 'Clients' }).click();
    await page.getByText("User reader has no permissions to run the 'client|list' command").waitFor();
    await page.getByRole('link', { name: 'Hot spots' }).click();
    await page.getByText("User reader has no permissions to run the 'slowlog|get' command").waitFor();
    await page.getByRole('link', { name: 'Keys' }).click();
    await page.getByRole('link', { name: 'public:a' }).click();
    await page.getByText('shown').waitFor();
    await page.getByRole('link', { name: 'private:a' }).click();
    await page.getByText('This user does not have permission to do this.').waitFor();
    await page.getByRole('link', { name: 'public:a' }).click();
    await page.getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click();
    await page.getByRole('dialog').getByText('NOPERM').waitFor();
  });

  test('recovers after a server restart', async () => {
    const page = await tests.open(address);
    await signIn(page, 'default', 'secret');
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    await server.kill();
    await page.getByText('The server is not responding. Trying again').waitFor();
    server = await server.restart();
    await page.getByText('The server is not responding. Trying again').waitFor({ state: 'detached' });
    const client = await server.connect();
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
