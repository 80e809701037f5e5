/** Tests the BF commands, and the false positive rate, memory usage and DUMP payloads of Bloom filters. */
import { describe, expect, test } from 'vitest';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { extentFor, MAX_LAYERS, shapeFor } from '../../../../src/features/bloom/filter-shape.ts';
import { filtersOf } from '../../../../src/features/bloom/filters.ts';
import { TAIL_BYTES } from '../../../support/module-payloads.ts';
import { BloomServer, items, ones, restoreDamaged } from './bloom-server.ts';

describe('the Bloom filter commands', () => {
  test('add, find and count items', () => {
    const server = new BloomServer();
    expect([server.call('BF.EXISTS f a'), server.call('BF.MEXISTS f a b'), server.call('BF.CARD f')]).toEqual([
      0,
      [0, 0],
      0,
    ]);
    expect([server.call('BF.ADD f a'), server.call('BF.ADD f a'), server.call('BF.MADD f a b b')]).toEqual([
      1,
      0,
      [0, 1, 0],
    ]);
    expect(server.call('BF.INSERT f NOCREATE ITEMS items b')).toEqual([1, 0]);
    expect(server.call('BF.MEXISTS f a c items')).toEqual([1, 0, 1]);
    expect(server.call('TYPE f')).toBe('MBbloom--');
    expect(server.call('BF.INFO f')).toEqual([
      ...['Capacity', 100, 'Size', 160, 'Number of filters', 1, 'Number of items inserted', 3, 'Expansion rate', 2],
    ]);
    expect(server.call('BF.INFO f items')).toEqual([3]);
    expect(server.effects()).toEqual([
      '0 0 BF.INSERT f CAPACITY 100 ERROR 0.01 EXPANSION 2 ITEMS a',
      '0 0 BF.MADD f a b b',
      '0 0 BF.INSERT f NOCREATE ITEMS items b',
    ]);
    server.run('HELLO', '3');
    expect(server.run('BF.MADD', 'f', 'a', 'z')).toBe('*2\r\n#f\r\n#t\r\n');
    expect(server.run('BF.INFO', 'f', 'CAPACITY')).toBe('%1\r\n+Capacity\r\n:100\r\n');
  });

  test('refuse bad input and change nothing', () => {
    const server = new BloomServer();
    server.call('BF.RESERVE f 0.1 5');
    server.call('SET s 1');
    const before = server.call('DEBUG DIGEST');
    const errors = {
      'BF.RESERVE f 0.1 5': 'ERR item exists',
      'BF.RESERVE n x 5': 'ERR bad error rate',
      'BF.RESERVE n 1 5': 'ERR error rate must be',
      'BF.RESERVE n 0 5': 'ERR error rate must be',
      'BF.RESERVE n 1e-30 5': 'ERR error rate is too small',
      'BF.RESERVE n 0.1 1.5': 'ERR bad capacity',
      'BF.RESERVE n 0.1 0': 'ERR capacity must be',
      'BF.RESERVE n 0.1 9223372036854775807': 'ERR capacity is too large',
      'BF.RESERVE n 0.1 5 EXPANSION': 'ERR bad expansion',
      'BF.RESERVE n 0.1 5 EXPANSION 32769': 'ERR expansion must be',
      'BF.RESERVE n 0.1 5 EXPANSION 2 NONSCALING': 'ERR nonscaling filters cannot expand',
      'BF.INSERT n TIGHTENING 0.9 ITEMS a': 'ERR unknown argument',
      'BF.INSERT n NOCREATE ITEMS a': 'ERR not found',
      'BF.INSERT n CAPACITY 5 ITEMS': 'ERR wrong number',
      'BF.INFO n': 'ERR not found',
      'BF.INFO f x': 'ERR invalid information value',
      'BF.ADD s a': 'WRONGTYPE',
      'BF.CARD s': 'WRONGTYPE',
      'GET f': 'WRONGTYPE',
    };
    for (const [line, error] of Object.entries(errors)) expect(server.call(line), line).toContain(`-${error}`);
    expect(server.call('DEBUG DIGEST')).toBe(before);
  });

  test('a full non-scaling filter rejects a new item, and only the items before it are journalled', () => {
    const server = new BloomServer();
    const full = '-ERR non scaling filter is full';
    expect(server.call('BF.INSERT f CAPACITY 2 NONSCALING ITEMS a b a c d')).toEqual([1, 1, 0, full]);
    expect([server.call('BF.ADD f c'), server.call('BF.ADD f a'), server.call('BF.EXISTS f c')]).toEqual([full, 0, 0]);
    expect(server.call('BF.INFO f EXPANSION')).toEqual([null]);
    expect(server.effects()).toEqual(['0 0 BF.INSERT f CAPACITY 2 ERROR 0.01 EXPANSION 0 ITEMS a b a']);
  });

  test('in a replay, a full filter accepts further items, and still round-trips through DUMP and RESTORE', () => {
    const server = new BloomServer({ replays: true });
    expect(server.call('BF.INSERT f CAPACITY 2 NONSCALING ITEMS a b c d')).toEqual([1, 1, 1, 1]);
    expect(server.call('RESTORE g 0', server.dump('f'))).toBe('OK');
    expect(server.call('BF.MEXISTS g a b c d')).toEqual([1, 1, 1, 1]);
  });

  test('a filter stops growing at its max layers and at its max bytes', () => {
    const server = new BloomServer();
    const full = '-ERR filter is full: it has reached its max size';
    const replies = server.call('BF.INSERT f CAPACITY 1 EXPANSION 1 ITEMS', ...items(300)) as unknown[];
    expect([ones(replies), replies.at(-1)]).toEqual([MAX_LAYERS, full]);
    expect(
      (server.call('BF.INSERT g CAPACITY 12000 EXPANSION 32768 ITEMS', ...items(12_500)) as unknown[]).at(-1),
    ).toBe(full);
  });

  test('are denied by -@bloom, and get OOM above maxmemory', () => {
    const server = new BloomServer();
    expect(server.call('ACL CAT bloom')).toHaveLength(10);
    server.call('ACL SETUSER u on nopass ~* +@all -@bloom');
    expect(server.call('ACL DRYRUN u BF.CARD f')).toContain('no permissions');
    const small = new BloomServer({ settings: { maxmemory: '1' } });
    small.call('BF.ADD f a');
    expect(small.call('BF.ADD f b')).toContain('-OOM');
  });
});

