/** The dashboard's estimate of compression, and the actual ratio. */
import { afterAll, afterEach, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import { writeRecords } from '../../support/similar-records.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

describeWith([CHROMIUM], 'the card for compression', () => {
  const tests = new DashboardTests();
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  test('recommends compression to a server that evicts, and then shows the actual ratio', async () => {
    const { server, address } = await tests.startServer({
      options: { maxmemory: '8mb', 'maxmemory-policy': 'allkeys-lru' },
    });
    const client = await server.connect();
    const card = (await tests.open(address)).getByRole('region', { name: 'Compression' });
    await card.getByRole('button', { name: 'Estimate' }).click();
    await card.getByText('There are no keys.').waitFor();
    await writeRecords(client, 30_000);
    await card.getByRole('button', { name: 'Estimate' }).click();
    await card.getByText('recommended').waitFor();
    expect(await card.textContent()).toMatch(/About [2-6]\.\d × the data.*has evicted .*Set string-compression yes/);
    await client.must('CONFIG', 'SET', 'string-compression', 'yes');
    await card.getByRole('heading', { name: /^[2-6]\.\d × the data in the same memory on$/ }).waitFor();
    expect(await card.textContent()).toMatch(/Saved[\d.]+ MB/);
    expect(await card.getByRole('button').count()).toBe(0);
  });

  test("reads the keys with the user's permissions, and not for a page of another origin", async () => {
    const { server, address } = await tests.startServer();
    const client = await server.connect();
    await writeRecords(client, 100);
    const url = new URL('/compression-estimate', address);
    const headers = { 'Content-Type': 'application/json' };
    expect((await fetch(url, { method: 'POST', headers })).status).toBe(200);
    expect((await fetch(url, { method: 'POST', headers: { ...headers, Origin: 'http://other.example' } })).status).toBe(
      403,
    );
    await client.must('ACL', 'SETUSER', 'default', 'resetkeys', '~public:*');
    const card = (await tests.open(address)).getByRole('region', { name: 'Compression' });
    await card.getByRole('button', { name: 'Estimate' }).click();
    expect(await card.getByRole('alert').textContent()).toContain('This user does not have permission');
  });
});
