/** Redis's documented scorers, highlighting, FT.HYBRID, suggestions and FT.CONFIG. */
import { SearchServer } from '../search-server.ts';
import { replyText, runLines, type Section, UNKNOWN, UNSUPPORTED, wordsOf } from './examples.ts';

export const SCORES: Section = {
  title: 'Scorers',
  introduction:
    'The arguments follow `FT.SEARCH i query NOCONTENT WITHSCORES DIALECT 2 SCORER`. Scores are truncated to three digits.',
  inputs: ['arguments', 'query'],
  answers: ['reply'],
  run: (server, words, query) =>
    runLines(server, `FT.SEARCH i "${query}" NOCONTENT WITHSCORES DIALECT 2 SCORER ${words}`).map((reply) =>
      reply.replace(/(\.\d{3})\d+/g, '$1'),
    ),
  examples: [
    ['BM25STD', 'red', '2 2 0.810 1 0.434', 'the default; see [Relevance](relevance.md#scorers)'],
    ['BM25STD.NORM', 'red', '2 2 1 1 0.536', ''],
    ['BM25STD.TANH', 'red', '2 2 0.199 1 0.108', ''],
    ['BM25STD.TANH BM25STD_TANH_FACTOR 1', 'red', '2 2 0.669 1 0.409', ''],
    ['BM25', 'red', '2 2 0.657 1 0.277', ''],
    ['TFIDF', 'red', '2 2 1 1 0.2', ''],
    ['TFIDF', "w'r*n?ng' shoe", '1 1 0.8', 'a pattern counts as one rare word'],
    ['TFIDF.DOCNORM', 'red', '2 2 0.416 1 0.125', ''],
    ['DISMAX', 'red', '2 2 5 1 1', ''],
    ['DOCSCORE', 'red', '2 1 1 2 1', ''],
    ['HAMMING', 'red', '2 1 0 2 0', 'documents have no payloads'],
    ['other', 'red', /is not one of/, ''],
  ],
};

export const MARKS: Section = {
  title: 'Highlighting and summaries',
  introduction: 'The arguments follow `FT.SEARCH i query RETURN 2 name note LIMIT 0 1 SORTBY price DESC DIALECT 2`.',
  inputs: ['query', 'arguments'],
  answers: ['the field name', 'the field note'],
  run(server, query, words) {
    const line = `FT.SEARCH i "${query}" RETURN 2 name note LIMIT 0 1 SORTBY price DESC DIALECT 2 ${words}`;
    const reply = server.call(...wordsOf(line));
    return [1, 3].map((i) => (Array.isArray(reply) ? (reply[2] as string[])[i].trimEnd() : replyText(reply)));
  },
  examples: [
    ['run road', 'HIGHLIGHT', 'Red <b>running</b> shoes', 'for the <b>road</b>', 'also words with the same stem'],
    ['run road', 'HIGHLIGHT FIELDS 1 note TAGS [ ]', 'Red running shoes', 'for the [road]', ''],
    ["w'r?d' %shoos% *oad", 'HIGHLIGHT TAGS [ ]', '[Red] running [shoes]', 'for the [road]', 'patterns'],
    ['red|-road|the', 'HIGHLIGHT TAGS [ ]', '[Red] running shoes', 'for the road', 'no excluded words or stop words'],
    ['shoe', 'SUMMARIZE', 'Red running shoes...', 'for the road', 'a text without a match keeps its beginning'],
    ['shoe', 'SUMMARIZE FIELDS 1 name FRAGS 1 LEN 0 SEPARATOR /', 'shoes/', 'for the road', ''],
    ['shoe', 'SUMMARIZE FRAGS 1 LEN 1 HIGHLIGHT', '<b>shoes</b>...', 'for the', 'both'],
    ['shoe', 'HIGHLIGHT FIELDS 1 other', /not in schema/, /not in schema/, ''],
  ],
};

const NEAR = 'SEARCH blue VSIM @v $v';
const KEYS = 'LOAD 1 @__key';

