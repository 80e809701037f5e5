/** Creates a large value of each type. */
import type { Command } from '../../support/resp-client.ts';

const FAR_MS = 4_000_000_000_000;
const loop = (body: string, after = ''): string =>
  `local k = KEYS[1] for i = 1, ARGV[1] do redis.call(${body}) end ${after}`;

const SCRIPTS = {
  string: loop(`'APPEND', k, redis.sha1hex(i)`),
  list: loop(`'RPUSH', k, redis.sha1hex(i)`),
  set: loop(`'SADD', k, redis.sha1hex(i)`),
  zset: loop(`'ZADD', k, i % 100, redis.sha1hex(i)`),
  hash: loop(`'HSET', k, i, redis.sha1hex(i)`),
  timedHash: loop(`'HSET', k, i, redis.sha1hex(i)`, `redis.call('HPEXPIREAT', k, '${FAR_MS}', 'FIELDS', 2, 7, 900)`),
  stream: loop(
    `'XADD', k, i, 'f', redis.sha1hex(i)`,
    `redis.call('XGROUP', 'CREATE', k, 'g', 0)
    while redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 1000, 'STREAMS', k, '>') do end`,
  ),
};

export type Kind = keyof typeof SCRIPTS;
export const KINDS = Object.keys(SCRIPTS) as Kind[];

export function fill(kind: Kind, key: string, elements: number): Command & (string | number)[] {
  return ['EVAL', SCRIPTS[kind], 1, key, elements];
}
