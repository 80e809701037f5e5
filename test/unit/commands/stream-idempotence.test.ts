/** Idempotent producers: XADD with IDMP and IDMPAUTO, XCFGSET, XIDMPRECORD. */
import { describe, expect, it } from 'vitest';
import { replay } from '../storage/files/stored-state.ts';
import { InProcess } from './in-process.ts';

const add = (server: InProcess, producer: string, id: string | number, value = 'v'): string =>
  server.run('XADD', 's', 'IDMP', producer, id, '*', 'f', value);

/** Returns these XINFO STREAM fields: duration, max ids, producers, ids tracked, ids added, duplicates. */
function numbersOf(server: InProcess): number[] {
  const names = ['idmp-duration', 'idmp-maxsize', 'pids-tracked', 'iids-tracked', 'iids-added', 'iids-duplicates'];
  const info = server.run('XINFO', 'STREAM', 's');
  return names.map((name) => Number(new RegExp(`${name}\\r\\n:(\\d+)`).exec(info)![1]));
}

describe('IDMP', () => {
  it('adds an entry only once per producer and id, and a journal replay restores the tracked ids', () => {
    const server = new InProcess();
    const first = add(server, 'p', 1);
    server.nowMs += 5;
    expect(add(server, 'p', 1, 'other')).toBe(first);
    expect(add(server, 'q', 1)).not.toBe(first);
    expect(server.run('XLEN', 's')).toBe(':2\r\n');
    const id = `${server.nowMs - 5}-0`;
    const records = server.records();
    expect(records.slice(0, 4).map(({ words }) => words.join(' '))).toEqual([
      `XADD s ${id} f v`,
      'XCFGSET s IDMP-DURATION 100 IDMP-MAXSIZE 100',
      `XIDMPRECORD s p 1 ${id}`,
      `XIDMPRECORD s p 1 ${id}`,
    ]);
    const again = new InProcess({ replays: true, settings: { 'stream-idmp-duration': '5' } });
    replay(again, records);
    expect(numbersOf(again)).toEqual([100, 100, 2, 2, 2, 1]);
    expect(numbersOf(server)).toEqual([100, 100, 2, 2, 2, 1]);
  });

  it('forgets an id after the duration, and the oldest id when the max size is exceeded', () => {
    const server = new InProcess({ settings: { 'stream-idmp-maxsize': '2', 'stream-idmp-duration': '10' } });
    const [one, two, three] = [1, 2, 3].map((id) => add(server, 'p', id));
    expect([add(server, 'p', 3), add(server, 'p', 2)]).toEqual([three, two]);
    expect(add(server, 'p', 1)).not.toBe(one);
    server.nowMs += 9999;
    expect(add(server, 'p', 3)).toBe(three);
    server.nowMs += 1;
    expect(numbersOf(server)).toEqual([10, 2, 0, 0, 4, 3]);
    expect(add(server, 'p', 3)).not.toBe(three);
  });

  it('drops inactive producers', () => {
    const server = new InProcess();
    const [ks] = server.access.spaces;
    let max = 0;
    for (let i = 0; i < 5000; i++) {
      server.nowMs += 1000;
      add(server, `producer ${i}`, 1);
      server.run('XTRIM', 's', 'MAXLEN', 1);
      if (i === 500) max = ks.arena.liveBytes();
    }
    expect(ks.arena.liveBytes()).toBeLessThan(max * 1.1);
    expect(numbersOf(server).slice(2, 4)).toEqual([100, 100]);
  });

  it('IDMPAUTO treats an entry with the same field-value pairs in any order as a duplicate', () => {
    const server = new InProcess();
    const auto = (...fields: string[]): string => server.run('XADD', 's', 'IDMPAUTO', 'p', '*', ...fields);
    const first = auto('a', '1', 'b', '2');
    expect(auto('b', '2', 'a', '1')).toBe(first);
    const others = [auto('a', '2', 'b', '1'), auto('a', '1'), auto('a1', '', 'b', '2'), auto('a', '1b', '', '2')];
    expect(new Set([first, ...others]).size).toBe(5);
  });
});

it('XCFGSET clears the tracked ids of a stream only if it changes a setting', () => {
  const server = new InProcess();
  const first = add(server, 'p', 1);
  expect(server.run('XCFGSET', 's', 'IDMP-DURATION', 100)).toBe('+OK\r\n');
  expect(add(server, 'p', 1)).toBe(first);
  expect(server.run('XCFGSET', 's', 'IDMP-DURATION', 7)).toBe('+OK\r\n');
  expect(numbersOf(server)).toEqual([7, 100, 0, 0, 1, 1]);
  expect(add(server, 'p', 1)).not.toBe(first);
  server.run('CONFIG', 'SET', 'stream-idmp-maxsize', 5);
  expect(numbersOf(server)[1]).toBe(100);
});

it('replays records of Redis 8, in which new entries have an id and duplicates do not', () => {
  const server = new InProcess({ replays: true });
  const id = `${server.nowMs}-0`;
  const words = [
    ['XADD', 's', 'IDMP', 'p', '1', id, 'f', 'v'],
    ['XADD', 's', 'IDMP', 'p', '1', '*', 'f', 'v'],
    ['XADD', 's', 'IDMP', 'p', 'unknown', '*', 'f', 'v'],
    ['XIDMPRECORD', 's', 'p', '2', id],
  ];
  replay(
    server,
    words.map((record) => ({ shard: 0, db: 0, words: record })),
  );
  expect(server.run('XLEN', 's')).toBe(':1\r\n');
  expect(numbersOf(server)).toEqual([100, 100, 1, 2, 2, 1]);
});
