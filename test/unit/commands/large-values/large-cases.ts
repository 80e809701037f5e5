/**
 * Lists all cases of commands on large values, and the commands that need no case.
 * test/unit/commands/large-data.test.ts reports commands that are in neither list.
 */

import { LARGE_ARRAYS } from './large-arrays.ts';
import { LARGE_BLOOM } from './large-bloom.ts';
import { each, type LargeGroup, one, words } from './large-case.ts';
import { LARGE_JSON } from './large-json.ts';
import { LARGE_HASHES, LARGE_LISTS, LARGE_SETS } from './large-lists.ts';
import { LARGE_SKETCHES } from './large-sketches.ts';
import { LARGE_GEO, LARGE_SORTED_SETS, LARGE_STREAMS } from './large-sorted-sets.ts';
import { LARGE_HYPER_LOG_LOGS, LARGE_STRINGS, MANY_KEYS } from './large-strings.ts';
import { LARGE_SUGGESTIONS } from './large-suggestions.ts';
import { LARGE_TIME_SERIES, MANY_TIME_SERIES } from './large-time-series.ts';
import { LARGE_VECTOR_SETS } from './large-vector-sets.ts';

const channel = (i: number) => `channel:${i}`;
const pattern = (i: number) => `channel:${i}*`;
/** Number of patterns and shard channels. They are few, because PUBLISH compares its channel with each pattern. */
const patterns = (n: number) => Math.ceil(n / 100);
const SHA = 'f'.repeat(40);

const CHANNELS: LargeGroup = {
  subject: 'channels',
  // Disable the output buffer limit of subscribers, because a million replies exceed the default.
  fill: () => [['CONFIG', 'SET', 'client-output-buffer-limit', 'pubsub 0 0 0']],
  cases: [
    one('subscribe', (n) => ['SUBSCRIBE', ...words(n, channel)]),
    one('psubscribe', (n) => ['PSUBSCRIBE', ...words(patterns(n), pattern)]),
    one('ssubscribe', (n) => ['SSUBSCRIBE', ...words(patterns(n), channel)]),
    one('unsubscribe', () => ['UNSUBSCRIBE'], { before: (n) => [['SUBSCRIBE', ...words(n, channel)]] }),
    one('punsubscribe', () => ['PUNSUBSCRIBE'], { before: (n) => [['PSUBSCRIBE', ...words(patterns(n), pattern)]] }),
    one('sunsubscribe', () => ['SUNSUBSCRIBE'], { before: (n) => [['SSUBSCRIBE', ...words(patterns(n), channel)]] }),
    {
      command: 'publish',
      before: (n) => [
        ['HELLO', 3],
        ['PSUBSCRIBE', ...words(patterns(n), pattern)],
      ],
      run: () => each(100, () => ['PUBLISH', 'other', 'message']),
    },
    one('pubsub|channels', () => ['PUBSUB', 'CHANNELS'], {
      before: (n) => [
        ['HELLO', 3],
        ['SUBSCRIBE', ...words(n, channel)],
      ],
    }),
    one('pubsub|shardchannels', () => ['PUBSUB', 'SHARDCHANNELS'], {
      before: (n) => [
        ['HELLO', 3],
        ['SSUBSCRIBE', ...words(patterns(n), channel)],
      ],
    }),
    one('pubsub|numsub', (n) => ['PUBSUB', 'NUMSUB', ...words(n, channel)]),
    one('pubsub|shardnumsub', (n) => ['PUBSUB', 'SHARDNUMSUB', ...words(n, channel)]),
  ],
};

/**
 * Number of functions in the library. It is small because the engine checks all existing functions whenever it loads a
 * function.
 */
const functions = (n: number) => Math.ceil(n / 1000);
const library = (n: number) => {
  const register = (i: number) => `redis.register_function('f${i}', function() return ${i} end)\n`;
  return `#!lua name=large\n${words(functions(n), register).join('')}`;
};
const loadLibrary = (n: number) => [['FUNCTION', 'LOAD', 'REPLACE', library(n)]];

