/**
 * Checks that pipelined commands under one latch behave as if run one by one, and that waiting threads get the latch in
 * between.
 */

import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { Latch } from '../../../../native-free-shm/sync/latch.ts';
import type { Session } from '../../../../src/engine/api/session/session.ts';
import { BATCHES_PER_INCREASE } from '../../../../src/engine/dispatch/batch-width.ts';
import { PipelineReader } from '../../../../src/engine/dispatch/pipeline-reader.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import type { Journal } from '../../../../src/storage/journal/journal.ts';
import { PROCESS, SHARD, STATE, STATE_GENERATION } from '../../../../src/storage/shard/shared-memory.ts';
import { InProcess, type InProcessOptions, WITH_DEBUG } from '../../commands/in-process.ts';

type Command = readonly string[];
const WIDE = Number.POSITIVE_INFINITY;
/** The acceptor's thread number, used here for a thread other than the worker that may hold latches. */
const OTHER_THREAD = 1;

class Pipelines {
  readonly server: InProcess;
  private readonly pipeline: PipelineReader;
  /** The number of commands in each batch since the last takeRan(). */
  ran: number[] = [];

  constructor(options: InProcessOptions = {}) {
    this.server = new InProcess(options);
    this.pipeline = new PipelineReader(this.server.parts().executor);
  }

  /** Sends the commands as one pipeline and returns their concatenated replies. */
  send(commands: readonly Command[], session: Session = this.server.session, stopAt = WIDE, untimed = 1000): string {
    const { dispatcher, executor, reply } = this.server.parts();
    this.server.timing.countdown.fill(untimed);
    executor.time.batchClockMs = this.server.nowMs;
    const words = (command: Command) =>
      `*${command.length}\r\n${command.map((word) => `$${Buffer.byteLength(word)}\r\n${word}\r\n`).join('')}`;
    const input = Buffer.from(commands.map(words).join(''));
    const { pipeline } = this;
    for (let pos = 0; pos < input.length; pos = pipeline.ends[pipeline.count - 1]) {
      pipeline.read(new RequestReader(), input, pos, input.length, session.db);
      for (let i = 0; i < pipeline.count; ) {
        const ran = i + 1 < pipeline.count ? dispatcher.pipelineBatch.run(session, pipeline, i, stopAt) : 0;
        if (ran > 0) this.ran.push(ran);
        else dispatcher.dispatchCommand(session, pipeline.commands[i], pipeline.args[i]);
        i += Math.max(ran, 1);
      }
      executor.batch.clear();
    }
    const out = reply.buf.toString('latin1', 0, reply.pos);
    reply.rewind(0);
    return out;
  }

  takeRan(): number[] {
    const { ran } = this;
    this.ran = [];
    return ran;
  }
}

const increments = (count: number): Command[] => Array.from({ length: count }, () => ['INCR', 'counter']);

const key = fc.constantFrom('a', 'b', 'c', 'list', 'hash');
const word = fc.constantFrom('1', '5', 'x', '-3', 'y'.repeat(70), 'z'.repeat(1100));
const command: fc.Arbitrary<Command> = fc.oneof(
  fc.tuple(fc.constantFrom('GET', 'INCR', 'STRLEN', 'TTL', 'LPOP', 'RPOP', 'LLEN', 'HLEN', 'DEL', 'PERSIST'), key),
  fc.tuple(fc.constantFrom('SET', 'APPEND', 'LPUSH', 'RPUSH', 'SADD', 'HGET', 'PEXPIRE'), key, word),
  fc.tuple(fc.constantFrom('HSET', 'LSET', 'ZADD'), key, word, word),
  fc.constantFrom(
    ['PING'],
    ['MULTI'],
    ['EXEC'],
    ['NONSENSE'],
    ['GET'],
    ['MGET', 'a', 'b'],
    ['CLIENT', 'REPLY', 'SKIP'],
  ),
);

const read = fc.tuple(fc.constantFrom('GET', 'STRLEN', 'PTTL', 'LLEN', 'HLEN'), key);
const commandRun = fc.oneof(fc.array(command, { maxLength: 40 }), fc.array(read, { maxLength: 40, size: 'max' }));

/** With two shards, LEFT is in shard 0 and RIGHT is in shard 1. */
const [LEFT, RIGHT] = ['b', 'a'];
const zigzag = (name: string, count: number): Command[] =>
  Array.from({ length: count }, (_, i) => [name, i % 2 === 0 ? LEFT : RIGHT]);

