/**
 * Templates for the commands that the load generator can send. In a template (`form`), `<key>` is a random key of the
 * command's kind, `<value>` is a value, and `<n>` is a random digit that selects one of a collection's ten elements.
 */

export const ELEMENTS = 10;

const tenTimes = (words: (n: number) => string) => Array.from({ length: ELEMENTS }, (_, n) => words(n)).join(' ');

/** Kinds of keys, each with the command that creates one. */
export const CREATORS = {
  string: 'SET <key> <value>',
  counter: 'SET <key> 0',
  hash: `HSET <key> ${tenTimes((n) => `${n} <value>`)}`,
  list: `RPUSH <key> ${tenTimes(() => '<value>')}`,
  set: `SADD <key> ${tenTimes((n) => `member${n}`)}`,
  zset: `ZADD <key> ${tenTimes((n) => `${n} member${n}`)}`,
  stream: 'XADD <key> * field <value>',
} as const;

export type KeyKind = keyof typeof CREATORS;

export interface Imitation {
  readonly kind: KeyKind | null;
  readonly form: string;
  /** The number of values in the reply, if the key exists. */
  readonly returns?: number;
  /** True if the command makes the data grow or shrink, so the data must be recreated before each run. */
  readonly drifts?: boolean;
}

function on(kind: KeyKind | null, forms: readonly string[], more: Partial<Imitation> = {}): Imitation[] {
  return forms.map((form) => ({ kind, form, ...more }));
}

const ALL = [
  on(null, ['PING', 'PUBLISH channel<n> <value>']),
  on('string', ['GET <key>', 'GETEX <key> EX 86400', 'GETSET <key> <value>'], { returns: 1 }),
  on('string', ['SET <key> <value>', 'SETNX <key> <value>', 'SETEX <key> 86400 <value>']),
  on('string', ['PSETEX <key> 86400000 <value>', `MSET ${tenTimes(() => '<key> <value>')}`]),
  on('string', [`MGET ${tenTimes(() => '<key>')}`], { returns: ELEMENTS }),
  on('string', ['EXISTS <key>', 'TYPE <key>', 'STRLEN <key>', 'TTL <key>', 'PTTL <key>']),
  on('string', ['EXPIRE <key> 86400', 'PEXPIRE <key> 86400000']),
  on('string', ['DEL <key>', 'UNLINK <key>'], { drifts: true }),
  on('counter', ['INCR <key>', 'DECR <key>', 'INCRBY <key> <n>', 'DECRBY <key> <n>']),
  on('hash', ['HSET <key> <n> <value>', 'HMSET <key> <n> <value>', 'HINCRBY <key> count 1']),
  on('hash', ['HEXISTS <key> <n>', 'HLEN <key>']),
  on('hash', ['HGET <key> <n>'], { returns: 1 }),
  on('hash', ['HMGET <key> <n> <n> <n>'], { returns: 3 }),
  on('hash', ['HGETALL <key>'], { returns: ELEMENTS }),
  on('hash', ['HDEL <key> <n>'], { drifts: true }),
  on('list', ['LPUSH <key> <value>', 'RPUSH <key> <value>'], { drifts: true }),
  on('list', ['LPOP <key>', 'RPOP <key>'], { returns: 1, drifts: true }),
  on('list', ['LLEN <key>', 'LTRIM <key> 0 9']),
  on('list', ['LRANGE <key> 0 9'], { returns: ELEMENTS }),
  on('set', ['SADD <key> member<n><n>', 'SREM <key> member<n>', 'SPOP <key>'], { drifts: true }),
  on('set', ['SISMEMBER <key> member<n>', 'SMEMBERS <key>', 'SCARD <key>']),
  on('zset', ['ZADD <key> <n> member<n>', 'ZINCRBY <key> 1 member<n>', 'ZSCORE <key> member<n>', 'ZCARD <key>']),
  on('zset', ['ZRANK <key> member<n>', 'ZRANGE <key> 0 9', 'ZREVRANGE <key> 0 9', 'ZRANGEBYSCORE <key> 0 +inf']),
  on('zset', ['ZREM <key> member<n>', 'ZPOPMIN <key>'], { drifts: true }),
  on('stream', ['XADD <key> MAXLEN 10 * field <value>'], { drifts: true }),
  on('stream', ['XLEN <key>']),
  on('stream', ['XRANGE <key> - + COUNT 1'], { returns: 1 }),
].flat();

/** The imitations, by the name of the command in lower case. */
export const IMITATIONS: ReadonlyMap<string, Imitation> = new Map(
  ALL.map((imitation) => [imitation.form.split(' ')[0].toLowerCase(), imitation]),
);

/** Returns how often `<value>` occurs in a form. */
export function valuesIn(form: string): number {
  return form.split('<value>').length - 1;
}
