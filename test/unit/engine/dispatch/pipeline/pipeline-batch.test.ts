/**
 * Tests which commands run in pipeline batches, and when a batch in program order stops. See also batch-plan.test.ts,
 * queued-batch.test.ts and pipeline-model.test.ts.
 */

import { describe, expect, test } from 'vitest';
import { PROCESS, STATE, STATE_GENERATION } from '../../../../../src/storage/shard/shared-memory.ts';
import { type Command, LEFT, Pipelines, RIGHT, repeat, zigzag } from './pipelines.ts';

const increments = (count: number): Command[] => repeat(count, 'INCR', 'counter');

describe('a pipeline batch', () => {
  test('invalidates WATCH, and serves a client that is blocked on two shards before the next command', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const { server } = pipelines;
    const watcher = server.connect();
    server.runAs(watcher, 'WATCH', LEFT);
    pipelines.send([['BLMOVE', `{${LEFT}}from`, `{${RIGHT}}to`, 'LEFT', 'LEFT', '0']], server.connect());
    const replies = pipelines.send([
      ['INCR', LEFT],
      ['RPUSH', `{${LEFT}}from`, 'x'],
      ['LLEN', `{${LEFT}}from`],
      ['LLEN', `{${RIGHT}}to`],
    ]);
    expect(replies).toBe(':1\r\n:1\r\n:0\r\n:1\r\n');
    expect(pipelines.batched).toBe(4);
    server.runAs(watcher, 'MULTI');
    expect(server.runAs(watcher, 'EXEC')).toBe('*-1\r\n');
  });

  test.each<Command[]>([[['INCR', RIGHT]], [['MSET', LEFT, '7', RIGHT, '7']]])(
    'ends at the first command that its user may not run: %j',
    (forbidden) => {
      const pipelines = new Pipelines({ shards: 2 });
      const { server } = pipelines;
      server.run('ACL', 'SETUSER', 'left', 'on', 'nopass', `~${LEFT}`, '+@all');
      const restricted = server.connect();
      server.runAs(restricted, 'AUTH', 'left', 'any');
      const replies = pipelines.send([['INCR', LEFT], forbidden, ['INCR', LEFT]], restricted);
      expect(replies).toMatch(/^:1\r\n-NOPERM.*\r\n:2\r\n$/);
    },
  );

  test('reports each slow command to SLOWLOG with its own arguments, also if it is sorted', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const { server } = pipelines;
    pipelines.onRecord((count) => (pipelines.uptimeMs += count === 2 ? 50 : 0));
    const commands = zigzag(4, 'SETRANGE', '0').map((command, i) => [...command, `value ${i}`]);
    expect(pipelines.acquisitions(commands)[0]).toMatch(/^sorted/);
    expect(server.run('SLOWLOG', 'GET', '-1').match(/value \d/g)).toEqual(['value 2']);
  });
});

