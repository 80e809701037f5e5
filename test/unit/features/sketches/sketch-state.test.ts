/** Checks that copies and replays of sketches stay equal, and the limits on their size and work. */
import { describe, expect, test } from 'vitest';
import { TOO_MUCH_WORK } from '../../../../src/engine/api/budget.ts';
import { ERR } from '../../../../src/engine/api/errors.ts';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { damagedPayloads, TAIL_BYTES } from '../../../support/module-payloads.ts';
import { WorkerRig } from '../../engine/dispatch/worker-rig.ts';
import { BloomServer, items, ones } from '../bloom/bloom-server.ts';
import { partsOf, payloadOf } from './module-parts.ts';

/** The commands for each type. `_` stands for the key, and each `#` for a random number. */
const TYPES = {
  cuckoo: {
    create: 'CF.RESERVE _ 8 EXPANSION 2',
    add: 'CF.INSERT _ ITEMS # # #',
    other: 'CF.DEL _ #',
    read: 'CF.COUNT _ #',
  },
  'count-min': {
    create: 'CMS.INITBYDIM _ 3 2',
    add: 'CMS.INCRBY _ # #',
    other: 'CMS.MERGE _ 1 _',
    read: 'CMS.QUERY _ #',
  },
  'top-k': {
    create: 'TOPK.RESERVE _ 2 2 2 0.8',
    add: 'TOPK.ADD _ # # #',
    other: 'TOPK.INCRBY _ # #',
    read: 'TOPK.LIST _',
  },
  't-digest': {
    create: 'TDIGEST.CREATE _ COMPRESSION 10',
    add: 'TDIGEST.ADD _ # # #',
    other: 'TDIGEST.ADD _ #.5',
    read: 'TDIGEST.CDF _ #',
  },
};

/** Replays the journal of `server` in a new one, and compares the payloads of `keys`. */
function expectSameReplay(server: BloomServer, ...keys: string[]): void {
  const replay = new BloomServer({ replays: true });
  for (const { words } of server.records()) expect(replay.run(...words)).not.toMatch(/^-/);
  for (const key of keys) expect(replay.dump(key).equals(server.dump(key)), key).toBe(true);
}

describe.each(Object.entries(TYPES))('%s', (_, { create, add, other, read }) => {
  const random = new SeededChoice(1);
  const filled = (line: string): string => line.replaceAll('#', () => String(random.between(0, 40)));

  test('a sketch that is often read and restored behaves like one that is not, and like its replay', () => {
    const server = new BloomServer();
    for (const key of 'ab') server.call(create.replace('_', key));
    for (let i = 0; i < 300; i++) {
      const line = filled(random.one([add, add, other]));
      expect(server.call(line.replaceAll('_', 'b'))).toEqual(server.call(line.replaceAll('_', 'a')));
      server.call(filled(read).replace('_', 'b'));
      if (random.chance(0.3)) expect(server.call('RESTORE b 0', server.dump('b'), 'REPLACE')).toBe('OK');
    }
    expect(server.dump('b')).toEqual(server.dump('a'));
    expectSameReplay(server, 'a', 'b');
  });

  test('a damaged payload is refused or gives a sketch that works, and no memory is lost', () => {
    const server = new BloomServer({ journalled: false });
    for (const line of [create, add, add, add]) server.call(filled(line).replace('_', 'a'));
    const before = server.liveBytes();
    const outcomes = new Set<string>();
    for (const payload of damagedPayloads(server.dump('a').subarray(0, -TAIL_BYTES), [0, 1, 5, 63, 0x7f, 0x81, 0xff])) {
      const reply = server.call('RESTORE b 0', payload) as string;
      outcomes.add(reply.slice(0, 4));
      if (reply === 'OK') {
        for (const line of [read, add, other, add]) server.call(filled(line).replaceAll('_', 'b'));
        const saved = server.dump('b');
        expect(server.call('RESTORE b 0', saved, 'REPLACE')).toBe('OK');
        expect(server.dump('b').equals(saved)).toBe(true);
      }
      server.call('DEL b');
      expect(server.liveBytes()).toBe(before);
    }
    expect(outcomes).toEqual(new Set(['OK', '-ERR']));
  });
});

