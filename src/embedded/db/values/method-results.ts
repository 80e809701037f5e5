/**
 * Defines the result of each method: its TypeScript type, from which db-commands.ts and the reference are generated,
 * and the Shape function that converts the reply. By convention, ordered results are arrays, and the result of a read
 * is accepted by the corresponding write.
 */
import { jsonValue } from './json-values.ts';
import {
  allExact,
  attributes,
  coordinates,
  corrections,
  each,
  exact,
  hits,
  mergedRows,
  named,
  orNull,
  pairs,
  perMatch,
  place,
  record,
  rows,
  rowsWithCursor,
  type Shape,
  sampleOrNull,
  scannedScores,
  scored,
  seriesList,
  similar,
  streamEntries,
  streamInfo,
  streams,
  suggestions,
  unchanged,
} from './shapes.ts';

export interface MethodResult {
  /**
   * When this result applies: the name of an option or parameter that must be given, `bigint` if the last parameter
   * must be a BigInt, or `otherwise` for the fallback.
   */
  readonly condition: string;
  /** The TypeScript type, using the names in value-types.ts. `T` is a document type that the caller may specify. */
  readonly type: string;
  readonly shape: Shape;
  /** True if the result's strings are always returned as Buffers, because they are binary data. */
  readonly isBinary: boolean;
}

/** A result type and its Shape. A type without a Shape uses `exact`. */
type Typed = string | [type: string, shape: Shape];
/** A single result type, or a map from condition to result type, in order of precedence. */
type Entry = Typed | Readonly<Record<string, Typed>>;

const TEXT = 'S | null';
const OK = "'OK'";
const ANY: Typed = ['Reply<S>', unchanged];
const SCORED: Typed = ['Scored<S>[]', each(scored)];
const places = (detail: string): Typed => [`(Place<S> & { ${detail} })[]`, each(place)];
const PLACES = {
  withcoord: places('coordinates: Coordinates'),
  withdist: places('distance: number'),
  withhash: places('hash: number'),
  otherwise: 'S[]',
};
const page = (name: string, type: string, shape: Shape = unchanged): Typed => [
  `{ cursor: string; ${name}: ${type}[] }`,
  named({ cursor: String, [name]: shape }),
];
const claimed = (type: string, messages: Shape): Typed => [
  `{ nextId: S; messages: ${type}[]; deletedMessages: S[] }`,
  named({ nextId: unchanged, messages, deletedMessages: unchanged }),
];
const fieldAndValue = (field: unknown, value: unknown): unknown => ({ field, value });
const number = (reply: unknown): number => Number(String(reply));
/** Returns a Shape that converts an array into an object with these property names, leaving the elements unchanged. */
const withNames = (...names: string[]): Shape => named(Object.fromEntries(names.map((name) => [name, unchanged])));

