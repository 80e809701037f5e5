/**
 * A script that hits a busy latch is rolled back (rule "scripts can be undone"). The data that clients see must be
 * restored byte for byte, and the arena block for block.
 */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { checkMemory } from '../../../../native-free-shm/memory/memory-checker.ts';
import { COUNTER } from '../../../../src/engine/stats/server-counters.ts';
import { checkedDigest } from '../../commands/in-process.ts';
import { type RigClient, type RigWorker, WorkerRig } from '../dispatch/worker-rig.ts';

const KEYS = ['{a}1', '{a}2', '{a}3', '{a}4'];
const LONG = 'v'.repeat(5000);

const key = fc.constantFrom(...KEYS);
const word = fc.constantFrom('x', 'y', 'zz', '17', '-3', LONG);
const number = fc.integer({ min: -5, max: 300 }).map(String);
const many = fc.array(word, { minLength: 1, maxLength: 40 });

/** Commands for every data type. Many of them fail with WRONGTYPE, which is acceptable. */
const command: fc.Arbitrary<string[]> = fc.oneof(
  fc.tuple(fc.constantFrom('SET', 'APPEND', 'SADD', 'SREM', 'LPUSH', 'RPUSH', 'GETSET', 'PFADD'), key, word),
  fc.tuple(fc.constantFrom('DEL', 'LPOP', 'SPOP', 'PERSIST', 'INCR', 'GETDEL', 'ZPOPMIN'), key),
  fc.tuple(fc.constantFrom('PEXPIRE', 'SETBIT', 'SETRANGE', 'LTRIM', 'XTRIM'), key, number, word),
  fc.tuple(fc.constantFrom('HSET', 'HINCRBY'), key, word, number),
  fc.tuple(fc.constant('PEXPIRE'), key, fc.constant('100000')),
  fc.tuple(fc.constant('SET'), key, word, fc.constant('PX'), fc.constant('5000')),
  fc.tuple(fc.constant('ZADD'), key, number, word),
  fc.tuple(fc.constant('XADD'), key, fc.constant('*'), word, word),
  fc.tuple(fc.constantFrom('RENAME', 'COPY'), key, key),
  fc.tuple(fc.constant('SETRANGE'), key, number, word),
  fc
    .tuple(fc.constantFrom('SADD', 'RPUSH'), key, many)
    .map(([name, k, words]) => [name, k, ...words.map((w, i) => w + i)]),
  fc.tuple(key, many).map(([k, words]) => ['HSET', k, ...words.flatMap((w, i) => [w + i, w])]),
  fc.tuple(fc.constantFrom('SINTERSTORE', 'SUNIONSTORE', 'SDIFFSTORE', 'PFMERGE'), key, key, key),
  fc.tuple(fc.constant('ZUNIONSTORE'), key, fc.constant('2'), key, key),
  fc.tuple(fc.constant('BITOP'), fc.constantFrom('AND', 'OR', 'XOR'), key, key, key),
  fc.tuple(fc.constant('SORT'), key, fc.constant('ALPHA'), fc.constant('STORE'), key),
  fc.tuple(fc.constantFrom('SMOVE'), key, key, word),
  fc.tuple(fc.constant('LMOVE'), key, key, fc.constantFrom('LEFT', 'RIGHT'), fc.constantFrom('LEFT', 'RIGHT')),
  fc.tuple(fc.constant('LINSERT'), key, fc.constantFrom('BEFORE', 'AFTER'), word, word),
  fc.tuple(fc.constantFrom('LSET', 'LREM', 'ZINCRBY'), key, number, word),
  fc.tuple(fc.constantFrom('ZREM', 'HDEL', 'XDEL'), key, word),
  fc.tuple(
    fc.constant('BITFIELD'),
    key,
    fc.constant('SET'),
    fc.constant('u8'),
    fc.constantFrom('#0', '#7', '#900'),
    number,
  ),
  fc.tuple(fc.constant('GEOADD'), key, fc.constant('13.3'), fc.constant('38.1'), word),
  fc.tuple(fc.constant('HPEXPIRE'), key, fc.constant('90000'), fc.constant('FIELDS'), fc.constant('1'), word),
  fc.tuple(
    fc.constant('XGROUP'),
    fc.constant('CREATE'),
    key,
    fc.constant('g'),
    fc.constantFrom('0', '$'),
    fc.constant('MKSTREAM'),
  ),
  fc
    .tuple(key, fc.constantFrom('c1', 'c2'))
    .map(([k, consumer]) => ['XREADGROUP', 'GROUP', 'g', consumer, 'COUNT', '3', 'STREAMS', k, '>']),
  fc.tuple(fc.constant('XAUTOCLAIM'), key, fc.constant('g'), fc.constant('c2'), fc.constant('0'), fc.constant('0')),
  fc.tuple(fc.constant('XGROUP'), fc.constant('DESTROY'), key, fc.constant('g')),
  fc.tuple(key, many).map(([k, words]) => ['ZADD', k, ...words.flatMap((w, i) => [String(i), w + i])]),
);

