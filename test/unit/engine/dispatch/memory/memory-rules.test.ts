/**
 * The setting memory-rule: each rule limits the memory of its keys, and its policy decides which of them may be
 * evicted.
 */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { applySettings, type SettingsTargets } from '../../../../../src/server/worker/settings-effects.ts';
import { InProcess } from '../../../commands/in-process.ts';

const MIB = 2 ** 20;
const value = 'v'.repeat(500);

function withRules(rules: string, options: { shards?: number; policy?: string } = {}): InProcess {
  const server: InProcess = new InProcess({
    shards: options.shards ?? 2,
    control: {
      settingsChanged: (names) =>
        applySettings(names, {
          settings: server.settings,
          access: server.access,
          featureParts: [],
        } as unknown as SettingsTargets),
    },
  });
  if (options.policy !== undefined) server.run('CONFIG', 'SET', 'maxmemory-policy', options.policy);
  expect(server.run('CONFIG', 'SET', 'memory-rule', rules)).toBe('+OK\r\n');
  return server;
}

/** Returns the bytes used by a rule, as reported by INFO. */
function used(server: InProcess, rule: number): number {
  return Number(new RegExp(`memory_rule_${rule}:used=(\\d+),`).exec(server.run('INFO', 'memory'))![1]);
}

const write = (server: InProcess, prefix: string, from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, i) => server.run('SET', `${prefix}:${from + i}`, value));
const present = (server: InProcess, prefix: string, from: number, to: number): number =>
  Array.from({ length: to - from }, (_, i) => server.run('EXISTS', `${prefix}:${from + i}`)).filter(
    (one) => one === ':1\r\n',
  ).length;
const ok = (replies: string[]): boolean => replies.every((one) => one === '+OK\r\n');

describe('a cache and a queue on one server', () => {
  const RULES = 'cache:* 1mb allkeys-lru queue:* 1mb noeviction';

  test('the cache evicts the least recently used keys, and the queue rejects writes with an error that names its rule', () => {
    const server = withRules(RULES);
    expect(ok(write(server, 'cache', 0, 1000))).toBe(true);
    server.nowMs += 100_000;
    for (let i = 500; i < 600; i++) server.run('GET', `cache:${i}`);
    expect(ok(write(server, 'cache', 1000, 2500))).toBe(true);
    expect(used(server, 1)).toBeLessThanOrEqual(MIB + 1000);
    expect(used(server, 1)).toBeGreaterThan(0.9 * MIB);
    // About 600 of the 900 keys that were not read again have been evicted.
    expect(present(server, 'cache', 500, 600)).toBeGreaterThan(90);
    expect(present(server, 'cache', 1000, 2500)).toBeGreaterThan(1400);

    const replies = write(server, 'queue', 0, 3000);
    expect(replies.at(-1)).toBe("-OOM command not allowed when used memory > 'memory-rule queue:* 1048576'.\r\n");
    const kept = replies.filter((one) => one === '+OK\r\n').length;
    expect(present(server, 'queue', 0, 3000)).toBe(kept);
    // The full queue does not affect other keys.
    expect(ok(write(server, 'cache', 3000, 3100))).toBe(true);
    expect(ok(write(server, 'other', 0, 5000))).toBe(true);
    // Deleting from the queue frees capacity.
    for (let i = 0; i < 10; i++) server.run('DEL', `queue:${i}`);
    expect(ok(write(server, 'queue', 0, 5))).toBe(true);
    // The keys of a flushed database are freed before a write is rejected.
    write(server, 'queue', 0, 3000);
    server.run('FLUSHALL');
    expect(ok(write(server, 'queue', 0, 200))).toBe(true);
  });

  test('a full queue can be read, moved to other keys and emptied, also by scripts', () => {
    const server = withRules(RULES);
    server.run('RPUSH', 'queue:jobs', 'a', 'b', 'c');
    write(server, 'queue', 0, 3000);
    expect(server.run('RPUSH', 'queue:jobs', 'd')).toMatch(/^-OOM/);
    expect(server.run('LMOVE', 'queue:jobs', 'cache:jobs', 'LEFT', 'RIGHT')).toBe('$1\r\na\r\n');
    expect(server.run('LMOVE', 'cache:jobs', 'queue:jobs', 'LEFT', 'RIGHT')).toMatch(/^-OOM/);
    expect(server.run('EVAL', "return redis.call('LPOP', KEYS[1])", 1, 'queue:jobs')).toBe('$1\r\nb\r\n');
    expect(server.run('EVAL', "return redis.call('RPUSH', KEYS[1], 'x')", 1, 'queue:jobs')).toMatch(/^-OOM/);
    // A script that has already written is allowed to continue.
    const script = "redis.call('SET', 'other', 'x') return redis.call('RPUSH', KEYS[1], 'x')";
    expect(server.run('EVAL', script, 1, 'queue:jobs')).toBe(':2\r\n');
  });

  test('maxmemory evicts other keys, but none of the queue; if only those are left, it rejects writes', () => {
    const server = withRules('queue:* 0 noeviction', { policy: 'allkeys-lru' });
    write(server, 'queue', 0, 1000);
    server.nowMs += 100_000;
    write(server, 'other', 0, 1000);
    const limit = server.parts().executor.memory.usedBytes() + 1000;
    server.run('CONFIG', 'SET', 'maxmemory', limit);
    expect(ok(write(server, 'other', 1000, 3000))).toBe(true);
    expect(present(server, 'queue', 0, 1000)).toBe(1000);
    expect(server.run('DBSIZE')).not.toBe(':4000\r\n');
    for (let i = 1000; i < 4000; i++) server.run('SET', `queue:${i}`, value);
    expect(server.run('SET', 'queue:new', value)).toBe("-OOM command not allowed when used memory > 'maxmemory'.\r\n");
    expect(present(server, 'queue', 0, 1000)).toBe(1000);
  });
});

