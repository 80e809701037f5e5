/** Tests how a pipeline is divided into batches, and how each batch gets its latches. */

import { describe, expect, test, vi } from 'vitest';
import { type Command, LEFT, Pipelines, RIGHT, repeat, whenSpinning, zigzag } from './pipelines.ts';

const plan = (commands: Command[]): string[] => new Pipelines({ shards: 2 }).acquisitions(commands);
const MSET = ['MSET', LEFT, '1', RIGHT, '2'];

describe('writes', () => {
  test('of several shards are sorted, up to 128 at a time', () => {
    expect(plan(zigzag(130, 'INCR'))).toEqual(['sorted 0,1: 128', 'sorted 0,1: 2']);
  });

  test('of one shard take only its ticket, and are published once', () => {
    const pipelines = new Pipelines({ shards: 2 });
    using publish = vi.spyOn(pipelines.server.server.journals[1], 'publish');
    expect(pipelines.acquisitions(repeat(100, 'INCR', RIGHT))).toEqual(['queued 1: 100']);
    expect(publish).toHaveBeenCalledOnce();
  });

  test('with long arguments run alone', () => {
    const long = ['SET', LEFT, 'x'.repeat(2000)];
    expect(plan([...zigzag(2, 'INCR'), long, ...zigzag(2, 'STRLEN')])).toEqual([
      'sorted 0,1: 2',
      'exclusive 0: 1',
      'shared 0,1: 2',
    ]);
  });

  test('get one exclusive acquisition for each run on a shard with blocked clients', () => {
    const pipelines = new Pipelines({ shards: 2 });
    pipelines.send([['BLPOP', `{${RIGHT}}list`, '0']], pipelines.server.connect());
    const commands = [...repeat(2, 'INCR', LEFT), ...repeat(3, 'INCR', RIGHT), ...repeat(2, 'INCR', LEFT)];
    expect(pipelines.acquisitions(commands)).toEqual(['queued 0: 2', 'exclusive 1: 3', 'queued 0: 2']);
  });
});

describe('reads', () => {
  test('share their latches, 32 at a time', () => {
    expect(plan(zigzag(64, 'GET'))).toEqual(['shared 0,1: 32', 'shared 0,1: 32']);
  });

  test('of several shards join the sorted batch of the writes around them', () => {
    const commands = [...zigzag(20, 'GET'), ...zigzag(2, 'INCR'), ...zigzag(20, 'GET')];
    expect(plan(commands)).toEqual(['sorted 0,1: 42']);
  });

  test('of one shard get a shared batch in front of writes if there are at least 16', () => {
    const afterReads = (reads: number) => [...repeat(reads, 'GET', LEFT), ...repeat(2, 'INCR', LEFT)];
    expect(plan(afterReads(16))).toEqual(['shared 0: 16', 'queued 0: 2']);
    expect(plan(afterReads(15))).toEqual(['queued 0: 17']);
  });

  test.each<[string, Command[], string]>([
    ['of several shards take tickets if a latch has a queue', zigzag(4, 'GET'), 'sorted 0,1: 4'],
    ['of one shard wait for the end of its queue, and then share the latch', repeat(4, 'GET', RIGHT), 'shared 1: 4'],
  ])('%s', (_, commands, expected) => {
    const pipelines = new Pipelines({ shards: 2 });
    pipelines.other.takeTickets(1);
    const acquisitions = whenSpinning(
      () => pipelines.other.endTickets(),
      () => pipelines.acquisitions(commands),
    );
    expect(acquisitions).toEqual([expected]);
  });

  test('continue with tickets from the first read that finds an expired key', () => {
    const pipelines = new Pipelines({ shards: 2 });
    pipelines.server.run('SET', RIGHT, 'x', 'PX', '1');
    pipelines.server.nowMs += 2;
    expect(pipelines.acquisitions(zigzag(6, 'GET'))).toEqual(['shared 0,1: 1', 'sorted 0,1: 5']);
    expect(pipelines.server.run('DBSIZE')).toBe(':0\r\n');
  });
});

describe('multi-key commands', () => {
  test('share one acquisition if they are consecutive, and are published once', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const spies = pipelines.server.server.journals.map((journal) => vi.spyOn(journal, 'publish'));
    const mget = ['MGET', RIGHT, LEFT];
    expect(pipelines.acquisitions([MSET, mget, ['DEL', LEFT, RIGHT], mget, MSET])).toEqual(['queued 0,1: 5']);
    expect(pipelines.replies).toBe('+OK\r\n*2\r\n$1\r\n2\r\n$1\r\n1\r\n:2\r\n*2\r\n$-1\r\n$-1\r\n+OK\r\n');
    expect(spies.map((spy) => spy.mock.calls.length)).toEqual([1, 1]);
  });

  test('share the latches if all of them are reads', () => {
    expect(plan(repeat(8, 'MGET', LEFT, RIGHT))).toEqual(['shared 0,1: 8']);
  });

  test('are sorted if each uses one shard', () => {
    expect(plan(zigzag(8, 'DEL'))).toEqual(['sorted 0,1: 8']);
  });

  test('leave a run of at least 16 single-shard commands to a sorted batch', () => {
    const around = (count: number) => [MSET, MSET, ...zigzag(count, 'INCR'), MSET, MSET];
    expect(plan(around(16))).toEqual(['queued 0,1: 2', 'sorted 0,1: 16', 'queued 0,1: 2']);
    expect(plan(around(15))).toEqual(['queued 0,1: 19']);
  });

  test('get several batches if they have many arguments together', () => {
    const wide = ['DEL', ...zigzag(99, '').map(([, key]) => key)];
    expect(plan(repeat(6, ...wide))).toEqual(['queued 0,1: 3', 'queued 0,1: 3']);
  });

  test('run alone if their work is not bounded by their arguments', () => {
    expect(plan(repeat(2, 'SUNIONSTORE', LEFT, RIGHT))).toEqual(['exclusive 0,1: 1', 'exclusive 0,1: 1']);
  });
});