const id = fc.integer({ min: 1, max: 9 }).map((ms) => `${ms}-0`);
const consumer = fc.constantFrom('c1', 'c2');
const references = fc.constantFrom('KEEPREF', 'DELREF', 'ACKED');
/** Commands that create streams with pending and nacked entries, deleted entries, and idempotent producer ids. */
const streamCommand: fc.Arbitrary<string[]> = fc.oneof(
  ...Array.from({ length: 4 }, () => fc.tuple(key, id).map(([k, at]) => ['XADD', k, at, 'f', 'v'])),
  fc.tuple(key).map(([k]) => ['XGROUP', 'CREATE', k, 'g', '0', 'MKSTREAM']),
  fc.tuple(key, consumer).map(([k, who]) => ['XREADGROUP', 'GROUP', 'g', who, 'COUNT', '3', 'STREAMS', k, '>']),
  fc.tuple(key, consumer).map(([k, who]) => ['XREADGROUP', 'GROUP', 'g', who, 'CLAIM', '0', 'STREAMS', k, '>']),
  fc.tuple(key, id, id).map(([k, one, other]) => ['XNACK', k, 'g', 'FAIL', 'IDS', '2', one, other, 'FORCE']),
  fc.tuple(key, id).map(([k, at]) => ['XACK', k, 'g', at]),
  fc.tuple(key, references, id).map(([k, how, at]) => ['XTRIM', k, how, 'MINID', at]),
  fc.tuple(key, references, id).map(([k, how, at]) => ['XDELEX', k, how, 'IDS', '1', at]),
  fc.tuple(key, references, id).map(([k, how, at]) => ['XACKDEL', k, 'g', how, 'IDS', '1', at]),
  fc.tuple(key, consumer, number).map(([k, who, n]) => ['XADD', k, 'IDMP', who, n, '*', 'f', 'v']),
  fc.tuple(key, fc.constantFrom('1', '2')).map(([k, greatest]) => ['XCFGSET', k, 'IDMP-MAXSIZE', greatest]),
);

const path = fc.constantFrom('$', '$.list', '$.list[0]', '$.list[*]', '$.map', '$.map.new', '$.map.*', '$..*');
const LONG_MEMBERS = ['a', 'b', 'c'].map((name) => `"${name}":"${LONG}"`);
const json = fc.constantFrom('1', '"x"', `"${LONG}"`, `{${LONG_MEMBERS}}`, '{"a":null}');
/** Commands on arrays, JSON documents and Bloom filters that have several blocks. */
const moduleCommand: fc.Arbitrary<string[]> = fc.oneof(
  fc.tuple(fc.constantFrom('ARSET', 'ARRING'), key, fc.constantFrom('3', '40'), many).map((parts) => parts.flat()),
  key.map((k) => ['ARDELRANGE', k, '2', '35']),
  key.map((k) => ['JSON.SET', k, '$', `{"list":["${LONG}",1,"${LONG}"],"map":{${LONG_MEMBERS}}}`]),
  fc.tuple(fc.constantFrom('JSON.SET', 'JSON.MSET', 'JSON.MERGE'), key, path, json),
  fc.tuple(fc.constantFrom('JSON.ARRAPPEND', 'JSON.STRAPPEND', 'JSON.NUMINCRBY'), key, path, json),
  fc.tuple(fc.constantFrom('JSON.DEL', 'JSON.CLEAR', 'JSON.ARRPOP'), key, path),
  fc.tuple(fc.constantFrom('2', '50000'), many).map(([capacity, words]) => {
    return ['BF.INSERT', KEYS[0], 'CAPACITY', capacity, 'ITEMS', ...words.map((w, i) => w.slice(0, 2) + i)];
  }),
);

