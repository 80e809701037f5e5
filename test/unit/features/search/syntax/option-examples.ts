/** Redis's documented options of FT.CREATE, FT.ALTER, FT.SEARCH and FT.CURSOR. */
import { runLines, type Section, SYNTAX, UNKNOWN, UNSUPPORTED } from './examples.ts';

const BAD = /Bad arguments/;
const GONE = /Cursor not found/;
const VECTOR = 'DIM 2 DISTANCE_METRIC';
const GRAPH = 'M 8 EF_CONSTRUCTION 50 EF_RUNTIME 20 EPSILON 0.1';
const SIZES = 'INITIAL_CAP 9 BLOCK_SIZE 9';
const NEAREST = 'FT.SEARCH j "*=>[KNN 1 @v $v AS d]" RETURN 1 d PARAMS 2 v <3,0>';
const OPEN = 'FT.AGGREGATE i * SORTBY 1 @price WITHCURSOR';

export const SEARCH: Section = {
  title: 'Options of FT.SEARCH',
  introduction: 'The arguments follow `FT.SEARCH i`. A reply begins with the number of matches.',
  inputs: ['arguments'],
  answers: ['reply'],
  run: (server, words) => runLines(server, `FT.SEARCH i ${words}`),
  examples: [
    ['red NOCONTENT', '2 2 1', 'the highest score comes first'],
    ['shoe NOCONTENT VERBATIM', '1 2', 'without stems'],
    ['"the road" NOCONTENT NOSTOPWORDS', '0', 'stop words are also searched for'],
    ['runs NOCONTENT LANGUAGE arabic', '0', 'the stemming language of the query; defaults to the index language'],
    ['runs LANGUAGE chinese', UNSUPPORTED, ''],
    ['* NOCONTENT WITHSCORES LIMIT 0 1', '3 1 1', ''],
    ['* NOCONTENT LIMIT 1 5', '3 2 3', 'the default is `0 10`'],
    ['* LIMIT 0 0', '3', ''],
    ['* NOCONTENT FILTER price (9.5 +inf', '1 1', ''],
    ['shoe NOCONTENT FILTER price 0 100 FILTER price -inf 10', '1 2', 'all filters must hold'],
    ['* FILTER price 0 many', SYNTAX, ''],
    ['* NOCONTENT GEOFILTER place 12.5 41.9 10 km', '1 3', ''],
    ['"*=>[KNN 1 @v $v]" NOCONTENT FILTER price 0 10 PARAMS 2 v <1,0>', '1 2', 'filters come before `KNN`'],
    ['* NOCONTENT INKEYS 2 3 other', '1 3', ''],
    ['red NOCONTENT INFIELDS 1 name', '1 1', ''],
    ['blue RETURN 4 city price AS p', '1 2 (city oslo p 9.5)', ''],
    ['blue RETURN 1 __key RETURN 1 city', '1 2 (__key 2 city oslo)', ''],
    ['blue RETURN 0', '1 2', ''],
    ['* NOCONTENT SORTBY price DESC', '3 1 2 3', 'by any field, or by a distance'],
    ['* NOCONTENT SORTBY stock', '3 2 3 1', ''],
    ['shoe NOCONTENT SORTBY name WITHSORTKEYS LIMIT 1 1', '2 1 "$red running shoes"', '`SORTABLE` sorts in lower case'],
    ['* SORTBY price SORTBY name', /Multiple SORTBY/, ''],
    ['* NOCONTENT WITHCOUNT', '3 1 2 3', 'the number of matches is always exact'],
    ['* NOCONTENT SORTBY price WITHOUTCOUNT LIMIT 0 1', '3 3', ''],
    ['blue NOCONTENT TIMEOUT 60000', '1 2', 'in milliseconds, or 0 for no limit; a timeout returns an error'],
    ['* DIALECT 3', UNSUPPORTED, ''],
    ['* DIALECT 4', UNSUPPORTED, ''],
    ['"red shoe" SLOP 1', UNSUPPORTED, ''],
    ['"red shoe" INORDER', UNSUPPORTED, ''],
    ['red EXPANDER SBSTEM', UNSUPPORTED, ''],
    ['red PAYLOAD x', UNSUPPORTED, ''],
    ['red WITHPAYLOADS', UNSUPPORTED, ''],
    ['red WITHSCORES EXPLAINSCORE', UNSUPPORTED, ''],
    ['red FORMAT EXPAND', UNKNOWN, ''],
  ],
};

