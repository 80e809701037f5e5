/** The search settings, named as in Redis 8. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, INT_MAX, integer, LONG_MAX, text } from '../../config/setting.ts';

/** The upper limit for offset plus count in LIMIT, for K in KNN, and for WINDOW in FT.HYBRID. */
export const MAX_RESULTS = 1_000_000;
/** The value of search-max-aggregate-results that means no limit. */
export const UNLIMITED_ROWS = 2 ** 31;
/** The maximum number of open cursors of all indexes together. */
export const MAX_CURSORS = 512;
export const SCORERS = [
  ...(['BM25STD', 'BM25STD.NORM', 'BM25STD.TANH', 'BM25'] as const),
  ...(['TFIDF', 'TFIDF.DOCNORM', 'DISMAX', 'DOCSCORE', 'HAMMING'] as const),
];
export type ScorerName = (typeof SCORERS)[number];

export const SEARCH_SETTINGS = [
  integer(
    'search-timeout',
    30_000,
    0,
    LONG_MAX,
    'Milliseconds of execution time after which a query without TIMEOUT fails. 0 = no limit.',
    { moduleArgument: 'TIMEOUT', implemented: true },
  ),
  integer('search-default-dialect', 1, 1, 2, 'The dialect of a query without DIALECT.', {
    moduleArgument: 'DEFAULT_DIALECT',
    implemented: true,
  }),
  choice(
    'search-default-scorer',
    SCORERS,
    'BM25STD',
    'The scorer of a query without SCORER. Redis 8 defaults to BM25STD, Redis Stack to TFIDF.',
    { moduleArgument: 'DEFAULT_SCORER', implemented: true },
  ),
  integer(
    'search-max-search-results',
    MAX_RESULTS,
    0,
    LONG_MAX,
    'Maximum of offset plus count in the LIMIT of FT.SEARCH. More than a million counts as a million.',
    { moduleArgument: 'MAXSEARCHRESULTS', implemented: true, clamp: [0, MAX_RESULTS] },
  ),
  integer(
    'search-max-aggregate-results',
    UNLIMITED_ROWS,
    0,
    LONG_MAX,
    'Maximum count in a LIMIT of FT.AGGREGATE and FT.HYBRID. The default means no limit.',
    { moduleArgument: 'MAXAGGREGATERESULTS', implemented: true, clamp: [0, UNLIMITED_ROWS] },
  ),
  integer(
    'search-min-prefix',
    2,
    1,
    INT_MAX,
    'Minimum bytes in a prefix, suffix or infix query. Shorter ones match nothing.',
    {
      moduleArgument: 'MINPREFIX',
      implemented: true,
    },
  ),
  integer(
    'search-cursor-max-idle',
    300_000,
    1,
    LONG_MAX,
    'Milliseconds after which an idle cursor is deleted. MAXIDLE can only lower this limit.',
    { moduleArgument: 'CURSOR_MAX_IDLE', implemented: true, clamp: [1, INT_MAX] },
  ),
  integer(
    'search-index-cursor-limit',
    128,
    0,
    LONG_MAX,
    `Maximum number of open cursors per index. More than ${MAX_CURSORS}, the limit per server, counts as ${MAX_CURSORS}.`,
    { moduleArgument: 'INDEX_CURSOR_LIMIT', implemented: true, clamp: [0, MAX_CURSORS] },
  ),
  // These settings change replies or set limits in Redis. Each default states what Skein does, and cannot be changed.
  choice('search-on-timeout', ['return', 'fail'], 'fail', 'Whether a query that times out returns partial results.', {
    moduleArgument: 'ON_TIMEOUT',
    missingFeature: 'partial search results',
  }),
  choice('search-on-oom', ['return', 'fail', 'ignore'], 'fail', 'What a query does when memory runs out.', {
    moduleArgument: 'ON_OOM',
    missingFeature: 'partial search results',
  }),
  integer(
    'search-max-prefix-expansions',
    INT_MAX,
    1,
    LONG_MAX,
    'Maximum number of terms that a prefix matches. The default means no limit; Redis stops at 200.',
    { moduleArgument: 'MAXPREFIXEXPANSIONS', missingFeature: 'limit on prefix expansions', clamp: [1, INT_MAX] },
  ),
  integer('search-max-expansions', INT_MAX, 1, LONG_MAX, 'The older name of search-max-prefix-expansions.', {
    moduleArgument: 'MAXEXPANSIONS',
    missingFeature: 'limit on prefix expansions',
    clamp: [1, INT_MAX],
  }),
  integer('search-min-stem-len', 4, 2, LONG_MAX, 'Shorter words are not stemmed.', {
    moduleArgument: 'MINSTEMLEN',
    missingFeature: 'configurable minimum length for stemming',
  }),
  integer('search-multi-text-slop', 100, 0, LONG_MAX, 'Distance in words between the texts of a JSON array.', {
    moduleArgument: 'MULTI_TEXT_SLOP',
    missingFeature: 'configurable distance between array elements',
  }),
  integer('search-bm25std-tanh-factor', 4, 1, 10_000, 'Default BM25STD_TANH_FACTOR of the BM25STD.TANH scorer.', {
    moduleArgument: 'BM25STD_TANH_FACTOR',
    missingFeature: 'configurable default for BM25STD_TANH_FACTOR',
  }),
  text('search-ext-load', '', 'A native library with scorers or query expanders.', {
    moduleArgument: 'EXTLOAD',
    missingFeature: 'search extensions',
  }),
  text('search-friso-ini', '', 'Configuration file of the Chinese tokenizer.', {
    moduleArgument: 'FRISOINI',
    missingFeature: 'Chinese dictionaries',
  }),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof SEARCH_SETTINGS> {}
}