/** A script that runs the commands given in ARGV, and then a command on a key in another shard. */
const SCRIPT = `
local n, at = tonumber(ARGV[1]), 2
for i = 1, n do
  local args = {}
  for j = 1, tonumber(ARGV[at]) do args[j] = ARGV[at + j] end
  at = at + #args + 1
  redis.pcall(unpack(args))
end
pcall(redis.call, 'INCR', ARGV[at])
return 'end'`;

function script(commands: readonly string[][], foreign: string): string[] {
  const flat = commands.flatMap((words) => [String(words.length), ...words]);
  return ['EVAL', SCRIPT, '1', KEYS[0], String(commands.length), ...flat, foreign];
}

function seen(worker: RigWorker, client: RigClient): (string | null)[] {
  return [
    ...KEYS.flatMap((name) => [worker.send(client, 'DUMP', name), worker.send(client, 'PEXPIRETIME', name)]),
    checkedDigest(worker.send(client, 'DEBUG', 'DIGEST')),
    worker.send(client, 'DBSIZE'),
    worker.send(client, 'DEBUG', 'CHECK'),
  ];
}

test.each([
  ['commands of all types', command],
  ['commands on streams', streamCommand],
  ['commands on documents and filters', moduleCommand],
] as const)('a script that hits a busy latch is rolled back, and reruns with all latches: %s', async (_, some) => {
  await fc.assert(
    fc.property(
      fc.array(some, { maxLength: 30, size: 'max' }),
      fc.array(some, { minLength: 1, maxLength: 30, size: 'max' }),
      (first, then) => {
        const rig = new WorkerRig({ shards: 2 });
        rig.settings.change(() => new Map([['enable-debug-command', 1]]));
        const [worker] = rig.workers;
        const [client, twin] = [worker.connect(), worker.connect()];
        const shard = shardOf(rig, KEYS[0]);
        const foreign = rig.keyOf(1 - shard);
        for (const words of first) worker.send(client, ...words);
        const before = seen(worker, twin);
        const memory = rig.shared.shards[shard].arena;
        const { liveBytes, liveBlocks } = checkMemory(memory);
        const head = rig.journals[shard].records;
        rig.outside.latches[1 - shard].tryAcquire();
        expect(worker.send(client, ...script(then, foreign))).toBe(null);
        const after = checkMemory(memory);
        expect([after.liveBytes, after.liveBlocks]).toEqual([liveBytes, liveBlocks]);
        expect(rig.journals[shard].records).toBe(head);
        rig.outside.latches[1 - shard].release();
        // The waiting script has not run again yet, so the state is unchanged.
        expect(seen(worker, twin)).toEqual(before);
        rig.poll();
        expect(client.replies.at(-1)).toBe('$3\r\nend\r\n');
        expect(worker.send(twin, 'GET', foreign)).toBe('$1\r\n1\r\n');
        checkMemory(memory);
      },
    ),
    { numRuns: 60 },
  );
});

test('keys and fields that expire in a script that is rolled back are counted only once', () => {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const client = worker.connect();
  const other = 1 - shardOf(rig, KEYS[0]);
  worker.send(client, 'SET', KEYS[0], '1', 'PX', '1');
  worker.send(client, 'HSETEX', KEYS[1], 'PX', '1', 'FIELDS', '1', 'f', '1');
  rig.nowMs++;
  rig.outside.latches[other].tryAcquire();
  const reads = [
    ['GET', KEYS[0]],
    ['HLEN', KEYS[1]],
  ];
  expect(worker.send(client, ...script(reads, rig.keyOf(other)))).toBe(null);
  rig.outside.latches[other].release();
  rig.poll();
  const { counters } = worker.executor.ctx;
  expect([counters[COUNTER.expiredKeys], counters[COUNTER.expiredFields]]).toEqual([1, 1]);
});

function shardOf(rig: WorkerRig, name: string): number {
  const [worker] = rig.workers;
  const client = worker.connect();
  worker.send(client, 'GET', name);
  return client.positions[0];
}