export const CREATE: Section = {
  title: 'Options of FT.CREATE',
  introduction: 'The arguments follow `FT.CREATE j`. The reply is that of the last command, or the first error.',
  inputs: ['arguments', 'then'],
  answers: ['reply'],
  run: (server, words, then) => runLines(server, `FT.CREATE j ${words}${then && ` ; ${then}`}`),
  examples: [
    ['ON HASH PREFIX 2 1 3 SCHEMA name TEXT', 'FT.SEARCH j * NOCONTENT', '2 1 3', 'without `PREFIX`, all keys'],
    ['SCHEMA name AS n TEXT', 'FT.SEARCH j @n:red NOCONTENT', '1 1', ''],
    ['SCHEMA name TEXT WEIGHT 9 note TEXT', 'FT.SEARCH j red NOCONTENT', '2 1 2', ''],
    ['SCHEMA city TAG SORTABLE UNF', 'FT.SEARCH j * NOCONTENT SORTBY city', '3 1 3 2', 'sorts case-sensitively'],
    ['LANGUAGE german SCHEMA name TEXT', 'FT.SEARCH j apfels NOCONTENT', '1 3', 'see [the languages](#languages)'],
    [
      'LANGUAGE german SCHEMA name TEXT',
      'FT.SEARCH j "apfels 20" WITHSCORES SCORER TFIDF RETURN 1 name HIGHLIGHT',
      '1 3 4 (name "<b>Äpfel</b> <b>20</b>")',
      'scores and highlighting use these stems',
    ],
    ['STOPWORDS 1 red SCHEMA note TEXT', 'FT.SEARCH j "red the" NOCONTENT', '1 1', '`STOPWORDS 0` for none'],
    ['SCORE 0.5 SCHEMA name TEXT', 'FT.SEARCH j * NOCONTENT WITHSCORES LIMIT 0 1', '3 1 0.5', ''],
    ['SKIPINITIALSCAN SCHEMA name TEXT', 'HSET 4 name new ; FT.SEARCH j * NOCONTENT', '1 4', ''],
    ['TEMPORARY 60 SCHEMA name TEXT', '', 'OK', 'dropped after 60 seconds without a query; its keys stay'],
    ['MAXTEXTFIELDS SCHEMA name TEXT', '', 'OK', 'every index can have 1,024 TEXT fields'],
    ['NOHL SCHEMA name TEXT', 'FT.SEARCH j red HIGHLIGHT', /NOHL/, 'also with `SUMMARIZE`'],
    ['INDEXALL ENABLE SCHEMA name TEXT', '', 'OK', 'every index has a list of its documents'],
    ['FILTER @price>1 SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['LANGUAGE_FIELD l SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['SCORE_FIELD s SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['PAYLOAD_FIELD p SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['NOOFFSETS SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['NOFIELDS SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['NOFREQS SCHEMA name TEXT', '', UNSUPPORTED, ''],
    ['SCHEMA name TEXT PHONETIC dm:en', '', UNSUPPORTED, ''],
    ['SCHEMA area GEOSHAPE', '', UNSUPPORTED, ''],
    [`SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 ${VECTOR} IP`, NEAREST, '1 3 (d -5)', '1 minus the inner product'],
    [`SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 ${VECTOR} COSINE`, NEAREST, '1 1 (d 0)', ''],
    [
      `SCHEMA v VECTOR HNSW 14 TYPE FLOAT32 ${VECTOR} L2 ${GRAPH}`,
      NEAREST,
      '1 1 (d 4)',
      'see [graphs](search.md#graphs)',
    ],
    [
      `SCHEMA v VECTOR FLAT 10 TYPE FLOAT32 ${VECTOR} L2 ${SIZES}`,
      NEAREST,
      '1 1 (d 4)',
      'ignored: memory grows as needed',
    ],
    [
      `SCHEMA v VECTOR FLAT 6 TYPE FLOAT64 ${VECTOR} L2`,
      NEAREST,
      /expected size \(16\)/,
      'needs 8 bytes per dimension',
    ],
    [`SCHEMA v VECTOR FLAT 6 TYPE FLOAT16 ${VECTOR} L2`, '', 'OK', 'see [vector types](search.md#vector-types)'],
    [`SCHEMA v VECTOR FLAT 6 TYPE INT32 ${VECTOR} L2`, '', BAD, ''],
    [`SCHEMA v VECTOR SVS-VAMANA 6 TYPE FLOAT32 ${VECTOR} L2`, '', BAD, ''],
    ['SCHEMA name TEXT', 'FT.ALTER j SCHEMA ADD city TAG ; FT.SEARCH j @city:{rome} NOCONTENT', '1 3', ''],
    ['SCHEMA name TEXT', 'FT.ALTER j SKIPINITIALSCAN SCHEMA ADD city TAG', UNSUPPORTED, ''],
  ],
};

export const DOCUMENTS: Section = {
  title: 'JSON documents',
  introduction: 'The field follows `FT.CREATE j ON JSON SCHEMA`, and the key `d` has the document.',
  inputs: ['field', 'document', 'FT.SEARCH j'],
  answers: ['reply'],
  run(server, field, document, words) {
    server.call('JSON.SET', 'd', '$', document);
    return runLines(server, `FT.CREATE j ON JSON SCHEMA ${field} ; FT.SEARCH j ${words}`);
  },
  examples: [
    ['$.a AS a TEXT', '{"a":"x"}', '@a:x', '1 d ($ {"a":"x"})', ''],
    ['$a.b AS a TEXT', '{"a":{"b":"x"}}', '@a:x RETURN 2 $a $*', '1 d ($a {"b":"x"} $* {"b":"x"})', '`$a` means `$.a`'],
    [
      '$.a AS a TEXT',
      '{"a":["x","y",null]}',
      'y RETURN 1 $.a[0]',
      '1 d ($.a[0] x)',
      'each element counts, except null',
    ],
    ['$.a[*] AS a TAG', '{"a":["x",true]}', '@a:{true} RETURN 1 a', '1 d (a x)', 'a reply has the first match'],
    ['$.a AS a TAG', '{"a":"x,y"}', '@a:{x}', '0', 'a string is one tag, unless the field has `SEPARATOR`'],
    ['$.a AS a TAG SORTABLE', '{"a":"X"}', '* NOCONTENT SORTBY a WITHSORTKEYS', '1 d $X', '`UNF` is implied'],
    ['$.a AS a NUMERIC', '{"a":[1,5]}', '"@a:[4 6]" NOCONTENT', '1 d', ''],
    ['$.a AS a NUMERIC', '{"a":"1"}', '*', '0', 'a wrong type keeps the document out of the index'],
    ['$.a AS a GEO', '{"a":["1,1","9,9"]}', '"@a:[9 9 1 m]" NOCONTENT', '1 d', ''],
    [
      `$.a[*] AS v VECTOR FLAT 6 TYPE FLOAT32 ${VECTOR} L2`,
      '{"a":[[1,0],[0,1]]}',
      '"*=>[KNN 5 @v $v AS x]" RETURN 1 x PARAMS 2 v <0,3>',
      '1 d (x 4)',
      'the nearest of its vectors counts',
    ],
  ],
};

export const CURSORS: Section = {
  title: 'Cursors',
  introduction: `The arguments follow \`${OPEN}\`.`,
  inputs: ['arguments', 'then'],
  answers: ['reply'],
  run: (server, words, then) => runLines(server, `${OPEN} ${words}${then && ` ; ${then}`}`),
  examples: [
    ['COUNT 2 MAXIDLE 60000', '', '(3 (price -5) (price 9.5)) <id>', ''],
    ['COUNT 2', 'FT.CURSOR READ i <id>', '(3 (price 80)) 0', 'ID 0 means that the cursor is exhausted'],
    ['COUNT 1', 'FT.CURSOR READ i <id> COUNT 2', '(3 (price 9.5) (price 80)) <id>', 'a full batch never returns ID 0'],
    ['COUNT 3', 'FT.CURSOR READ i <id>', '(3) 0', ''],
    ['COUNT 1', 'FT.CURSOR DEL i <id> ; FT.CURSOR READ i <id>', GONE, ''],
    ['COUNT 1', 'FT.ALTER i SCHEMA ADD more TAG ; FT.CURSOR READ i <id>', GONE, ''],
    ['COUNT 1', 'FT.CURSOR GC i 0', /unknown subcommand/i, 'finished cursors are freed automatically'],
  ],
};
