/** Large cuckoo filters, count-min sketches, top-k sketches and t-digests. */
import { inBatches, type LargeCase, type LargeGroup, many, one, onNew, scattered, words } from './large-case.ts';

const item = (i: number) => `item:${i}`;
const copying = (key: string): Partial<LargeCase> => ({ before: () => [['COPY', key, 't', 'REPLACE']] });
const RANKED = ['cdf', 'rank', 'revrank', 'byrank', 'byrevrank'].map((name) => `tdigest.${name}`);

export const LARGE_SKETCHES: LargeGroup = {
  subject: 'sketches',
  fill: (n) => [
    ['CF.RESERVE', 'cf', n >> 1],
    ...inBatches(n, ['CF.INSERT', 'cf', 'ITEMS'], item),
    ['CMS.INITBYDIM', 'cms', n, 4],
    ...inBatches(n, ['CMS.INCRBY', 'cms'], item, () => 1),
    ['TOPK.RESERVE', 'topk', 100, n, 4, 0.9],
    ...inBatches(n, ['TOPK.ADD', 'topk'], item),
    ['TDIGEST.CREATE', 'tdigest'],
    ...inBatches(n, ['TDIGEST.ADD', 'tdigest'], (i) => scattered(i, n)),
  ],
  cases: [
    onNew('cf.reserve', (n) => ['CF.RESERVE', 't', n]),
    ...['cf.add', 'cf.addnx', 'cf.del'].map((name) => many(name, (i) => [name, 't', item(i)], copying('cf'))),
    ...['cf.insert', 'cf.insertnx'].map((name) =>
      onNew(name, (n) => [name, 't', 'CAPACITY', n, 'ITEMS', ...words(n, item)]),
    ),
    ...['cf.exists', 'cf.count'].map((name) => many(name, (i) => [name, 'cf', item(i)])),
    one('cf.mexists', (n) => ['CF.MEXISTS', 'cf', ...words(n, item)]),
    one('cf.compact', () => ['CF.COMPACT', 't'], copying('cf')),
    one('cf.scandump', () => ['CF.SCANDUMP', 'cf', 1]),
    one('cf.loadchunk', (n) => ['CF.LOADCHUNK', 't', n + 1, 'x'.repeat(n)], copying('cf')),
    onNew('cms.initbydim', (n) => ['CMS.INITBYDIM', 't', n, 4]),
    onNew('cms.initbyprob', (n) => ['CMS.INITBYPROB', 't', 1 / n, 0.1]),
    one('cms.incrby', (n) => ['CMS.INCRBY', 't', ...words(n, item, () => 2)], copying('cms')),
    one('cms.query', (n) => ['CMS.QUERY', 'cms', ...words(n, item)]),
    one('cms.merge', () => ['CMS.MERGE', 't', 2, 'cms', 't'], copying('cms')),
    onNew('topk.reserve', (n) => ['TOPK.RESERVE', 't', 10, n, 4, 0.9]),
    one('topk.add', (n) => ['TOPK.ADD', 't', ...words(n, item)], copying('topk')),
    one('topk.incrby', (n) => ['TOPK.INCRBY', 't', ...words(n, item, () => 2)], copying('topk')),
    ...['topk.query', 'topk.count'].map((name) => one(name, (n) => [name, 'topk', ...words(n, item)])),
    one('topk.list', () => ['TOPK.LIST', 'topk']),
    onNew('tdigest.create', (n) => ['TDIGEST.CREATE', 't', 'COMPRESSION', Math.min(Math.ceil(n / 100), 10_000)]),
    one('tdigest.add', (n) => ['TDIGEST.ADD', 't', ...words(n, (i) => scattered(i, n))], copying('tdigest')),
    onNew('tdigest.merge', (n) => ['TDIGEST.MERGE', 't', 1 + (n >> 12), ...words(1 + (n >> 12), () => 'tdigest')]),
    one('tdigest.quantile', (n) => ['TDIGEST.QUANTILE', 'tdigest', ...words(n, (i) => i / n)]),
    ...RANKED.map((name) => one(name, (n) => [name, 'tdigest', ...words(n, (i) => i)])),
    one('tdigest.trimmed_mean', () => ['TDIGEST.TRIMMED_MEAN', 'tdigest', 0.1, 0.9]),
  ],
};
