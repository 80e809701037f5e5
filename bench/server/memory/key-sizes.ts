/** Bytes per key, as the growth of `used_memory`. */
import type { RespClient } from '../../../test/support/resp-client.ts';
import { infoNumber } from '../../../test/support/worker-churn.ts';

type Command = (string | number)[];

export interface KeyShape {
  readonly title: string;
  /** Returns the command that creates key number `n`. */
  command(n: number): Command;
}

/**
 * The key counts at which memory is sampled. The hash tables of all three servers grow in steps, so the result is
 * averaged over one doubling.
 */
const COUNTS = [70_000, 85_000, 100_000, 120_000];
const BATCH = 5000;

const keyOf = (n: number, bytes: number): string => `k:${String(n).padStart(bytes - 2, '0')}`;
const MEMBERS = Array.from({ length: 5 }, (_, i) => `member:${i}`);

function strings(keyBytes: number, valueBytes: number, expires: boolean): KeyShape {
  return {
    title: `key of ${keyBytes}, value of ${valueBytes}${expires ? ', with expiry' : ''}`,
    command: (n) => ['SET', keyOf(n, keyBytes), 'v'.repeat(valueBytes), ...(expires ? ['EX', 100_000] : [])],
  };
}

export const KEY_SHAPES: readonly KeyShape[] = [
  ...[false, true].flatMap((expires) =>
    [10, 14, 24, 40].flatMap((keyBytes) => [8, 32, 100, 256].map((bytes) => strings(keyBytes, bytes, expires))),
  ),
  {
    title: 'hash of 5 fields',
    command: (n) => ['HSET', keyOf(n, 14), ...MEMBERS.flatMap((field) => [field, 'a value'])],
  },
  { title: 'set of 5 members', command: (n) => ['SADD', keyOf(n, 14), ...MEMBERS] },
  {
    title: 'sorted set of 5 members',
    command: (n) => ['ZADD', keyOf(n, 14), ...MEMBERS.flatMap((one, i) => [i, one])],
  },
];

/** Empties the server, fills it with keys of this shape, and returns the mean bytes per key. */
export async function bytesPerKey(client: RespClient, { command }: KeyShape): Promise<number> {
  await client.must('FLUSHALL', 'SYNC');
  const emptyBytes = await infoNumber(client, 'used_memory');
  let sum = 0;
  let keys = 0;
  for (const count of COUNTS) {
    for (; keys < count; keys += BATCH)
      await client.pipeline(Array.from({ length: BATCH }, (_, i) => command(keys + i)));
    sum += ((await infoNumber(client, 'used_memory')) - emptyBytes) / keys;
  }
  return sum / COUNTS.length;
}