/** Pairs of a result and the space-separated full names of the commands that return it. */
const PLAIN_RESULTS: [Entry, string][] = [
  [OK, 'setex psetex mset hmset lset ltrim rename restore pfmerge flushdb flushall swapdb xcfgset xidmprecord xsetid'],
  [OK, 'xgroup|create xgroup|setid script|flush function|restore function|flush function|delete trimslots'],
  ['string', 'type'],
  ['S', 'getrange substr incrbyfloat hincrbyfloat script|load function|load'],
  [TEXT, 'get getex getdel getset digest hget xadd randomkey object|encoding object|version'],
  [TEXT, 'lindex lmove rpoplpush blmove brpoplpush'],
  ['Buffer', 'function|dump'],
  ['Buffer | null', 'dump'],
  ['number', 'strlen setnx append setrange msetnx delifeq delex msetex setbit getbit bitcount bitpos bitop incr decr'],
  ['number', 'hset hsetnx hdel hlen hstrlen hexists hsetex sadd srem smove sismember scard'],
  ['number', 'sintercard sinterstore sunioncard sunionstore sdiffcard sdiffstore geoadd geosearchstore'],
  ['number', 'zincrby zrem zremrangebyrank zremrangebyscore zremrangebylex zcard zcount zlexcount zrangestore'],
  ['number', 'zintercard zunionstore zinterstore zdiffstore xlen xdel xtrim xack xnack pfadd pfcount'],
  ['number', 'xgroup|destroy xgroup|createconsumer xgroup|delconsumer del unlink exists touch renamenx copy move'],
  ['number', 'lpush rpush lpushx rpushx llen linsert lrem expire pexpire expireat pexpireat persist'],
  ['number', 'ttl pttl expiretime pexpiretime dbsize publish spublish pubsub|numpat wait'],
  [{ bigint: ['bigint', BigInt], otherwise: 'number' }, 'incrby decrby hincrby'],
  ['number | null', 'zscore object|freq object|idletime object|refcount memory|usage'],
  ['S[]', 'hkeys hvals smembers sinter sunion sdiff zrangebylex zrevrangebylex keys lrange'],
  ['S[]', 'pubsub|channels pubsub|shardchannels'],
  ['S[] | null', 'lmovem blmovem'],
  ['(S | null)[]', 'mget hmget hgetdel hgetex geohash sort_ro'],
  ['number[]', 'hexpire hpexpire hexpireat hpexpireat hpersist smismember xdelex xackdel script|exists'],
  [['number[]', allExact], 'httl hpttl hexpiretime hpexpiretime'],
  ['(number | null)[]', 'zmscore'],
  ['(number | bigint | null)[]', 'bitfield bitfield_ro'],
  ['Record<string, S>', 'hgetall'],
  ['[local: number, replicas: number]', 'waitaof'],
  [['[value: number, increment: number]', allExact], 'increx'],
  ['[key: S, elements: S[]] | null', 'lmpop blmpop'],
  ['Record<string, Reply<S>>[]', 'xinfo|groups xinfo|consumers function|list'],
  [ANY, 'eval eval_ro evalsha evalsha_ro fcall fcall_ro'],
  [{ get: TEXT, otherwise: "'OK' | null" }, 'set'],
  [
    { idx: '{ matches: (number | [start: number, end: number])[][]; len: number }', len: 'number', otherwise: 'S' },
    'lcs',
  ],
  [{ count: 'S[]', otherwise: TEXT }, 'spop srandmember'],
  [{ count: 'S[] | null', otherwise: TEXT }, 'lpop rpop'],
  [{ count: 'number[]', otherwise: 'number | null' }, 'lpos'],
  [{ incr: 'number | null', otherwise: 'number' }, 'zadd'],
  [{ store: 'number', otherwise: '(S | null)[]' }, 'sort'],
];

const COLLECTION_RESULTS: [Entry, string][] = [
  [page('keys', 'S'), 'scan'],
  [page('members', 'S'), 'sscan'],
  [{ novalues: page('fields', 'S'), otherwise: page('entries', 'HashEntry<S>', pairs(fieldAndValue)) }, 'hscan'],
  [{ noscores: page('members', 'S'), otherwise: page('members', 'Scored<S>', scannedScores) }, 'zscan'],
  [{ withvalues: ['HashEntry<S>[]', each(withNames('field', 'value'))], count: 'S[]', otherwise: TEXT }, 'hrandfield'],
  [['{ key: S; element: S } | null', orNull(withNames('key', 'element'))], 'blpop brpop'],
  [['Record<string, number>', record], 'pubsub|numsub pubsub|shardnumsub'],
  [{ withscores: SCORED, otherwise: 'S[]' }, 'zrange zrangebyscore zrevrangebyscore zrevrange zunion zinter zdiff'],
  [{ withscores: SCORED, count: 'S[]', otherwise: TEXT }, 'zrandmember'],
  [
    { count: SCORED, otherwise: ['Scored<S> | null', (reply: unknown[]) => (reply.length > 0 ? scored(reply) : null)] },
    'zpopmin zpopmax',
  ],
  [['{ key: S; value: S; score: number } | null', orNull(withNames('key', 'value', 'score'))], 'bzpopmin bzpopmax'],
  [
    ['{ key: S; members: Scored<S>[] } | null', orNull(named({ key: unchanged, members: each(scored) }))],
    'zmpop bzmpop',
  ],
  [
    {
      withscore: ['{ rank: number; score: number } | null', orNull(withNames('rank', 'score'))],
      otherwise: 'number | null',
    },
    'zrank zrevrank',
  ],
  [['number | null', orNull(number)], 'geodist'],
  [['(Coordinates | null)[]', each(orNull(coordinates))], 'geopos'],
  [PLACES, 'geosearch georadius_ro georadiusbymember_ro'],
  [{ store: 'number', storedist: 'number', ...PLACES }, 'georadius georadiusbymember'],
];