describe('commands in program order', () => {
  test('count their calls and failures', () => {
    const pipelines = new Pipelines();
    const commands: Command[] = [...increments(4), ['LPUSH', 'counter', 'x'], ...increments(3)];
    expect(pipelines.acquisitions(commands)).toEqual(['queued 0: 5', 'queued 0: 3']);
    expect(pipelines.replies).toContain('-WRONGTYPE');
    const stats = pipelines.server.run('INFO', 'commandstats', 'errorstats');
    expect(stats).toMatch(/cmdstat_incr:calls=7,.*failed_calls=0/);
    expect(stats).toMatch(/cmdstat_lpush:calls=1,.*failed_calls=1/);
    expect(stats).toContain('errorstat_WRONGTYPE:count=1');
  });

  test('hand the latch to a waiting thread after the current command', () => {
    const pipelines = new Pipelines();
    const { server, other } = pipelines;
    const [latch] = other.latches;
    pipelines.onRecord((count) => count === 3 && latch.enqueue());
    let published = -1;
    server.access.doorbells[latch.me].ring = () => {
      if (!latch.tryAcquire()) return;
      published = server.records().length;
      latch.release();
    };
    expect(pipelines.acquisitions(increments(16))).toEqual(['queued 0: 3', 'queued 0: 13']);
    expect(published).toBe(3);
  });

  test('yield to the thread that has latch priority', () => {
    const pipelines = new Pipelines();
    const [latch] = pipelines.other.latches;
    pipelines.onRecord((count) => count === 2 && latch.want());
    expect(pipelines.offer(increments(8))).toBe(2);
    expect(latch.tryAcquire()).toBe(true);
  });

  test('stop after the command that fills the snapshot memory', () => {
    const pipelines = new Pipelines();
    pipelines.onRecord((count) => count === 3 && pipelines.server.access.setState(STATE.snapshotFull, true));
    expect(pipelines.send(increments(8))).toBe(':1\r\n:2\r\n:3\r\n');
    expect(pipelines.server.records()).toHaveLength(3);
  });

  test('stop at the reply size limit', () => {
    expect(new Pipelines().offer(increments(8), ':1\r\n'.length)).toBe(2);
  });

  test('stop at a value that is copied outside the latch', () => {
    const pipelines = new Pipelines();
    pipelines.server.run('SET', 'long', 'x'.repeat(200_000));
    const commands = [['GET', 'a'], ['GET', 'long'], ...repeat(2, 'GET', 'a')];
    expect(pipelines.acquisitions(commands)).toEqual(['shared 0: 2', 'shared 0: 2']);
    expect(pipelines.replies).toBe(`$-1\r\n$200000\r\n${'x'.repeat(200_000)}\r\n$-1\r\n$-1\r\n`);
  });

  test('are timed like single commands, and stop once they have taken as long as other threads spin', () => {
    const pipelines = new Pipelines();
    const { server } = pipelines;
    server.run('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
    server.run('CONFIG', 'RESETSTAT');
    server.run('SLOWLOG', 'RESET');
    // Each clock reading advances the time, so that the fifth command of a batch exceeds the limit.
    const callMs = server.access.spinLimits.holderMs / 4.5;
    server.uptimeMs = () => (pipelines.uptimeMs += callMs);
    const commands = Array.from({ length: 15 }, (_, i) => ['LRANGE', `list ${i}`, '0', '-1']);
    expect(pipelines.acquisitions(commands)).toEqual(Array(3).fill('shared 0: 5'));
    const [, micros] = /cmdstat_lrange:calls=15,usec=(\d+),/.exec(server.run('INFO', 'commandstats'))!;
    expect(Math.abs(Number(micros) - 15 * callMs * 1000)).toBeLessThan(1);
    const noted = server.run('SLOWLOG', 'GET', '-1');
    for (let i = 0; i < 15; i++) expect(noted).toContain(`list ${i}\r\n`);
  });

  test('are still batched if they are reads and only writes are paused', () => {
    const pipelines = new Pipelines();
    const { process } = pipelines.server.access;
    process[PROCESS.state] = STATE.pausedWrites + 5 * STATE_GENERATION;
    const reads = repeat(8, 'GET', 'a');
    expect(pipelines.send(reads)).toBe('$-1\r\n'.repeat(8));
    expect(pipelines.batched).toBe(8);
    process[PROCESS.state] = STATE.pausedAll;
    expect(pipelines.send(reads)).toBe('');
  });

  test('stop when the state generation changes', () => {
    const pipelines = new Pipelines();
    const { process } = pipelines.server.access;
    pipelines.onRecord((count) => (process[PROCESS.state] += count === 3 ? STATE_GENERATION : 0));
    expect(pipelines.acquisitions(increments(8))).toEqual(['queued 0: 3', 'queued 0: 5']);
    expect(pipelines.replies).toBe(':1\r\n:2\r\n:3\r\n:4\r\n:5\r\n:6\r\n:7\r\n:8\r\n');
  });
});

const ALONE: [string, (pipelines: Pipelines) => unknown][] = [
  ['in a transaction', ({ server }) => server.run('MULTI')],
  ['without replies', ({ server }) => server.run('CLIENT', 'REPLY', 'OFF')],
  ['for a client that tracks', ({ server }) => server.run('CLIENT', 'TRACKING', 'ON', 'BCAST')],
  ['while the journal cannot follow', ({ server }) => (server.server.journals[0].syncLate = () => true)],
  ['while clients are paused', ({ server }) => server.access.setState(STATE.pausedWrites, true)],
  ['above maxmemory', ({ server }) => Object.assign(server.parts().executor.memory, { maxBytes: 1, isLimited: true })],
  ['while the latch is busy', ({ other }) => other.latches[0].tryAcquire()],
];

test.each(ALONE)('commands are not batched %s', (_, prepare) => {
  const pipelines = new Pipelines();
  pipelines.send(increments(2));
  expect(pipelines.batched).toBe(2);
  prepare(pipelines);
  expect(pipelines.offer(increments(3))).toBe(0);
  expect(pipelines.server.access.latches[0].held()).toBe(false);
});

test('INFO counts latch acquisitions and their commands, but no command that takes no latch', () => {
  const pipelines = new Pipelines({ shards: 2 });
  const { server } = pipelines;
  const counts = () => [...server.run('INFO', 'stats').matchAll(/^latch_(?:holds|comm\w+):(.*)/gm)].map(([, n]) => n);
  pipelines.send([['PING'], ['EVAL', 'return 1', '0'], ['MULTI'], ['PING'], ['EXEC']]);
  expect(counts()).toEqual(['0', '0', '0.00']);
  pipelines.send(increments(10));
  pipelines.send(repeat(20, 'GET', 'counter'));
  pipelines.send([['GET', 'counter']]);
  expect(counts()).toEqual(['3', '31', '10.33']);
  server.run('CONFIG', 'RESETSTAT');
  pipelines.send([['MULTI'], ...increments(2), ['EXEC'], ['EVAL', 'return redis.call("GET", "counter")', '0']]);
  expect(counts()).toEqual(['2', '3', '1.50']);
});
