/**
 * Tests scripts like those of schedulers, locks and rate limiters in other languages, rewritten from what these
 * projects publish. Replies and data must match those of Redis.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { describeWith } from '../../support/describe-with.ts';
import type { Command } from '../../support/resp-client.ts';
import { STOCK, serverUnderTest } from '../../support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../support/server-process.ts';
import { replay } from './command-replay.ts';

/** Sidekiq, lib/sidekiq/scheduled.rb: takes one job that is due. */
const SIDEKIQ_POP = `local key, now = KEYS[1], ARGV[1]
local jobs = redis.call("zrange", key, "-inf", now, "byscore", "limit", 0, 1)
if jobs[1] then
  redis.call("zrem", key, jobs[1])
  return jobs[1]
end`;

/** resque-scheduler, lib/resque/scheduler/lock/resilient.rb: one scheduler becomes the master and keeps that role. */
const RESQUE_ACQUIRE = `if redis.call('SETNX', KEYS[1], ARGV[1]) == 1
then
  redis.call('EXPIRE', KEYS[1], ARGV[2])
  return 1
else
  return 0
end`;
const RESQUE_HOLD = `local holder = redis.call('GET', KEYS[1])
if holder == ARGV[1] then
  redis.call('EXPIRE', KEYS[1], ARGV[2])
end
return holder == ARGV[1] and 1 or 0`;

/** sidekiq-unique-jobs: a job gets a lock, or waits in a queue for it. It uses functions, JSON and caught errors. */
const UNIQUE_LOCK = `local digest, queued, locked, info = KEYS[1], KEYS[2], KEYS[3], KEYS[4]
local job_id, limit, now = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3])
local function log(...)
  local words = {}
  for _, word in ipairs({...}) do words[#words + 1] = tostring(word) end
  redis.call("RPUSH", info, table.concat(words, " "))
end
local function toboolean(value) return not not (value and value ~= 0 and value ~= "") end
if toboolean(redis.call("HEXISTS", locked, job_id)) then
  log("is locked", job_id)
  return job_id
end
local count = redis.call("HLEN", locked)
if count >= limit then
  log("limit", count, "of", limit, now / 1000)
  redis.call("ZADD", queued, now, job_id)
  return nil
end
local bad = redis.pcall("INCR", locked)
log(type(bad) == "table" and bad.err or bad)
redis.call("HSET", locked, job_id, cjson.encode({limit, now}))
redis.call("SET", digest, job_id)
return redis.status_reply(job_id)`;

/** redis-py, redis/lock.py: extends a lock that the caller still owns. */
const PY_EXTEND = `local token = redis.call('get', KEYS[1])
if not token or token ~= ARGV[1] then return 0 end
local expiration = redis.call('pttl', KEYS[1])
if not expiration then expiration = 0 end
if expiration < 0 then return 0 end
local newttl = ARGV[2]
if ARGV[3] == "0" then newttl = ARGV[2] + expiration end
redis.call('pexpire', KEYS[1], newttl)
return 1`;

/** Spring Cloud Gateway, request_rate_limiter.lua: a token bucket. */
const SPRING_LIMIT = `local rate, capacity = tonumber(ARGV[1]), tonumber(ARGV[2])
local now, requested = tonumber(ARGV[3]), tonumber(ARGV[4])
local fill_time = capacity / rate
local ttl = math.floor(fill_time * 2)
local last_tokens = tonumber(redis.call("get", KEYS[1]))
if last_tokens == nil then last_tokens = capacity end
local last_refreshed = tonumber(redis.call("get", KEYS[2]))
if last_refreshed == nil then last_refreshed = 0 end
local delta = math.max(0, now - last_refreshed)
local filled_tokens = math.min(capacity, last_tokens + (delta * rate))
local allowed = filled_tokens >= requested
local new_tokens, allowed_num = filled_tokens, 0
if allowed then
  new_tokens = filled_tokens - requested
  allowed_num = 1
end
if ttl > 0 then
  redis.call("setex", KEYS[1], ttl, new_tokens)
  redis.call("setex", KEYS[2], ttl, now)
end
return { allowed_num, new_tokens }`;

const call = (script: string, keys: readonly string[], ...args: (string | number)[]): Command => [
  ...['EVAL', script, keys.length, ...keys],
  ...args,
];

const USES: Readonly<Record<string, readonly Command[]>> = {
  Sidekiq: [
    ['ZADD', 'schedule', 10, '{"jid":"a"}', 20.5, '{"jid":"b"}', 30, '{"jid":"c"}'],
    ...[1, 2, 3].map(() => call(SIDEKIQ_POP, ['schedule'], '25.123456')),
  ],
  'resque-scheduler': [
    ...['host:1', 'host:2'].map((host) => call(RESQUE_ACQUIRE, ['resque:master'], host, 180)),
    ...['host:2', 'host:1'].map((host) => call(RESQUE_HOLD, ['resque:master'], host, 180)),
  ],
  'sidekiq-unique-jobs': ['j1', 'j2', 'j1', 'j3'].map((job, n) =>
    call(UNIQUE_LOCK, ['{u}d', '{u}q', '{u}l', '{u}i'], job, 2, 1700 + n),
  ),
  'redis-py': [
    ['SET', 'lock', 'me', 'PX', 100_000],
    call(PY_EXTEND, ['lock'], 'you', 100_000, '0'),
    call(PY_EXTEND, ['lock'], 'me', 100_000, '0'),
    call(PY_EXTEND, ['lock'], 'me', 200_000, '1'),
  ],
  'Spring Cloud Gateway': [0, 0, 0, 5, 6].map((later) =>
    call(SPRING_LIMIT, ['{r}tokens', '{r}time'], 1, 1000, 1_700_000 + later, 400),
  ),
};

describeWith(['redis-server'], 'scripts of schedulers', () => {
  const servers = new ServerGroup();
  let [stock, tested]: ServerProcess[] = [];
  beforeAll(async () => {
    stock = await servers.start({ command: STOCK });
    tested = await servers.start({ command: serverUnderTest(), skeinOptions: { workers: 2, shards: 2 } });
  });
  afterAll(() => servers.removeAll());

  test.each(Object.keys(USES))('%s: the replies match those of Redis', async (name) => {
    const commands = USES[name].map((command) => ({ connection: 0, command }));
    expect(await replay([{ connection: 0, command: ['FLUSHALL'] }, ...commands], stock, tested)).toEqual([]);
  });
});
