/** A long time series, and many short ones. */
import { each, inBatches, type LargeGroup, many, onCopy, one, words } from './large-case.ts';

const ALL = ['-', '+'];
const onCopies = { before: () => [['COPY', 'a', 't', 'REPLACE']] };
/** Keeps the chunks short, because the work of a sample out of order grows with its chunk until that is full. */
const SHORT_CHUNKS = ['CHUNK_SIZE', 64];

export const LARGE_TIME_SERIES: LargeGroup = {
  subject: 'time series',
  fill: (n) => [
    ['TS.CREATE', 'a', 'DUPLICATE_POLICY', 'SUM', ...SHORT_CHUNKS],
    ...inBatches(
      n,
      ['TS.MADD'],
      () => 'a',
      (i) => 10 * i,
      (i) => i % 100,
    ),
  ],
  cases: [
    many('ts.add', (i) => ['TS.ADD', 't', 10 * i + 1, i], onCopies),
    many('ts.incrby', (_, n) => ['TS.INCRBY', 't', 1, 'TIMESTAMP', 10 * n], onCopies),
    many('ts.decrby', (_, n) => ['TS.DECRBY', 't', 1, 'TIMESTAMP', 10 * n], onCopies),
    onCopy('ts.madd', (n) => [
      'TS.MADD',
      ...words(
        n,
        () => 't',
        (i) => 10 * (n + i),
        String,
      ),
    ]),
    onCopy('ts.del', () => ['TS.DEL', 't', 5, '+']),
    one('ts.info', () => ['TS.INFO', 'a', 'DEBUG']),
    one('ts.read', () => ['TS.READ', 'a', '-']),
    one('ts.range', () => ['TS.RANGE', 'a', ...ALL]),
    one('ts.revrange', () => ['TS.REVRANGE', 'a', ...ALL, 'AGGREGATION', 'twa,std.p', 7, 'EMPTY']),
    one('ts.nrange', () => ['TS.NRANGE', 2, 'a', 'a', ...ALL]),
    one('ts.nrevrange', () => ['TS.NREVRANGE', 2, 'a', 'a', ...ALL, 'AGGREGATION', 'min', 'max', 30]),
  ],
};

export const MANY_TIME_SERIES: LargeGroup = {
  subject: 'many time series',
  fill: (n) => each(n / 10, (i) => ['TS.ADD', `s${i}`, i, 1, 'LABELS', 'all', 'yes', 'id', i]),
  cases: [
    one('ts.queryindex', () => ['TS.QUERYINDEX', 'all=yes']),
    many('ts.queryindex', (i) => ['TS.QUERYINDEX', 'all=yes', `id=${i}`], { variant: 'one of all' }),
    one('ts.querylabels', () => ['TS.QUERYLABELS', 'VALUES', 'id']),
    one('ts.mget', () => ['TS.MGET', 'WITHLABELS', 'FILTER', 'all=yes']),
    one('ts.mrange', () => ['TS.MRANGE', ...ALL, 'FILTER', 'all=yes', 'GROUPBY', 'all', 'REDUCE', 'sum']),
    one('ts.mrevrange', () => ['TS.MREVRANGE', ...ALL, 'FILTER', 'all=yes', 'GROUPBY', 'id', 'REDUCE', 'max']),
  ],
};
