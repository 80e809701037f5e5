/** Large dictionaries of suggestions. */
import { each, type LargeGroup, many, one } from './large-case.ts';

const text = (i: number) => `text ${i}`;
const ON_COPY = { before: () => [['COPY', 'a', 't', 'REPLACE']] };

export const LARGE_SUGGESTIONS: LargeGroup = {
  subject: 'suggestions',
  fill: (n) => each(n, (i) => ['FT.SUGADD', 'a', text(i), i]),
  cases: [
    many('ft.sugadd', (i) => ['FT.SUGADD', 't', text(i), 1, 'INCR'], ON_COPY),
    many('ft.sugdel', (i) => ['FT.SUGDEL', 't', text(i)], ON_COPY),
    one('ft.sugget', (n) => ['FT.SUGGET', 'a', 'test', 'FUZZY', 'MAX', Math.floor(n / 7)]),
  ],
};
