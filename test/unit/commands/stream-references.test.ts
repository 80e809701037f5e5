/**
 * Tests KEEPREF, DELREF and ACKED in XDELEX, XACKDEL, XADD and XTRIM. They control the deletion of entries that groups
 * refer to.
 */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LEFT_OUT_OF_JOURNALS, replay, stateOf } from '../storage/files/stored-state.ts';
import { InProcess } from './in-process.ts';

type Word = string | number;

const SETTINGS = { 'stream-node-max-entries': '3', 'enable-debug-command': 'yes' };

/**
 * Creates a stream with entries 1-0 … n-0. Group g has read all entries, and group h the first `got`. Both groups have
 * acknowledged the entries in `acked`.
 */
function filled(entries: number, acked: readonly number[], got = entries): InProcess {
  const server = new InProcess({ settings: SETTINGS });
  for (let i = 1; i <= entries; i++) server.run('XADD', 's', `${i}-0`, 'f', 'v');
  for (const [group, count] of [
    ['g', entries],
    ['h', got],
  ] as const) {
    server.run('XGROUP', 'CREATE', 's', group, 0);
    if (count > 0) server.run('XREADGROUP', 'GROUP', group, 'alice', 'COUNT', count, 'STREAMS', 's', '>');
    if (acked.length > 0) server.run('XACK', 's', group, ...acked.map((ms) => `${ms}-0`));
  }
  return server;
}

/** Like filled(), but discards the journal records of the setup. */
function withGroups(...how: Parameters<typeof filled>): InProcess {
  const server = filled(...how);
  server.effects();
  return server;
}

const idsOf = (server: InProcess): number[] =>
  [...server.run('XRANGE', 's', '-', '+').matchAll(/(\d+)-0/g)].map(([, ms]) => Number(ms));
const pendingOf = (server: InProcess, group: string): number[] =>
  [...server.run('XPENDING', 's', group, '-', '+', 100).matchAll(/(\d+)-0/g)].map(([, ms]) => Number(ms));
const effectsOf = (server: InProcess): string[] => server.effects().map((line) => line.slice(4));
const numbers = (...all: number[]): string => `*${all.length}\r\n${all.map((n) => `:${n}\r\n`).join('')}`;

describe('XDELEX', () => {
  it('KEEPREF deletes entries and leaves them pending', () => {
    const server = withGroups(3, []);
    expect(server.run('XDELEX', 's', 'KEEPREF', 'IDS', 2, '1-0', '9-0')).toBe(numbers(1, -1));
    expect([idsOf(server), pendingOf(server, 'g')]).toEqual([
      [2, 3],
      [1, 2, 3],
    ]);
    expect(effectsOf(server)).toEqual(['XDEL s 1-0']);
  });

  it('DELREF removes pending references, also to entries that are already deleted', () => {
    const server = withGroups(3, [], 1);
    server.run('XDEL', 's', '2-0');
    server.effects();
    expect(server.run('XDELEX', 's', 'DELREF', 'IDS', 2, '1-0', '2-0')).toBe(numbers(1, -1));
    expect([idsOf(server), pendingOf(server, 'g'), pendingOf(server, 'h')]).toEqual([[3], [3], []]);
    expect(effectsOf(server).sort()).toEqual(['XACK s g 1-0 2-0', 'XACK s h 1-0', 'XDEL s 1-0']);
  });

  it('ACKED deletes only entries that all groups have read and acknowledged', () => {
    const server = withGroups(4, [1, 3, 4], 3);
    expect(server.run('XDELEX', 's', 'ACKED', 'IDS', 4, '1-0', '2-0', '3-0', '4-0')).toBe(numbers(1, 2, 1, 2));
    expect(idsOf(server)).toEqual([2, 4]);
    expect(effectsOf(server)).toEqual(['XDEL s 1-0 3-0']);
  });
});

describe('XACKDEL', () => {
  it('acknowledges in one group, and deletes depending on the references of other groups', () => {
    const server = withGroups(3, [], 3);
    server.run('XACK', 's', 'h', '1-0');
    server.effects();
    expect(server.run('XACKDEL', 's', 'g', 'ACKED', 'IDS', 3, '1-0', '2-0', '9-0')).toBe(numbers(1, 2, -1));
    expect([idsOf(server), pendingOf(server, 'g'), pendingOf(server, 'h')]).toEqual([[2, 3], [3], [2, 3]]);
    expect(effectsOf(server)).toEqual(['XACK s g 1-0 2-0', 'XDEL s 1-0']);
    expect(server.run('XACKDEL', 's', 'g', 'DELREF', 'IDS', 1, '3-0')).toBe(numbers(1));
    expect([idsOf(server), pendingOf(server, 'h')]).toEqual([[2], [2]]);
  });
});