describe('the replay is equal', () => {
  test('for filters that were created with other settings', () => {
    const server = new BloomServer();
    server.call('CONFIG SET cf-bucket-size 1 cf-initial-size 64 cf-max-iterations 5 cf-expansion-factor 3');
    for (const line of ['CF.ADD a x', 'CF.RESERVE b 2', 'CF.INSERTNX c CAPACITY 2 ITEMS x y z']) server.call(line);
    expect(server.call('CF.DEBUG a')).toBe(
      'bktsize:1 buckets:64 items:1 deletes:0 filters:1 max_iterations:5 expansion:4',
    );
    expectSameReplay(server, 'a', 'b', 'c');
  });

  test('after a filter has reached cf-max-expansions', () => {
    const server = new BloomServer({ settings: { 'cf-max-expansions': '40' } });
    server.call('CF.RESERVE f 16');
    const replies = Array.from({ length: 200 }, () => server.call('CF.ADD f a'));
    expect(new Set(replies)).toEqual(new Set([1, '-Maximum expansions reached']));
    expect(server.call('CF.DEBUG f')).toContain('filters:40 ');
    expectSameReplay(server, 'f');
  });

  test.each([
    ['CF.RESERVE k 65536 EXPANSION 32768', 'CF.INSERT k ITEMS', Array(9).fill('a'), 'larger than 512 MiB'],
    ['TOPK.RESERVE k 2', 'TOPK.INCRBY k', 'a 1 b x c 1'.split(' '), 'increment must be'],
  ])('after %s and a %s that stops at an error', (create, add, words, error) => {
    const server = new BloomServer();
    server.call(create);
    const reply = server.call(add, ...words) as unknown[];
    expect(reply.length).toBeGreaterThan(1);
    expect(reply.at(-1)).toContain(error);
    expectSameReplay(server, 'k');
  });

  test.each([
    ['CF.RESERVE k 4', 'CF.INSERT k ITEMS', Array(20_000).fill('a')],
    ['DEL k', 'CF.INSERT k ITEMS', Array(20_000).fill('a')],
    ['TOPK.RESERVE k 100000', 'TOPK.ADD k', items(1000)],
  ])('after %s and a %s that exceeds the work limit, and so changes nothing', (create, add, words) => {
    const server = new BloomServer();
    server.call(create);
    server.effects();
    const before = server.call('DUMP k');
    expect(server.call(add, ...words)).toBe(`-${TOO_MUCH_WORK}`);
    expect([server.call('DUMP k') === before, server.effects()]).toEqual([true, []]);
  });

  test.each([
    ['DEL k', 'CF.INSERT k ITEMS', items(10_000)],
    ['TOPK.RESERVE k 10 5000 7 0.9', 'TOPK.INCRBY k', items(500).flatMap((item) => [item, '100000'])],
  ])('after %s and a %s of which only the worst case exceeds the work limit', (create, add, words) => {
    const server = new BloomServer();
    server.call(create);
    expect(server.call(add, ...words)).toHaveLength(words.length / (add.includes('INCRBY') ? 2 : 1));
    expectSameReplay(server, 'k');
  });

  test.each([
    ['CMS.INITBYDIM _ 3000 3', 'CMS.INCRBY _ a 1', 'CMS.MERGE {a} 2 {b} {a} WEIGHTS 2 3'],
    ['TDIGEST.CREATE _', 'TDIGEST.ADD _ 1 2', 'TDIGEST.MERGE {a} 1 {b} COMPRESSION 20'],
  ])('after %s and a merge across shards, which journals the value and keeps its expiry', (create, add, merge) => {
    const server = new BloomServer({ shards: 4 });
    for (const key of ['{a}', '{b}']) for (const line of [create, add]) server.call(line.replace('_', key));
    server.call('EXPIRE {a} 100');
    server.records();
    expect(server.call(merge)).toBe('OK');
    expect(server.call('TTL {a}')).toBe(100);
    expectSameReplay(server, '{a}');
  });
});

test('a cuckoo filter of several pages is copied in chunks, and shrinks when it is compacted', () => {
  const server = new BloomServer({ journalled: false });
  server.call('CF.RESERVE f 4 EXPANSION 1024');
  server.call('CF.INSERT f ITEMS', ...items(9000));
  for (let iterator = 0; ;) {
    const [next, chunk] = server.call(`CF.SCANDUMP f ${iterator}`) as [number, string];
    if (next === 0) break;
    expect(server.run('CF.LOADCHUNK', 'g', next, chunk)).toBe('+OK\r\n');
    iterator = next;
  }
  expect(server.dump('g').equals(server.dump('f'))).toBe(true);
  expect(server.call('MEMORY USAGE g')).toBeGreaterThan(4 << 20);
  for (const chunk of ['99999999 x', '2 xy', '-5 x'])
    expect(server.call(`CF.LOADCHUNK g ${chunk}`)).toBe('-Invalid position');
  for (const item of items(9000).slice(100)) server.call('CF.DEL g', item);
  server.call('CF.COMPACT g');
  expect(server.call('MEMORY USAGE g')).toBeLessThan(9000);
  expect(ones(server.call('CF.MEXISTS g', ...items(100)))).toBe(100);
});

