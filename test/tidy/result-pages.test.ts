/**
 * Checks that published benchmark results state how they were measured. bench/support/result-page.ts writes the pages.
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
const PAGES = find('bench/results/*.md');

test('each result page, and each guide with measured tables, names its commit, date, Node.js and cores', () => {
  const guides = find('docs/guide/*.md').filter((guide) => read(guide).includes('<!-- measured: '));
  expect(guides).toContain('docs/guide/tuning.md');
  expect([...PAGES, ...guides].filter((path) => !CONDITIONS.test(read(path)))).toEqual([]);
});

test('each result page compares Skein with both Redis and Valkey in its tables', () => {
  // Redis and Valkey have no latches to count, no interactive transactions, and no INFO load to diagnose.
  const withoutPeers = ['counts.md', 'incidents.md', 'transactions.md'];
  const lacking = PAGES.filter((page) => !withoutPeers.includes(basename(page))).flatMap((page) => {
    const tables = read(page).match(/^\|.*/gm) ?? [];
    return PEERS.filter((peer) => !tables.some((line) => line.includes(peer))).map((peer) => `${page}: ${peer}`);
  });
  expect(lacking).toEqual([]);
});

test('each chart is shown by a result page, which names its commit', () => {
  const isShown = (chart: string): boolean => PAGES.some((page) => read(page).includes(`](${basename(chart)})`));
  expect(find('bench/results/*.svg').filter((chart) => !isShown(chart))).toEqual([]);
});