describe('XADD and XTRIM', () => {
  it('skip referenced entries when trimming, and journal commands that Redis 7 can replay', () => {
    const server = withGroups(9, [1, 2, 4, 5, 6, 8], 8);
    expect(server.run('XTRIM', 's', 'ACKED', 'MAXLEN', 0)).toBe(':6\r\n');
    expect(idsOf(server)).toEqual([3, 7, 9]);
    expect(effectsOf(server)).toEqual(['XTRIM s MINID = 3-0', 'XDEL s 4-0 5-0 6-0 8-0']);
    expect(server.run('XADD', 's', 'DELREF', 'MAXLEN', 2, '10-0', 'f', 'v')).toContain('10-0');
    expect([idsOf(server), pendingOf(server, 'g')]).toEqual([[9, 10], [9]]);
    expect(effectsOf(server)).toEqual(['XADD s MINID = 9-0 10-0 f v', 'XACK s g 3-0 7-0', 'XACK s h 3-0 7-0']);
  });

  it('journal no XACK left over from a trim on another server that has no journal', () => {
    const without = new InProcess({ journalled: false });
    without.run('XADD', 's', '1-0', 'f', 'v');
    without.run('XGROUP', 'CREATE', 's', 'g', 0);
    without.run('XREADGROUP', 'GROUP', 'g', 'alice', 'STREAMS', 's', '>');
    without.run('XADD', 's', 'DELREF', 'MAXLEN', 1, '2-0', 'f', 'v');
    const server = withGroups(2, []);
    server.run('XADD', 's', 'DELREF', 'MAXLEN', 2, '3-0', 'f', 'v');
    expect(effectsOf(server)).toEqual(['XADD s MINID = 2-0 3-0 f v', 'XACK s g 1-0', 'XACK s h 1-0']);
  });

  it('stop trimming after a node that has more entries than remain to be deleted, as Redis does', () => {
    const server = withGroups(9, [2, 4, 5, 6, 7, 8, 9]);
    expect(server.run('XTRIM', 's', 'MAXLEN', 7, 'ACKED')).toBe(':1\r\n');
    expect(server.run('XTRIM', 's', 'MAXLEN', 6, 'ACKED')).toBe(':2\r\n');
    expect(idsOf(server)).toEqual([1, 3, 6, 7, 8, 9]);
  });

  it('trim exactly with ~ and ACKED, but respect LIMIT', () => {
    const server = withGroups(9, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
    expect(server.run('XTRIM', 's', 'ACKED', 'MAXLEN', '~', 1, 'LIMIT', 4)).toBe(':3\r\n');
    expect(server.run('XTRIM', 's', 'ACKED', 'MAXLEN', '~', 2)).toBe(':4\r\n');
    expect(idsOf(server)).toEqual([8, 9]);
  });

  it('without groups the new entry can be trimmed immediately', () => {
    const server = new InProcess();
    server.run('XADD', 's', 'ACKED', 'MAXLEN', 0, '1-0', 'f', 'v');
    expect(effectsOf(server)).toEqual(['XADD s MINID = 18446744073709551615-18446744073709551615 1-0 f v']);
    expect(server.run('XLEN', 's')).toBe(':0\r\n');
  });
});

it('the journal replays to the same stream and groups', async () => {
  const some = fc.uniqueArray(fc.integer({ min: 1, max: 9 }), { maxLength: 8 });
  const references = fc.constantFrom('KEEPREF', 'DELREF', 'ACKED');
  const limit = fc.oneof(
    fc.nat(6).map((length): Word[] => ['MAXLEN', length]),
    fc.nat(10).map((ms): Word[] => ['MINID', ms]),
  );
  const ids = fc.uniqueArray(fc.integer({ min: 1, max: 10 }), { minLength: 1, maxLength: 6 });
  const counted = ids.map((found): Word[] => ['IDS', found.length, ...found]);
  const command = fc.oneof(
    fc.tuple(references, limit).map(([how, to]): Word[] => ['XTRIM', 's', how, ...to]),
    fc.tuple(references, limit).map(([how, to]): Word[] => ['XADD', 's', ...to, how, '*', 'f', 'v']),
    fc.tuple(references, counted).map(([how, which]): Word[] => ['XDELEX', 's', how, ...which]),
    fc.tuple(references, counted).map(([how, which]): Word[] => ['XACKDEL', 's', 'g', how, ...which]),
  );
  let holes = 0;
  await fc.assert(
    fc.property(some, fc.nat(9), fc.array(command, { minLength: 1, maxLength: 4 }), (acked, got, commands) => {
      const server = filled(9, acked, got);
      for (const words of commands) server.run(...words);
      const records = server.records();
      if (records.some(({ words }) => words[0] === 'XDEL')) holes++;
      const again = new InProcess({ replays: true, settings: SETTINGS });
      replay(again, records);
      expect(stateOf(again, LEFT_OUT_OF_JOURNALS)).toEqual(stateOf(server, LEFT_OUT_OF_JOURNALS));
      expect(server.run('DEBUG', 'CHECK')).toBe('+OK\r\n');
    }),
    { numRuns: 100 },
  );
  expect(holes).toBeGreaterThan(20);
});
