/**
 * Tests the rules that keep the order of a pipeline although its batches run shard by shard. An older ticket of another
 * thread makes a batch pause before that shard, and the test acts during the pause.
 */

import { describe, expect, test, vi } from 'vitest';
import { isLatchFree } from '../../../../../native-free-shm/sync/latch.ts';
import { heldByMe } from '../../../../../native-free-shm/sync/latch-watch.ts';
import { CALLS_AFTER_SLOW } from '../../../../../src/engine/dispatch/account/command-timing.ts';
import { withErrors } from '../../../../../src/engine/dispatch/reply/reply-dependencies.ts';
import type { ReplyLedger } from '../../../../../src/engine/dispatch/reply/reply-ledger.ts';
import { FIRST_WORKER, INTEREST, SHARD, SHARD_F64, STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import {
  type Command,
  LEFT,
  OtherThread,
  Pipelines,
  RIGHT,
  repeat,
  THIRD_THREAD,
  whenSleeping,
  whenSpinning,
  zigzag,
} from './pipelines.ts';

const OK = '+OK\r\n';
const bulk = (text: string): string => `$${text.length}\r\n${text}\r\n`;
const integers = (...numbers: number[]): string => numbers.map((n) => `:${n}\r\n`).join('');
const twoShards = (): Pipelines => new Pipelines({ shards: 2 });

/** The first key is in shard 1, and the second is in shard 0. */
const DATA_THEN_FLAG: Command[] = [
  ['SET', RIGHT, 'data'],
  ['SET', LEFT, 'flag'],
];

/** The keys of a full batch. The last one is the only one in shard 0, so a sorted batch cannot stop before it. */
const LAST_RUNS_FIRST = Array.from({ length: 128 }, (_, i) => `{${i < 127 ? RIGHT : LEFT}}${i}`);

/** Runs `work` behind an older ticket of shard 1. Calls `act` when its batch has run shard 0 and sleeps. */
function betweenRuns<T>({ other }: Pipelines, act: () => void, work: () => T): T {
  other.takeTickets(1);
  const resume = (): void => {
    act();
    other.endTickets();
  };
  return whenSleeping(resume, work);
}

/** Returns the shard of each journal record since the last call, in the order of their publication. */
const recordedShards = ({ server }: Pipelines): number[] => server.records().map(({ shard }) => shard);

describe('a sorted batch', () => {
  test('runs shard by shard, and replies in the order of the pipeline', () => {
    const pipelines = twoShards();
    pipelines.server.run('SET', RIGHT, '10');
    pipelines.server.records();
    expect(pipelines.send(zigzag(6, 'INCR'))).toBe(integers(1, 11, 2, 12, 3, 13));
    expect(recordedShards(pipelines)).toEqual([0, 0, 0, 1, 1, 1]);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1 });
  });

  test('begins with a shard whose ticket is served, and releases it before it waits for the next', () => {
    const pipelines = twoShards();
    const { other } = pipelines;
    other.takeTickets(0);
    const resume = (): void => {
      expect(recordedShards(pipelines)).toEqual([1, 1]);
      expect(pipelines.busyShards()).toEqual([0]);
      other.endTickets();
    };
    expect(whenSleeping(resume, () => pipelines.send(zigzag(4, 'INCR')))).toBe(integers(1, 1, 2, 2));
    expect(pipelines.busyShards()).toEqual([]);
  });

  test('publishes the records of each run once', () => {
    const pipelines = twoShards();
    const spies = pipelines.server.server.journals.map((journal) => vi.spyOn(journal, 'publish'));
    pipelines.send(zigzag(100, 'INCR'));
    expect(spies.map((spy) => spy.mock.calls.length)).toEqual([1, 1]);
    expect(pipelines.server.records()).toHaveLength(100);
  });

  test('invalidates WATCH before it releases the shard', () => {
    const pipelines = twoShards();
    const { server } = pipelines;
    const watcher = server.connect();
    server.runAs(watcher, 'WATCH', RIGHT);
    expect(pipelines.acquisitions(zigzag(4, 'INCR'))).toEqual(['sorted 0,1: 4']);
    server.runAs(watcher, 'MULTI');
    expect(server.runAs(watcher, 'EXEC')).toBe('*-1\r\n');
  });

  test('continues after an error, and counts it', () => {
    const pipelines = twoShards();
    const replies = pipelines.send([...zigzag(4, 'INCR'), ['LPUSH', RIGHT, 'x'], ...zigzag(2, 'INCR')]);
    expect(replies).toMatch(/^:1\r\n:1\r\n:2\r\n:2\r\n-WRONGTYPE.*\r\n:3\r\n:3\r\n$/);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1 });
    const stats = pipelines.server.run('INFO', 'commandstats', 'errorstats');
    expect(stats).toMatch(/cmdstat_incr:calls=6,.*failed_calls=0/);
    expect(stats).toMatch(/cmdstat_lpush:calls=1,.*failed_calls=1/);
    expect(stats).toContain('errorstat_WRONGTYPE:count=1');
  });

  test('returns a large value as it was, although a later command of the batch changes it', () => {
    const pipelines = twoShards();
    const value = `${'v'.repeat(60_000)}${'\0'.repeat(9999)}v`;
    pipelines.server.run('SET', RIGHT, value.slice(0, 60_000));
    const replies = pipelines.send([
      ['SETRANGE', RIGHT, '69999', 'v'],
      ['GET', RIGHT],
      ['INCR', LEFT],
      ['SETRANGE', RIGHT, '0', 'w'],
      ['GETDEL', RIGHT],
      ['INCR', LEFT],
    ]);
    expect(replies).toBe(`${integers(70_000)}${bulk(value)}${integers(1, 70_000)}${bulk(`w${value.slice(1)}`)}:2\r\n`);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1 });
  });

  test('truncates its replies at the output limit, and still runs every command', () => {
    const pipelines = twoShards();
    const { reply } = pipelines.server.parts();
    pipelines.server.run('SET', LEFT, 'v'.repeat(70_000));
    reply.max = 1000;
    expect(
      pipelines.offer([
        ['INCR', RIGHT],
        ['GET', LEFT],
        ['INCR', RIGHT],
      ]),
    ).toBe(3);
    expect(reply.isTruncated).toBe(true);
    reply.rewind(0);
    expect(pipelines.server.run('GET', RIGHT)).toBe(bulk('2'));
  });
});

