/**
 * Tests that each eviction policy evicts the right keys, that memory stays within maxmemory, and that evictions are
 * journalled.
 */

import * as fc from 'fast-check';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Latch } from '../../../../../native-free-shm/sync/latch.ts';
import { systemScheduler } from '../../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../../native-free-shm/sync/spin-limits.ts';
import { KeySampler } from '../../../../../src/engine/dispatch/maintenance/key-sampler.ts';
import { countByRules } from '../../../../../src/server/persistence/memory-rule-switch.ts';
import { ACCEPTOR, SHARD } from '../../../../../src/storage/shard/shared-memory.ts';
import { InProcess, WITH_DEBUG } from '../../../commands/in-process.ts';

const MIB = 2 ** 20;

function limited(policy: string, options: { shards?: number; spareBytes?: number } = {}): InProcess {
  const server = new InProcess({ shards: options.shards ?? 2, settings: WITH_DEBUG });
  // The first keys allocate the tables.
  for (let i = 0; i < 100; i++) server.run('SET', `first:${i}`, 'x');
  server.run('FLUSHALL');
  server.run('CONFIG', 'SET', 'maxmemory-policy', policy);
  server.run('CONFIG', 'SET', 'maxmemory', used(server) + (options.spareBytes ?? MIB));
  return server;
}

/** Sets memory rules, which InProcess does not apply by itself. Sizes must be in bytes. */
function setRules(server: InProcess, rules: string): void {
  expect(server.run('CONFIG', 'SET', 'memory-rule', rules)).toBe('+OK\r\n');
  countByRules(server.access, rules);
}

const used = (server: InProcess): number => server.parts().executor.memory.usedBytes();
const value = 'v'.repeat(500);
const exists = (server: InProcess, prefix: string, count: number): number =>
  Array.from({ length: count }, (_, i) => Number(server.run('EXISTS', `${prefix}:${i}`).slice(1))).reduce(
    (sum, one) => sum + one,
  );

/** Writes `count` keys, one every ten seconds. */
function fill(server: InProcess, prefix: string, count: number, ...more: (string | number)[]): void {
  for (let i = 0; i < count; i++) {
    server.nowMs += 10_000;
    expect(server.run('SET', `${prefix}:${i}`, value, ...more)).toBe('+OK\r\n');
  }
}