const PENDING_ENTRY = withNames('id', 'consumer', 'millisecondsSinceLastDelivery', 'deliveriesCounter');
const PENDING_SUMMARY = named({
  pending: unchanged,
  firstId: unchanged,
  lastId: unchanged,
  consumers: orNull(each(named({ name: unchanged, deliveriesCounter: number }))),
});
const STREAM_ENDS = "'first-entry': StreamEntry<S> | null; 'last-entry': StreamEntry<S> | null";
const streamFacts = (entries: string): Typed => [`{ length: number; ${entries}; [name: string]: unknown }`, streamInfo];

const STREAM_RESULTS: [Entry, string][] = [
  // With a count of 0 the reply is null.
  [['StreamEntry<S>[]', (reply, wantsBuffers) => orNull(streamEntries)(reply, wantsBuffers) ?? []], 'xrange xrevrange'],
  [['{ name: S; messages: StreamEntry<S>[] }[] | null', orNull(streams)], 'xread'],
  [['{ name: S; messages: GroupEntry<S>[] }[] | null', orNull(streams)], 'xreadgroup'],
  [{ justid: 'S[]', otherwise: ['StreamEntry<S>[]', streamEntries] }, 'xclaim'],
  [{ justid: claimed('S', unchanged), otherwise: claimed('StreamEntry<S>', streamEntries) }, 'xautoclaim'],
  [
    { count: ['PendingEntry<S>[]', each(PENDING_ENTRY)], otherwise: ['PendingSummary<S>', PENDING_SUMMARY] },
    'xpending',
  ],
  [{ full: streamFacts('entries: StreamEntry<S>[]'), otherwise: streamFacts(STREAM_ENDS) }, 'xinfo|stream'],
];

/**
 * The result type of a JSON command: a JSONPath (`$…`) returns an array of matches, and a legacy path a single value.
 */
const matches = (type: string): string => `${type} | null | (${type} | null)[]`;
const toggled = (reply: unknown): boolean => reply === 1 || String(reply) === 'true';

const JSON_RESULTS: [Entry, string][] = [
  [['T | null', jsonValue], 'json.get'],
  [['(T | null)[]', each(jsonValue)], 'json.mget'],
  [['JsonValue', perMatch(jsonValue)], 'json.arrpop'],
  ["'OK' | null", 'json.set json.merge'],
  [OK, 'json.mset'],
  ['number', 'json.del json.forget json.clear'],
  [['(number | null)[]', allExact], 'json.numincrby json.nummultby json.numpowby'],
  [matches('number'), 'json.strlen json.arrlen json.objlen json.arrindex'],
  [matches('number'), 'json.strappend json.arrappend json.arrinsert json.arrtrim'],
  [matches('S[]'), 'json.objkeys'],
  [[matches('boolean'), perMatch(orNull(toggled))], 'json.toggle'],
  [['S | null | S[]', ([types]: unknown[]) => types], 'json.type'],
  ['number | number[]', 'json.debug|memory'],
  [ANY, 'json.resp'],
];

const CURSOR: Typed = ['AggregateResult<S> & { cursor: number }', rowsWithCursor];
const INDEX_FACTS = [
  'index_name: S',
  "index_definition: { key_type: 'HASH' | 'JSON'; prefixes: S[]; default_score: number }",
  'attributes: { identifier: S; attribute: S; type: S; flags: S[]; [option: string]: Reply<S> }[]',
  'num_docs: number',
  'num_terms: number',
  'hash_indexing_failures: number',
  '[name: string]: Reply<S>',
];

