/** Redis's documented syntax of queries, and its rules for words and tags. */
import type { SearchServer } from '../search-server.ts';
import { replyText, runLines, type Section, SYNTAX, UNSUPPORTED, wordsOf } from './examples.ts';

const PARAMS = 'PARAMS 10 word shoe tag e-bike n 80 pattern sh?e v <1,0>';
const OLD = /needs DIALECT 2/;

function hitsOf(server: SearchServer, index: string, query: string, dialect: number): string {
  const reply = server.call('FT.SEARCH', index, query, 'NOCONTENT', ...wordsOf(PARAMS), 'DIALECT', dialect);
  return Array.isArray(reply) ? reply.slice(1).sort().join(' ') || 'none' : replyText(reply);
}

const QUERY_COLUMNS = {
  inputs: ['query'],
  answers: ['dialect 1', 'dialect 2'],
  run: (server: SearchServer, query: string) => [1, 2].map((dialect) => hitsOf(server, 'i', query, dialect)),
};

export const WORDS: Section = {
  ...QUERY_COLUMNS,
  title: 'Queries of words',
  introduction: `The answers are the keys that are found. Dialect 1 is the default. Each query has \`${PARAMS}\`.`,
  examples: [
    ['*', '1 2 3', '1 2 3', 'all documents'],
    ['shoe', '1 2', '1 2', 'a word in any TEXT field, and the words with its stem'],
    ['$word', '1 2', '1 2', 'a parameter'],
    ['$other', /No such parameter/, /No such parameter/, ''],
    ['red blue', '2', '2', 'both'],
    ['blue|äpfel', '2 3', '2 3', 'either'],
    ['red blue|äpfel', '2', '2 3', 'in dialect 1, `|` binds more tightly than a space'],
    ['red (blue|road)', '1 2', '1 2', 'parentheses'],
    ['-red', '3', '3', 'not'],
    ['-red blue', '1 3', 'none', 'in dialect 1, `-` applies to all words behind it'],
    ['shoe -(blue|äpfel)', '1', '1', ''],
    ['shoe ~blue', '1 2', '1 2', 'optional: it only raises the score'],
    [
      'shoe ~@city:{rome}',
      '1 2',
      '1 2',
      'only words have a score, so here neither `~` nor a `$weight` changes the order',
    ],
    ['"running shoes"', '1', '1', 'a phrase, without stems'],
    ['"shoes running"', 'none', 'none', ''],
    ["'shoes running'", '1', 'none', 'in dialect 1, single quotes are like spaces'],
    ['the road', '1', '1', 'stop words are left out'],
    ['-20', 'none', 'none', 'a negative number is one word, and so is `3.14`'],
    ['-\\20', '1 2', '1 2', 'not the word `20`'],
    ['@name:red', '1', '1', 'in one field'],
    ['@name:blue red', 'none', '2', 'in dialect 1, the field applies to all words behind it'],
    ['@name:(blue|red)', '1 2', '1 2', ''],
    ['@name|note:red', '1 2', '1 2', 'in one of these fields'],
    ['@name:*', SYNTAX, SYNTAX, ''],
    ['@other:red', 'none', /Unknown field/, 'a field that the schema lacks'],
    ['@tags:sport', 'none', SYNTAX, 'a field of another type'],
    ['@note:""', '3', '3', 'the empty text, in a field with `INDEXEMPTY`'],
    ['@name:""', /INDEXEMPTY/, /INDEXEMPTY/, 'in any other field'],
    ['ismissing(@tags)', '3', '3', 'documents without a field that has `INDEXMISSING`'],
    ['ismissing(@name)', /INDEXMISSING/, /INDEXMISSING/, 'any other field'],
    ['runn*', '1', '1', 'a prefix'],
    ['*ces', '2', '2', 'a suffix'],
    ['*unn*', '1', '1', 'an infix'],
    ['"runn"*', '1', '1', 'the same in quotes, where punctuation needs no backslash'],
    ['r*', 'none', 'none', 'they need two bytes'],
    ["w'r*n?ng'", OLD, '1', '`?` is one letter, `*` any number of them, and a backslash escapes'],
    [`"w'?pfel'"`, OLD, '3', "the same, as Redis's documentation writes it"],
    ["w'$pattern'", OLD, '2', ''],
    ['%blua%', '2', '2', 'at most one letter differs'],
    ['%%bleu%% | %%%rooooad%%%', '1 2', '1 2', 'two, and three'],
    ['%%%%blue%%%%', SYNTAX, SYNTAX, ''],
    ['(red shoe)=>{$weight: 2}', '1 2', '1 2', 'twice the score'],
    ['(red shoe)=>{$slop: 1}', UNSUPPORTED, UNSUPPORTED, ''],
    ['(red shoe)=>{$inorder: true}', UNSUPPORTED, UNSUPPORTED, ''],
    ['red=>{$phonetic: false}', UNSUPPORTED, UNSUPPORTED, ''],
  ],
};