describe('the settings', () => {
  test.each([
    ['bf-error-rate 0.01', 'BF.ADD f a', '0.01 100'],
    ['bf-error-rate 0.000001', 'BF.ADD f a', '0.000001 100'],
    ['bf-error-rate 1e-9', 'BF.INSERT f CAPACITY 7 ITEMS a', '1e-9 7'],
    ['bf-error-rate 0.9', 'BF.ADD f a', '0.25 100'],
    ['bf-initial-size 5000', 'BF.MADD f a b', '0.01 5000'],
    ['bf-initial-size 5000', "EVAL redis.call('BF.ADD','f','a') 1 f", '0.01 5000'],
    ['bf-initial-size 2 bf-expansion-factor 0', 'BF.MADD f a b c', '0.01 2 NONSCALING'],
    ['bf-expansion-factor 5', 'BF.RESERVE f 0.001 2', '0.001 2 EXPANSION 5'],
    ['bf-expansion-factor 5', 'BF.RESERVE f 0.001 2 NONSCALING', '0.001 2 NONSCALING'],
  ])('with %s, %s creates a filter of %s, also in a replay with other settings', (settings, command, sizes) => {
    const server = new BloomServer();
    server.call(`BF.RESERVE expected ${sizes}`);
    expect(server.call(`CONFIG SET ${settings}`)).toBe('OK');
    server.call(command);
    for (const key of ['f', 'expected']) server.call(`BF.INSERT ${key} NOCREATE ITEMS a b c`);
    expect(server.dump('f')).toEqual(server.dump('expected'));
    const replay = new BloomServer({
      replays: true,
      settings: { 'bf-error-rate': '0.1', 'bf-initial-size': '3', 'bf-expansion-factor': '9' },
    });
    for (const effect of server.effects()) replay.call(effect.replace('0 0 ', ''));
    expect(replay.dump('f')).toEqual(server.dump('f'));
  });

  test('values that give no valid filter are refused', () => {
    const server = new BloomServer();
    for (const rate of ['0', '1', 'x', '1e-30']) expect(server.call('CONFIG SET bf-error-rate', rate)).toMatch(/^-ERR/);
    expect(server.call('CONFIG SET bf-initial-size 1000000000')).toContain('capacity is too large');
    expect(server.call('CONFIG GET bf-*')).toEqual(
      'bf-error-rate 0.01 bf-initial-size 100 bf-expansion-factor 2'.split(' '),
    );
  });
});