const SEARCH_RESULTS: [Entry, string][] = [
  [OK, 'ft.create ft.alter ft.dropindex ft.aliasadd ft.aliasupdate ft.aliasdel ft.cursor|del'],
  [{ withcode: 'S[][][]', dictionaries: 'S[][][]', otherwise: 'S[]' }, 'ft._list'],
  [['SearchResult<S, T>', hits], 'ft.search'],
  [{ withcursor: CURSOR, otherwise: ['AggregateResult<S>', rows] }, 'ft.aggregate'],
  [CURSOR, 'ft.cursor|read'],
  [`{ ${INDEX_FACTS.join('; ')} }`, 'ft.info'],
  ['S[]', 'ft.tagvals ft.explaincli'],
  ['S', 'ft.explain'],
  [OK, 'ft.synupdate'],
  ['number', 'ft.dictadd ft.dictdel'],
  ['S[]', 'ft.dictdump'],
  ['Record<string, S[]>', 'ft.syndump'],
  [['{ term: S; suggestions: { suggestion: S; score: number }[] }[]', corrections], 'ft.spellcheck'],
  [['AggregateResult<S>', mergedRows], 'ft.hybrid'],
  ['number', 'ft.sugadd ft.sugdel ft.suglen'],
  [
    {
      withpayloads: ['{ suggestion: S; payload: S | null; score?: number }[]', suggestions(true)],
      withscores: ['{ suggestion: S; score: number }[]', suggestions(false)],
      otherwise: 'S[]',
    },
    'ft.sugget',
  ],
];

const BLOOM_RESULTS: [Entry, string][] = [
  [OK, 'bf.reserve bf.loadchunk'],
  ['boolean', 'bf.add bf.exists'],
  ['(boolean | Error)[]', 'bf.madd bf.insert'],
  ['boolean[]', 'bf.mexists'],
  ['number', 'bf.card'],
  [['{ iterator: number; chunk: Buffer }', named({ iterator: exact, chunk: unchanged })], 'bf.scandump'],
  ['Record<string, number | null>', 'bf.info'],
];

const SKETCH_RESULTS: [Entry, string][] = [
  [OK, 'cf.reserve cf.compact cf.loadchunk cms.initbydim cms.initbyprob cms.merge topk.reserve'],
  [OK, 'tdigest.create tdigest.reset tdigest.add tdigest.merge'],
  ['boolean', 'cf.add cf.addnx cf.del cf.exists'],
  ['(boolean | Error)[]', 'cf.insert'],
  ['(number | Error)[]', 'cf.insertnx cms.incrby'],
  ['boolean[]', 'cf.mexists topk.query'],
  ['number', 'cf.count tdigest.min tdigest.max tdigest.trimmed_mean'],
  ['number[]', 'cms.query topk.count tdigest.quantile tdigest.cdf'],
  ['number[]', 'tdigest.rank tdigest.revrank tdigest.byrank tdigest.byrevrank'],
  ['S', 'cf.debug'],
  [['{ iterator: number; chunk: Buffer | null }', named({ iterator: exact, chunk: unchanged })], 'cf.scandump'],
  ['Record<string, number>', 'cf.info topk.info tdigest.info'],
  ['{ width: number; depth: number; count: number | bigint }', 'cms.info'],
  ['(S | null | Error)[]', 'topk.add topk.incrby'],
  [
    { withcount: ['{ item: S; count: number }[]', pairs((item, count) => ({ item, count }))], otherwise: 'S[]' },
    'topk.list',
  ],
];

/** An index of an array is a BigInt if a number cannot represent it exactly. */
const INDEX = 'number | bigint';
const ELEMENTS: Typed = [`{ index: ${INDEX}; value: S }[]`, each(withNames('index', 'value'))];

const ARRAY_RESULTS: [Entry, string][] = [
  ['number', 'arset armset ardel ardelrange arseek arcount'],
  [[INDEX, unchanged], 'arinsert arring arlen'],
  [[`${INDEX} | null`, unchanged], 'arnext'],
  [TEXT, 'arget'],
  ['(S | null)[]', 'armget argetrange arlastitems'],
  [ELEMENTS, 'arscan'],
  [{ withvalues: ELEMENTS, otherwise: `(${INDEX})[]` }, 'argrep'],
  [['S | number | bigint | null', unchanged], 'arop'],
  [`Record<string, ${INDEX}>`, 'arinfo'],
];

