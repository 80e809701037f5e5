/**
 * Tests a command's budget: the limits on work, heap usage and reply size, and values that are too large ever to fit.
 */
import { describe, expect, test } from 'vitest';
import { HEAP_SHARE } from '../../../../native-free-shm/heap-budget.ts';
import {
  Budget,
  FREE_WORK,
  NEVER_FITS,
  NO_SHARD_LIMITS,
  TOO_MUCH_HEAP,
  TOO_MUCH_WORK,
} from '../../../../src/engine/api/budget.ts';
import { countByRules } from '../../../../src/server/persistence/memory-rule-switch.ts';
import { InProcess } from '../../commands/in-process.ts';

const MIB = 2 ** 20;

describe('a budget', () => {
  test('raises the work limit only once per value, and resets the limit in each step', () => {
    const budget = new Budget('steps', NO_SHARD_LIMITS);
    for (const id of [1, 2, 1, 2, 1, 2]) budget.allowFor(id, 100_000);
    budget.spend(2 * FREE_WORK);
    expect(() => budget.spend(FREE_WORK / 2)).toThrow(TOO_MUCH_WORK);
    budget.endStep();
    budget.spend(FREE_WORK);
    expect(() => budget.spend(FREE_WORK / 2)).toThrow(TOO_MUCH_WORK);
  });

  test('shares one heap limit among all commands that run in steps', () => {
    const [first, second] = [new Budget('steps', NO_SHARD_LIMITS), new Budget('steps', NO_SHARD_LIMITS)];
    expect(() => first.hold(HEAP_SHARE.request)).toThrow(TOO_MUCH_HEAP);
    first.hold(HEAP_SHARE.request * 0.6);
    expect(() => second.hold(HEAP_SHARE.request * 0.6)).toThrow(TOO_MUCH_HEAP);
    first.releaseTo(0);
    second.hold(HEAP_SHARE.request * 0.6);
    second.releaseTo(0);
  });

  test('runWithOwnBudget has separate work and heap limits, and throws after too much such work in one step', () => {
    const budget = new Budget('onePiece', NO_SHARD_LIMITS);
    budget.hold(HEAP_SHARE.request);
    const useAll = (own: Budget): void => {
      own.hold(HEAP_SHARE.request);
      own.spend(FREE_WORK);
    };
    budget.runWithOwnBudget(useAll);
    expect(budget.needsPause()).toBe(true);
    budget.spend(FREE_WORK);
    budget.runWithOwnBudget(useAll);
    expect(() => budget.runWithOwnBudget(useAll)).toThrow(TOO_MUCH_WORK);
  });

  test('applies only the heap limit to a replayed record', () => {
    const budget = new Budget('record', { maxBytesOf: () => 1, roomFor: () => 'none', refusalOf: () => 'OOM' }, 0, 1);
    budget.spend(2 ** 50);
    budget.hold(2 * HEAP_SHARE.request);
    budget.checkReply(2 ** 50);
    budget.checkValue(new InProcess().access.spaces[0], 2 ** 50);
    expect(() => budget.hold(1)).toThrow('--max-old-space-size');
  });
});

