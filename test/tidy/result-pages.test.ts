/**
 * Checks that published benchmark results state how they were measured. bench/support/result-page.ts writes them.
 */
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { expect, test } from 'vitest';
import { PROJECT_DIRECTORY } from '../support/server-command.ts';
import { projectFiles } from './house-rules.ts';

const CONDITIONS = /^Commit [0-9a-f]{8,}, \d{4}-\d\d-\d\d\. Node\.js [\d.]+ on \d+ cores/m;
const PEERS = ['Redis 8.8', 'Valkey 9.1'];

const read = (path: string): string => readFileSync(join(PROJECT_DIRECTORY, path), 'utf8');
const find = (pattern: string): string[] => projectFiles(PROJECT_DIRECTORY, pattern).sort();
const PAGE = read('bench/results/README.md');
const SECTIONS = Array.from(PAGE.matchAll(/<!-- measured: (.*?) -->(.*?)<!-- end -->/gs), ([, name, text]) => ({
  name,
  text,
}));

test('each result, and each guide with measured tables, names its commit, date, Node.js and cores', () => {
  const guides = find('docs/guide/*.md').map((name) => ({ name, text: read(name) }));
  const measured = [...SECTIONS, ...guides.filter(({ text }) => text.includes('<!-- measured: '))];
  expect(measured.map(({ name }) => name)).toEqual(expect.arrayContaining(['cores', 'docs/guide/tuning.md']));
  expect(measured.filter(({ text }) => !CONDITIONS.test(text)).map(({ name }) => name)).toEqual([]);
});

test('each result compares Skein with both Redis and Valkey in its tables', () => {
  // Redis and Valkey have no interactive transactions.
  const lacking = SECTIONS.filter(({ name }) => name !== 'transactions').flatMap(({ name, text }) => {
    const tables = text.match(/^\|.*/gm) ?? [];
    return PEERS.filter((peer) => !tables.some((line) => line.includes(peer))).map((peer) => `${name}: ${peer}`);
  });
  expect(lacking).toEqual([]);
});

test('each chart is shown by a result, which names its commit', () => {
  expect(find('bench/results/*.svg').filter((chart) => !PAGE.includes(`](${basename(chart)})`))).toEqual([]);
});
