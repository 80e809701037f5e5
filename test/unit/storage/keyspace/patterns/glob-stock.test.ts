/** Compares the matcher with KEYS in redis-server, using random patterns and keys made of the same few bytes. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { globMatch } from '../../../../../src/storage/keyspace/patterns/glob.ts';
import { describeWith } from '../../../../support/describe-with.ts';
import type { RespClient } from '../../../../support/resp-client.ts';
import { STOCK } from '../../../../support/server-command.ts';
import { ServerGroup } from '../../../../support/server-process.ts';

const keys = await fc.sample(
  fc.array(fc.constantFrom('a', 'b', 'c', 'B', '[', ']', '*', '\\', '-', '^', '?', '\x01', '\x80', '\xff'), {
    maxLength: 6,
  }),
  { numRuns: 300 },
);
const names = [...new Set(keys.map((letters) => letters.join('')))].map((name) => Buffer.from(name, 'latin1'));

describeWith([STOCK.program], 'globMatch against Redis', () => {
  const servers = new ServerGroup();
  let client: RespClient;

  beforeAll(async () => {
    client = await (await servers.start({ command: STOCK })).connect();
    for (const name of names) await client.must('SET', name, '1');
  });
  afterAll(() => servers.removeAll());

  test('KEYS returns the same keys as the matcher', async () => {
    const letters = ['*', '*', '?', '[', '[', ']', '^', '-', '\\', 'a', 'b', 'B', 'c', '\x01', '\x80', '\xff'];
    const pattern = fc
      .array(fc.constantFrom(...letters), { maxLength: 9 })
      .map((p) => Buffer.from(p.join(''), 'latin1'));
    await fc.assert(
      fc.property(pattern, async (glob) => {
        const found = (await client.must('KEYS', glob)) as string[];
        const matched = names.filter((name) => globMatch(glob, 0, glob.length, name, 0, name.length, false));
        expect(matched.map((name) => name.toString('latin1')).sort()).toEqual([...found].sort());
      }),
      { numRuns: 3000 },
    );
  });
});
