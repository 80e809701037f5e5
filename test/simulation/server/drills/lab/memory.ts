/** Drills of eviction, memory limits, expiry and large values. */
import { MIN_REFUSED_VALUE_BYTES } from '../../../../../src/engine/api/budget.ts';
import { checkStructures } from '../../oracles/structures.ts';
import { type Drill, type Lab, setRules, textOf } from './lab.ts';
import { FAST, SLOW } from './saves.ts';

const VALUE = 'x'.repeat(1000);
/** A shorter value is never refused for its size alone. */
const HUGE = 'x'.repeat(MIN_REFUSED_VALUE_BYTES + 1);
const KEYS = 40;

const namesOf = (prefix: string): string[] => Array.from({ length: KEYS }, (_, i) => `${prefix}:${i}`);
const forAll = (prefix: string, line: (key: string) => string): string => namesOf(prefix).map(line).join(';');
const countOf = async (lab: Lab, prefix: string): Promise<number> =>
  Number(await lab.call(`EXISTS ${namesOf(prefix).join(' ')}`));
const usedByRule = async (lab: Lab, rule: number): Promise<number> =>
  Number(/^used=(\d+)/.exec((await lab.info())[`memory_rule_${rule}`])![1]);

/** Under each policy, the keys `cold` must go before the keys `hot`. */
const POLICIES: Record<string, { cold: string; hot: string; use?: string }> = {
  'allkeys-lru': { cold: '', hot: '', use: 'GET' },
  'allkeys-lfu': { cold: '', hot: '', use: 'GET' },
  'volatile-lfu': { cold: 'EX 9000', hot: 'EX 1000', use: 'GET' },
  'volatile-ttl': { cold: 'EX 1000', hot: 'EX 9000' },
  'volatile-random': { cold: 'EX 1000', hot: '' },
};

/** A pipeline may pass the limit by what one batch is admitted for, also if short commands make long values. */
async function limitPipelines(lab: Lab): Promise<void> {
  for (const [command, count] of [
    [`SET % ${VALUE}`, 700],
    ['SETRANGE % 9999 x', 200],
    ['SETBIT % 999999 1', 40],
  ] as const) {
    await lab.play('CONFIG SET maxmemory 0 maxmemory-policy noeviction; FLUSHALL SYNC');
    const limit = Number((await lab.info())['used_memory']) + 100_000;
    const writes = Array.from({ length: count }, (_, i) => command.replace('%', String(i)));
    await lab.play(`CONFIG SET maxmemory ${limit}\n${writes.join(';')} → …-OOM…`);
    const excess = Number((await lab.info())['used_memory_dataset']) - limit;
    lab.require(excess < 500_000, `${command.slice(0, 20)} passes maxmemory by ${excess} bytes`);
  }
}

