/** The settings of search. They have the names that Redis 8 gives them. */
import type { NamesOf } from '../../config/setting.ts';
import { choice, INT_MAX, integer, LONG_MAX } from '../../config/setting.ts';

/** The max of offset plus limit, of the k of KNN, and of the window of FT.HYBRID. */
export const MAX_RESULTS = 1_000_000;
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
    'Milliseconds of work after which a query without TIMEOUT gets an error. 0 = no limit.',
    { implemented: true },
  ),
  integer('search-default-dialect', 1, 1, 2, 'The dialect of a query without DIALECT.', { implemented: true }),
  choice(
    'search-default-scorer',
    SCORERS,
    'BM25STD',
    'The scorer of a query without SCORER. Redis 8 has BM25STD, Redis Stack had TFIDF.',
    { implemented: true },
  ),
  integer(
    'search-max-search-results',
    MAX_RESULTS,
    0,
    LONG_MAX,
    'Maximum of offset plus count in the LIMIT of FT.SEARCH. More than a million counts as a million.',
    { implemented: true, clamp: [0, MAX_RESULTS] },
  ),
  integer('search-min-prefix', 2, 1, INT_MAX, 'A prefix, suffix or infix with fewer bytes finds nothing.', {
    implemented: true,
  }),
  integer(
    'search-cursor-max-idle',
    300_000,
    1,
    LONG_MAX,
    'Milliseconds after which a cursor that nobody reads is deleted. MAXIDLE can only choose less.',
    { implemented: true, clamp: [1, INT_MAX] },
  ),
] as const;

declare module '../../config/settings-table.ts' {
  interface FeatureSettings extends NamesOf<typeof SEARCH_SETTINGS> {}
}
