/** Large Bloom filters. */
import { inBatches, type LargeGroup, many, one, onNew, words } from './large-case.ts';

const item = (i: number) => `item:${i}`;

export const LARGE_BLOOM: LargeGroup = {
  subject: 'Bloom filters',
  fill: (n) => inBatches(n, ['BF.MADD', 'a'], item),
  cases: [
    many('bf.add', (i) => ['BF.ADD', 't', `new:${i}`], { before: () => [['COPY', 'a', 't', 'REPLACE']] }),
    one('bf.scandump', () => ['BF.SCANDUMP', 'a', 1]),
    one('bf.loadchunk', (n) => ['BF.LOADCHUNK', 't', n + 1, 'x'.repeat(n)], {
      before: () => [['COPY', 'a', 't', 'REPLACE']],
    }),
    many('bf.exists', (i) => ['BF.EXISTS', 'a', item(i)]),
    one('bf.mexists', (n) => ['BF.MEXISTS', 'a', ...words(n, item)]),
    onNew('bf.madd', (n) => ['BF.MADD', 't', ...words(n, item)]),
    onNew('bf.insert', (n) => ['BF.INSERT', 't', 'CAPACITY', n, 'ITEMS', ...words(n, item)]),
  ],
};