/** Sends a pipeline, and returns one letter per latch acquisition: 's' for shared, 'x' for exclusive. */
function acquisitions(pipelines: Pipelines, commands: readonly Command[]): string {
  let seen = '';
  const { latching } = pipelines.server.parts().executor;
  const acquire = latching.acquireSpinning.bind(latching);
  latching.acquireSpinning = (wanted, shares) => {
    seen += ` ${(shares ? 's' : 'x').repeat(wanted.count)}`;
    return acquire(wanted, shares);
  };
  pipelines.send(commands);
  latching.acquireSpinning = acquire;
  return seen.trim();
}

describe('one latch acquisition of a pipeline batch', () => {
  test('covers all shards of its commands, and is in shared mode if at least eight reads come first', () => {
    const pipelines = new Pipelines({ shards: 2 });
    expect(acquisitions(pipelines, zigzag('INCR', 64))).toBe('xx xx');
    expect(acquisitions(pipelines, zigzag('GET', 64))).toBe('ss ss');
    expect(acquisitions(pipelines, [...zigzag('GET', 8), ...zigzag('INCR', 2)])).toBe('ss xx');
    expect(acquisitions(pipelines, [...zigzag('GET', 7), ...zigzag('INCR', 2)])).toBe('xx');
  });

  /** Makes the worker spin for the latch of shard 0 while these threads hold it, one after the other. */
  function waitBehind({ server }: Pipelines, threads: number[]): void {
    const { i32 } = server.access.headers[0];
    const passOn = (): boolean => {
      i32[SHARD.latch] = threads.shift() ?? 0;
      return true;
    };
    using _clock = vi.spyOn(performance, 'now').mockReturnValue(1);
    using _spin = vi.spyOn(server.access.heartbeats, 'fresh').mockImplementation(passOn);
    passOn();
    expect(server.run('SET', LEFT, '0')).toBe('+OK\r\n');
  }

  test('still covers several shards after waiting for a single other thread', () => {
    const pipelines = new Pipelines({ shards: 2 });
    waitBehind(pipelines, [10, 10, 10]);
    expect(acquisitions(pipelines, zigzag('INCR', 4))).toBe('xx');
  });

  test('covers one shard for writes after waiting for several threads, and later several shards again', () => {
    const pipelines = new Pipelines({ shards: 2 });
    waitBehind(pipelines, [10, 11]);
    expect(acquisitions(pipelines, zigzag('INCR', 4))).toBe('x x x x');
    expect(acquisitions(pipelines, zigzag('GET', 4))).toBe('ss');
    expect(acquisitions(pipelines, zigzag('INCR', BATCHES_PER_INCREASE))).toMatch(/^(x )+xx$/);
  });

  test('switches from shared to exclusive mode when a read finds an expired key', () => {
    const pipelines = new Pipelines({ shards: 2 });
    pipelines.server.run('SET', RIGHT, 'x', 'PX', '1');
    pipelines.server.nowMs += 2;
    expect(acquisitions(pipelines, zigzag('GET', 6))).toBe('ss xx');
    expect(pipelines.server.run('DBSIZE')).toBe(':0\r\n');
  });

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
    expect(pipelines.takeRan()[0]).toBeGreaterThan(1);
    server.runAs(watcher, 'MULTI');
    expect(server.runAs(watcher, 'EXEC')).toBe('*-1\r\n');
  });

  test('ends at the first command that its user may not run', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const { server } = pipelines;
    server.run('ACL', 'SETUSER', 'left', 'on', 'nopass', `~${LEFT}`, '+@all');
    const restricted = server.connect();
    server.runAs(restricted, 'AUTH', 'left', 'any');
    expect(pipelines.send(zigzag('INCR', 3), restricted)).toMatch(/^:1\r\n-NOPERM.*\r\n:2\r\n$/);
  });
});

