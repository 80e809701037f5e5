/** EVALSHA of scripts with one to thirty commands, sent by redis-benchmark. */
import { measure } from '../../support/compare-measure.ts';
import type { Task } from './script-task.ts';

const CALLS = [1, 3, 10, 30];
const KEYS = 10_000;
const CLIENTS = 50;
const VALUE = 'f3a91c52-7be0-4d1f-9a6e-2c58d0b7e419';
/** EVALSHA itself costs about as much as two commands inside it. */
const CALLS_PER_REQUEST = 2;
/** At -P 1 a request costs several times as much, so fewer are sent. */
const UNPIPELINED_SHARE = 0.4;

/** The commands are written one by one, as in the scripts of applications, not in a loop. */
export function scriptOf(calls: number): string {
  const commands = Array.from({ length: calls - 1 }, (_, i) => {
    if (i % 3 === 0) return `redis.call('SET', KEYS[1], ARGV[1])`;
    if (i % 3 === 1) return `redis.call('HSET', KEYS[2], 'field${i}', ARGV[1])`;
    return `local value${i} = redis.call('GET', KEYS[1])`;
  });
  return [...commands, `return redis.call('GET', KEYS[1])`].join('\n');
}

/** `calls`: how many commands the scripts of one measurement call, about. */
export function callTasks(calls: number): Task[] {
  return [1, 16].flatMap((pipeline) => CALLS.map((count) => callTask(count, pipeline, calls)));
}

function callTask(count: number, pipeline: number, calls: number): Task {
  const share = pipeline === 1 ? UNPIPELINED_SHARE : 1;
  const requests = Math.round((calls * share) / (count + CALLS_PER_REQUEST));
  const operation = `EVALSHA of ${count} call${count === 1 ? '' : 's'}, -P ${pipeline}`;
  return {
    part: 'calls',
    names: [operation],
    inMs: false,
    run: async (contender) => {
      const client = await contender.process.connect();
      const sha = String(await client.must('SCRIPT', 'LOAD', scriptOf(count)));
      client.close();
      // __rand_int__ is another number each time, so the two keys are seldom in the same shard
      const keys = ['key:__rand_int__', 'hash:__rand_int__'].slice(0, count === 1 ? 1 : 2);
      const command = ['EVALSHA', sha, String(keys.length), ...keys, VALUE];
      const load = { operation, command, pipeline, requests, clients: CLIENTS, keys: KEYS, valueBytes: VALUE.length };
      return [await measure(contender, load)];
    },
  };
}
