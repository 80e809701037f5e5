/** Large arrays: `a` is dense, and `s` has one element per slice. */
import { inBatches, type LargeGroup, many, onCopy, one, onNew, scattered, words } from './large-case.ts';

const LAST = '18446744073709551614';
const GAP = 1_000_000_007;
const value = (i: number) => (i % 2 === 0 ? i : `element:${i}`);

export const LARGE_ARRAYS: LargeGroup = {
  subject: 'arrays',
  *fill(n) {
    yield* inBatches(n, ['ARINSERT', 'a'], value);
    yield* inBatches(
      n,
      ['ARMSET', 's'],
      (i) => i * GAP,
      (i) => `${i}.25`,
    );
  },
  cases: [
    onNew('arset', (n) => ['ARSET', 't', 5, ...words(n, value)]),
    onNew('armset', (n) => ['ARMSET', 't', ...words(n, (i) => scattered(i, n) * GAP, value)]),
    onNew('arinsert', (n) => ['ARINSERT', 't', ...words(n, value)]),
    onNew('arring', (n) => ['ARRING', 't', 1000, ...words(n, value)]),
    onCopy('arring', (n) => ['ARRING', 't', n - 7, 'x'], { variant: 'resizing' }),
    onCopy('ardel', (n) => ['ARDEL', 't', ...words(n, (i) => scattered(i, n))]),
    onCopy('ardelrange', () => ['ARDELRANGE', 't', 1, LAST]),
    many('arget', (i) => ['ARGET', 's', i * GAP]),
    one('armget', (n) => ['ARMGET', 'a', ...words(n, (i) => scattered(i, n))]),
    one('argetrange', (n) => ['ARGETRANGE', 'a', Math.min(n, 1e6) - 1, 0]),
    one('arlastitems', (n) => ['ARLASTITEMS', 'a', n]),
    one('arscan', () => ['ARSCAN', 's', LAST, 0]),
    one('argrep', () => ['ARGREP', 'a', '-', '+', 'MATCH', '77', 'GLOB', '*:1?', 'RE', '^e.*99$']),
    one('arop', () => ['AROP', 'a', 0, LAST, 'SUM']),
    one('arop', () => ['AROP', 's', 0, LAST, 'SUM'], { variant: 'decimals' }),
  ],
};
