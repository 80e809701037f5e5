/**
 * Tests budgets on a running server: fairness during a pipeline of expensive commands, and search indexes when memory
 * reaches maxmemory.
 */
import { afterEach, expect, test } from 'vitest';
import { ReplyError } from '../../support/reply-reader.ts';
import type { Command } from '../../support/resp-client.ts';
import { SKEIN } from '../../support/server-command.ts';
import { type Options, ServerGroup } from '../../support/server-process.ts';
import { nestedArrays } from './large-values.ts';

const servers = new ServerGroup();
afterEach(() => servers.removeAll());
const start = (options: Options = {}) => servers.start({ command: SKEIN, options, skeinOptions: { workers: 1 } });

test('another client is served in the middle of a short pipeline of expensive commands', async () => {
  const server = await start();
  const [client, other] = [await server.connect(), await server.connect()];
  await client.must('JSON.SET', 'j', '$', nestedArrays(60));
  const hard: Command[] = Array(30).fill(['JSON.GET', 'j', '$..*..*..*..*..*.x']);
  const replies = client.pipeline([['SET', 'state', 'begun'], ...hard, ['SET', 'state', 'ended']]);
  let state = await other.must('GET', 'state');
  while (state === null) state = await other.must('GET', 'state');
  expect(state).toBe('begun');
  await replies;
});

test.each(['noeviction', 'allkeys-lru'])(
  'with %s, FT.SEARCH counts every key after pipelined writes have reached maxmemory',
  async (policy) => {
    const server = await start({ maxmemory: '10mb', 'maxmemory-policy': policy });
    const client = await server.connect();
    await client.must(...'FT.CREATE i SCHEMA t TEXT'.split(' '));
    await client.must('FT.INFO', 'i');
    const write = (n: number): Command => [
      'HSET',
      `k${n}`,
      't',
      Array.from({ length: 20 }, (_, i) => `w${n}x${i}`).join(' '),
    ];
    const search = 'FT.SEARCH i * LIMIT 0 0'.split(' ');
    let refused = 0;
    for (let first = 0; first < 15_000; first += 500) {
      const replies = await client.pipeline(Array.from({ length: 500 }, (_, i) => write(first + i)));
      refused += replies.filter((reply) => reply instanceof ReplyError).length;
    }
    expect(refused > 0).toBe(policy === 'noeviction');
    const [, , , results] = await client.pipeline([['MULTI'], ['DBSIZE'], search, ['EXEC']]);
    const [size, found] = results as [number, unknown];
    expect(found).toEqual([size]);
    expect(size).toBeGreaterThan(1000);
  },
);