describe('at maxmemory', () => {
  test.each(['allkeys-lru', 'volatile-lru'])('%s examines the keys of a small database once in a pass', (policy) => {
    const server = limited(policy, { shards: 1 });
    setRules(server, `kept:* ${MIB} noeviction`);
    fill(server, 'kept', 20, 'EX', 100_000);
    // The counts show evictable bytes in the shard, but not their database.
    server.run('SELECT', 1);
    fill(server, 'cached', 1, 'EX', 100_000);
    const isAllowed = vi.spyOn(KeySampler.prototype, 'isAllowed');
    onTestFinished(() => isAllowed.mockRestore());
    server.run('CONFIG', 'SET', 'maxmemory', used(server) - 1);
    server.run('SET', 'kept:new', 'x');
    expect(exists(server, 'cached', 1)).toBe(0);
    expect(isAllowed.mock.calls.filter(([, db]) => db === 0).length).toBeLessThanOrEqual(2 * 20);
  });

  test('allkeys-lru keeps the most recently used keys', () => {
    const server = limited('allkeys-lru');
    fill(server, 'old', 1000);
    for (let i = 0; i < 500; i++) server.run('GET', `old:${i}`);
    server.nowMs += 1_000_000;
    for (let i = 0; i < 300; i++) server.run('GET', `old:${i}`);
    fill(server, 'new', 900);
    expect(exists(server, 'old', 300)).toBeGreaterThan(280);
    expect(exists(server, 'new', 900)).toBeGreaterThan(880);
    server.run('CONFIG', 'RESETSTAT');
    fill(server, 'newest', 100);
    expect(server.run('INFO', 'stats')).toMatch(/evicted_keys:[1-9]/);
  });

  test('allkeys-lrm keeps the most recently written keys, regardless of reads', () => {
    const server = limited('allkeys-lrm');
    fill(server, 'old', 1000);
    for (let i = 0; i < 1000; i++) server.run(i < 500 ? 'GET' : 'APPEND', `old:${i}`, ...(i < 500 ? [] : ['x']));
    fill(server, 'new', 1600);
    expect(exists(server, 'old', 500)).toBeLessThan(100);
    expect(exists(server, 'new', 1600)).toBeGreaterThan(1500);
  });

  test('allkeys-lfu keeps the most frequently used keys', () => {
    const server = limited('allkeys-lfu');
    server.run('CONFIG', 'SET', 'lfu-decay-time', 0);
    fill(server, 'k', 1000);
    for (let round = 0; round < 30; round++) for (let i = 0; i < 300; i++) server.run('GET', `k:${i}`);
    expect(Number(server.run('OBJECT', 'FREQ', 'k:7').slice(1))).toBeGreaterThan(5);
    expect(server.run('OBJECT', 'IDLETIME', 'k:7')).toMatch(/^-ERR An LFU maxmemory policy is selected/);
    fill(server, 'new', 3000);
    expect(exists(server, 'k', 300)).toBeGreaterThan(290);
  });

  test('volatile-ttl evicts what would expire first, and rejects writes when no key expires', () => {
    const server = limited('volatile-ttl');
    for (let i = 0; i < 1000; i++) server.run('SET', `k:${i}`, value, 'PX', 1_000_000 + i * 1000);
    for (let i = 0; i < 1200; i++) expect(server.run('SET', `kept:${i}`, value)).toBe('+OK\r\n');
    expect(exists(server, 'kept', 1200)).toBe(1200);
    expect(exists(server, 'k', 200)).toBeLessThan(5);
    for (let i = 1200; i < 3000; i++) server.run('SET', `kept:${i}`, value);
    expect(server.run('SET', 'another', value)).toMatch(/^-OOM/);
    expect(exists(server, 'k', 1000)).toBe(0);
  });

  test.each(['volatile-lru', 'volatile-lfu', 'volatile-random', 'volatile-lrm'])(
    '%s evicts no key without an expiry',
    (policy) => {
      const server = limited(policy);
      fill(server, 'kept', 500);
      fill(server, 'k', 3000, 'EX', 1_000_000);
      expect(exists(server, 'kept', 500)).toBe(500);
      expect(exists(server, 'k', 3000)).toBeGreaterThan(500);
    },
  );

  test('eviction candidates that are made persistent are not evicted', () => {
    const server = limited('volatile-lru', { shards: 1 });
    fill(server, 'k', 2500, 'EX', 1_000_000);
    const left = Array.from({ length: 2500 }, (_, i) => i).filter((i) => server.run('PERSIST', `k:${i}`) === ':1\r\n');
    for (let i = 0; i < 100; i++) server.run('SET', `new:${i}`, value);
    expect(server.run('SET', 'another', value)).toMatch(/^-OOM/);
    for (const i of left) expect(server.run('EXISTS', `k:${i}`)).toBe(':1\r\n');
  });

  test('each eviction is journalled as a DEL', () => {
    const server = limited('allkeys-random', { shards: 1 });
    server.effects();
    fill(server, 'k', 3000);
    const deleted = new Set(server.effects().filter((line) => line.startsWith('0 0 DEL ')));
    expect(deleted.size).toBe(3000 - Number(server.run('DBSIZE').slice(1)));
  });

  test('an evicted large value is freed incrementally without causing extra evictions', () => {
    const server = limited('allkeys-lru', { spareBytes: 8 * MIB });
    for (let i = 0; i < 100; i++) server.run('RPUSH', 'large', ...Array.from({ length: 500 }, () => 'e'.repeat(100)));
    server.nowMs += 100_000;
    const before = used(server);
    for (let i = 0; i < 100; i++) expect(server.run('SET', `k:${i}`, 'v'.repeat(50_000))).toBe('+OK\r\n');
    expect(before).toBeGreaterThan(4 * MIB);
    expect(server.run('EXISTS', 'large')).toBe(':0\r\n');
    expect(exists(server, 'k', 100)).toBeGreaterThan(60);
  });

  test('during a snapshot, evicting a large value also frees capacity, and most other keys are kept', () => {
    const server = limited('allkeys-lru', { shards: 1, spareBytes: 8 * MIB });
    for (let i = 0; i < 100; i++) server.run('RPUSH', 'large', ...Array.from({ length: 500 }, () => 'e'.repeat(100)));
    server.nowMs += 100_000;
    fill(server, 'k', 100);
    server.access.snapshotMemory.setBound(64 * MIB);
    server.access.snapshots[0].begin();
    server.run('CONFIG', 'SET', 'maxmemory', used(server) - MIB);
    server.run('PING');
    for (let i = 0; i < 100; i++) server.evictor.ensureCapacity();
    expect(server.run('SET', 'new', 'x')).toBe('+OK\r\n');
    expect(server.run('EXISTS', 'large')).toBe(':0\r\n');
    // Samples of five keys may miss the large one at first.
    expect(exists(server, 'k', 100)).toBeGreaterThan(50);
    server.access.snapshots[0].end();
  });
});

