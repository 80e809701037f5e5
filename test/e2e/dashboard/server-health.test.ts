/** What the dashboard reports about a server that is in trouble, or has just restarted. */
import { afterAll, afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

/** Half the timeout of the page's requests, which leaves room for a busy machine. */
const WITHIN_SECONDS = { timeout: 15_000 };

describeWith([CHROMIUM], 'the health of the server', () => {
  const tests = new DashboardTests();
  afterEach(async () => {
    await tests.closePages();
    await tests.servers.removeAll();
  });
  afterAll(() => tests.end());

  test('warns of a missing replica before any write is refused, while the server stays ready', async () => {
    const { server, address } = await tests.startServer({ options: { 'min-replicas-to-write': 1 } });
    const replica = (await tests.startServer({ options: { replicaof: ['127.0.0.1', server.port] } })).server;
    const page = await tests.open(address);
    const card = page.getByRole('region', { name: 'Problems' });
    const problem = card.getByText('replicas-missing');
    const untilAbsent = () =>
      waitUntil('a diagnosis without the problem', async () =>
        /^The server has(?!.*replicas-missing)/.test((await card.textContent())!),
      );
    await untilAbsent();
    await replica.kill();
    await problem.waitFor(WITHIN_SECONDS);
    await page.locator('.state.critical i').waitFor();
    expect((await fetch(new URL('/readyz', address))).status).toBe(200);
    expect(await (await fetch(new URL('/metrics', address))).text()).toContain('\nskein_min_replicas_missing 1\n');
    tests.servers.add(await replica.restart());
    await untilAbsent();
  });

  test('warns of a frozen server, until it continues', async () => {
    const { server, address } = await tests.startServer();
    const page = await tests.open(address);
    await page.getByRole('region', { name: 'Shards' }).waitFor();
    const warning = page.getByRole('status').getByText('The server is not responding.');
    server.signal('SIGSTOP');
    await warning.waitFor(WITHIN_SECONDS);
    await page.locator('.state.gone i').waitFor();
    server.signal('SIGCONT');
    await warning.waitFor({ state: 'detached' });
  });

  test('shows the snapshot that a restarted server has loaded', async () => {
    const { server, address } = await tests.startServer();
    const page = await tests.open(address);
    const card = page.getByRole('region', { name: 'Persistence' });
    await card.getByText('Snapshot not saved since startup').waitFor();
    const client = await server.connect();
    await client.must('MSET', 'a', 1, 'b', 2);
    await client.must('SAVE');
    await card.getByText('Snapshot saved').waitFor();
    await server.kill();
    tests.servers.add(await server.restart());
    await card.getByText('Snapshot loaded').waitFor();
    expect(await card.textContent()).toContain('Keys loaded2');
  });
});
