/** The TS command table. As in Redis, `since` is a RedisTimeSeries version. */
import type { CommandSpec } from '../../engine/api/command-spec.ts';
import type { CommandDocArgument, KeySpec } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  commandFamily,
  double,
  integer,
  keyArgument,
  numberedKeys,
  oneKey,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';
import { AGGREGATORS } from './aggregate.ts';
import { checkAllShards, multiRangeQuery, tsMget, tsQueryindex, tsQuerylabels } from './label-queries.ts';
import { tsApply } from './linked-changes.ts';
import {
  checkAllSeries,
  checkSeries,
  checkSeriesOrNone,
  hasLatest,
  isLongRange,
  joinQuery,
  rangeQuery,
  tsGet,
  tsInfo,
  tsRead,
} from './read-series.ts';
import { hasLinks, tsCreaterule, tsDeleterule } from './rule-handlers.ts';
import { type Query, queryHandlers } from './series-query.ts';
import { POLICIES } from './series-root.ts';
import {
  addUsesLinks,
  anyHasRules,
  incrementHandler,
  incrementUsesLinks,
  tsAdd,
  tsAlter,
  tsCreate,
  tsDel,
  tsMadd,
} from './write-samples.ts';

declare module '../../engine/api/spec/spec.ts' {
  interface FeatureCommandGroups {
    timeseries: true;
  }
}

const family = commandFamily('timeseries', 'timeseries');
const choice = (name: string, words: readonly string[]): CommandDocArgument =>
  oneOf(name, ...words.map((word) => token(word.toUpperCase())));

const KEY = keyArgument();
const TIMESTAMP = text('timestamp');
const RANGE = [text('from-timestamp'), text('to-timestamp')];
const RETENTION = option('RETENTION', integer('retention-period'));
const ENCODING = option('ENCODING', choice('encoding', ['compressed', 'uncompressed']));
const ALTERED = [
  option('CHUNK_SIZE', integer('size')),
  option('DUPLICATE_POLICY', choice('policy', POLICIES)),
  option('IGNORE', block('ignore', integer('max-time-difference'), double('max-value-difference'))),
];
const LABELS = option('LABELS', several(block('labels', text('label'), text('value'))));
const CREATION = [RETENTION, ENCODING, ...ALTERED, LABELS];
const LATEST = optionalToken('LATEST');
const SAMPLE_FILTERS = [
  LATEST,
  option('FILTER_BY_TS', several(integer('timestamp'))),
  option('FILTER_BY_VALUE', block('values', double('min'), double('max'))),
  COUNT_OPTION,
];
const aggregation = (aggregators: CommandDocArgument): CommandDocArgument =>
  optional(
    block(
      'aggregation',
      option('ALIGN', text('alignment')),
      { ...aggregators, token: 'AGGREGATION' },
      integer('bucket-duration'),
      option('BUCKETTIMESTAMP', choice('bucket-timestamp', ['start', 'mid', 'end'])),
      optionalToken('EMPTY'),
    ),
  );
const RANGE_OPTIONS = [...RANGE, ...SAMPLE_FILTERS, aggregation(text('aggregators'))];
const SHOWN_LABELS = optional(
  oneOf('labels', token('WITHLABELS'), { ...several(text('label')), token: 'SELECTED_LABELS' }),
);
const FILTER = { ...several(text('matcher')), token: 'FILTER' };
const GROUPBY = option('GROUPBY', block('group', text('label'), { ...text('reducer'), token: 'REDUCE' }));

const WRITTEN = oneKey(1, 'RW', 'access', 'update');
const READ = oneKey(1, 'RO', 'access');
const ONE_SAMPLE = 'O(R) for R rules; O(N) for the N samples of its chunk and buckets if the sample is not the newest';
const IN_RANGE = 'O(N) for N samples in the range, in steps';

type Details = Pick<CommandSpec, 'summary' | 'complexity'> & Partial<CommandSpec>;

function write(name: string, arity: number, args: CommandDocArgument[], details: Details, keys = [WRITTEN]) {
  return family(name, '1.0.0', arity, ['write', 'denyoom', 'module'], keys, { arguments: args, ...details });
}