describe('from the first ticket until the last is served', () => {
  test('no reader or holder gets the latch of a shard that the batch has yet to run', () => {
    const pipelines = twoShards();
    const [, latch] = pipelines.other.latches;
    const { i32 } = pipelines.server.access.headers[1];
    const entered: boolean[] = [];
    pipelines.onRecord((_, shard) => {
      if (shard === 0) entered.push(latch.tryShare(), isLatchFree(i32, SHARD.latch), latch.tryAcquire(false));
    });
    expect(pipelines.send(DATA_THEN_FLAG)).toBe(OK + OK);
    expect(recordedShards(pipelines)).toEqual([0, 1]);
    expect(entered).toEqual([false, false, false]);
    expect(latch.tryShare()).toBe(true);
  });

  test.each([
    ['holder', 'tryAcquire'],
    ['sharer', 'tryShare'],
  ] as const)('a batch takes none of its tickets if one of its latches has a %s', (_, acquire) => {
    const pipelines = twoShards();
    const [, latch] = pipelines.other.latches;
    expect(latch[acquire]()).toBe(true);
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(0);
    latch.release();
    expect(pipelines.busyShards()).toEqual([]);
    expect(pipelines.server.records()).toEqual([]);
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(2);
  });
});

test.each(['tryAcquire', 'acquireSpin', 'shareSpin', 'enqueue'] as const)(
  'a failed ordinary acquisition closes the queue to new tickets: %s',
  (acquire) => {
    const pipelines = twoShards();
    const [, latch] = new OtherThread(pipelines.server, THIRD_THREAD).latches;
    pipelines.other.takeTickets(1);
    expect(latch[acquire]()).toBe(false);
    using _sleep = vi.spyOn(Atomics, 'wait').mockImplementation(() => expect.fail('the batch has joined the queue'));
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(0);
    expect(pipelines.server.records()).toEqual([]);
    pipelines.other.endTickets();
    expect(latch[acquire]()).toBe(true);
    latch.release();
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(2);
  },
);