test('a merge that overflows one counter changes nothing', () => {
  const server = new BloomServer();
  for (const line of ['INITBYDIM k 9000 4', 'INCRBY k a 1 b 3000000000']) server.call(`CMS.${line}`);
  const before = server.dump('k');
  expect(server.call('CMS.MERGE k 2 k k')).toBe('-CMS: MERGE overflow');
  expect(server.dump('k').equals(before)).toBe(true);
});

test('a t-digest with the least compression works up to 2^53 observations, and refuses more', () => {
  const server = new BloomServer({ journalled: false });
  server.call('TDIGEST.CREATE d COMPRESSION 1');
  let merges = 0;
  do server.call('TDIGEST.ADD d', ...Array.from({ length: 9 }, (_, i) => String(Math.sin(9 * merges + i))));
  while (server.call('TDIGEST.MERGE d 1 d') === 'OK' && ++merges < 99);
  expect(merges).toBe(48);
  expect(server.call('RESTORE copy 0', server.dump('d'))).toBe('OK');
});

test('the empty string stays in a top-k list when it is restored', () => {
  const server = new BloomServer();
  server.call('TOPK.RESERVE a 3');
  server.call('TOPK.ADD a', '', 'x\0y', '');
  server.call('RESTORE b 0', server.dump('a'));
  expect(server.call('TOPK.LIST b WITHCOUNT')).toEqual(['', 2, 'x\0y', 1]);
});

test.each(['0 -0', '-0 0'])('the extremes of a t-digest of %s keep their signs when it is restored', (values) => {
  const server = new BloomServer();
  for (const line of ['CREATE a', `ADD a ${values}`]) server.call(`TDIGEST.${line}`);
  server.call('RESTORE b 0', server.dump('a'));
  for (const name of ['MIN', 'MAX']) expect(server.call(`TDIGEST.${name} b`)).toBe(server.call(`TDIGEST.${name} a`));
});

test('a compaction frees a sub-filter that has more slots than it may visit one by one', () => {
  const server = new BloomServer({ journalled: false });
  for (const line of ['RESERVE f 30000000', 'INSERT f ITEMS a a a a a b', 'DEL f a']) server.call(`CF.${line}`);
  expect(server.call('CF.DEBUG f')).toContain('filters:1 ');
  expect([server.call('CF.COUNT f a'), server.call('CF.COUNT f b')]).toEqual([4, 1]);
});

test.each([
  ['CF.RESERVE k 2 BUCKETSIZE 1 MAXITERATIONS 65535 EXPANSION 0', 'CF.INSERT k ITEMS', 'CF.ADD k x'],
  ['TOPK.RESERVE k 1 1 2 1', 'TOPK.INCRBY k a 100000 b 0 c 0 d', 'TOPK.INCRBY k x 100000'],
  ['TDIGEST.CREATE k COMPRESSION 1000', `TDIGEST.ADD k${' 1'.repeat(5000)}`, 'TDIGEST.QUANTILE k 0.5'],
])('a slow command for one item makes its pipeline yield: %s', (create, fill, slow) => {
  const server = new BloomServer();
  for (const line of [create, `${fill} 1 2 3`, slow]) server.call(line);
  expect(server.parts().executor.ctx.takeLongWork()).toBe(true);
});

test('an insertion that creates a cuckoo filter reserves journal space for its key in both records', () => {
  const rig = new WorkerRig();
  const [worker] = rig.workers;
  for (const journal of rig.journals) journal.reserve = (bytes) => bytes < 4e6;
  expect(worker.send(worker.connect(), 'CF.ADD', 'k'.repeat(2e6), 'x')).toBe(`-${ERR.OOM}\r\n`);
});

test('sizes beyond the limits are refused', () => {
  const server = new BloomServer();
  const lines = ['CF.RESERVE k 1073741824', 'CMS.INITBYDIM k 4294967296 4294967296', 'CMS.INITBYPROB k 5e-324 0.5'];
  for (const line of [...lines, 'TOPK.RESERVE k 1 99999999 1 1']) expect(server.call(line)).toContain('512 MiB');
  for (const line of ['TOPK.RESERVE k 100001', 'TOPK.RESERVE k 1 1 101 1', 'TDIGEST.CREATE k COMPRESSION 10001'])
    expect(server.call(line)).toContain('at most');
  server.call('CMS.INITBYDIM a 1 1');
  expect(server.call('RESTORE k 0', payloadOf(partsOf(server.dump('a')).with(1, 2n ** 40n)))).toMatch(/^-ERR/);
  expect(server.call('EXISTS k')).toBe(0);
});
