/**
 * FT.SEARCH and FT.AGGREGATE give the answers that were recorded from Redis Stack, apart from what
 * docs/guide/aggregation.md lists.
 */
import { writeFileSync } from 'node:fs';
import { afterAll, describe, expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { ServerGroup } from '../../support/server-process.ts';
import { ANSWERS, differenceOf, readDataSets } from './answer-agreement.ts';

const servers = new ServerGroup();
afterAll(() => servers.removeAll());

describe.runIf(ANSWERS.isThere)(`recorded answers${ANSWERS.note}`, () => {
  test.each([
    [
      'aggregate',
      {
        agrees: 9524,
        'a division by zero gives inf in place of nan': 32,
        'a numeric sort key begins with # in place of $': 36,
      },
    ],
    ['text-search', { agrees: 29_988, 'only Redis gives an error': 12 }],
  ])(
    'the replies to the %s queries match, apart from the known differences',
    async (file, expected) => {
      const server = await servers.start({ command: SKEIN, skeinOptions: { workers: 1, shards: 2 } });
      const client = await server.connect();
      const counts: Record<string, number> = {};
      const differences: string[] = [];
      for (const { name, setup, answers } of readDataSets(file)) {
        await client.pipeline([['FLUSHALL'], ...setup]);
        const replies = await client.pipeline(answers.map(({ command }) => command));
        for (const [i, answer] of answers.entries()) {
          const kind = differenceOf(answer, replies[i]);
          counts[kind ?? 'agrees'] = (counts[kind ?? 'agrees'] ?? 0) + 1;
          if (kind !== null) differences.push(JSON.stringify({ kind, name, ...answer, ours: replies[i] }));
        }
      }
      const report = process.env['ANSWER_DIFFERENCES'];
      if (report !== undefined) writeFileSync(`${report}-${file}.jsonl`, differences.join('\n'));
      expect(counts, 'ANSWER_DIFFERENCES=<prefix> writes the differences to files').toEqual(expected);
    },
    600_000,
  );
});
