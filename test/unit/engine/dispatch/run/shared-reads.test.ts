/**
 * Tests which commands run while another thread holds all latches in shared mode, and which wait until it releases
 * them.
 */
import { describe, expect, test } from 'vitest';
import { Latch } from '../../../../../native-free-shm/sync/latch.ts';
import { systemScheduler } from '../../../../../native-free-shm/sync/scheduler.ts';
import { SpinLimits } from '../../../../../native-free-shm/sync/spin-limits.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { SHARD } from '../../../../../src/storage/shard/shared-memory.ts';
import { InProcess } from '../../../commands/in-process.ts';

/** The acceptor's thread number, used here for a thread other than the worker that may hold latches. */
const OTHER_THREAD = 1;

function withData(): InProcess {
  const server = new InProcess({ shards: 2 });
  server.run('MSET', 'a', '1', 'b', '2');
  server.run('SET', 'brief', '3', 'PX', '10');
  server.run('HSET', 'hash', 'brief', '1', 'lasting', '2');
  server.run('HPEXPIRE', 'hash', '10', 'FIELDS', '1', 'brief');
  server.run('PFADD', 'visitors', 'x');
  server.effects();
  return server;
}

/** Returns the reply to a command while another thread reads, or null if the command has to wait. */
function besideReader(server: InProcess, ...words: string[]): string | null {
  const { headers, doorbells } = server.access;
  const others = headers.map(
    ({ i32 }) => new Latch(i32, SHARD.latch, OTHER_THREAD, doorbells, new SpinLimits(systemScheduler)),
  );
  for (const latch of others) expect(latch.tryShare()).toBe(true);
  const { dispatcher, executor, reply } = server.parts();
  const session = server.connect();
  executor.time.quantumClockMs = server.nowMs;
  dispatcher.dispatch(session, Args.of(...words));
  const answer = reply.buf.toString('latin1', 0, reply.pos);
  reply.rewind(0);
  for (const latch of others) latch.release();
  expect(server.access.latches.some((latch) => latch.held())).toBe(false);
  expect(answer === '').toBe(session.parked);
  return session.parked ? null : answer;
}

describe('while another reader holds the shared latch', () => {
  test.each([
    [['GET', 'a'], '$1\r\n1\r\n'],
    [['MGET', 'a', 'b', 'none'], '*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n'],
    [['HLEN', 'hash'], ':2\r\n'],
    [['PTTL', 'brief'], ':10\r\n'],
    [['LLEN', 'a'], '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n'],
  ])('%j runs without waiting', (words, reply) => {
    expect(besideReader(withData(), ...words)).toBe(reply);
  });

  test.each([
    ['a write', ['SET', 'a', '2']],
    ['a read that stores its result', ['PFCOUNT', 'visitors']],
    ['the first read of a key version', ['OBJECT', 'VERSION', 'a']],
    ['a read of all keys', ['KEYS', '*']],
  ])('%s waits', (_, words) => {
    expect(besideReader(withData(), ...words)).toBe(null);
  });

  test.each([[['GET', 'brief']], [['MGET', 'a', 'brief']], [['HGETALL', 'hash']], [['HGET', 'hash', 'brief']]])(
    '%j waits without changing anything if it finds an expired key or field',
    (words) => {
      const server = withData();
      const stats = () => server.run('INFO', 'stats').match(/(keyspace|expired)_\w+:\d+/g);
      const before = stats();
      server.nowMs += 20;
      expect(besideReader(server, ...words)).toBe(null);
      expect(server.effects()).toEqual([]);
      expect(stats()).toEqual(before);
    },
  );

  test('a read waits if keymiss notifications are enabled, or if the time of its shard is ahead of the clock', () => {
    const announcing = withData();
    announcing.run('CONFIG', 'SET', 'notify-keyspace-events', 'Em');
    announcing.settings.refresh();
    expect(besideReader(announcing, 'GET', 'a')).toBe(null);
    const ahead = withData();
    ahead.nowMs -= 1000;
    expect(besideReader(ahead, 'GET', 'a')).toBe(null);
  });
});

test('a read that reruns under an exclusive latch deletes the expired key, and counts each key once', () => {
  const server = withData();
  server.run('CONFIG', 'RESETSTAT');
  server.nowMs += 20;
  expect(server.run('MGET', 'a', 'brief', 'b')).toBe('*3\r\n$1\r\n1\r\n$-1\r\n$1\r\n2\r\n');
  expect(server.effects()).toHaveLength(1);
  expect(server.run('INFO', 'stats')).toMatch(/expired_keys:1\r.*keyspace_hits:2\r\nkeyspace_misses:1\r/s);
});

test('a handler that modifies its shard under a shared latch is aborted, and reruns under an exclusive latch', () => {
  const server = withData();
  const get = server.parts().executor.commands.byName('get')!;
  const handler = get.run!;
  const readOnly: boolean[] = [];
  const changing: typeof handler = (ctx, args, reply, prepared) => {
    handler(ctx, args, reply, prepared);
    readOnly.push(ctx.ks.arena.isReadOnly);
    ctx.ks.arena.release(ctx.ks.arena.allocate(16));
  };
  Object.assign(get, { run: changing });
  try {
    expect(server.run('GET', 'a')).toBe('$1\r\n1\r\n');
  } finally {
    Object.assign(get, { run: handler });
  }
  expect(readOnly).toEqual([true, false]);
});