describe('commands under one latch', () => {
  test('reply and journal the same as when run one by one', () => {
    let together = 0;
    fc.assert(
      fc.property(fc.array(commandRun, { maxLength: 12 }), fc.integer({ min: 1, max: 5 }), (runs, shards) => {
        const pipelines = new Pipelines({ shards, settings: WITH_DEBUG });
        const single = new Pipelines({ shards, settings: WITH_DEBUG });
        for (const commands of runs) {
          const replies = pipelines.send(commands);
          expect(replies).toBe(commands.map((one) => single.send([one])).join(''));
          for (const { server } of [pipelines, single]) server.nowMs += 2;
        }
        expect(pipelines.server.effects()).toEqual(single.server.effects());
        const [own, others] = [pipelines.server, single.server].map(({ server }) => server);
        for (const name of ['commandsProcessed', 'changes', 'keyspaceHits', 'keyspaceMisses'] as const)
          expect(own.counters.sum(name)).toBe(others.counters.sum(name));
        const digests = [pipelines, single].map(({ server }) => server.digest(server.connect()));
        expect(digests[0]).toBe(digests[1]);
        together += pipelines.takeRan().length;
        expect(single.takeRan()).toEqual([]);
      }),
    );
    expect(together).toBeGreaterThan(0);
  });

  test('count their calls and failures', () => {
    const pipelines = new Pipelines();
    const commands: Command[] = [...increments(4), ['LPUSH', 'counter', 'x'], ...increments(3)];
    expect(pipelines.send(commands)).toContain('-WRONGTYPE');
    expect(pipelines.takeRan()).toEqual([5, 3]);
    const stats = pipelines.server.run('INFO', 'commandstats', 'errorstats');
    expect(stats).toMatch(/cmdstat_incr:calls=7,.*failed_calls=0/);
    expect(stats).toMatch(/cmdstat_lpush:calls=1,.*failed_calls=1/);
    expect(stats).toContain('errorstat_WRONGTYPE:count=1');
  });

  test('hand the latch to a waiting thread after the current command', () => {
    const pipelines = new Pipelines();
    const { access } = pipelines.server;
    const other = new Latch(access.headers[0].i32, SHARD.latch, OTHER_THREAD, access.doorbells);
    const journal: Journal = pipelines.server.server.journals[0];
    const publish = journal.publish.bind(journal);
    let published = 0;
    let got = false;
    journal.publish = () => {
      publish();
      published++;
      if (published === 3) expect(other.enqueue()).toBe(false);
      if (published === 4) got = true;
    };
    const ring = access.doorbells[OTHER_THREAD].ring.bind(access.doorbells[OTHER_THREAD]);
    access.doorbells[OTHER_THREAD].ring = () => {
      ring();
      expect([published, got, other.tryAcquire()]).toEqual([3, false, true]);
      other.release();
      published = 100;
    };
    pipelines.send(increments(16));
    expect(published).toBe(113);
    expect(pipelines.takeRan()).toEqual([3, 13]);
  });

  test('yield to the thread that has latch priority', () => {
    const pipelines = new Pipelines();
    const { access } = pipelines.server;
    const other = new Latch(access.headers[0].i32, SHARD.latch, OTHER_THREAD, access.doorbells);
    const journal = pipelines.server.server.journals[0];
    const publish = journal.publish.bind(journal);
    let published = 0;
    journal.publish = () => {
      publish();
      published++;
      if (published === 2) other.want();
    };
    const { pipelineBatch } = pipelines.server.parts().dispatcher;
    const run = pipelineBatch.run.bind(pipelineBatch);
    const lengths: number[] = [];
    pipelineBatch.run = (session, pipeline, from, stopAt) => {
      const ran = run(session, pipeline, from, stopAt);
      lengths.push(ran);
      other.unwant();
      return ran;
    };
    pipelines.send(increments(8));
    expect(lengths).toEqual([2, 6]);
  });

  test('stop after the command that fills the snapshot memory', () => {
    const pipelines = new Pipelines();
    const { access, server } = pipelines.server;
    const publish = server.journals[0].publish.bind(server.journals[0]);
    let published = 0;
    server.journals[0].publish = () => {
      publish();
      if (++published === 3) access.process[PROCESS.state] = STATE.snapshotFull;
    };
    expect(pipelines.send(increments(8))).toBe(':1\r\n:2\r\n:3\r\n');
    expect(pipelines.takeRan()).toEqual([3]);
  });

  test('stop at the reply size limit, and at a value that is copied outside the latch', () => {
    const pipelines = new Pipelines();
    pipelines.send(increments(8), undefined, 0);
    expect(pipelines.takeRan()).toEqual([1, 1, 1, 1, 1, 1, 1]);
    pipelines.server.run('SET', 'long', 'x'.repeat(200_000));
    const replies = pipelines.send([
      ['GET', 'a'],
      ['GET', 'long'],
      ['GET', 'a'],
      ['GET', 'a'],
    ]);
    expect(replies).toBe(`$-1\r\n$200000\r\n${'x'.repeat(200_000)}\r\n$-1\r\n$-1\r\n`);
    expect(pipelines.takeRan()).toEqual([2, 2]);
  });

  test('are timed like single commands, and stop when their time budget is used up', () => {
    const pipelines = new Pipelines();
    const { server } = pipelines;
    server.run('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
    server.run('CONFIG', 'RESETSTAT');
    server.run('SLOWLOG', 'RESET');
    let clockMs = 1000;
    // Each clock read advances the time by 4.5 µs.
    server.uptimeMs = () => (clockMs += 0.0045);
    pipelines.send(
      Array.from({ length: 16 }, (_, i) => ['LRANGE', `list ${i}`, '0', '-1']),
      undefined,
      WIDE,
      0,
    );
    // In each batch the fifth command exceeds 20 µs. The last command runs alone.
    expect(pipelines.takeRan()).toEqual([5, 5, 5]);
    expect(server.run('INFO', 'commandstats')).toMatch(/cmdstat_lrange:calls=16,usec=72,/);
    const noted = server.run('SLOWLOG', 'GET', '-1');
    for (let i = 0; i < 16; i++) expect(noted).toContain(`list ${i}\r\n`);
  });

  test('are still batched if they are reads and only writes are paused', () => {
    const pipelines = new Pipelines();
    const { process } = pipelines.server.access;
    process[PROCESS.state] = STATE.pausedWrites + 5 * STATE_GENERATION;
    const reads: Command[] = Array.from({ length: 8 }, () => ['GET', 'a']);
    expect(pipelines.send(reads)).toBe('$-1\r\n'.repeat(8));
    expect(pipelines.takeRan()).toEqual([8]);
    process[PROCESS.state] = STATE.pausedAll;
    expect(pipelines.send(reads)).toBe('');
    expect(pipelines.takeRan()).toEqual([]);
  });

  test('stop when the state generation changes', () => {
    const pipelines = new Pipelines();
    const { server } = pipelines.server;
    const { process } = pipelines.server.access;
    const publish = server.journals[0].publish.bind(server.journals[0]);
    let published = 0;
    server.journals[0].publish = () => {
      publish();
      if (++published === 3) process[PROCESS.state] += STATE_GENERATION;
    };
    expect(pipelines.send(increments(8))).toBe(':1\r\n:2\r\n:3\r\n:4\r\n:5\r\n:6\r\n:7\r\n:8\r\n');
    expect(pipelines.takeRan()).toEqual([3, 5]);
  });

  const ALONE: [string, (pipelines: Pipelines) => void][] = [
    ['of a transaction', ({ server }) => server.run('MULTI')],
    ['without replies', ({ server }) => server.run('CLIENT', 'REPLY', 'OFF')],
    ['of a client that tracks', ({ server }) => server.run('CLIENT', 'TRACKING', 'ON', 'BCAST')],
    [
      'while the journal cannot follow',
      ({ server }) => {
        server.server.journals[0].syncLate = () => true;
      },
    ],
    [
      'while clients are paused',
      ({ server }) => {
        server.access.process[PROCESS.state] = STATE.pausedWrites;
      },
    ],
    [
      'where memory is limited',
      ({ server }) => {
        Object.assign(server.parts().executor.memory, { maxBytes: 1, isLimited: true });
      },
    ],
    [
      'where the latch is busy',
      ({ server }) => {
        const { access } = server;
        expect(new Latch(access.headers[0].i32, SHARD.latch, OTHER_THREAD, access.doorbells).tryAcquire()).toBe(true);
      },
    ],
  ];

  test.each(ALONE)('are not batched: %s', (_, prepare) => {
    const pipelines = new Pipelines();
    pipelines.send(increments(2));
    expect(pipelines.takeRan()).toEqual([2]);
    prepare(pipelines);
    const { dispatcher, session } = pipelines.server.parts();
    pipelines.server.timing.countdown.fill(1000);
    const pipeline = new PipelineReader(pipelines.server.parts().executor);
    const input = Buffer.from('*2\r\n$4\r\nINCR\r\n$7\r\ncounter\r\n'.repeat(3));
    pipeline.read(new RequestReader(), input, 0, input.length, 0);
    expect(dispatcher.pipelineBatch.run(session, pipeline, 0, WIDE)).toBe(0);
    expect(pipelines.server.access.latches[0].held()).toBe(false);
  });
});

test('INFO counts latch acquisitions and their commands, but no command that takes no latch', () => {
  const pipelines = new Pipelines({ shards: 2 });
  const { server } = pipelines;
  const counts = () => [...server.run('INFO', 'stats').matchAll(/^latch_(?:holds|comm\w+):(.*)/gm)].map(([, n]) => n);
  pipelines.send([['PING'], ['EVAL', 'return 1', '0'], ['MULTI'], ['PING'], ['EXEC']]);
  expect(counts()).toEqual(['0', '0', '0.00']);
  pipelines.send(increments(10));
  pipelines.send(Array(20).fill(['GET', 'counter']));
  pipelines.send([['GET', 'counter']]);
  expect(counts()).toEqual(['3', '31', '10.33']);
  server.run('CONFIG', 'RESETSTAT');
  pipelines.send([['MULTI'], ...increments(2), ['EXEC'], ['EVAL', 'return redis.call("GET", "counter")', '0']]);
  expect(counts()).toEqual(['2', '3', '1.50']);
});
