/** JSON records that resemble each other, as the cached rows of one table do. They compress about five times. */
import { createHash } from 'node:crypto';
import type { Argument, RespClient } from './resp-client.ts';

const STATES = ['pending', 'paid', 'shipped', 'delivered', 'returned'];
const PIPELINE = 500;

function similarRecord(index: number): string {
  const noise = createHash('sha1').update(String(index)).digest();
  return JSON.stringify({
    id: index,
    reference: noise.toString('hex', 0, 8),
    status: STATES[noise[8] % STATES.length],
    customer: { id: noise.readUInt16LE(9), locale: 'en-GB', newsletter: noise[11] > 127, segment: 'retail' },
    shipping_address: { street: `${noise[12]} High Street`, city: 'Springfield', country_code: 'GB' },
    total_amount_cents: noise.readUInt16LE(13),
    currency: 'GBP',
    created_at: new Date(1.7e12 + 1000 * noise.readUInt16LE(15)),
    links: { self: `https://shop.example.com/api/v2/orders/${index}` },
  });
}

/** Sets the keys `order:0` and following, each with the further arguments `options` of SET. */
export async function writeRecords(
  client: RespClient,
  count: number,
  options: readonly Argument[] = [],
): Promise<void> {
  for (let first = 0; first < count; first += PIPELINE) {
    const indexes = Array.from({ length: Math.min(PIPELINE, count - first) }, (_, i) => first + i);
    await client.pipeline(indexes.map((index) => ['SET', `order:${index}`, similarRecord(index), ...options]));
  }
}