function read(name: string, arity: number, args: CommandDocArgument[], details: Details, keys: KeySpec[] = [READ]) {
  return family(name, '1.0.0', arity, ['readonly', 'module'], keys, { arguments: args, needsWorker: true, ...details });
}

function increment(name: 'ts.incrby' | 'ts.decrby', summary: string): CommandSpec {
  const details = { summary, complexity: ONE_SAMPLE, run: incrementHandler(name), usesLinkedKeys: incrementUsesLinks };
  return write(name, -3, [KEY, double('value'), option('TIMESTAMP', TIMESTAMP), ...CREATION], details);
}

/** Returns the specs of a command and of its variant in reverse order, which has REV before RANGE in its name. */
function bothOrders(name: string, summary: string, specOf: (isReverse: boolean) => Omit<CommandSpec, 'name'>) {
  return [
    { ...specOf(false), name, summary: `${summary}.` },
    { ...specOf(true), name: name.replace('range', 'revrange'), summary: `${summary}, newest first.` },
  ];
}

function byLabel(name: string, arity: number, query: Query, args: CommandDocArgument[], summary = ''): CommandSpec {
  const details: Details = {
    summary,
    complexity: 'O(N) for the N series with the rarest label of the filter, and their samples, in steps',
    reach: 'all',
    tips: ['dont_cache'],
    runInView: (_ctx, _args, reply) => reply.error('SNAPSHOT A connection with a snapshot cannot query by label'),
    ...queryHandlers(query, checkAllShards),
  };
  return read(name, arity, args, details, []);
}

const ONE_RANGE = { summary: '', complexity: IN_RANGE, sharesSteps: true, needsSteps: isLongRange };
const BOTH_KEYS = [WRITTEN, oneKey(2, 'RW', 'update')];
const RULE_KEYS = [keyArgument('source'), keyArgument('destination', 1)];

