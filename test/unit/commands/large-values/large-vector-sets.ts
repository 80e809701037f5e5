/**
 * Cases for large vector sets. An element costs several times as much as in other types, so these sets contain only n /
 * 8 elements.
 */
import { type Command, each, type LargeCase, type LargeGroup, many, onCopy, one, onNew } from './large-case.ts';

const sizeFor = (n: number): number => Math.ceil(n / 8);
const nameOf = (i: number, n: number): string => `element:${i % sizeFor(n)}`;
const add = (key: string, i: number): Command => [
  'VADD',
  key,
  'VALUES',
  3,
  i % 97,
  i % 89,
  -i,
  `element:${i}`,
  'SETATTR',
  `{"n":${i}}`,
];

/** A case of many commands that each change one element of key `t`. */
function changes(command: string, ...rest: string[]): LargeCase {
  return {
    ...onCopy(command, () => []),
    run: (n) => each(Math.ceil(n / 100), (i) => [command, 't', nameOf(i, n), ...rest]),
  };
}

const CASES: LargeCase[] = [
  { ...onNew('vadd', () => []), run: (n) => each(sizeFor(n), (i) => add('t', i)) },
  changes('vrem'),
  changes('vsetattr', '{}'),
  one('vsim', (n) => ['VSIM', 'a', 'ELE', 'element:0', 'COUNT', n, 'WITHSCORES']),
  one('vsim', () => ['VSIM', 'a', 'ELE', 'element:0', 'FILTER', '.n < 0'], { variant: 'no match' }),
  one('vlinks', () => ['VLINKS', 'a', 'element:0']),
  one('vrange', () => ['VRANGE', 'a', '-', '+']),
  one('vrandmember', (n) => ['VRANDMEMBER', 'a', n]),
  ...['vemb', 'vgetattr', 'vismember'].map((command) => many(command, (i, n) => [command, 'a', nameOf(i, n)])),
];

export const LARGE_VECTOR_SETS: LargeGroup = {
  subject: 'vector sets',
  fill: (n) => each(sizeFor(n), (i) => add('a', i)),
  cases: CASES,
};