export const TAGS: Section = {
  ...QUERY_COLUMNS,
  title: 'Queries of tags',
  introduction: '',
  examples: [
    ['@tags:{SPORT}', '1', '1', ''],
    ['@tags:{ sport | apple }', '1 2', '1 2', 'one of them'],
    ['@tags:{sport} @tags:{apple}', 'none', 'none', 'both'],
    ['@tags:{new york}', '2', '2', ''],
    ['@tags:{e\\-bike}', '1', '1', 'a backslash escapes'],
    ['@tags:{e-bike}', '1', '1', 'only `$ { } \\ | *` need it; Redis asks for it with other punctuation too'],
    ['@tags:{"e-bike"}', '1', '1', 'in quotes nothing does'],
    ['@tags:{$tag}', '1', '1', 'nor in a parameter'],
    ['@tags:{new\\ y*}', '2', '2', 'a prefix'],
    ['@tags:{*ort | *ppl*}', '1 2', '1 2', 'a suffix, an infix'],
    ["@tags:{w'AP*e'}", OLD, '2', 'a pattern'],
    ["@tags:{w'e?bike' | apple}", OLD, '1 2', ''],
    ['@tags:{ap*e}', SYNTAX, SYNTAX, ''],
    ['@tags:{e$tag}', SYNTAX, SYNTAX, ''],
    ['@tags:{%aple%}', SYNTAX, SYNTAX, 'tags have no fuzzy matching'],
    ['@tags:{""}', /INDEXEMPTY/, /INDEXEMPTY/, 'the empty tag needs `INDEXEMPTY`'],
    ['@tags:{}', SYNTAX, SYNTAX, ''],
  ],
};

export const NUMBERS: Section = {
  ...QUERY_COLUMNS,
  title: 'Queries of numbers, places and vectors',
  introduction: '',
  examples: [
    ['@price:[9.5 80]', '1 2', '1 2', 'a range'],
    ['@price:[(9.5 +inf]', '1', '1', 'without its bound'],
    ['@price:[-inf ($n]', '2 3', '2 3', ''],
    ['-@price:[80 80]', '2 3', '2 3', ''],
    ['@price:[80]', SYNTAX, '1', ''],
    ['@price==80', SYNTAX, '1', ''],
    ['@price!=80', SYNTAX, '2 3', ''],
    ['@price>9.5 | @price<=-5', SYNTAX, '1 3', ''],
    ['@price>=9.5 @price<$n', SYNTAX, '2', ''],
    ['@price:[a b]', SYNTAX, SYNTAX, ''],
    ['@stock:[0 100]', 'none', 'none', 'a field with `NOINDEX`, of any type'],
    ['@place:[10.75 59.91 5 km]', '1 2', '1 2', 'longitude, latitude and radius'],
    ['@place:[10.75 59.91 2900 m]', '1', '1', ''],
    ['@place:[10.75 59.91 2 mi] @place:[10.8 59.9 9000 ft]', '2', '2', ''],
    ['@place:[WITHIN $word]', SYNTAX, SYNTAX, 'there are no shapes, so also no `CONTAINS`, `INTERSECTS` or `DISJOINT`'],
    ['*=>[KNN 2 @v $v]', '1 2', '1 2', 'the two nearest, with their distance as `__v_score`'],
    ['@price:[-inf 10]=>[KNN 1 @v $v AS d]', '2', '2', 'the nearest among the matches'],
    ['*=>[KNN $n @v $v]=>{$YIELD_DISTANCE_AS: d}', '1 2 3', '1 2 3', 'another way to name the distance'],
    ['*=>[KNN 1 @v $v EF_RUNTIME 20]', '1', '1', 'for [a graph](search.md#graphs); `FLAT` is exact without it'],
    ['shoe=>[KNN 1 @v $v HYBRID_POLICY BATCHES BATCH_SIZE 20]', '1', '1', 'the same'],
    ['shoe=>[KNN 1 @v $v]=>{$HYBRID_POLICY: ADHOC_BF}', '1', '1', 'exact also with a graph'],
    ['*=>[KNN 1 @v $v EPSILON 0.5]', SYNTAX, SYNTAX, 'only a range has it'],
    ['*=>[KNN 1 @v $v EF_RUNTIME 0]', /Invalid value/, /Invalid value/, ''],
    ['*=>[KNN 1 @v $v]=>{$SHARD_K_RATIO: 0.5}', UNSUPPORTED, UNSUPPORTED, ''],
    ['*=>[KNN 1 @v $v]=>{$weight: 2}', UNSUPPORTED, UNSUPPORTED, ''],
    ['*=>[KNN 1 @v $v SEARCH_WINDOW_SIZE 9]', SYNTAX, SYNTAX, 'like the other options of `SVS-VAMANA`'],
    ['@v:[VECTOR_RANGE 2 $v]', '1 2', '1 2', 'all within a distance; that of `L2` is squared'],
    ['@v:[VECTOR_RANGE 2 $v]=>{$EPSILON: 0.5}', '1 2', '1 2', 'a graph looks further, but returns no more'],
    ['@v:[VECTOR_RANGE 2 $v]=>{$YIELD_DISTANCE_AS: d} blue', '2', '2', ''],
  ],
};