describe('a command without a pipeline', () => {
  const COMMANDS: [Command, string, string][] = [
    [['SET', RIGHT, 'x'], 'exclusive 1: 1', 'queued 1: 1'],
    [['GET', RIGHT], 'shared 1: 1', 'queued 1: 1'],
    [['MSET', LEFT, 'x', RIGHT, 'y'], 'exclusive 0,1: 1', 'queued 0,1: 1'],
    [['MGET', LEFT, RIGHT], 'shared 0,1: 1', 'queued 0,1: 1'],
  ];

  test.each(COMMANDS)('is a batch of one if, and only if, its latch has a queue: %j', (command, alone, behind) => {
    const pipelines = twoShards();
    const { other } = pipelines;
    expect(pipelines.acquisitions([command])).toEqual([alone]);
    other.takeTickets(1);
    const acquisitions = whenSpinning(
      () => other.endTickets(),
      () => pipelines.acquisitions([command]),
    );
    expect(acquisitions).toEqual([behind]);
  });

  test('takes no ticket for a queue on another shard', () => {
    const pipelines = twoShards();
    pipelines.other.takeTickets(1);
    expect(pipelines.acquisitions([['SET', LEFT, 'x']])).toEqual(['exclusive 0: 1']);
  });
});

describe('a ticket holder never adds a latch', () => {
  test.each<[string, Command]>([
    ['a script with an undeclared key', ['EVAL', `return redis.call('INCR', '${RIGHT}')`, '1', LEFT]],
    ['a blocking command', ['BLPOP', `{${LEFT}}list`, '0']],
    ['a command that may lock its keys', ['COPY', `{${LEFT}}list`, `{${RIGHT}}copy`]],
  ])('%s uses ordinary latches between two batches', (_, command) => {
    const pipelines = twoShards();
    pipelines.server.run('RPUSH', `{${LEFT}}list`, 'x');
    const [first, ...rest] = pipelines.acquisitions([...zigzag(2, 'INCR'), command, ...zigzag(2, 'INCR')]);
    expect([first, rest.pop()]).toEqual(['sorted 0,1: 2', 'sorted 0,1: 2']);
    expect(rest.join(' ')).toMatch(/^(exclusive [\d,]+: \d ?)+$/);
  });

  test('an assertion rejects the attempt', () => {
    const pipelines = twoShards();
    const { latched } = pipelines.server.access;
    pipelines.onRecord(() => expect(() => latched.tryAcquire(1)).toThrow('by a thread that has tickets'));
    expect(pipelines.send(repeat(2, 'INCR', LEFT))).toBe(integers(1, 2));
  });
});

describe('what could make a command wait is checked while the tickets are taken', () => {
  /** Offers a batch while another thread holds shard 1, and calls `change` as that thread before it releases it. */
  function offerBehindHolder(pipelines: Pipelines, change: () => void): number {
    const [, latch] = pipelines.other.latches;
    expect(latch.tryAcquire()).toBe(true);
    const finish = (): void => {
      change();
      latch.release();
    };
    return whenSpinning(finish, () => pipelines.offer(DATA_THEN_FLAG));
  }

  test('a batch starts after a holder that has changed nothing', () => {
    expect(offerBehindHolder(twoShards(), () => {})).toBe(2);
  });

  test.each([
    ['blocked a client', INTEREST.waiters],
    ['left blocked clients unserved', INTEREST.settling],
    ['locked a key', INTEREST.locks],
  ])('a batch does not start if the last holder has %s', (_, interest) => {
    const pipelines = twoShards();
    const { i32 } = pipelines.server.access.headers[1];
    expect(offerBehindHolder(pipelines, () => Atomics.or(i32, SHARD.interest, interest))).toBe(0);
    expect(pipelines.busyShards()).toEqual([]);
  });

  test('a batch does not start if the server state has changed since its commands were admitted', () => {
    const pipelines = twoShards();
    expect(offerBehindHolder(pipelines, () => pipelines.server.access.setState(STATE.pausedWrites, true))).toBe(0);
    expect(pipelines.busyShards()).toEqual([]);
  });

  test('a batch does not start if a shard is ahead of the clock, and leaves the times of its shards unchanged', () => {
    const pipelines = twoShards();
    const { server } = pipelines;
    const times = () => server.access.headers.map(({ f64 }) => f64[SHARD_F64.newestMs]);
    server.run('SET', LEFT, 'x');
    server.nowMs += 60_000;
    server.run('SET', RIGHT, 'x');
    server.nowMs -= 60_000;
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(0);
    expect(times()).toEqual([server.nowMs, server.nowMs + 60_000]);
    expect(pipelines.busyShards()).toEqual([]);
  });
});