describe('a value that can never fit', () => {
  const LARGE: (string | number)[][] = [
    ['BF.RESERVE', 'k', 0.01, 100_000_000],
    ['BF.INSERT', 'k', 'CAPACITY', 100_000_000, 'ITEMS', 'a'],
    ['BF.RESERVE', 'k', 0.01, 7_265_000],
    ['SETRANGE', 'k', 10 * MIB - 1000, 'a'],
    ['MSET', 'other', 1, 'k', 'a'.repeat(11 * MIB)],
    ['SETBIT', 'k', 160 * MIB, 1],
    ['BITFIELD', 'k', 'SET', 'u8', 160 * MIB, 1],
    ['SET', 'k', 'a'.repeat(11 * MIB)],
    ['RPUSH', 'k', 'a'.repeat(11 * MIB)],
    ['JSON.SET', 'kj', '$[*]', `"${'a'.repeat(MIB)}"`],
    ['SORT', 'list', 'BY', 'nosort', ...Array(200).fill(['GET', '#']).flat(), 'STORE', 'k'],
  ];
  const LIMITS: Record<string, (server: InProcess) => unknown> = {
    maxmemory: (server) => server.run('CONFIG', 'SET', 'maxmemory', '10mb', 'maxmemory-policy', 'allkeys-lru'),
    'a memory rule': (server) => {
      server.run('CONFIG', 'SET', 'memory-rule', 'k* 10mb allkeys-lru');
      countByRules(server.access, `k* ${10 * MIB} allkeys-lru`);
    },
  };

  test.each(Object.keys(LIMITS))('into %s is refused, and evicts nothing', (limit) => {
    const server = new InProcess();
    LIMITS[limit](server);
    server.run('JSON.SET', 'kj', '$', `[${Array(20).fill(1)}]`);
    server.run('RPUSH', 'list', 'a'.repeat(100_000));
    for (const line of LARGE) expect(server.run(...line), String(line[0])).toBe(`-${NEVER_FITS}\r\n`);
    expect(server.run('DBSIZE')).toBe(':2\r\n');
    expect(server.run('SETRANGE', 'k', 5 * MIB, 'a')).toBe(`:${5 * MIB + 1}\r\n`);
  });

  test('is refused from COPY, RENAME, MOVE and RESTORE under a memory rule, but a long PFADD is accepted', () => {
    const server = new InProcess({ shards: 2 });
    server.run('CONFIG', 'SET', 'memory-rule', 'k* 1mb allkeys-lru db:1 1mb allkeys-lru');
    countByRules(server.access, `k* ${MIB} allkeys-lru db:1 ${MIB} allkeys-lru`);
    server.run('SETRANGE', 'large', 5 * MIB, 'a');
    const payload = server
      .run('DUMP', 'large')
      .replace(/^.*\r\n/, '')
      .slice(0, -2);
    expect(payload.length).toBeLessThan(MIB);
    for (const line of [
      ...['k1', 'k2', 'k3', 'k4'].flatMap((key) => [
        ['COPY', 'large', key],
        ['RENAME', 'large', key],
      ]),
      ['MOVE', 'large', 1],
      ['RESTORE', 'k', 0, payload],
    ])
      expect(server.run(...line), String(line[0])).toBe(`-${NEVER_FITS}\r\n`);
    expect(server.run('PFADD', 'k', ...Array(2000).fill('a'.repeat(1000)))).toBe(':1\r\n');
  });

  test('is refused if it is the next layer of a Bloom filter, and the filter keeps its items', () => {
    const server = new InProcess();
    LIMITS['maxmemory'](server);
    server.run('BF.RESERVE', 'k', 0.01, 1000, 'EXPANSION', 32_768);
    const replies = Array.from({ length: 1100 }, (_, i) => server.run('BF.ADD', 'k', i));
    expect(replies.at(-1)).toBe(`-${NEVER_FITS}\r\n`);
    expect(server.run('BF.EXISTS', 'k', 0)).toBe(':1\r\n');
  });

  test('is still loaded from a journal', () => {
    const server = new InProcess({ replays: true, settings: { maxmemory: '10mb' } });
    expect(server.run('SETRANGE', 'k', 20 * MIB, 'a')).toBe(`:${20 * MIB + 1}\r\n`);
  });
});

describe('a reply that is built outside the reply buffer', () => {
  function setUp() {
    const server = new InProcess();
    server.run('JSON.SET', 'j', '$', `[${Array(4).fill(`["${'a'.repeat(MIB)}"]`)}]`);
    const { reply, executor } = server.parts();
    reply.max = 2.5 * MIB;
    return { server, work: () => executor.ctx.budget.work };
  }

  test('is no longer built once it exceeds the reply size limit of the client', () => {
    const { server, work } = setUp();
    server.run('JSON.GET', 'j', `$[${Array(100).fill(0)}]`);
    expect(work()).toBeLessThan(5 * MIB);
  });

  test('does not prevent a write from taking effect when it exceeds the limit', () => {
    const { server } = setUp();
    server.run('JSON.ARRPOP', 'j', '$[*]');
    expect(server.run('JSON.GET', 'j')).toMatch('[[],[],[],[]]');
  });

  test('is not subject to the reply size limit of the client inside a script', () => {
    const { server } = setUp();
    expect(server.run('EVAL', "return #redis.call('JSON.GET', 'j', '$[*][0]')", 0)).toBe(`:${4 * MIB + 13}\r\n`);
  });
});

test('COPY of a collection with one long element is not refused as too large', () => {
  const server = new InProcess({ arenaBytes: 2 ** 28 });
  server.run('ZADD', 'z', 0, 'a'.repeat(MIB), ...Array.from({ length: 3000 }, (_, i) => [1, i]).flat());
  expect(server.run('COPY', 'z', 'copy')).toBe(':1\r\n');
});
