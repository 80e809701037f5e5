/**
 * Checks that the algorithms for listpacks and intsets give the same results as the algorithms for the large encodings.
 */
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CompactList } from '../../../src/storage/types/encodings/compact-list.ts';
import { InProcess } from './in-process.ts';
import { keyInShard } from './seed-keys.ts';

const LIMITS = [
  'set-max-intset-entries',
  'set-max-listpack-entries',
  'zset-max-listpack-entries',
  'hash-max-listpack-entries',
];
const run = (server: InProcess, line: string) => server.run(...line.split(' '));
const range = (count: number) => Array.from({ length: count }, (_, i) => i);

function forbidSmallEncodings(server: InProcess): void {
  for (const limit of LIMITS) expect(server.run('CONFIG', 'SET', limit, 0)).toBe('+OK\r\n');
}

test.each([2, 3])('set operations and ranges give the same results in every encoding, in RESP%i', async (resp) => {
  const [small, large] = [new InProcess(), new InProcess()];
  forbidSmallEncodings(large);
  const both = (line: string, normalize = (reply: string): unknown => reply) => {
    const reply = run(small, line);
    expect(reply[0], line).not.toBe('-');
    expect(normalize(reply), line).toEqual(normalize(run(large, line)));
  };
  for (const server of [small, large]) server.run('HELLO', resp);
  const score = fc.oneof(
    fc.nat(40).map((n) => n / 7),
    fc.constantFrom(-Infinity, Infinity, 2 ** 60, 5e18, 1e30, 1e5 / 7, -1e-9),
  );
  const input = fc.tuple(
    fc.boolean(),
    fc.array(fc.tuple(score, fc.nat(70)), { minLength: 1, maxLength: 100, size: 'max' }),
  );
  await fc.assert(
    fc.property(fc.tuple(input, input, input), score, score, (inputs, min, max) => {
      inputs.forEach(([isIntegers, pairs], i) => {
        const member = (n: number) => (isIntegers || n % 3 !== 0 ? n : `m${n}`);
        both(`DEL s${i} z${i}`);
        both(`SADD s${i} ${pairs.map(([, n]) => member(n)).join(' ')}`);
        both(`ZADD z${i} ${pairs.map(([x, n]) => `${x} ${member(n)}`).join(' ')}`);
      });
      for (const name of ['INTER', 'DIFF', 'UNION']) {
        both(`S${name}STORE to s0 s1 s2`);
        for (const line of ['SMEMBERS to', `S${name} s1 s0`]) both(line, (reply) => reply.split('\r\n').sort());
        both(`Z${name} 3 z0 s1 z2 WITHSCORES`);
        both(`Z${name} 21 z0${' z1 z2'.repeat(10)} WITHSCORES`);
        both(`Z${name}STORE to 2 z0 z1`);
        both('ZRANGE to 0 -1 WITHSCORES');
      }
      both(`ZRANGEBYSCORE z0 ${min} (${max} WITHSCORES`);
      both(`ZREVRANGEBYSCORE z0 ${max} (${min} WITHSCORES`);
    }),
    // Disable fast-check's shrinking of failures, which would run thousands of commands.
    { numRuns: 12, endOnFailure: true },
  );
  expect([small, large].map((server) => run(server, 'OBJECT ENCODING z0').split('\r\n')[1])).toEqual([
    'listpack',
    'skiplist',
  ]);
});

test('union and intersection do not search a listpack once for each member', () => {
  const server = new InProcess();
  server.run('SADD', 's', ...range(100).map((i) => `m${i}`));
  const find = vi.spyOn(CompactList.prototype, 'find');
  onTestFinished(() => find.mockRestore());
  for (const line of ['SUNIONSTORE t s s', 'SINTERCARD 2 s t', 'ZINTERSTORE z 2 s t', 'ZINTERCARD 2 s z'])
    expect(run(server, line)).toBe(':100\r\n');
  expect(find).not.toHaveBeenCalled();
});

test.each(['HSET', 'SADD', 'ZADD', 'RPUSH'])('COPY after %s makes an independent value of the same encoding', (add) => {
  const server = new InProcess({ shards: 2 });
  const [from, to] = [keyInShard(server, 0, 'key'), keyInShard(server, 1, 'key')];
  server.run(add, from, ...range(40));
  const state = (key: string) => [server.run('DUMP', key), server.run('OBJECT', 'ENCODING', key)];
  const before = state(from);
  forbidSmallEncodings(server);
  expect(server.run('COPY', from, to)).toBe(':1\r\n');
  server.run(add, from, 77, 78);
  expect(state(to)).toEqual(before);
});

test.each(['1 2 3 4 5', 'a b c d e'])('SRANDMEMBER draws all pairs of %s equally often', (members) => {
  const server = new InProcess();
  run(server, `SADD s ${members}`);
  const draws = Map.groupBy(range(4000), () => run(server, 'SRANDMEMBER s 2'));
  expect(draws.size).toBe(10);
  // Each of the 10 pairs is expected 400 times, with a standard deviation of 19.
  for (const { length } of draws.values()) expect(Math.abs(length - 400)).toBeLessThan(130);
});