describe('memory that waits to be freed', () => {
  /** Returns a server whose set `large` and 2,000 small keys are far over the limit. */
  function overLimit(limit: number): InProcess {
    const server = limited('noeviction', { spareBytes: 64 * MIB });
    for (let i = 0; i < 100; i++) server.run('SADD', 'large', ...Array.from({ length: 1000 }, (_, j) => `${i}:${j}`));
    for (let i = 0; i < 2000; i++) server.run('SET', `k:${i}`, 'v');
    server.run('CONFIG', 'SET', 'maxmemory', limit);
    expect(server.run('SET', 'new', 'v')).toMatch(/^-OOM/);
    return server;
  }

  test.each(['FLUSHALL SYNC', 'FLUSHDB ASYNC', 'UNLINK large', 'DEL large', 'PEXPIRE large 0', 'RENAME k:0 large'])(
    'is freed before a write is rejected: %s',
    (line) => {
      const server = overLimit(2 * MIB);
      server.run(...line.split(' '));
      expect(server.run('SET', 'new', 'v')).toBe('+OK\r\n');
      expect(used(server)).toBeLessThan(2 * MIB + 100_000);
    },
  );

  test('is freed before a script or a transaction is rejected', () => {
    for (const lines of [['MULTI', 'INCR n', 'EXEC'], ["EVAL return{redis.call('INCR','n')} 0"]]) {
      const server = overLimit(2 * MIB);
      server.run('FLUSHALL');
      expect(lines.map((line) => server.run(...line.split(' '))).at(-1)).toBe('*1\r\n:1\r\n');
    }
  });

  test('does not admit a write if memory is still over the limit afterwards', () => {
    const server = overLimit(1000);
    server.run('UNLINK', 'large');
    expect(server.run('SET', 'new', 'v')).toMatch(/^-OOM/);
  });

  test('causes no evictions while its shard is busy', () => {
    const server = overLimit(2 * MIB);
    server.run('UNLINK', 'large');
    const header = server.access.headers[server.parts().executor.ctx.shardOfKey(Buffer.from('large'), 0, 5)];
    const latch = new Latch(
      header.i32,
      SHARD.latch,
      ACCEPTOR,
      server.access.doorbells,
      new SpinLimits(systemScheduler),
    );
    expect(latch.tryAcquire()).toBe(true);
    server.run('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random');
    for (let i = 0; i < 10; i++) server.run('PING');
    latch.release();
    expect(exists(server, 'k', 2000)).toBe(2000);
  });
});

