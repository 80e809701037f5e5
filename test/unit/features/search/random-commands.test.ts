/**
 * Tests with randomly generated commands that the index reflects every write command in the command table, and that no
 * query or schema causes an exception.
 */
import { expect, test } from 'vitest';
import { SCORERS } from '../../../../src/features/search/search-settings.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { DATABASES } from '../../../e2e/fuzz/argument-values.ts';
import { CommandGenerator, WRITE_COMMANDS } from '../../../e2e/fuzz/command-generator.ts';
import { collectPayloads, typeOfGroup, type Words } from '../../../e2e/fuzz/sample-keys.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { decodeReply } from '../../../support/reply-reader.ts';
import { createIndex, randomChange, randomHybridQuery, randomQuery } from './search-model.ts';
import { blobOf, SearchServer } from './search-server.ts';

const SEED = seedOf('SEARCH_SEED');
const COMMANDS = Number(process.env['SEARCH_COMMANDS'] ?? 500);

test.each([
  ['hash', 'HASH SCHEMA a TAG INDEXMISSING b TAG c TAG'],
  ['json', 'JSON SCHEMA $.b AS a TAG INDEXMISSING $.c AS b TAG $.n AS n NUMERIC $.a[?@>0] AS m NUMERIC'],
])(`after each write of a %s key the index equals a rebuilt one (SEARCH_SEED=${SEED})`, async (type, definition) => {
  const random = new SeededChoice(SEED);
  const server = new SearchServer({
    shards: 2,
    databases: DATABASES,
    journalled: false,
    settings: { 'proto-max-bulk-len': '1mb' },
  });
  const run = (words: Words) => decodeReply(Buffer.from(server.run(...words), 'latin1'));
  const generator = new CommandGenerator(random, await collectPayloads(run));
  const commands = WRITE_COMMANDS.filter(({ spec }) => spec.group === 'generic' || typeOfGroup(spec.group) === type);
  const contentsOf = (index: string): unknown[] => [
    ...['a', 'b'].map((field) => (server.call('FT.TAGVALS', index, field) as string[]).sort()),
    ...['*', 'ismissing(@a)', '@n:[5 5]', '@m:[2 2]'].map((query) =>
      server.call('FT.SEARCH', index, query, 'NOCONTENT'),
    ),
  ];
  for (let i = 0; i < COMMANDS / 2; i++) {
    for (const words of generator.sample(type)) run(words);
    server.line(`FT.CREATE old ON ${definition}`);
    server.indexBytes();
    const words = generator.line(commands[i % commands.length]);
    run(words);
    server.nowMs += random.one([0, 0, 2, 25, 2000, 100_000]);
    // If the creation succeeds, a flush had dropped the old index, so there is nothing to compare.
    if (server.line(`FT.CREATE old ON ${definition}`) === 'OK') continue;
    expect(server.line(`FT.CREATE new ON ${definition}`)).toBe('OK');
    expect(contentsOf('old'), words.join(' ').slice(0, 300)).toEqual(contentsOf('new'));
    server.line('FT.DROPINDEX new');
  }
});

const PIECES = [
  ...'( ) [ ] { } | - ~ * % " \' \\ $ @ : ; , => = != <= $v $p $weight @n @tags @body @v @place KNN AS VECTOR_RANGE'.split(
    ' ',
  ),
  ..."0 -1 1e999 nan inf 4294967296 km the run ismissing( w' ? -1.5 FILTER LANGUAGE é \0 SORTBY LIMIT RETURN INKEYS INFIELDS DIM TAG $..*".split(
    ' ',
  ),
  ' ',
  '',
];

test.each([false, true])(`damaged queries and schemas get a reply (JSON: %s, SEARCH_SEED=${SEED})`, (isJson) => {
  const random = new SeededChoice(SEED);
  const server = new SearchServer({ shards: 2, journalled: false });
  server.call(...createIndex(isJson));
  for (let i = 0; i < 100; i++) server.call(...randomChange(random, isJson));
  const damaged = (text: string): string => {
    const at = random.between(0, text.length);
    return text.slice(0, at) + random.one(PIECES) + text.slice(at + random.between(0, 2));
  };
  const counts = { answered: 0, refused: 0 };
  for (let i = 0; i < COMMANDS; i++) {
    const isSchema = random.chance(1 / 10);
    const isHybrid = !isSchema && random.chance(1 / 4);
    const words = isSchema
      ? createIndex(isJson).with(1, 'other')
      : (isHybrid ? randomHybridQuery : randomQuery)(random).words;
    if (!isSchema && !isHybrid && random.chance(1 / 2))
      words.splice(-2, 2, 'WITHSCORES', 'SCORER', random.one(SCORERS), 'PARAMS', 2, 'p', blobOf([1e38, -1e38, 0]));
    if (words.includes('NOCONTENT') && random.chance(1 / 3))
      words.splice(words.indexOf('NOCONTENT'), 1, 'RETURN', 1, 'body', 'HIGHLIGHT', 'SUMMARIZE', 'LEN', 2);
    for (let times = random.between(1, 3); times > 0; times--) {
      const at = !isSchema && !isHybrid && random.chance(3 / 4) ? 2 : random.between(2, words.length - 1);
      words[at] = at === 2 || random.chance(1 / 2) ? damaged(String(words[at])) : random.one(PIECES);
    }
    const replies = [server.call(...words)];
    if (isSchema) replies.push(server.line('FT.SEARCH other *'), server.line('FT.DROPINDEX other'));
    expect(String(replies), words.join(' ')).not.toMatch(/internal error/);
    counts[String(replies[0]).startsWith('-') ? 'refused' : 'answered']++;
  }
  expect(Math.min(counts.answered, counts.refused)).toBeGreaterThan(COMMANDS / 20);
});
