/** The dashboard's estimate of the memory by key prefix, compared with the actual sizes. */
import { randomBytes } from 'node:crypto';
import { afterAll, afterEach, expect, test } from 'vitest';
import type { PrefixMemory } from '../../../src/features/http/dashboard/prefix-memory.ts';
import { describeWith } from '../../support/describe-with.ts';
import type { RespClient } from '../../support/resp-client.ts';
import { writeRecords } from '../../support/similar-records.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { CHROMIUM } from './chromium.ts';
import { DashboardTests } from './dashboard-browser.ts';

const ORDERS = 3000;
const TOKENS = 3000;

async function bytesOf(client: RespClient, prefix: string, count: number): Promise<number> {
  const sizes = await client.pipeline(Array.from({ length: count }, (_, i) => ['MEMORY', 'USAGE', prefix + i]));
  return sizes.reduce((sum: number, size) => sum + Number(size), 0);
}

describeWith([CHROMIUM], 'the memory by prefix', () => {
  const tests = new DashboardTests();
  afterEach(() => tests.closePages());
  afterAll(() => tests.end());

  test('is close to the actual memory, and to what compression then saves', async () => {
    const { server, address } = await tests.startServer();
    const client = await server.connect();
    const page = await tests.open(`${address}#/hot-spots`);
    const card = page.getByRole('region', { name: 'Memory by prefix' });
    const sample = async () => {
      const response = page.waitForResponse('**/dashboard-data/prefixes');
      await card.getByRole('button', { name: 'Sample' }).click();
      return ((await (await response).json()) as { result: PrefixMemory }).result;
    };
    await sample();
    await card.getByText('found no keys').waitFor();

    await writeRecords(client, ORDERS);
    await client.pipeline(Array.from({ length: TOKENS }, (_, i) => ['SET', `app:token:${i}`, randomBytes(100)]));
    const plain = await bytesOf(client, 'order:', ORDERS);
    const { rows, sampledKeys } = await sample();
    const [orders, tokens] = rows;
    await card.getByRole('row', { name: /^order:\* .* [KM]B \(\d\d %\)$/ }).waitFor();
    await card.getByRole('row', { name: /^app:token:\* .* nothing$/ }).waitFor();
    // Half of the keys have each prefix, so the relative standard error is 1 / sqrt(n). Six of them are allowed.
    const margin = 6 / Math.sqrt(sampledKeys);
    expect(Math.abs(orders.bytes / plain - 1)).toBeLessThan(margin);
    expect(Math.abs(tokens.keys / TOKENS - 1)).toBeLessThan(margin);

    await client.must('CONFIG', 'SET', 'string-compression', 'yes');
    await waitUntil('the conversion', async () => {
      const info = String(await client.must('INFO', 'all'));
      return info.includes('compression_converting:0') && !info.includes('\ncompressed_strings:0');
    });
    const savedShare = 1 - (await bytesOf(client, 'order:', ORDERS)) / plain;
    expect(Math.abs(orders.savedBytes / orders.bytes - savedShare)).toBeLessThan(0.15);
    await sample();
    await card.getByText('these are compressed sizes').waitFor();
    expect(await card.getByRole('columnheader').allTextContents()).toEqual(['Prefix', 'Keys', 'Sampled', 'Memory']);
  });
});