describe('the error rate', () => {
  const PROBES = 30_000;
  const BATCH = 5000;
  /** Returns the number of items for which the command answers 1. */
  function sendAll(server: BloomServer, command: string, all: string[]): number {
    let count = 0;
    for (let at = 0; at < all.length; at += BATCH) count += ones(server.call(command, ...all.slice(at, at + BATCH)));
    return count;
  }

  test.each([
    [0.1, 5000, 'NONSCALING', 5000],
    [0.01, 5000, 'NONSCALING', 5000],
    [0.000001, 10, 'NONSCALING', 10],
    [0.01, 100, 'EXPANSION 2', 25_500],
    [0.001, 500, 'EXPANSION 1', 5000],
  ])('stays below %d with a capacity of %d, %s and %d items', (rate, capacity, option, count) => {
    const server = new BloomServer({ journalled: false });
    server.call(`BF.RESERVE f ${rate} ${capacity} ${option}`);
    sendAll(server, 'BF.MADD f', items(count));
    expect(sendAll(server, 'BF.MEXISTS f', items(count))).toBe(count);
    const wrong = sendAll(server, 'BF.MEXISTS f', items(PROBES, 'other'));
    // Allow three standard deviations. The standard deviation of the false positive count is about the square root of
    // its mean.
    expect(wrong).toBeLessThanOrEqual(rate * PROBES + 3 * Math.sqrt(rate * PROBES));
    expect(wrong).toBeGreaterThanOrEqual(Math.floor((rate * PROBES) / 4));
  });
});

describe('memory', () => {
  test('a large filter allocates pages on demand, and frees all of them when it is deleted', () => {
    const server = new BloomServer();
    server.call('SET other 1');
    const before = server.liveBytes();
    server.call('BF.INSERT f CAPACITY 300000000 ITEMS', ...items(10));
    const used = server.liveBytes() - before;
    expect(used).toBeLessThan(2 ** 21);
    expect(server.call('MEMORY USAGE f')).toBeCloseTo(used, -3);
    server.call('UNLINK f');
    expect(server.liveBytes()).toBe(before);
  });

  test('a command that could need more memory than is free gets OOM and creates no key', () => {
    const server = new BloomServer({ arenaBytes: 32 * 2 ** 20 });
    expect(server.call('BF.INSERT f CAPACITY 300000000 ITEMS', ...items(5000))).toContain('-OOM');
    expect(server.call('EXISTS f')).toBe(0);
  });

  test.each([
    [1, 1, 200],
    [7, 3, 3000],
    [9000, 2, 30_000],
    [1_000_000, 2, 3],
  ])('no more is allocated than was reserved: capacity %d, expansion %d, %d items', (capacity, expansion, count) => {
    const [ks] = new BloomServer().access.spaces;
    const [filters, shape] = [filtersOf(ks), shapeFor(0.01, capacity, expansion)];
    const allocate = ks.arena.allocate.bind(ks.arena);
    let left = filters.growthBytes(0, shape, count);
    ks.arena.allocate = (bytes) => {
      left -= bytes;
      return allocate(bytes) as Handle;
    };
    const root = filters.create(shape, 0);
    for (const prefix of ['first', 'second']) {
      for (const item of items(count, prefix)) filters.add(root, Buffer.from(item), 0, item.length, false);
      expect(left).toBeGreaterThanOrEqual(0);
      left = filters.growthBytes(root, shape, count);
    }
    expect(filters.count(root)).toBeLessThanOrEqual(extentFor(shape, 2 * count).capacity);
  });
});

describe('payloads', () => {
  test('a filter that an earlier version has saved still has its items', () => {
    const server = new BloomServer();
    expect(
      server.call(
        'RESTORE f 0',
        Buffer.from(
          '07814a47a29c196898010202020202080205020005200408400102840000022020088000a00002100921024100080010119224005008000a00c9e4820d11525fd7',
          'hex',
        ),
      ),
    ).toBe('OK');
    expect(server.call('BF.MEXISTS f one two three four five six')).toEqual([1, 1, 1, 1, 1, 0]);
  });

  test('a restored filter grows as the original does', () => {
    const server = new BloomServer();
    server.call('BF.INSERT f CAPACITY 12000 ITEMS', ...items(11_000));
    server.call('RESTORE g 0', server.dump('f'));
    for (const key of ['f', 'g']) server.call(`BF.MADD ${key}`, ...items(13_000));
    expect(server.dump('g').equals(server.dump('f'))).toBe(true);
    expect(server.call('BF.INFO g FILTERS')).toEqual([2]);
  });

  test('each damaged byte is refused, or gives a filter that works, and no memory is lost', () => {
    const server = new BloomServer({ journalled: false });
    server.call('BF.INSERT f CAPACITY 2 ITEMS a b c');
    restoreDamaged(server, server.dump('f').subarray(0, -TAIL_BYTES));
  });
});