const SCRIPTS: LargeGroup = {
  subject: 'scripts',
  fill: () => [],
  cases: [
    one('eval', (n) => ['EVAL', 'return #ARGV', 0, ...words(n, (i) => i)]),
    one('script|load', (n) => ['SCRIPT', 'LOAD', `return '${'x'.repeat(n)}'`]),
    {
      command: 'script|show',
      before: (n) => [['SCRIPT', 'LOAD', `return '${'x'.repeat(n)}'`]],
      run: (_, last) => [['SCRIPT', 'SHOW', last]],
    },
    one('script|exists', (n) => ['SCRIPT', 'EXISTS', ...words(n, () => SHA)]),
    one('script|flush', () => ['SCRIPT', 'FLUSH'], {
      before: (n) => each(functions(n), (i) => ['SCRIPT', 'LOAD', `return ${i}`]),
    }),
    one('function|list', () => ['FUNCTION', 'LIST'], { before: loadLibrary }),
    one('function|dump', () => ['FUNCTION', 'DUMP'], { before: loadLibrary }),
    {
      command: 'function|restore',
      before: (n) => [...loadLibrary(n), ['FUNCTION', 'DUMP']],
      run: (_, last) => [['FUNCTION', 'RESTORE', last, 'REPLACE']],
    },
    one('function|flush', () => ['FUNCTION', 'FLUSH'], { before: loadLibrary }),
  ],
};

export const LARGE_GROUPS: readonly LargeGroup[] = [
  LARGE_STRINGS,
  LARGE_HYPER_LOG_LOGS,
  LARGE_JSON,
  LARGE_TIME_SERIES,
  MANY_TIME_SERIES,
  LARGE_BLOOM,
  LARGE_SKETCHES,
  LARGE_SUGGESTIONS,
  LARGE_VECTOR_SETS,
  LARGE_ARRAYS,
  LARGE_LISTS,
  LARGE_SETS,
  LARGE_HASHES,
  LARGE_SORTED_SETS,
  LARGE_GEO,
  LARGE_STREAMS,
  CHANNELS,
  SCRIPTS,
  MANY_KEYS,
];

const ITS_SCRIPT = 'takes as long as its script; the arguments are read as those of EVAL';
const CONNECTIONS = 'grows with the connections, of which maxclients allows ten thousand';
const FIXED = 'grows with what the program has a fixed number of';

/** Reasons why commands that are not O(1) have no case. A name includes its subcommands. */
export const WITHOUT_CASE: Readonly<Record<string, string>> = {
  eval_ro: ITS_SCRIPT,
  evalsha: ITS_SCRIPT,
  evalsha_ro: ITS_SCRIPT,
  fcall: ITS_SCRIPT,
  fcall_ro: ITS_SCRIPT,
  ...Object.fromEntries(
    'create alter dropindex aliasadd aliasupdate aliasdel _list search explain explaincli info tagvals aggregate hybrid cursor'
      .split(' ')
      .map((name) => [`ft.${name}`, 'needs an index, and works in steps: bench/features/search.ts']),
  ),
  ...Object.fromEntries(
    ['dictadd', 'dictdel', 'dictdump', 'synupdate', 'syndump', 'spellcheck'].map((name) => [
      `ft.${name}`,
      'uses no key: test/unit/features/search/spelling.test.ts has the limits',
    ]),
  ),
  migrate: 'needs a second server: test/e2e/migrate/long-payloads.test.ts',
  'restore-asking': 'has the handler of RESTORE',
  trimslots: 'only a master or a file can send it',
  pfdebug: 'looks at one HyperLogLog, which has a bounded size',
  pfselftest: 'does the same work each time',
  auth: 'there is one user with one password',
  acl: 'there is one user',
  cluster: 'needs cluster-ports; then it reads the topology, or the keys of a shard as KEYS does',
  clusterscan: 'needs a cluster; then it takes a step as SCAN does, with at most ten buckets for each key of COUNT',
  client: CONNECTIONS,
  monitor: CONNECTIONS,
  spublish: CONNECTIONS,
  'memory|stats': CONNECTIONS,
  'memory|doctor': CONNECTIONS,
  'memory|malloc-stats': FIXED,
  config: FIXED,
  'command|info': FIXED,
  'command|docs': FIXED,
  'command|list': FIXED,
  command: FIXED,
  latency: FIXED,
  slowlog: 'the log has 16 384 entries at most',
  commandlog: 'the same',
  hotkeys: 'the table has 4096 keys',
  feed: 'reads 512 KiB of changes and one transaction, without latches',
  shutdown: 'writes what SAVE writes',
  debug: 'for tests',
};