/** Calls `count` for each block that is freed, and `end` for each release of a latch. */
function observe(server: InProcess, count: () => void, end: () => void): void {
  const { access } = server;
  for (const { arena } of access.spaces) {
    const release = arena.release.bind(arena);
    arena.release = (handle) => {
      count();
      release(handle);
    };
  }
  for (const latch of access.latches) {
    const release = latch.release.bind(latch);
    latch.release = () => {
      end();
      release();
    };
  }
}

describe('evicting a lot of memory does not delay other commands', () => {
  function withTooMuch(): InProcess {
    const server = limited('allkeys-lru', { spareBytes: 64 * MIB });
    for (let i = 0; i < 100; i++) server.run('SADD', 'large', ...Array.from({ length: 1000 }, (_, j) => `${i}:${j}`));
    for (let i = 0; i < 20_000; i++) server.run('SET', `k:${i}`, 'v');
    server.run('CONFIG', 'SET', 'maxmemory', MIB);
    return server;
  }

  test('eviction releases the latch after freeing a few hundred blocks', () => {
    const server = withTooMuch();
    let [freed, greatest, all] = [0, 0, 0];
    observe(
      server,
      () => {
        freed++;
        all++;
      },
      () => {
        greatest = Math.max(greatest, freed);
        freed = 0;
      },
    );
    server.run('CONFIG', 'SET', 'maxmemory-eviction-tenacity', 100);
    server.run('SET', 'new', 'x');
    expect(all).toBeGreaterThan(50_000);
    expect(greatest).toBeLessThan(500);
  });

  test('commands that allocate no memory do not wait for eviction', () => {
    const server = withTooMuch();
    const before = used(server);
    for (let i = 0; i < 100; i++) expect(server.run('GET', `k:${i}`)).toBe('$1\r\nv\r\n');
    expect(used(server)).toBe(before);
    server.run('SET', 'new', 'x');
    expect(used(server)).toBeLessThan(before);
    expect(server.evictor.isBehind).toBe(true);
  });
});

const size = fc.integer({ min: 1, max: 20_000 });
const key = fc.integer({ min: 0, max: 200 }).map((n) => `k${n}`);
const write = fc.oneof(
  fc.tuple(fc.constant('SET'), key, size),
  fc.tuple(fc.constant('APPEND'), key, size),
  fc.tuple(fc.constant('RPUSH'), key, size),
  fc.tuple(fc.constant('GET'), key, fc.constant(0)),
);

test.each(['allkeys-lru', 'allkeys-lfu', 'allkeys-random', 'noeviction'])(
  '%s: memory never exceeds maxmemory by more than one command needs, and the journal has the same keys',
  async (policy) => {
    await fc.assert(
      fc.property(
        fc.array(write, { minLength: 50, maxLength: 300 }),
        fc.integer({ min: 1, max: 3 }),
        (writes, shards) => {
          const server = limited(policy, { shards, spareBytes: 300_000 });
          const { memory } = server.parts().executor;
          const replica = new InProcess({ shards, settings: WITH_DEBUG });
          server.records();
          for (const [name, name2, bytes] of writes) {
            server.run('DEL', `${name}-of-another-type`);
            server.run(name, name2, ...(name === 'GET' ? [] : ['x'.repeat(bytes)]));
            // A growing list or string is copied with some spare capacity.
            expect(memory.usedBytes()).toBeLessThanOrEqual(memory.maxBytes + 3 * bytes + 300_000 * 0.3);
          }
          // Like any command, DEBUG may evict keys first, so the records are read after it.
          const digest = server.digest();
          for (const { db, words } of server.records()) {
            expect(db).toBe(0);
            replica.run(...words);
          }
          expect(replica.digest()).toBe(digest);
        },
      ),
      { numRuns: 20 },
    );
  },
);

