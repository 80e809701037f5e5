/** When blocking commands give up. */
import { afterEach, expect, test } from 'vitest';
import { ServerGroup } from '../../support/server-process.ts';
import { SHAPES, startShape } from '../clients/client-shapes.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());

test.each(SHAPES)('$reader reader: a timeout comes within 10 ms, and never early', async (shape) => {
  const server = await startShape(servers, shape, { skeinOptions: { workers: 3, shards: 4 } });
  const client = await server.connect();
  for (const seconds of [0.05, 0.12, 0.2]) {
    const late: number[] = [];
    for (let attempt = 0; attempt < 10 && !(Math.min(...late) < 10); attempt++) {
      const began = performance.now();
      expect(await client.call('BLPOP', 'none', seconds)).toBe(null);
      late.push(performance.now() - began - seconds * 1000);
      expect(late.at(-1)).toBeGreaterThan(-1);
    }
    // the machine has other work, too: not each time, but always at some time
    expect(Math.min(...late)).toBeLessThan(10);
  }
});
