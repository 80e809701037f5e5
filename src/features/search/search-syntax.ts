/**
 * The argument descriptions of the search commands, used for COMMAND DOCS, client-side help and the methods of
 * `server.db`.
 */
import type { CommandDocArgument } from '../../engine/api/spec/spec.ts';
import {
  block,
  COUNT_OPTION,
  double,
  integer,
  oneOf,
  option,
  optional,
  optionalToken,
  several,
  text,
  token,
} from '../../engine/api/spec-parts.ts';

export const INDEX = text('index');

const after = (word: string, argument: CommandDocArgument): CommandDocArgument => ({ ...argument, token: word });
const counted = (word: string, element: CommandDocArgument, ...more: CommandDocArgument[]): CommandDocArgument =>
  after(word, block(word.toLowerCase(), integer('nargs'), several(element), ...more));
const list = (word: string, name: string): CommandDocArgument => optional(counted(word, text(name)));
const LIMIT = after('LIMIT', block('limit', integer('offset'), integer('num')));
const ORDER = optional(oneOf('order', token('ASC'), token('DESC')));
const LANGUAGE = option('LANGUAGE', text('language'));
const repeated = (word: string, ...parts: CommandDocArgument[]): CommandDocArgument => ({
  ...several(option(word, block(word.toLowerCase(), ...parts))),
  multipleToken: true,
});
const UNIT = oneOf('unit', token('M'), token('KM'), token('MI'), token('FT'));

export const FIELDS = several(
  block(
    'field',
    text('identifier'),
    option('AS', text('attribute')),
    oneOf('type', token('TEXT'), token('TAG'), token('NUMERIC'), token('GEO'), token('VECTOR')),
    optional(several(text('option'))),
  ),
);

export const CREATE_ARGUMENTS = [
  INDEX,
  option('ON', oneOf('data-type', token('HASH'), token('JSON'))),
  list('PREFIX', 'prefix'),
  LANGUAGE,
  list('STOPWORDS', 'word'),
  option('TEMPORARY', integer('seconds')),
  optionalToken('SKIPINITIALSCAN'),
  optionalToken('IFNOTEXISTS'),
  token('SCHEMA'),
  FIELDS,
];

const SCORER = option('SCORER', text('scorer'));
const TIMEOUT = option('TIMEOUT', integer('milliseconds'));
const PARAMS = optional(counted('PARAMS', block('parameter', text('name'), text('value'))));

const QUERY_OPTIONS = [
  optionalToken('VERBATIM'),
  optionalToken('NOSTOPWORDS'),
  LANGUAGE,
  SCORER,
  TIMEOUT,
  PARAMS,
  option('DIALECT', integer('dialect')),
];

export const EXPLAIN_ARGUMENTS = [INDEX, text('query'), ...QUERY_OPTIONS];

const MARKED_FIELDS = list('FIELDS', 'marked');
const SUMMARY = [
  option('FRAGS', integer('frags')),
  option('LEN', integer('len')),
  option('SEPARATOR', text('separator')),
];
const TAGS = option('TAGS', block('tags', text('open'), text('close')));

export const SEARCH_ARGUMENTS = [
  INDEX,
  text('query'),
  ...['NOCONTENT', 'WITHSCORES', 'WITHSORTKEYS'].map((word) => optionalToken(word)),
  repeated('FILTER', text('numeric-field'), double('min'), double('max')),
  repeated('GEOFILTER', text('geo-field'), double('longitude'), double('latitude'), double('radius'), UNIT),
  list('INKEYS', 'name'),
  list('INFIELDS', 'field'),
  list('RETURN', 'field'),
  option('SUMMARIZE', block('summarize', MARKED_FIELDS, ...SUMMARY)),
  option('HIGHLIGHT', block('highlight', MARKED_FIELDS, TAGS)),
  option('SORTBY', block('sortby', text('field'), ORDER)),
  optional(LIMIT),
  ...QUERY_OPTIONS,
];

const REDUCE = block('reduce', text('function'), integer('nargs'), several(text('arg')), option('AS', text('name')));
const STEP = oneOf(
  'steps',
  counted('LOAD', text('field')),
  counted('GROUPBY', text('property'), { ...several(option('REDUCE', REDUCE)), multipleToken: true }),
  counted('SORTBY', block('key', text('property'), ORDER), option('MAX', integer('rows'))),
  after('APPLY', block('apply', text('expression'), after('AS', text('name')))),
  after('FILTER', text('expression')),
  LIMIT,
);

export const AGGREGATE_ARGUMENTS = [
  INDEX,
  text('query'),
  optional(several(STEP)),
  optionalToken('ADDSCORES'),
  optionalToken('WITHCOUNT'),
  optional(block('cursor', token('WITHCURSOR'), COUNT_OPTION, option('MAXIDLE', integer('milliseconds')))),
  ...QUERY_OPTIONS,
];

const yielding = (name: string): CommandDocArgument => option('YIELD_SCORE_AS', text(name));
/** Describes a keyword that is followed by a count of all the arguments in its clause, and then by those arguments. */
const method = (word: string, ...parts: CommandDocArgument[]): CommandDocArgument =>
  after(word, block(word.toLowerCase(), integer('words'), ...parts));
const WINDOW = option('WINDOW', integer('window'));

export const HYBRID_ARGUMENTS = [
  INDEX,
  after('SEARCH', block('search', text('query'), SCORER, yielding('text-score'))),
  after('VSIM', block('vsim', text('vector-field'), text('vector'))),
  optional(
    oneOf(
      'method',
      method('KNN', after('K', integer('k')), option('EF_RUNTIME', integer('ef'))),
      method('RANGE', after('RADIUS', double('distance')), option('EPSILON', double('epsilon'))),
    ),
  ),
  option('FILTER', text('query')),
  yielding('vector-score'),
  option(
    'COMBINE',
    oneOf(
      'combine',
      method('RRF', option('CONSTANT', double('constant')), WINDOW, yielding('score')),
      method('LINEAR', after('ALPHA', double('alpha')), after('BETA', double('beta')), WINDOW, yielding('score')),
    ),
  ),
  optional(several(STEP)),
  optionalToken('NOSORT'),
  PARAMS,
  TIMEOUT,
];