export const HYBRID: Section = {
  title: 'FT.HYBRID',
  introduction: 'The arguments go between `FT.HYBRID i` and `PARAMS 2 v <1,0>`. The table shows the rows of the reply.',
  inputs: ['arguments'],
  answers: ['rows'],
  run(server, words) {
    const reply = server.call(...wordsOf(`FT.HYBRID i ${words} PARAMS 2 v <1,0>`));
    return [replyText(Array.isArray(reply) ? reply[3] : reply) || 'none'];
  },
  examples: [
    [`${NEAR} LIMIT 0 1`, '(__key 2 __score 0.032522474881)', 'see [Relevance](relevance.md#hybrid-search)'],
    [`2 ${NEAR} ${KEYS} LIMIT 0 1`, '(__key 2)', 'the number of subqueries is optional'],
    [`3 ${NEAR}`, /two subqueries/, ''],
    [`${NEAR} KNN 4 K 1 EF_RUNTIME 20 ${KEYS}`, '(__key 1) (__key 2)', ''],
    [`${NEAR} KNN 4 K 1 SHARD_K_RATIO 0.5 ${KEYS}`, '(__key 1) (__key 2)', 'one server finds all `K` itself'],
    [`${NEAR} RANGE 4 RADIUS 2 EPSILON 0.1 ${KEYS}`, '(__key 2) (__key 1)', ''],
    [`${NEAR} FILTER @city:{rome} ${KEYS}`, '(__key 2) (__key 3)', 'applies only to the vector search'],
    [`${NEAR} FILTER 5 @city:{rome} POLICY BATCHES BATCH_SIZE 9 ${KEYS}`, '(__key 2) (__key 3)', ''],
    [
      'SEARCH blue SCORER DISMAX YIELD_SCORE_AS t VSIM @v $v KNN 2 K 1 YIELD_SCORE_AS s LOAD 1 @price',
      '(price 80 s 1) (price 9.5 t 1)',
      '',
    ],
    [`${NEAR} COMBINE RRF 6 CONSTANT 1 WINDOW 1 YIELD_SCORE_AS s`, '(__key 1 s 0.5) (__key 2 s 0.5)', ''],
    [`${NEAR} COMBINE LINEAR 4 ALPHA 0 BETA 3 LIMIT 0 2`, '(__key 1 __score 3) (__key 2 __score 1)', ''],
    [`${NEAR} LOAD 1 @city APPLY @__key AS k FILTER @k==1`, '(city Oslo __key 1 k 1)', ''],
    [`${NEAR} GROUPBY 1 @city REDUCE COUNT 0 AS n SORTBY 2 @n DESC`, '(city oslo n 2) (city rome n 1)', ''],
    [`${NEAR} ${KEYS} NOSORT TIMEOUT 60000 LIMIT 0 1`, '(__key 2)', 'the best still come first'],
    [`SEARCH "the runs" VSIM @v $v KNN 2 K 0 ${KEYS}`, '(__key 1)', ''],
    ['SEARCH "the runs" VSIM @v $v KNN 2 K 0 NOSTOPWORDS', 'none', 'as in `FT.SEARCH`'],
    ['SEARCH "the runs" VSIM @v $v KNN 2 K 0 LANGUAGE arabic', 'none', 'the same'],
    ['SEARCH "*=>[KNN 1 @v $v]" VSIM @v $v', /not allowed/, ''],
    [`${NEAR} LOAD 1 @__combined_score`, UNSUPPORTED, 'it is `@__score`'],
    [`${NEAR} LOAD * SORTBY 2 @vector_distance ASC`, UNSUPPORTED, '`YIELD_SCORE_AS` names the similarity'],
    [`${NEAR} COMBINE FUNCTION 0`, /COMBINE/, ''],
    [`${NEAR} WITHCURSOR`, UNSUPPORTED, ''],
    [`${NEAR} EXPLAINSCORE`, UNSUPPORTED, ''],
    [`${NEAR} HIGHLIGHT`, UNKNOWN, ''],
  ],
};

const DICTIONARY = 'FT.SUGADD s Oslo 8 PAYLOAD north ; FT.SUGADD s Ostia 2';

export const SUGGESTIONS: Section = {
  title: 'Suggestions',
  introduction: `The commands follow \`${DICTIONARY}\`.`,
  inputs: ['commands'],
  answers: ['last reply'],
  run: (server, lines) => runLines(server, `${DICTIONARY} ; ${lines}`),
  examples: [
    ['FT.SUGGET s os', 'Oslo Ostia', ''],
    ['FT.SUGGET s o MAX 1 WITHSCORES', 'Oslo 4', ''],
    ['FT.SUGGET s o WITHPAYLOADS', 'Oslo north Ostia nil', ''],
    ['FT.SUGGET s uslo FUZZY', 'Oslo', ''],
    ['FT.SUGGET s os TRIM', /syntax/, ''],
    ['FT.SUGADD s Oslo 1 ; FT.SUGGET s os', 'Ostia Oslo', ''],
    ['FT.SUGADD s Ostia 8 INCR ; FT.SUGGET s os', 'Ostia Oslo', ''],
    ['FT.SUGDEL s Oslo ; FT.SUGLEN s', '1', ''],
  ],
};

export const SETTINGS: Section = {
  title: 'FT.CONFIG',
  introduction: 'Each example begins with the default [settings](search.md#settings).',
  inputs: ['commands'],
  answers: ['last reply'],
  run: (_, lines) => runLines(new SearchServer({ journalled: false }), lines),
  examples: [
    ['FT.CONFIG GET *TIMEOUT', '(ON_TIMEOUT fail) (TIMEOUT 30000)', ''],
    ['FT.CONFIG SET DEFAULT_DIALECT 2 ; CONFIG GET search-default-dialect', 'search-default-dialect 2', ''],
    ['FT.CONFIG SET DEFAULT_DIALECT 3', /between 1 and 2/, ''],
    ['FT.CONFIG SET ON_TIMEOUT RETURN', /no partial search results/, 'a query is complete or fails'],
    ['FT.CONFIG SET MAXEXPANSIONS 200', /Invalid option/, 'like every unsupported option'],
    ['FT.CONFIG HELP TIMEOUT', /wrong number of arguments/, '`FT.CONFIG HELP` lists the subcommands'],
  ],
};
