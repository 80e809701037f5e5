/** The tables of the CF, CMS, TOPK and TDIGEST commands. As in Redis, `since` is a RedisBloom version. */
import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, CommandGroup, FlagName } from '../../engine/api/spec/spec.ts';
import * as parts from '../../engine/api/spec-parts.ts';
import * as cms from './count-min/count-min-handlers.ts';
import { cfLoadchunk, cfScandump } from './cuckoo/cuckoo-chunks.ts';
import * as cf from './cuckoo/cuckoo-handlers.ts';
import * as tdigest from './t-digest/t-digest-handlers.ts';
import * as topk from './top-k/top-k-handlers.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    cf: true;
    cms: true;
    topk: true;
    tdigest: true;
  }
}

const { block, double, integer, keyArgument, oneKey, option, optional, optionalToken, several, text } = parts;

type Row = [name: string, arity: number, run: DataHandler, args: CommandDocArgument[], cost: string, summary: string];

/** The flags of each kind of command, and the ACL categories that Redis gives it without the matching flag. */
const KINDS = {
  create: [['write', 'denyoom'], 'fast'],
  write: [['write', 'denyoom']],
  remove: [['write', 'fast']],
  shrink: [['write']],
  read: [['readonly']],
  fastRead: [['readonly', 'fast']],
  quickRead: [['readonly'], 'fast'],
} satisfies Record<string, [flags: FlagName[], ...acl: string[]]>;
type Table = Partial<Record<keyof typeof KINDS, Row[]>>;

/** Returns the specs of one type. They belong to the module that the Bloom filter feature declares. */
function specsOf(group: CommandGroup, category: string, since: string, table: Table): CommandSpec[] {
  return Object.entries(table).flatMap(([kind, rows]) => {
    const [flags, ...acl] = KINDS[kind as keyof Table];
    const command = parts.commandFamily(group, category, ...acl);
    return rows.map(([name, arity, run, args, complexity, summary]) => {
      const keys = [flags[0] === 'write' ? oneKey(1, 'RW', 'access', 'update') : oneKey(1, 'RO', 'access')];
      if (args.includes(NUMKEYS)) keys.push(parts.numberedKeys(2, 'RO', 'access'));
      const details = { module: 'bf', run, arguments: [keyArgument(), ...args], complexity, summary };
      return command(`${group}.${name}`, since, arity, [...flags, 'module'], keys, details);
    });
  });
}

const ITEM = text('item');
const ITEMS = several(ITEM);
const INCREMENTS = several(block('items', ITEM, integer('increment')));
const NUMKEYS = integer('numkeys');
const SOURCES = [NUMKEYS, several(keyArgument('source', 1))];
const BY_SIZE = 'O(N) for N bytes';

const SIZES = ['BUCKETSIZE', 'MAXITERATIONS', 'EXPANSION'].map((word) => option(word, integer(word.toLowerCase())));
const INSERT = [option('CAPACITY', integer('capacity')), optionalToken('NOCREATE'), { ...ITEMS, token: 'ITEMS' }];
const ITERATOR = integer('iterator');
const BY_FILTERS = 'O(K) per item for K sub-filters';
const CUCKOO: Table = {
  create: [['reserve', -3, cf.cfReserve, [integer('capacity'), ...SIZES], BY_SIZE, 'Creates an empty cuckoo filter.']],
  write: [
    ['add', 3, cf.cfInsertion('cf.add'), [ITEM], BY_FILTERS, 'Adds an item to a cuckoo filter.'],
    ['addnx', 3, cf.cfInsertion('cf.addnx'), [ITEM], BY_FILTERS, 'Adds an item that a cuckoo filter lacks.'],
    ['insert', -4, cf.cfInsertion('cf.insert'), INSERT, BY_FILTERS, 'Adds items to a cuckoo filter.'],
    ['insertnx', -4, cf.cfInsertion('cf.insertnx'), INSERT, BY_FILTERS, 'Adds the items that a cuckoo filter lacks.'],
    ['loadchunk', 4, cfLoadchunk, [ITERATOR, text('data')], BY_SIZE, 'Restores a chunk that CF.SCANDUMP returned.'],
  ],
  remove: [['del', 3, cf.cfDel, [ITEM], BY_FILTERS, 'Removes one occurrence of an item from a cuckoo filter.']],
  shrink: [['compact', 2, cf.cfCompact, [], BY_FILTERS, 'Moves items into older sub-filters, and frees empty ones.']],
  fastRead: [
    ['scandump', 3, cfScandump, [ITERATOR], BY_SIZE, 'Returns the next chunk of a cuckoo filter, for CF.LOADCHUNK.'],
    ['exists', 3, cf.cfExists, [ITEM], BY_FILTERS, 'Checks whether a cuckoo filter may contain an item.'],
    ['mexists', -3, cf.cfMexists, [ITEMS], BY_FILTERS, 'Checks which items a cuckoo filter may contain.'],
    ['count', 3, cf.cfCount, [ITEM], BY_FILTERS, 'Estimates how often a cuckoo filter contains an item.'],
    ['info', 2, cf.cfInfo, [], 'O(1)', 'Returns the properties of a cuckoo filter.'],
    ['debug', 2, cf.cfDebug, [], 'O(1)', 'Describes a cuckoo filter in one line.'],
  ],
};