describe.each([2, 16])('with %i shards, and most keys under one hash tag', (shards) => {
  const SESSIONS = 100;

  /** Writes twice as many pages as fit, while all sessions are read regularly. Returns the remaining sessions. */
  function survivors(server: InProcess, session = 'session', count = SESSIONS): number {
    for (let i = 0; i < count; i++) server.run('SET', `${session}:${i}`, value, 'EX', 1e8);
    for (let round = 0; round < 40; round++) {
      for (let i = 0; i < count; i++) server.run('GET', `${session}:${i}`);
      fill(server, `{page}:${round}`, 100, 'EX', 1e7);
    }
    return exists(server, session, count);
  }

  test.each(['allkeys-lru', 'volatile-lru', 'allkeys-lfu', 'volatile-ttl'])('%s evicts no session', (policy) => {
    const server = limited(policy, { shards });
    server.run('CONFIG', 'SET', 'lfu-decay-time', 0);
    expect(survivors(server)).toBe(SESSIONS);
  });

  test('sessions survive under a hash tag of their own, even as a third of all keys', () => {
    expect(survivors(limited('allkeys-lru', { shards }), '{a}', 600)).toBeGreaterThan(590);
  });

  test('a memory rule evicts no session', () => {
    const server = new InProcess({ shards });
    setRules(server, `* ${MIB} allkeys-lru`);
    expect(survivors(server)).toBe(SESSIONS);
    expect(exists(server, '{page}:0', 100)).toBeLessThan(50);
  });

  test.each(['other:*', '*'])('with a memory rule for %s, a few large values that are in use survive', (pattern) => {
    const server = limited('allkeys-lru', { shards, spareBytes: pattern === '*' ? 8 * MIB : 4 * MIB });
    setRules(server, `${pattern} ${4 * MIB} allkeys-lru`);
    for (let i = 0; i < 30; i++) server.run('SET', `{a}:${i}`, 'v'.repeat(120_000));
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < 30; i++) server.run('TOUCH', `{a}:${i}`);
      fill(server, `{page}:${round}`, 100);
    }
    expect(exists(server, '{a}', 30)).toBe(30);
    expect(exists(server, '{page}:0', 100)).toBeLessThan(50);
  });

  test('allkeys-random evicts the keys of all shards with the same probability', () => {
    const server = limited('allkeys-random', { shards });
    fill(server, 'session', 300);
    fill(server, '{page}:old', 1000);
    fill(server, '{page}:new', 1500);
    expect(Math.abs(exists(server, 'session', 300) / 300 - exists(server, '{page}:old', 1000) / 1000)).toBeLessThan(
      0.17,
    );
  });

  test.each(['a', 'b'])('keys with equal scores are evicted with the same probability, with the tag %s', (tag) => {
    const server = limited('allkeys-lfu', { shards });
    server.run('CONFIG', 'SET', 'lfu-decay-time', 0);
    for (let i = 0; i < 9000; i++) {
      server.run('SET', `{${tag}}:${i}`, 'v');
      if (i % 9 === 0) server.run('SET', `plain:${i / 9}`, 'v');
    }
    fill(server, `{${tag}}:new`, 2000);
    const [plain, tagged] = [exists(server, 'plain', 1000) / 1000, exists(server, `{${tag}}`, 9000) / 9000];
    expect(tagged).toBeLessThan(0.9);
    expect(Math.abs(plain - tagged)).toBeLessThan(0.12);
  });

  test('other shards lose keys for a busy shard only when the limit is far exceeded', () => {
    const server = limited('allkeys-lru', { shards });
    survivors(server, '{a}');
    const before = used(server);
    const header = server.access.headers[server.parts().executor.ctx.shardOfKey(Buffer.from('page'), 0, 4)];
    expect(
      new Latch(
        header.i32,
        SHARD.latch,
        ACCEPTOR,
        server.access.doorbells,
        new SpinLimits(systemScheduler),
      ).tryAcquire(),
    ).toBe(true);
    fill(server, '{a}:few', 50);
    expect(exists(server, '{a}', SESSIONS)).toBe(SESSIONS);
    fill(server, '{a}:many', 1000);
    expect(used(server)).toBeLessThan(1.1 * before);
  });
});
