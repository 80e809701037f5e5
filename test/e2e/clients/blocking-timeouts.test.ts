/** Tests the timeouts of blocking commands. */
import { afterEach, expect, test } from 'vitest';
import { ServerGroup } from '../../support/server-process.ts';
import { SHAPES, startShape } from './client-shapes.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each(SHAPES)('$reader reader: a timeout never fires early', async (shape) => {
  const server = await startShape(servers, shape, { skeinOptions: { workers: 3, shards: 4 } });
  const client = await server.connect();
  for (const seconds of [0.05, 0.12, 0.2]) {
    const began = performance.now();
    expect(await client.call('BLPOP', 'none', seconds)).toBe(null);
    expect(performance.now() - began).toBeGreaterThan(seconds * 1000 - 1);
  }
});