describe('a batch gets one time with its tickets', () => {
  test('two keys with the same deadline are both alive, although the deadline passes between the runs', () => {
    const pipelines = twoShards();
    const { server } = pipelines;
    pipelines.send(zigzag(2, 'SET', 'x', 'PX', '10'));
    const passDeadline = (): void => {
      server.nowMs += 20;
      // A later batch of another worker stores its time in the shard when it takes its tickets.
      server.access.headers[1].f64[SHARD_F64.newestMs] = server.nowMs;
    };
    const commands = [
      ['GET', RIGHT],
      ['GET', LEFT],
      ['INCR', `{${LEFT}}n`],
    ];
    expect(betweenRuns(pipelines, passDeadline, () => pipelines.send(commands))).toBe(`${bulk('x')}${bulk('x')}:1\r\n`);
  });

  test('later tickets find that time in every shard, even in one that the batch has yet to run', () => {
    const pipelines = twoShards();
    const { server } = pipelines;
    const check = () => expect(server.access.headers[1].f64[SHARD_F64.newestMs]).toBe(server.nowMs);
    betweenRuns(pipelines, check, () => pipelines.send(DATA_THEN_FLAG));
  });

  test('the time is the latest of its shards, even if its own clock reading is older', () => {
    const pipelines = twoShards();
    const { server } = pipelines;
    pipelines.send(zigzag(2, 'SET', 'x', 'PX', '10'));
    server.nowMs += 20;
    server.run('SET', `{${RIGHT}}later`, 'x');
    server.nowMs -= 20;
    expect(pipelines.send(zigzag(2, 'GETDEL'))).toBe('$-1\r\n$-1\r\n');
  });
});

describe('a batch is admitted once and finishes', () => {
  const VALUE = 'v'.repeat(900);
  const sets = (name: string, count: number): Command[] =>
    Array.from({ length: count }, (_, i) => ['SET', `${name}${i}`, VALUE]);

  test('even if maxmemory is reached between its runs', () => {
    const pipelines = twoShards();
    const { memory } = pipelines.server.parts().executor;
    const fill = () => Object.assign(memory, { maxBytes: 1, isLimited: true });
    expect(betweenRuns(pipelines, fill, () => pipelines.send(DATA_THEN_FLAG))).toBe(OK + OK);
    expect(pipelines.send(DATA_THEN_FLAG)).toMatch(/^-OOM.*\r\n-OOM.*\r\n$/);
  });

  test('even if writes are paused between its runs', () => {
    const pipelines = twoShards();
    const pause = () => pipelines.server.access.setState(STATE.pausedWrites, true);
    expect(betweenRuns(pipelines, pause, () => pipelines.send(DATA_THEN_FLAG))).toBe(OK + OK);
    expect(pipelines.offer(DATA_THEN_FLAG)).toBe(0);
  });

  test('a full cache evicts for the whole batch first', () => {
    const pipelines = new Pipelines({ shards: 2, settings: { maxmemory: '2mb', 'maxmemory-policy': 'allkeys-lru' } });
    const { server } = pipelines;
    for (const command of sets('old', 2500)) server.run(...command);
    server.records();
    expect(pipelines.send(sets('new', 128))).toBe(OK.repeat(128));
    const names = server.records().map(({ words }) => words[0]);
    expect(names.join(' ')).toMatch(/^(DEL )+(SET ?){128}$/);
    expect(server.parts().executor.memory.isExceeded()).toBe(false);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1 });
  });

  test('without eviction, the writes that are accepted before maxmemory is reached are a prefix', () => {
    const pipelines = new Pipelines({ shards: 2, settings: { maxmemory: '2mb' } });
    const { server } = pipelines;
    // `run` applies the settings.
    server.run('PING');
    const outcomes = pipelines.send(sets('key', 2500)).replaceAll(/^(.).*\r\n/gm, '$1');
    expect(outcomes).toMatch(/^\++-+$/);
    expect(pipelines.batchCounts()['sorted']).toBeGreaterThan(0);
    expect(server.run('INFO', 'stats')).toMatch(/batches_declined:[1-9]/);
    expect(server.parts().executor.memory.isExceeded(-16_384)).toBe(false);
  });

  test('but not if its commands allocate far more than their input, which would multiply maxmemory', () => {
    const pipelines = new Pipelines({ shards: 2, settings: { maxmemory: '4mb' } });
    const { server } = pipelines;
    // `run` applies the settings.
    server.run('PING');
    // Each command allocates 60 KB.
    expect(pipelines.send(LAST_RUNS_FIRST.map((key) => ['SETBIT', key, '480000', '1']))).toContain('-OOM');
    expect(pipelines.batchCounts()['sorted']).toBeGreaterThan(0);
    expect(server.parts().executor.memory.usedBytes()).toBeLessThan(5 * 2 ** 20);
  });

  test.each([
    ['SETRANGE', '1000000', 'x'],
    ['SETBIT', '8000000', '1'],
    ['BITFIELD', 'GET', 'u8', '0', 'OVERFLOW', 'SAT', 'INCRBY', 'u8', '8000000', '1'],
    ['BITFIELD', 'SET', 'i64', '#125000', '1'],
  ])('and keys are evicted between commands that pad a value to a large size: %s %s', (name, ...rest) => {
    const pipelines = new Pipelines({ shards: 2, settings: { maxmemory: '4mb', 'maxmemory-policy': 'allkeys-lru' } });
    const { server } = pipelines;
    server.run('PING');
    const { memory } = server.parts().executor;
    let peakBytes = 0;
    pipelines.onRecord(() => (peakBytes = Math.max(peakBytes, memory.usedBytes())));
    expect(pipelines.send(LAST_RUNS_FIRST.map((key) => [name, key, ...rest]))).not.toContain('-OOM');
    expect(peakBytes).toBeGreaterThan(3 * 2 ** 20);
    expect(peakBytes).toBeLessThan(6 * 2 ** 20);
  });
});

