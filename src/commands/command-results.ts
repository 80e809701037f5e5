/**
 * The types of the replies of the core's commands (see ResultType). Nothing reads them at run time, so they are not
 * part of the families' tables, which every thread loads. The types of `server.db` are made from them, and a test
 * compares them with real replies.
 */
import type { ResultType } from '../engine/api/spec/spec.ts';

const TEXT = 'S | null';
const SCORED = '[member: S, score: number][]';
const ONE_OR_COUNT: ResultType = { count: 'S[] | null', otherwise: TEXT };
const WITH_SCORES: ResultType = { withscores: SCORED, otherwise: 'S[]' };
const PLACES = '[member: S, ...details: (S | number | [longitude: number, latitude: number])[]][]';
const FOUND_PLACES = { withcoord: PLACES, withdist: PLACES, withhash: PLACES, otherwise: 'S[]' };
const MAYBE_DELETED = '[id: S, fields: S[] | null, ...claimed: number[]][]';

/** Each type, with the commands that have it. */
const RESULTS: [ResultType, string][] = [
  [
    "'OK'",
    'setex psetex mset hmset lset ltrim rename restore pfmerge flushdb flushall swapdb xcfgset xidmprecord xsetid',
  ],
  ["'OK'", 'xgroup|create xgroup|setid script|flush function|restore function|flush function|delete'],
  ['string', 'type'],
  ['S', 'getrange substr incrbyfloat hincrbyfloat script|load function|load function|dump'],
  [TEXT, 'get getex getdel getset digest hget geodist xadd randomkey object|encoding object|version dump'],
  [TEXT, 'lindex lmove rpoplpush blmove brpoplpush'],
  ['number', 'strlen setnx append setrange msetnx delifeq delex msetex setbit getbit bitcount bitpos bitop'],
  ['number', 'hset hsetnx hdel hlen hstrlen hexists hsetex sadd srem smove sismember scard'],
  ['number', 'sintercard sinterstore sunioncard sunionstore sdiffcard sdiffstore geoadd geosearchstore'],
  ['number', 'zincrby zrem zremrangebyrank zremrangebyscore zremrangebylex zcard zcount zlexcount zrangestore'],
  ['number', 'zintercard zunionstore zinterstore zdiffstore xlen xdel xtrim xack xnack pfadd pfcount'],
  ['number', 'xgroup|destroy xgroup|createconsumer xgroup|delconsumer del unlink exists touch renamenx copy move'],
  ['number', 'lpush rpush lpushx rpushx llen linsert lrem expire pexpire expireat pexpireat persist'],
  ['number', 'ttl pttl expiretime pexpiretime dbsize publish spublish pubsub|numpat wait'],
  ['number | bigint', 'incr decr incrby decrby hincrby'],
  ['number | null', 'zscore object|freq object|idletime object|refcount'],
  ['S[]', 'hkeys hvals smembers sinter sunion sdiff zrangebylex zrevrangebylex keys lrange'],
  ['S[]', 'pubsub|channels pubsub|shardchannels'],
  ['S[] | null', 'lmovem blmovem'],
  ['(S | null)[]', 'mget hmget hgetdel hgetex geohash sort_ro'],
  ['number[]', 'hexpire hpexpire hexpireat hpexpireat httl hpttl hexpiretime hpexpiretime hpersist'],
  ['number[]', 'smismember xdelex xackdel script|exists'],
  ['(number | null)[]', 'zmscore'],
  ['(number | bigint | null)[]', 'bitfield bitfield_ro'],
  ['(S | number)[]', 'pubsub|numsub pubsub|shardnumsub'],
  ['Record<string, S>', 'hgetall'],
  ['[cursor: S, elements: S[]]', 'scan hscan sscan zscan'],
  ['[local: number, replicas: number]', 'waitaof'],
  ['[value: number | bigint, increment: number | bigint]', 'increx'],
  ['([longitude: number, latitude: number] | null)[]', 'geopos'],
  ['[key: S, element: S] | null', 'blpop brpop'],
  ['[key: S, elements: S[]] | null', 'lmpop blmpop'],
  ['[key: S, member: S, score: number] | null', 'bzpopmin bzpopmax'],
  [`[key: S, members: ${SCORED}] | null`, 'zmpop bzmpop'],
  ['StreamEntry<S>[] | null', 'xrange xrevrange'],
  ['Record<string, StreamEntry<S>[]> | null', 'xread'],
  [`Record<string, ${MAYBE_DELETED}> | null`, 'xreadgroup'],
  ['Record<string, Reply<S>>', 'xinfo|stream'],
  ['Record<string, Reply<S>>[]', 'xinfo|groups xinfo|consumers function|list'],
  ['Reply<S>', 'eval eval_ro evalsha evalsha_ro fcall fcall_ro'],
  ['number | null', 'memory|usage'],
  [{ get: TEXT, otherwise: "'OK' | null" }, 'set'],
  [
    { idx: '{ matches: (number | [start: number, end: number])[][]; len: number }', len: 'number', otherwise: 'S' },
    'lcs',
  ],
  [{ withvalues: '[field: S, value: S][]', count: 'S[]', otherwise: TEXT }, 'hrandfield'],
  [{ withscores: SCORED, count: 'S[]', otherwise: TEXT }, 'zrandmember'],
  [{ count: 'S[]', otherwise: TEXT }, 'spop srandmember'],
  [ONE_OR_COUNT, 'lpop rpop'],
  [{ count: 'number[]', otherwise: 'number | null' }, 'lpos'],
  [{ incr: 'number | null', otherwise: 'number' }, 'zadd'],
  [{ count: SCORED, otherwise: '[member: S, score: number] | []' }, 'zpopmin zpopmax'],
  [{ withscore: '[rank: number, score: number] | null', otherwise: 'number | null' }, 'zrank zrevrank'],
  [WITH_SCORES, 'zrange zrangebyscore zrevrangebyscore zrevrange zunion zinter zdiff'],
  [{ store: 'number', otherwise: '(S | null)[]' }, 'sort'],
  [FOUND_PLACES, 'geosearch georadius_ro georadiusbymember_ro'],
  [{ store: 'number', storedist: 'number', ...FOUND_PLACES }, 'georadius georadiusbymember'],
  [{ justid: 'S[]', otherwise: 'StreamEntry<S>[]' }, 'xclaim'],
  [
    { justid: '[next: S, ids: S[], deleted: S[]]', otherwise: '[next: S, entries: StreamEntry<S>[], deleted: S[]]' },
    'xautoclaim',
  ],
  [
    {
      count: '[id: S, consumer: S, idleMs: number, deliveries: number | bigint][]',
      otherwise: '[count: number, first: S | null, last: S | null, consumers: [name: S, count: S][] | null]',
    },
    'xpending',
  ],
];

/** By the full name of the command. */
export const CORE_RESULTS: ReadonlyMap<string, ResultType> = new Map(
  RESULTS.flatMap(([type, names]) => names.split(' ').map((name) => [name, type] as const)),
);