export const MEMORY_DRILLS: Record<string, Drill> = {
  async eviction(lab) {
    lab.useThresholds({ admittedBatchBytes: 65_536 });
    await lab.start({ 'maxmemory-samples': '16', 'lfu-log-factor': '0', 'latency-monitor-threshold': '1' });
    for (const [policy, { cold, hot, use }] of Object.entries(POLICIES)) {
      await lab.play(`
        CONFIG SET maxmemory 1gb maxmemory-policy ${policy}; FLUSHALL SYNC; CONFIG RESETSTAT
        ${forAll('hot', (key) => `SET ${key} ${VALUE} ${hot}`)}
        ${forAll('cold', (key) => `SET ${key} ${VALUE} ${cold}`)}`);
      if (use) await lab.play(`WAIT ${policy.endsWith('lru') ? 2100 : 0}\n${forAll('hot', (key) => `${use} ${key}`)}`);
      const limit = Number((await lab.info())['used_memory']) - 12 * VALUE.length;
      await lab.play(`CONFIG SET maxmemory ${limit}; SET one 1\nWAIT 150`);
      const left = [await countOf(lab, 'hot'), await countOf(lab, 'cold')];
      const isRight = left[0] >= KEYS - (use ? 2 : cold && hot ? 2 : 0) && left[1] >= KEYS / 2 && left[1] < KEYS;
      lab.require(isRight, `${policy} leaves ${left[0]} hot and ${left[1]} cold keys`);
      await lab.play(`INFO → evicted_keys:${2 * KEYS + 1 - Number(await lab.call('DBSIZE'))}`);
    }
    await lab.play(`
      CONFIG SET maxmemory 0 maxmemory-policy allkeys-random; FLUSHALL SYNC; SET a 1; CONFIG SET maxmemory 1mb
      SET huge ${HUGE}; EXISTS a → -OOM…; 1
      CONFIG SET maxmemory-policy volatile-lru maxmemory 1
      SET b 1 ⇒ -OOM…
      GET a; DEL a → 1; 1
      CONFIG SET maxmemory 0 maxmemory-policy allkeys-random; SET ${'k'.repeat(65)} 1; CONFIG SET maxmemory 1
      SET b 1; DBSIZE ⇒ -OOM…; 0`);
    await limitPipelines(lab);
  },

  async 'memory rules'(lab) {
    await lab.start();
    await lab.play(`
      FT.CREATE index PREFIX 1 doc: SCHEMA text TEXT
      ${forAll('doc', (key) => `HSET ${key} text "the words of ${key.replace(':', '')}"`)}
      ${forAll('queue', (key) => `SET ${key} ${VALUE}`)}
      FT.SEARCH index words LIMIT 0 0 ⇒ [${KEYS}]
      ${setRules('memory', 'doc:* 1mb noeviction queue:* 20kb noeviction cache:* 20kb allkeys-random')}
      FT.SEARCH index words LIMIT 0 0 ⇒ [${KEYS}]`);
    const [documents, queues] = [await usedByRule(lab, 1), await usedByRule(lab, 2)];
    lab.require(queues >= KEYS * VALUE.length && queues < 1.5 * KEYS * VALUE.length, `the queues use ${queues} bytes`);
    await lab.play(`
      SET queue:new 1; SET free 1; STRLEN queue:0 → -OOM…memory-rule queue:*…; OK; 1000
      MULTI; SET free 2; SET queue:new 1; EXEC; GET free → OK; …-EXECABORT…; 1
      EVAL "return redis.call('SET', 'queue:new', 1)" 0; MSET free 3 queue:new 1 → -OOM…; -OOM…
      SET cache:huge ${HUGE} → -OOM…
      ${forAll('cache', (key) => `SET ${key} ${VALUE}`)}
      WAIT 150`);
    const [cached, cacheBytes] = [await countOf(lab, 'cache'), await usedByRule(lab, 3)];
    lab.require(cached >= 14 && cacheBytes < 23_000, `the cache has ${cached} keys in ${cacheBytes} bytes`);
    await lab.play(`
      INFO → evicted_keys:${KEYS - cached}
      ${setRules('memory', 'queue:* 1mb noeviction doc:* 1mb noeviction')}
      FT.SEARCH index words LIMIT 0 0 ⇒ [${KEYS}]
      INFO → memory_rule_1:used=${queues},… memory_rule_2:used=${documents},…
      FT.DROPINDEX index`);
    await lab.until('the memory of the index', async () => ((await usedByRule(lab, 2)) < documents ? null : 'none'));
    await lab.play(`
      RENAME queue:0 moved; DEL ${[...namesOf('queue'), ...namesOf('doc')].join(' ')}
      INFO ⇒ memory_rule_1:used=0,… memory_rule_2:used=0,…
      FLUSHALL SYNC; RPUSH list 1; SET full:a ${VALUE}; SET kept ${VALUE}; SET brief ${VALUE} EX 999
      SELECT 1; SET other ${VALUE}; SELECT 0; ${setRules('memory', 'full:* 1 noeviction db:0 1 volatile-ttl')}
      SET free 1; EXISTS brief ⇒ -OOM…memory-rule db:0…; 0
      ${setRules('memory', 'full:* 1 noeviction')}; EXISTS kept list full:a → OK; 3
      SORT list STORE full:b; SORT full:a STORE b; COPY full:a b; COPY b full:b → -OOM…; -WRONGTYPE…; 1; -OOM…
      ${setRules('memory', 'kept 0 noeviction b 0 volatile-random full:* 0 allkeys-random')}
      CONFIG SET maxmemory 1 maxmemory-policy allkeys-random
      SET c 1; DBSIZE; EXISTS kept b; SELECT 1; DBSIZE; SELECT 0 ⇒ -OOM…; 2; 2; OK; 0; OK`);
  },

  async expiry(lab) {
    await lab.start({ 'notify-keyspace-events': 'Ex', 'replica-read-only': 'no' });
    await lab.play(`
      b: SUBSCRIBE __keyevent@0__:expired
      DEBUG SET-ACTIVE-EXPIRE 0; SET lazy 1 PX 5; MULTI; HSET h f 1 g 2; HPEXPIRE h 5 FIELDS 1 f; EXEC
      SELECT 5; ${forAll('active', (key) => `SET ${key} 1 PX 5`)}; SELECT 0
      WAIT 250
      INFO → expired_keys:0 expired_subkeys:0
      MULTI; GET lazy; EXEC → OK; QUEUED; [nil]
      INFO → expired_keys:1
      b: → [message __keyevent@0__:expired lazy]
      DEBUG SET-ACTIVE-EXPIRE 1
      INFO ⇒ expired_keys:${KEYS + 1} expired_subkeys:1 db5:undefined
      SET past 1 PX 600; SET later 1 EX 999`);
    // A key that has expired by the old time stays gone, and one that is written after the change expires on time.
    await lab.play('DEBUG SET-ACTIVE-EXPIRE 0\nWAIT 650\nKEYS past; DEBUG SET-ACTIVE-EXPIRE 1 → []; OK');
    lab.machine.clockOffsetMs = -60_000;
    await lab.play(`
      SET new 1 PX 100; EXISTS past later → OK; 1
      DBSIZE ⇒ 2
      TTL later → 105…
      REPLICAOF 192.0.2.99 6379; SET own 1 PX 300; SET kept 1 PX 9000; PERSIST kept; SET moved 1 PX 9000
      INFO → slave_expires_tracked_keys:2
      INFO ⇒ slave_expires_tracked_keys:1 db0:keys=4,…
      REPLICAOF NO ONE; PEXPIRE moved 1
      DBSIZE ⇒ 3`);
    lab.takeLog('# …master…');
    lab.takeLog('# …clock…');
  },

  async 'large values'(lab, choice) {
    await lab.start({ appendonly: 'yes', appendfsync: 'always', shards: '4' });
    const [first, second] = [...'xy'].map((letter) => `${letter}0123456`.repeat(choice.between(9000, 40_000)));
    const expectValues = async (command: string, ...values: string[]): Promise<void> =>
      lab.require(textOf(await lab.call(command)) === `[${values.join(' ')}]`, `${command} has other values`);
    await lab.send([['MSET', 'a', first, 'small', '1', 'b', second]]);
    await expectValues('MGET b small a', second, '1', first);
    await lab.play(`${SLOW}; BGSAVE`);
    await lab.send([
      ['SET', 'a', second],
      ['HSET', 'h', 'f', first],
    ]);
    await lab.play(`
      ${FAST}; PEXPIRE b 999000; COPY b c; RENAME b d; RENAMENX d a; TTL c
        → OK; 1; 1; OK; 0; 99…
      INFO ⇒ rdb_saves:1`);
    await expectValues('MULTI; GET a; DEL a; GET d; HGET h f; EXEC', second, '1', second, first);
    await expectValues(`EVAL "return {redis.call('GET', 'c'), redis.call('DEL', 'c')}" 0`, second, '1');
    await lab.expectDurable();
  },

  async 'the memory of background work'(lab) {
    await lab.start({ shards: '1', hz: '1', 'snapshot-memory': '64kb', 'active-defrag-ignore-bytes': '1' });
    await lab.play(`
      SETRANGE a 200000 x; SETRANGE b 200000 x; SETRANGE c 200000 x; ${SLOW}; BGSAVE
      MSET a 1 b 1 c 1
      b: SET d 1 → later
      INFO ⇒ snapshot_throttled:1 snapshot_throttled_writes:1 snapshot_waiting_writes:1
      GET a; ${FAST} → 1; OK
      b: → OK
      INFO ⇒ snapshot_waiting_writes:0 rdb_saves:1 current_cow_size:0`);
    lab.require(Number((await lab.info())['rdb_last_cow_size']) > 200_000, 'rdb_last_cow_size omits the old values');
    const countThreads = (): number => lab.server.life.process.threads.size;
    const threads = countThreads();
    await lab.play('WAIT 7500');
    lab.require(countThreads() < threads, 'the idle thread of the save still runs');
    const holes = Array.from({ length: 1000 }, (_, i) => `key:${i}`).filter((_, i) => i % 10 !== 0);
    await lab.play(`SAVE; CONFIG SET hz 10 activedefrag no; DEBUG POPULATE 1000 key 1000; DEL ${holes.join(' ')}`);
    // The blocks of the structures that remain lie between those of deleted ones.
    const structures = (key: string): string => `
      HSET h${key} a ${VALUE.repeat(5)} b ${VALUE}; HEXPIRE h${key} 9999 FIELDS 2 a b; ZADD z${key} 1 ${VALUE}
      XADD x${key} IDMP p a * f v; XADD x${key} IDMP p b * f v; XADD x${key} IDMP q a * f v; XGROUP CREATE x${key} g 0
      XREADGROUP GROUP g c STREAMS x${key} >; XREADGROUP GROUP g c CLAIM 999999 STREAMS x${key} >`;
    const gone = namesOf('').filter((_, i) => i % 10 !== 9);
    await lab.play(forAll('', (key) => structures(key).replaceAll('\n', ';')));
    await lab.play(`DEL ${gone.map((key) => `h${key} z${key} x${key}`).join(' ')}`);
    const [data, before] = [lab.readData(), Number((await lab.info())['allocator_active'])];
    await lab.play('CONFIG SET activedefrag yes');
    await lab.until('the defragmentation', async () => {
      const { allocator_active: active, active_defrag_hits: hits, active_defrag_running: effort } = await lab.info();
      return Number(active) < before / 2 && Number(hits) > 0 && effort === '0' ? null : `${active} of ${before} bytes`;
    });
    checkStructures(lab.server.life);
    lab.expectData(data);
  },
};