describe('a thread that has tickets waits in place', () => {
  test('it spins, and does not sleep if the older ticket ends in time', () => {
    const pipelines = twoShards();
    const { other } = pipelines;
    using wait = vi.spyOn(Atomics, 'wait').mockImplementation(() => expect.fail('the worker sleeps'));
    other.takeTickets(1);
    const ran = whenSpinning(
      () => other.endTickets(),
      () => pipelines.offer(DATA_THEN_FLAG),
    );
    expect(ran).toBe(2);
    expect(wait).not.toHaveBeenCalled();
  });

  test('after its first run it sleeps on the futex instead of giving up, and the older operation wakes it', () => {
    const pipelines = twoShards();
    using notify = vi.spyOn(Atomics, 'notify');
    const check = () => expect(recordedShards(pipelines)).toEqual([0]);
    expect(betweenRuns(pipelines, check, () => pipelines.offer(DATA_THEN_FLAG))).toBe(2);
    expect(notify).toHaveBeenCalled();
  });

  test.each<[string, number[], Command[]]>([
    ['a sorted batch', [0, 1], DATA_THEN_FLAG],
    ['a batch in program order', [1], repeat(2, 'MSET', LEFT, 'x', RIGHT, 'y')],
  ])('before its first run it gives up, and cancels all its tickets: %s', (_, olderTickets, commands) => {
    const pipelines = twoShards();
    const { server, other } = pipelines;
    other.takeTickets(...olderTickets);
    expect(pipelines.offer(commands)).toBe(0);
    expect(heldByMe(server.access.latches)).toBe(-1);
    other.endTickets();
    expect(pipelines.busyShards()).toEqual([]);
    expect(server.records()).toEqual([]);
    expect(pipelines.offer(commands)).toBe(2);
  });
});

describe('each run has the duties of a holder', () => {
  test('it waits for an attached reader of its shard', () => {
    const pipelines = twoShards();
    const { readers, latches } = pipelines.server.access;
    latches[1].admitReaders();
    readers.admit(0);
    readers.raise(readers.wordOf(0), 1);
    const finishRead = (): void => {
      expect(recordedShards(pipelines)).not.toContain(1);
      readers.lower(readers.wordOf(0));
    };
    expect(whenSleeping(finishRead, () => pipelines.offer(DATA_THEN_FLAG))).toBe(2);
  });

  test('it follows the segments that an older ticket holder has opened', () => {
    const pipelines = twoShards();
    using follow = vi.spyOn(pipelines.server.access.spaces[1].arena.pool, 'follow');
    // The key exists, so the run allocates no page, which would follow the segments as well.
    pipelines.server.run('SET', RIGHT, 'data');
    const { other } = pipelines;
    other.takeTickets(1);
    const resume = (): void => {
      other.endTickets();
      follow.mockClear();
    };
    whenSleeping(resume, () => pipelines.offer(DATA_THEN_FLAG));
    expect(follow).toHaveBeenCalled();
  });

  test('its thread is known to heldByMe and to the watch for long holds', () => {
    const pipelines = twoShards();
    const { server, other } = pipelines;
    const seen: number[][] = [];
    pipelines.onRecord((_, shard) => seen.push([heldByMe(server.access.latches), other.latches[shard].holder()]));
    const check = () => expect(heldByMe(server.access.latches)).toBe(1);
    betweenRuns(pipelines, check, () => pipelines.offer(DATA_THEN_FLAG));
    expect(seen).toEqual([
      [0, FIRST_WORKER],
      [1, FIRST_WORKER],
    ]);
  });
});

