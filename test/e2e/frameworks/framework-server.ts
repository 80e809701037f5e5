/** The embedded server that the tests of one framework share. */
import { createClient } from 'redis-4';
import { afterAll, afterEach, beforeEach, expect, vi } from 'vitest';
import { builtLibrary } from '../../support/built-library.ts';

/**
 * Starts a server and connects the node-redis version that all these frameworks use. Each test starts without keys or
 * indexes. The frameworks swallow many errors, so a test also fails if an error is printed, or if the server rejected
 * or failed an FT.SEARCH or JSON command.
 */
export async function frameworkServer() {
  const { createServer } = await builtLibrary();
  const server = await createServer({ shards: 4 });
  const client = createClient({ url: server.url });
  const printed = vi.fn();
  await client.on('error', printed).connect();

  beforeEach(async () => {
    vi.spyOn(console, 'error').mockImplementation(printed);
    await client.flushAll();
    await server.clock.reset();
    await client.configResetStat();
  });
  afterEach(async () => {
    expect(printed.mock.calls.splice(0)).toEqual([]);
    const stats = await client.info('commandstats');
    expect(stats).not.toMatch(/^cmdstat_(ft\.search|json\.\w+):.*(rejected|failed)_calls=[1-9]/m);
  });
  afterAll(async () => {
    await client.quit();
    await server.close();
  });
  return { server, client };
}
