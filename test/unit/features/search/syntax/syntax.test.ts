/**
 * Checks that every query form and option in Redis's documentation either works or returns an error.
 * docs/guide/search-syntax.md is generated from these examples by `npx vitest run search/syntax --update`.
 */
import { describe, expect, test } from 'vitest';
import { FUNCTIONS } from '../../../../../src/features/search/aggregate/functions.ts';
import { STEMMER_MODULES } from '../../../../../src/features/search/languages/languages.ts';
import { SCORERS } from '../../../../../src/features/search/search-settings.ts';
import { SearchServer } from '../search-server.ts';
import { EXPRESSIONS, REDUCERS, STEPS } from './aggregate-examples.ts';
import { DATA, type Example, runLines, type Section } from './examples.ts';
import { LANGUAGES } from './language-examples.ts';
import { CREATE, CURSORS, DOCUMENTS, SEARCH } from './option-examples.ts';
import { NUMBERS, TAGS, TOKENS, WORDS } from './query-examples.ts';
import { HYBRID, MARKS, SCORES, SETTINGS, SUGGESTIONS } from './relevance-examples.ts';

const SECTIONS = [
  ...[WORDS, TAGS, NUMBERS, TOKENS, LANGUAGES, SEARCH, SCORES, MARKS, CREATE, DOCUMENTS],
  ...[STEPS, REDUCERS, EXPRESSIONS, CURSORS, HYBRID, SUGGESTIONS, SETTINGS],
];

const INTRODUCTION = `# Search syntax

This page lists the query, index and aggregation syntax that Redis documents, with Skein's replies. Each form either works or returns an error.
[Search](search.md), [Aggregation](aggregation.md), [Relevance](relevance.md) and [Suggestions](suggestions.md) explain the commands. This page is generated from a test that runs all its examples, in \`test/unit/features/search/syntax\`.

Each example starts with the following data. \`<1,0>\` stands for the bytes of a vector, and nested arrays in a reply are shown in parentheses.`;

const server = new SearchServer({ shards: 2, journalled: false });
const fill = (): string[] => runLines(server, ['FLUSHALL', ...DATA].join(' ; '));

describe.each(SECTIONS)('$title', ({ inputs, answers, examples, run }) => {
  test.each(examples.map((example) => [example.slice(0, inputs.length).join(' · '), example]))('%s', (_, example) => {
    expect(example).toHaveLength(inputs.length + answers.length + 1);
    expect(fill()).toEqual(['7']);
    const expected = example
      .slice(inputs.length, -1)
      .map((one) =>
        typeof one === 'string' ? one : expect.stringMatching(RegExp(`^ERROR .*${one.source}`, one.flags)),
      );
    expect(run(server, ...(example.slice(0, inputs.length) as string[]))).toEqual(expected);
  });
});

test.each(['FLUSHALL', 'FT.DROPINDEX i'])('a cursor stays invalid after %s and recreating the index', (line) => {
  fill();
  const lines = ['FT.AGGREGATE i * WITHCURSOR COUNT 1', line, DATA[0], 'FT.CURSOR READ i <id>'];
  expect(runLines(server, lines.join(' ; '))).toEqual(['ERROR Cursor not found']);
});

test('each function, language and scorer has an example', () => {
  const lacks = ({ examples }: Section, start: string): boolean =>
    !examples.some(([input]) => RegExp(`\\b${start}`).test(input as string));
  expect([...FUNCTIONS.keys()].filter((name) => lacks(EXPRESSIONS, `${name}\\(`))).toEqual([]);
  expect([...STEMMER_MODULES.keys()].filter((name) => lacks(LANGUAGES, name))).toEqual([]);
  expect(SCORERS.filter((name) => lacks(SCORES, `${name}( |$)`))).toEqual([]);
});

function tableOf({ inputs, answers, examples }: Section): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`;
  const cell = (value: Example[number]): string => (typeof value === 'string' ? value && `\`${value}\`` : '**error**');
  const headings = [...inputs, ...answers, 'note'];
  const rows = examples.map((example) => line([...example.slice(0, -1).map(cell), example.at(-1) as string]));
  return [line(headings), `|${'---|'.repeat(headings.length)}`, ...rows].join('\n');
}

test('the guide has these examples', async () => {
  const sections = SECTIONS.flatMap((section) => [`## ${section.title}`, section.introduction, tableOf(section)]);
  const page = [INTRODUCTION, ['```text', ...DATA, '```'].join('\n'), ...sections].filter((part) => part !== '');
  await expect(`${page.join('\n\n')}\n`).toMatchFileSnapshot('../../../../../docs/guide/search-syntax.md');
});