test('reply offsets follow the reordering, so a disk failure replaces exactly the replies to changes', () => {
  const pipelines = twoShards();
  const { executor, reply } = pipelines.server.parts();
  const large = 'v'.repeat(70_000);
  pipelines.server.run('SET', `{${LEFT}}large`, large);
  reply.ok();
  const commands = [
    ['SET', RIGHT, 'data'],
    ['GET', RIGHT],
    ['GET', `{${LEFT}}large`],
    ['INCR', LEFT],
    ['SETNX', RIGHT, 'unchanged'],
    ['APPEND', RIGHT, '!'],
    ['GET', LEFT],
  ];
  expect(pipelines.offer(commands)).toBe(commands.length);
  const { written } = executor.dependencies;
  const offsets = written.between(written.endQuantum(), written.ended);
  const failed = withErrors(reply.buf.subarray(0, reply.pos), 0, offsets, () => Buffer.from('-DISK\r\n'));
  expect(failed.toString().replace(large, '…')).toBe(
    `${OK}-DISK\r\n${bulk('data')}$70000\r\n…\r\n-DISK\r\n:0\r\n-DISK\r\n${bulk('1')}`,
  );
});

describe('a sorted batch that stops early has run a prefix of the pipeline', () => {
  /** Increments a new key with each command. The keys are in shard 1, 1, 1, 0, 1, 0, 1, 0, … */
  const counters = Array.from({ length: 12 }, (_, i) => `{${i < 3 || i % 2 === 0 ? RIGHT : LEFT}}${i}`);
  const withFourth = (command: Command): Command[] => counters.map((key, i) => (i === 3 ? command : ['INCR', key]));

  /** The fourth command runs first, and must stop the batch after the three commands before it. */
  function expectPrefix(pipelines: Pipelines, fourth: Command, itsReply: string): void {
    expect(pipelines.acquisitions(withFourth(fourth))[0]).toBe('sorted 0,1: 4');
    const incremented = pipelines.server.records().filter(({ words }) => words[0] === 'INCR');
    expect(incremented.slice(0, 3).map(({ words }) => words[1])).toEqual(counters.slice(0, 3));
    expect(pipelines.replies.slice(0, 12 + itsReply.length)).toBe(integers(1, 1, 1) + itsReply);
  }

  test('after long replies', () => {
    const pipelines = twoShards();
    const value = 'v'.repeat(2 ** 21);
    pipelines.server.run('HSET', LEFT, 'field', value);
    expectPrefix(pipelines, ['HGET', LEFT, 'field'], bulk(value));
  });

  test('after a slow command', () => {
    const pipelines = twoShards();
    pipelines.onRecord((count) => (pipelines.uptimeMs += count === 1 ? 100 : 0));
    expectPrefix(pipelines, ['SETRANGE', LEFT, '0', 'xy'], ':2\r\n');
  });

  test('after the command that fills the snapshot memory', () => {
    const pipelines = twoShards();
    pipelines.onRecord(() => pipelines.server.access.setState(STATE.snapshotFull, true));
    expectPrefix(pipelines, ['APPEND', LEFT, 'xy'], ':2\r\n');
    expect(pipelines.replies).toBe(integers(1, 1, 1, 2));
  });
});