test('a new rule protects its keys at once, also those that were candidates for maxmemory', () => {
  const server = withRules('', { policy: 'allkeys-lru' });
  write(server, 'queue', 0, 1500);
  server.run('CONFIG', 'SET', 'maxmemory', server.parts().executor.memory.usedBytes());
  server.nowMs += 100_000;
  write(server, 'other', 0, 500);
  const left = present(server, 'queue', 0, 1500);
  server.run('CONFIG', 'SET', 'memory-rule', 'queue:* 0 noeviction');
  expect(ok(write(server, 'other', 500, 1500))).toBe(true);
  expect(present(server, 'queue', 0, 1500)).toBe(left);
});

test('a limit without a policy follows maxmemory-policy', () => {
  const server = withRules('db:1 1mb');
  server.run('SELECT', 1);
  expect(write(server, 'k', 0, 3000).at(-1)).toMatch(/^-OOM .* 'memory-rule db:1 1048576'/);
  server.run('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random');
  expect(ok(write(server, 'k', 0, 3000))).toBe(true);
  expect(used(server, 1)).toBeLessThanOrEqual(MIB + 1000);
});

test('volatile policies keep keys without an expiry, and reject writes when only those are left', () => {
  const server = withRules('s:* 1mb volatile-ttl');
  for (let i = 0; i < 500; i++) server.run('SET', `s:${i}`, value, 'EX', 1000 + i);
  const replies = write(server, 's', 1000, 4000);
  expect(replies.at(-1)).toMatch(/^-OOM/);
  expect(present(server, 's', 0, 500)).toBe(0);
  expect(present(server, 's', 1000, 4000)).toBe(replies.filter((one) => one === '+OK\r\n').length);
});

test('eviction finds the few keys of a rule among many other keys, and evicts none of the others', () => {
  const server = withRules('cache:* 50000 allkeys-lru');
  for (let i = 0; i < 50_000; i++) server.run('SET', `other:${i}`, 'x');
  server.run('CONFIG', 'SET', 'maxmemory-eviction-tenacity', 100);
  expect(ok(write(server, 'cache', 0, 300))).toBe(true);
  expect(used(server, 1)).toBeLessThan(51_000);
  expect(present(server, 'other', 0, 50_000)).toBe(50_000);
});