export const TIME_SERIES_COMMANDS: CommandSpec[] = [
  write('ts.create', -2, [KEY, ...CREATION], {
    summary: 'Creates a time series.',
    complexity: 'O(1)',
    acl: ['timeseries', 'fast'],
    run: tsCreate,
  }),
  write('ts.alter', -2, [KEY, RETENTION, ...ALTERED, LABELS], {
    summary: 'Changes the options or the labels of a time series.',
    complexity: 'O(1)',
    run: tsAlter,
  }),
  write(
    'ts.add',
    -4,
    [KEY, TIMESTAMP, double('value'), option('ON_DUPLICATE', choice('on-duplicate', POLICIES)), ...CREATION],
    {
      summary: 'Adds a sample to a time series, creating the series if it does not exist.',
      complexity: ONE_SAMPLE,
      run: tsAdd,
      isQuick: true,
      usesLinkedKeys: addUsesLinks,
    },
  ),
  write(
    'ts.madd',
    -4,
    [several(block('sample', KEY, TIMESTAMP, double('value')))],
    {
      summary: 'Adds samples to existing time series.',
      complexity: 'O(N log N) for N samples, and O(M) for the M samples in the chunks and buckets that they change',
      run: tsMadd,
      usesLinkedKeys: anyHasRules,
    },
    [{ ...WRITTEN, find: { kind: 'range', last: -1, step: 3, limit: 0 } }],
  ),
  increment('ts.incrby', 'Adds a sample with the newest value plus a number, or changes the newest sample.'),
  increment('ts.decrby', 'Adds a sample with the newest value minus a number, or changes the newest sample.'),
  write('ts.del', 4, [KEY, ...RANGE], {
    summary: 'Deletes the samples in a range of timestamps.',
    complexity: 'O(N) for N chunks in the range; with rules, for N samples',
    flags: ['write', 'module'],
    run: tsDel,
    usesLinkedKeys: anyHasRules,
  }),
  write(
    'ts.createrule',
    -5,
    [
      ...RULE_KEYS,
      { ...choice('aggregator', AGGREGATORS), token: 'AGGREGATION' },
      ...[integer('bucket-duration'), optional(integer('align-timestamp'))],
    ],
    {
      summary: 'Creates a compaction rule, which writes aggregates of a time series to another.',
      complexity: 'O(1)',
      flags: ['write', 'module', 'fast'],
      run: tsCreaterule,
      usesLinkedKeys: () => true,
    },
    BOTH_KEYS,
  ),
  write(
    'ts.deleterule',
    3,
    RULE_KEYS,
    {
      summary: 'Deletes a compaction rule.',
      complexity: 'O(1)',
      flags: ['write', 'module'],
      acl: ['timeseries', 'fast'],
      run: tsDeleterule,
    },
    BOTH_KEYS,
  ),
  write('ts._apply', -3, [KEY, several(text('change'))], {
    summary: 'An internal record of append-only files, for a change that a compaction rule has caused.',
    complexity: 'O(1)',
    since: 'skein 0.1.0',
    flags: ['write', 'module'],
    docFlags: ['syscmd'],
    run: tsApply,
  }),
  read('ts.get', -2, [KEY, LATEST], {
    summary: 'Returns the newest sample of a time series.',
    complexity: 'O(1)',
    acl: ['timeseries', 'fast'],
    run: tsGet,
    usesLinkedKeys: hasLatest,
  }),
  read('ts.info', -2, [KEY, optionalToken('DEBUG')], {
    summary: 'Returns the options, labels, rules and size of a time series.',
    complexity: 'O(1); with DEBUG O(N) for N chunks',
    acl: ['timeseries', 'fast'],
    tips: ['dont_cache'],
    run: tsInfo,
    usesLinkedKeys: hasLinks,
  }),
  read('ts.read', -3, [KEY, TIMESTAMP, option('MAX_COUNT', integer('count'))], {
    ...ONE_RANGE,
    summary: 'Returns the samples of a time series from a timestamp on.',
    since: '8.10.0',
    tips: ['dont_cache'],
    ...queryHandlers(tsRead, checkSeriesOrNone),
  }),
  ...bothOrders('ts.range', 'Returns the samples in a range of a time series, or their aggregates', (isReverse) =>
    read('', -4, [KEY, ...RANGE_OPTIONS], {
      ...ONE_RANGE,
      usesLinkedKeys: hasLatest,
      ...queryHandlers(rangeQuery(isReverse), checkSeries),
    }),
  ),
  ...bothOrders('ts.nrange', 'Returns a range of several time series, joined by timestamp', (isReverse) =>
    read(
      '',
      -5,
      [integer('numkeys'), several(KEY), ...RANGE, ...SAMPLE_FILTERS, aggregation(several(text('aggregators')))],
      {
        summary: '',
        complexity: IN_RANGE,
        since: '8.10.0',
        usesLinkedKeys: hasLatest,
        ...queryHandlers(joinQuery(isReverse), checkAllSeries),
      },
      [numberedKeys(1, 'RO', 'access')],
    ),
  ),
  ...bothOrders('ts.mrange', 'Returns a range of each time series that matches a filter', (isReverse) =>
    byLabel('', -4, multiRangeQuery(isReverse), [
      ...RANGE_OPTIONS,
      ...[SHOWN_LABELS, optionalToken('EXCLUDEEMPTY'), FILTER, GROUPBY],
    ]),
  ),
  byLabel(
    'ts.mget',
    -3,
    tsMget,
    [LATEST, SHOWN_LABELS, FILTER],
    'Returns the newest sample of each time series that matches a filter.',
  ),
  byLabel(
    'ts.queryindex',
    -2,
    tsQueryindex,
    [several(text('matcher'))],
    'Returns the keys of the time series that match a filter.',
  ),
  {
    ...byLabel(
      'ts.querylabels',
      -2,
      tsQuerylabels,
      [oneOf('subject', token('LABELS'), { ...text('label'), token: 'VALUES' }), optional(FILTER)],
      'Returns the names of the labels of time series, or the values of one label.',
    ),
    since: '8.10.0',
  },
];