const DIMENSIONS = [integer('width'), integer('depth')];
const TOLERANCE = [double('error'), double('probability')];
const WEIGHTED = [...SOURCES, option('WEIGHTS', several(integer('weight')))];
const BY_DEPTH = 'O(D) per item for depth D';
const COUNT_MIN: Table = {
  create: [
    ['initbydim', 4, cms.cmsInitbydim, DIMENSIONS, BY_SIZE, 'Creates a count-min sketch with the given dimensions.'],
    ['initbyprob', 4, cms.cmsInitbyprob, TOLERANCE, BY_SIZE, 'Creates a count-min sketch for the given tolerance.'],
  ],
  write: [
    ['incrby', -4, cms.cmsIncrby, [INCREMENTS], BY_DEPTH, 'Increases the counts of items in a count-min sketch.'],
    ['merge', -4, cms.cmsMerge, WEIGHTED, BY_SIZE, 'Overwrites a count-min sketch with a weighted sum of sketches.'],
  ],
  read: [['query', -3, cms.cmsQuery, [ITEMS], BY_DEPTH, 'Estimates the counts of items in a count-min sketch.']],
  quickRead: [['info', 2, cms.cmsInfo, [], 'O(1)', 'Returns the width, depth and total count of a count-min sketch.']],
};

const TOP_SIZES = [integer('topk'), optional(block('sizes', ...DIMENSIONS, double('decay')))];
const WITHCOUNT = optionalToken('WITHCOUNT');
const BY_K = 'O(K + D) per occurrence of an item, for K top items and depth D';
const TOP_K: Table = {
  create: [['reserve', -3, topk.topkReserve, TOP_SIZES, BY_SIZE, 'Creates an empty top-k sketch.']],
  write: [
    ['add', -3, topk.topkAddition('topk.add'), [ITEMS], BY_K, 'Counts items, and returns those that leave the top k.'],
    ['incrby', -4, topk.topkAddition('topk.incrby'), [INCREMENTS], BY_K, 'Works like TOPK.ADD, with increments.'],
  ],
  read: [
    ['query', -3, topk.topkQuery, [ITEMS], BY_K, 'Checks which items are among the top k.'],
    ['count', -3, topk.topkCount, [ITEMS], BY_DEPTH, 'Estimates the counts of items in a top-k sketch.'],
    ['list', -2, topk.topkList, [WITHCOUNT], 'O(K * log(K))', 'Returns the top k items, the most frequent first.'],
  ],
  quickRead: [['info', 2, topk.topkInfo, [], 'O(1)', 'Returns the parameters of a top-k sketch.']],
};

const COMPRESSION = option('COMPRESSION', integer('compression'));
const MERGED = [...SOURCES, COMPRESSION, optionalToken('OVERRIDE')];
const [VALUES, QUANTILES, RANKS] = [double('value'), double('quantile'), integer('rank')].map((one) => [several(one)]);
const CUTS = [double('low-quantile'), double('high-quantile')];
const BY_NODES = 'O((C + N) * log(C)) for compression C and N arguments';
const T_DIGEST: Table = {
  create: [
    ['create', -2, tdigest.tdigestCreate, [COMPRESSION], BY_SIZE, 'Creates an empty t-digest.'],
    ['reset', 2, tdigest.tdigestReset, [], 'O(1)', 'Empties a t-digest.'],
  ],
  write: [
    ['add', -3, tdigest.tdigestAdd, VALUES, BY_NODES, 'Adds observations to a t-digest.'],
    ['merge', -4, tdigest.tdigestMerge, MERGED, 'O(C * log(C)) per source for compression C', 'Merges t-digests.'],
  ],
  read: [['trimmed_mean', 4, tdigest.tdigestTrimmedMean, CUTS, BY_NODES, 'Estimates the mean between two quantiles.']],
  quickRead: [
    ['quantile', -3, tdigest.tdigestQuantile, QUANTILES, BY_NODES, 'Estimates the values at quantiles.'],
    ['cdf', -3, tdigest.tdigestCdf, VALUES, BY_NODES, 'Estimates the fractions of observations below values.'],
    ['rank', -3, tdigest.tdigestRank, VALUES, BY_NODES, 'Estimates the numbers of observations below values.'],
    ['revrank', -3, tdigest.tdigestRevrank, VALUES, BY_NODES, 'Estimates the numbers of observations above values.'],
    ['byrank', -3, tdigest.tdigestByrank, RANKS, BY_NODES, 'Estimates the values at ranks.'],
    ['byrevrank', -3, tdigest.tdigestByrevrank, RANKS, BY_NODES, 'Estimates the values at reverse ranks.'],
    ['min', 2, tdigest.tdigestExtreme('min'), [], 'O(1)', 'Returns the smallest observation of a t-digest.'],
    ['max', 2, tdigest.tdigestExtreme('max'), [], 'O(1)', 'Returns the largest observation of a t-digest.'],
    ['info', 2, tdigest.tdigestInfo, [], 'O(1)', 'Returns the properties of a t-digest.'],
  ],
};

export const SKETCH_COMMANDS = [
  ...specsOf('cf', 'cuckoo', '1.0.0', CUCKOO),
  ...specsOf('cms', 'cms', '2.0.0', COUNT_MIN),
  ...specsOf('topk', 'topk', '2.0.0', TOP_K),
  ...specsOf('tdigest', 'tdigest', '2.4.0', T_DIGEST),
];