const RAW_VECTOR: Typed = [
  '{ quantization: string; raw: Buffer; l2Norm: number; quantizationRange?: number } | null',
  orNull(withNames('quantization', 'raw', 'l2Norm', 'quantizationRange')),
];

const VECTOR_RESULTS: [Entry, string][] = [
  ['boolean', 'vadd vrem vsetattr vismember'],
  ['number', 'vcard vdim'],
  [
    {
      withattribs: ['{ value: S; attributes: T | null; score?: number }[]', similar],
      withscores: ['Scored<S>[]', similar],
      otherwise: 'S[]',
    },
    'vsim',
  ],
  [{ withscores: ['Scored<S>[][] | null', orNull(each(similar))], otherwise: 'S[][] | null' }, 'vlinks'],
  ['Record<string, string | number> | null', 'vinfo'],
  [{ raw: RAW_VECTOR, otherwise: 'number[] | null' }, 'vemb'],
  [['T | null', attributes], 'vgetattr'],
  [{ count: 'S[]', otherwise: TEXT }, 'vrandmember'],
  ['S[]', 'vrange'],
];

const SAMPLE = '{ timestamp: number; value: number }';
/** With several aggregators, `values` has the result of each. */
const SAMPLES = '{ timestamp: number; value: number; values?: number[] }[]';
const SERIES_LABELS = 'key: S; labels: Record<string, S | null>';

const TIME_SERIES_RESULTS: [Entry, string][] = [
  [OK, 'ts.create ts.alter ts.createrule ts.deleterule'],
  ['number', 'ts.add ts.incrby ts.decrby ts.del'],
  ['(number | Error)[]', 'ts.madd'],
  [[`${SAMPLE} | null`, sampleOrNull], 'ts.get'],
  [[SAMPLES, each(sampleOrNull)], 'ts.range ts.revrange ts.read'],
  [
    ['{ timestamp: number; values: number[] }[]', each(named({ timestamp: exact, values: unchanged }))],
    'ts.nrange ts.nrevrange',
  ],
  [[`{ ${SERIES_LABELS}; sample: ${SAMPLE} | null }[]`, seriesList('sample', sampleOrNull)], 'ts.mget'],
  [
    [`{ ${SERIES_LABELS}; samples: ${SAMPLES}; sources?: S[] }[]`, seriesList('samples', each(sampleOrNull))],
    'ts.mrange ts.mrevrange',
  ],
  ['S[]', 'ts.queryindex ts.querylabels'],
  [
    '{ totalSamples: number; firstTimestamp: number; lastTimestamp: number; labels: Record<string, S>; [name: string]: Reply<S> }',
    'ts.info',
  ],
];

let byName: ReadonlyMap<string, readonly MethodResult[]> | null = null;

/** Returns the results of all methods by the full names of their commands. Each list ends with `otherwise`. */
export function methodResults(): ReadonlyMap<string, readonly MethodResult[]> {
  const core = [PLAIN_RESULTS, COLLECTION_RESULTS, STREAM_RESULTS];
  return (byName ??= new Map(
    [
      ...core,
      TIME_SERIES_RESULTS,
      ARRAY_RESULTS,
      JSON_RESULTS,
      SEARCH_RESULTS,
      BLOOM_RESULTS,
      SKETCH_RESULTS,
      VECTOR_RESULTS,
    ]
      .flat()
      .flatMap(([entry, names]) => names.split(' ').map((name) => [name, listOf(entry)] as const)),
  ));
}

/**
 * Returns the possible results of a command's method. A command that is not in the table returns its reply unconverted.
 */
export function resultsOf(fullName: string): readonly MethodResult[] {
  return methodResults().get(fullName) ?? listOf(ANY);
}

function listOf(entry: Entry): MethodResult[] {
  const byCondition = typeof entry === 'string' || Array.isArray(entry) ? { otherwise: entry } : entry;
  return Object.entries(byCondition).map(([condition, typed]) => {
    const [type, shape] = typeof typed === 'string' ? [typed, exact] : typed;
    return { condition, type, shape, isBinary: type.includes('Buffer') };
  });
}