test('policies that track key usage differently cannot be combined', () => {
  const server = withRules('a:* 1mb allkeys-lru');
  expect(server.run('CONFIG', 'SET', 'memory-rule', 'a:* 1mb allkeys-lru b:* 1mb allkeys-lfu')).toMatch(
    /cannot be used together/,
  );
  expect(server.run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-lfu')).toMatch(/cannot be used together/);
  expect(server.run('CONFIG', 'SET', 'memory-rule', 'a:* 1mb allkeys-lfu', 'maxmemory-policy', 'volatile-lfu')).toBe(
    '+OK\r\n',
  );
  expect(server.run('OBJECT', 'FREQ', 'x')).toMatch(/^(\$-1|-ERR no such key)/);
});

test('memory-rule accepts sizes with units, defaults to maxmemory-policy, and rejects malformed rules', () => {
  const server = withRules('a:* 1mb B:* 2k ALLKEYS-LRU db:3 0');
  expect(server.run('CONFIG', 'GET', 'memory-rule')).toContain(
    'a:* 1048576 maxmemory-policy B:* 2000 allkeys-lru db:3 0 maxmemory-policy',
  );
  for (const wrong of ['a:*', 'a:* allkeys-lru', 'a:* x', 'a:* 1mb allkeys-lru b:*', 'a:* 1mb unknown'])
    expect(server.run('CONFIG', 'SET', 'memory-rule', wrong), wrong).toMatch(/^-ERR/);
  expect(server.run('CONFIG', 'SET', 'memory-rule', '')).toBe('+OK\r\n');
  expect(server.run('INFO', 'memory')).not.toContain('memory_rule');
});

const size = fc.integer({ min: 1, max: 20_000 });
const name = fc
  .tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 0, max: 60 }))
  .map(([rule, i]) => `${rule}:${i}`);
const operation = fc.tuple(fc.constantFrom('SET', 'APPEND', 'RPUSH', 'DEL'), name, size);

test('random writes: no rule exceeds its limit by more than one command needs', async () => {
  await fc.assert(
    fc.property(
      fc.array(operation, { minLength: 50, maxLength: 300 }),
      fc.integer({ min: 1, max: 3 }),
      (all, shards) => {
        const limits = [200_000, 300_000];
        const server = withRules(`a:* ${limits[0]} allkeys-lru b:* ${limits[1]} noeviction`, { shards });
        server.run('CONFIG', 'SET', 'maxmemory-eviction-tenacity', 100);
        for (const [command, key, bytes] of all) {
          server.run(command, key, ...(command === 'DEL' ? [] : ['x'.repeat(bytes)]));
          // A growing list or string is copied with some spare capacity, which is at most what was written before.
          for (const [i, limit] of limits.entries())
            expect(used(server, i + 1)).toBeLessThanOrEqual(limit * 1.3 + 3 * bytes);
        }
      },
    ),
    { numRuns: 30 },
  );
});

test.each(['maxmemory', 'memory-rule'])(
  'an EXEC that crosses %s completes, and the next is rejected whole',
  (limit) => {
    const server = withRules(limit === 'maxmemory' ? '' : 'queue:* 8mb noeviction');
    if (limit === 'maxmemory') server.run('CONFIG', 'SET', 'maxmemory', '8mb');
    const exec = (): string => {
      server.run('MULTI');
      server.run('INCR', 'other');
      for (const key of ['queue:a', 'queue:b', 'queue:c']) server.run('SETRANGE', key, String(4 * MIB), 'x');
      server.run('INCR', 'queue:n');
      server.run('EVAL', "return redis.call('INCR', 'queue:n')", '0');
      return server.run('EXEC');
    };
    expect(exec()).not.toContain('OOM');
    expect(exec()).toMatch(/^-EXECABORT/);
    expect([server.run('GET', 'other'), server.run('GET', 'queue:n')]).toEqual(['$1\r\n1\r\n', '$1\r\n2\r\n']);
  },
);
