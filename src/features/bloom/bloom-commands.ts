/** The BF command table. As in Redis, `since` is a RedisBloom version. */

import type { CommandSpec, DataHandler } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import {
  commandFamily,
  double,
  integer,
  keyArgument,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { bfLoadchunk, bfScandump } from './filter-chunks.ts';
import { bfAdd, bfCard, bfExists, bfInfo, bfInsert, bfMadd, bfMexists, bfReserve } from './filter-handlers.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    bf: true;
  }
}

const family = commandFamily('bf', 'bloom');
const KEY = keyArgument();
const ITEM = text('item');
const EXPANSION = option('EXPANSION', integer('expansion'));
const NONSCALING = optionalToken('NONSCALING');
const ONE_ITEM = 'O(K) for K hashes in all layers';
const MANY_ITEMS = 'O(N * K) for N items and K hashes in all layers';

type Details = Pick<CommandSpec, 'summary' | 'complexity'> & Partial<CommandSpec>;

function read(
  name: string,
  arity: number,
  run: DataHandler,
  args: CommandDocArgument[],
  details: Details,
): CommandSpec {
  const shared = { run, arguments: [KEY, ...args] };
  return family(name, '1.0.0', arity, ['readonly', 'module', 'fast'], [oneKey(1, 'RO', 'access')], {
    ...shared,
    ...details,
  });
}

const write: typeof read = (...description) => ({
  ...read(...description),
  flags: ['write', 'denyoom', 'module'],
  keys: [oneKey(1, 'RW', 'access', 'update')],
  isWrapped: true,
});

export const BLOOM_COMMANDS: CommandSpec[] = [
  write('bf.reserve', -4, bfReserve, [double('error-rate'), integer('capacity'), EXPANSION, NONSCALING], {
    summary: 'Creates an empty Bloom filter.',
    acl: ['bloom', 'fast'],
    complexity: 'O(1)',
  }),
  write('bf.add', 3, bfAdd, [ITEM], {
    summary: 'Adds an item to a Bloom filter, and returns whether it was new.',
    complexity: ONE_ITEM,
  }),
  write('bf.madd', -3, bfMadd, [several(ITEM)], {
    summary: 'Adds items to a Bloom filter, and returns for each whether it was new.',
    complexity: MANY_ITEMS,
  }),
  write(
    'bf.insert',
    -4,
    bfInsert,
    [
      ...[option('CAPACITY', integer('capacity')), option('ERROR', double('error-rate')), EXPANSION],
      ...[optionalToken('NOCREATE'), NONSCALING, { ...several(ITEM), token: 'ITEMS' }],
    ],
    {
      summary: 'Adds items to a Bloom filter, creating the filter with the given options if it does not exist.',
      complexity: MANY_ITEMS,
    },
  ),
  write('bf.loadchunk', 4, bfLoadchunk, [integer('iterator'), text('data')], {
    summary: 'Restores a chunk of a Bloom filter that BF.SCANDUMP returned.',
    complexity: 'O(N) for the N bytes of the chunk',
  }),
  read('bf.scandump', 3, bfScandump, [integer('iterator')], {
    summary: 'Returns the next chunk of a Bloom filter, for BF.LOADCHUNK.',
    complexity: 'O(N) for the N bytes of the chunk',
  }),
  read('bf.exists', 3, bfExists, [ITEM], {
    summary: 'Checks whether an item may have been added to a Bloom filter.',
    complexity: ONE_ITEM,
  }),
  read('bf.mexists', -3, bfMexists, [several(ITEM)], {
    summary: 'Checks which items may have been added to a Bloom filter.',
    complexity: MANY_ITEMS,
  }),
  read('bf.card', 2, bfCard, [], {
    summary: 'Returns the number of items that a Bloom filter has detected as unique.',
    complexity: 'O(1)',
    since: '2.4.4',
  }),
  read(
    'bf.info',
    -2,
    bfInfo,
    [optional(oneOf('fact', ...['CAPACITY', 'SIZE', 'FILTERS', 'ITEMS', 'EXPANSION'].map((word) => token(word))))],
    { summary: 'Returns the capacity, size, item count and other properties of a Bloom filter.', complexity: 'O(1)' },
  ),
];