describe('a batch keeps program order, and INFO counts why', () => {
  const ledger: ReplyLedger = { beginQuantum() {}, use() {}, beforePublish() {}, add() {}, endQuantum: () => null };

  test('under Raft', () => {
    const pipelines = twoShards();
    pipelines.server.parts().executor.dependencies.ledger = ledger;
    expect(pipelines.send(zigzag(4, 'INCR'))).toBe(integers(1, 1, 2, 2));
    expect(recordedShards(pipelines)).toEqual([0, 1, 0, 1]);
    expect(pipelines.batchCounts()).toEqual({ in_order_consensus: 1 });
  });

  test.each<[string, (pipelines: Pipelines) => unknown]>([
    ['under Raft', ({ server }) => (server.parts().executor.dependencies.ledger = ledger)],
    ['with a replica', (pipelines) => pipelines.readStream()],
    ['with keyspace events', (pipelines) => pipelines.subscribeToEvents()],
  ])('within one shard, where it publishes each command separately %s', (_, observe) => {
    const pipelines = new Pipelines({ shards: 2, replicates: true });
    observe(pipelines);
    using publish = vi.spyOn(pipelines.server.server.journals[0], 'publish');
    expect(pipelines.acquisitions(repeat(4, 'INCR', LEFT))).toEqual(['queued 0: 4']);
    expect(publish).toHaveBeenCalledTimes(4);
  });

  test('while a client is blocked on one of its shards', () => {
    const pipelines = twoShards();
    pipelines.send([['BLPOP', `{${RIGHT}}list`, '0']], pipelines.server.connect());
    pipelines.send(zigzag(4, 'INCR'));
    expect(recordedShards(pipelines)).toEqual([0, 1, 0, 1]);
    expect(Object.keys(pipelines.batchCounts())).toEqual(['in_order_blocked_clients']);
  });

  test('if a command uses several shards', () => {
    const pipelines = twoShards();
    const replies = pipelines.send([
      ['INCR', RIGHT],
      ['MGET', LEFT, RIGHT],
      ['INCR', LEFT],
    ]);
    expect(replies).toBe(`:1\r\n*2\r\n$-1\r\n${bulk('1')}:1\r\n`);
    expect(pipelines.batchCounts()).toEqual({ in_order_cross_shard: 1 });
  });

  test('after a batch with long replies, until the replies are short again', () => {
    const pipelines = twoShards();
    pipelines.server.run('SET', `{${LEFT}}long`, 'v'.repeat(60_000));
    pipelines.send([
      ['INCR', RIGHT],
      ['GET', `{${LEFT}}long`],
    ]);
    expect(pipelines.acquisitions(zigzag(4, 'INCR'))).toEqual(['queued 0,1: 4']);
    expect(pipelines.acquisitions(zigzag(4, 'INCR'))).toEqual(['sorted 0,1: 4']);
    expect(pipelines.batchCounts()).toEqual({ sorted: 2, in_order_long_commands: 1 });
  });

  test('if one of its keys has a large string value', () => {
    const pipelines = twoShards();
    pipelines.server.run('SET', LEFT, 'v'.repeat(70_000));
    expect(pipelines.acquisitions(zigzag(4, 'PERSIST'))).toEqual(['queued 0,1: 4']);
    expect(pipelines.batchCounts()).toEqual({ in_order_long_commands: 1 });
  });

  test('and takes no tickets if a command is known to be slow, until its calls have been short for a while', () => {
    const pipelines = twoShards();
    const commands = zigzag(4, 'SETRANGE', '0', 'x');
    pipelines.onRecord((count) => (pipelines.uptimeMs += count === 1 || count === 6 ? 100 : 0));
    pipelines.send(commands.slice(0, 1));
    expect(pipelines.acquisitions(commands), 'after one slow call').toEqual(['sorted 0,1: 4']);
    pipelines.send(commands.slice(0, 1));
    expect(pipelines.acquisitions(commands)).toEqual(['exclusive 0,1: 4']);
    expect(pipelines.batchCounts()).toEqual({ sorted: 1, in_order_long_commands: 1 });
    expect(pipelines.acquisitions(zigzag(4, 'APPEND', 'x'))).toEqual(['sorted 0,1: 4']);
    pipelines.send(zigzag(CALLS_AFTER_SLOW, 'SETRANGE', '0', 'x'));
    expect(pipelines.acquisitions(commands)).toEqual(['sorted 0,1: 4']);
  });
});

test('while a client uses MONITOR, every command runs alone', () => {
  const pipelines = twoShards();
  pipelines.server.runAs(pipelines.server.connect(), 'MONITOR');
  expect(pipelines.acquisitions(zigzag(2, 'INCR'))).toEqual(['exclusive 0: 1', 'exclusive 1: 1']);
  expect(pipelines.server.run('INFO', 'stats')).toContain('batches_declined:1\r\n');
});
