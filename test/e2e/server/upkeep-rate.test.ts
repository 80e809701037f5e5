/** `hz` sets how often active expiry runs, and a change takes effect at once. */
import { afterAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { waitUntil } from '../../support/wait-until.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

async function expiredKeys(client: RespClient): Promise<number> {
  return Number(/expired_keys:(\d+)/.exec(String(await client.must('INFO', 'stats')))?.[1]);
}

/** Lets `count` untouched keys expire one after another, and returns the elapsed milliseconds. */
async function expiries(client: RespClient, count: number): Promise<number> {
  const begun = performance.now();
  for (let i = 0; i < count; i++) {
    const before = await expiredKeys(client);
    await client.must('SET', 'key', 'v', 'PX', '1');
    await waitUntil('the key has expired', async () => (await expiredKeys(client)) > before);
  }
  return performance.now() - begun;
}

test('active expiry runs hz times a second', async () => {
  const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 1, hz: 1 } });
  const client = await server.connect();
  // The first key expires within one cycle, and each further key takes a whole cycle.
  expect(await expiries(client, 3)).toBeGreaterThan(1500);
  await client.must('CONFIG', 'SET', 'hz', '500');
  // Retrying is safe: at the old rate, three expiries could never be this fast.
  await waitUntil('three expiries in less time', async () => (await expiries(client, 3)) < 1500);
});
