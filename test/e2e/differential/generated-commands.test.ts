/** Every data command occurs in the random commands that are compared with Redis, or is listed here with a reason. */
import { expect, test } from 'vitest';
import { COMMANDS } from '../../../src/features/list.ts';
import { isNewerThanStock } from '../../compat/newer-commands.ts';
import { COMMANDS_OF_RUNS } from './command-arbitraries.ts';
import { SORTS } from './sort-arbitraries.ts';

const DATA_GROUPS = [
  'string',
  'list',
  'set',
  'sorted-set',
  'hash',
  'stream',
  'geo',
  'hyperloglog',
  'bitmap',
  'generic',
];

const REASONS: Readonly<Record<string, string>> = {
  SCAN: 'is a step of its own, which compares whole scans',
  DUMP: 'the contents that a run leaves are carried from each server to the other with DUMP and RESTORE',
  RESTORE: 'the same',
  MIGRATE: 'needs a target: test/e2e/migrate compares it with Redis',
  WAIT: 'needs replicas',
  PFSELFTEST: 'changes nothing and answers OK',
};

test('every data command is generated, or listed with a reason', () => {
  const generated = new Set([...COMMANDS_OF_RUNS, ...SORTS.map(([name]) => name)]);
  const data = COMMANDS.topLevel
    .filter((command) => DATA_GROUPS.includes(command.spec.group) && !isNewerThanStock(command))
    .map((command) => command.fullName.toUpperCase());
  expect(data.length).toBeGreaterThan(150);
  const left = data.filter((name) => !generated.has(name)).sort();
  expect(left).toEqual(Object.keys(REASONS).sort());
});
