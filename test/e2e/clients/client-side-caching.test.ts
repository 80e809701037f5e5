/**
 * Tests CLIENT TRACKING and CACHING inside transactions, where the settings change between the commands of one unit.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { RespClient } from '../../support/resp-client.ts';
import { serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';

const servers = new ServerGroup();
let server: ServerProcess;
beforeAll(async () => {
  server = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 2 } });
});
afterAll(() => servers.removeAll());

/** Returns a RESP3 client and a function that lists the keys invalidated for it. */
async function cachingClient(): Promise<{ client: RespClient; told: () => Promise<string[]> }> {
  const client = await server.connect();
  await client.must('HELLO', 3);
  const told = async (): Promise<string[]> => {
    // Invalidations for acknowledged writes are sent before the next reply.
    await client.must('PING');
    return client.pushes.splice(0).flatMap(({ items }) => items[1] as string[]);
  };
  return { client, told };
}

async function writeBoth(): Promise<void> {
  const writer = await server.connect();
  await writer.must('SET', 'before', '1');
  await writer.must('SET', 'behind', '1');
}

test.each([
  ['OPTIN', ['CLIENT', 'CACHING', 'YES'], ['behind']],
  ['OPTOUT', ['CLIENT', 'CACHING', 'NO'], ['before']],
])('with %s, CLIENT CACHING in a transaction applies to the commands after it', async (mode, caching, keys) => {
  const { client, told } = await cachingClient();
  await client.must('CLIENT', 'TRACKING', 'ON', mode);
  await client.pipeline([['MULTI'], ['GET', 'before'], caching, ['GET', 'behind'], ['EXEC']]);
  await writeBoth();
  expect(await told()).toEqual(keys);
  // The setting applied to that transaction only.
  await client.must('GET', 'before');
  await writeBoth();
  expect(await told()).toEqual(mode === 'OPTIN' ? [] : ['before']);
});

test('CLIENT TRACKING ON in a transaction tracks only the reads after it', async () => {
  const { client, told } = await cachingClient();
  await client.pipeline([['MULTI'], ['GET', 'before'], ['CLIENT', 'TRACKING', 'ON'], ['GET', 'behind'], ['EXEC']]);
  await writeBoth();
  expect(await told()).toEqual(['behind']);
});