export const TOKENS: Section = {
  title: 'Words and tags of a document',
  introduction: 'The index has the field `f`, and one hash has this value in it. The queries are in dialect 2.',
  inputs: ['field', 'value', 'query'],
  answers: ['found'],
  run(server, field, value, query) {
    runLines(server, `FT.CREATE j PREFIX 1 yes SCHEMA f ${field}`);
    server.call('HSET', 'yes', 'f', value);
    return [hitsOf(server, 'j', query, 2).replace('none', 'no')];
  },
  examples: [
    [
      'TEXT',
      'foo-bar.baz...bag',
      '"foo bar baz bag"',
      'yes',
      'the punctuation and white space of ASCII separate words',
    ],
    ['TEXT', 'hello_world', 'hello', 'no', 'an underscore does not'],
    ['TEXT', 'hello\\-world', 'hello\\-world', 'yes', 'nor does what follows a backslash'],
    ['TEXT', 'hello\\-world', 'hello', 'no', ''],
    ['TEXT', 'pi 3\\.14', '3.14', 'yes', ''],
    ['TEXT', 'pi 3.14', '3.14', 'no', 'the document has the words `3` and `14`'],
    ['TEXT', 'ÄPFEL', 'äpfel', 'yes', 'case does not count'],
    ['TEXT', 'äpfel', 'apfel', 'no', 'accents do'],
    ['TEXT', 'state of the art', '"state art"', 'yes', 'stop words are not indexed'],
    ['TEXT', 'hired', 'hiring', 'yes', 'stems'],
    ['TEXT', 'ads', 'ad', 'no', 'a word of less than four bytes is its own stem'],
    ['TEXT NOSTEM', 'hired', 'hiring', 'no', ''],
    ['TEXT NOINDEX', 'hired', '@f:hired', 'no', ''],
    ['TEXT WITHSUFFIXTRIE', 'hired', '*red', 'yes', 'suffixes work the same without it'],
    ['TAG', 'a, B c ,d', '@f:{b c}', 'yes', 'commas separate tags, and spaces at their ends are cut'],
    ['TAG', 'the runs', '@f:{the run}', 'no', 'tags have no stems and no stop words'],
    ['TAG SEPARATOR ;', 'a,b;c', '@f:{a\\,b}', 'yes', ''],
    ['TAG CASESENSITIVE', 'Oslo', "@f:{oslo | w'o*'}", 'no', ''],
    ['TAG INDEXEMPTY', 'a,,b', '@f:{""}', 'yes', ''],
    ['TAG', 'a*b', "@f:{w'?\\*b'}", 'yes', ''],
    ['TAG', 'axb', "@f:{w'?\\*b'}", 'no', ''],
    ['NUMERIC', 'many', '*', 'no', 'a wrong value keeps the document out of the index'],
    ['NUMERIC NOINDEX', 'many', '*', 'yes', ''],
  ],
};
