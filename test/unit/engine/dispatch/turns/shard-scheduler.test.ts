/**
 * Checks that pipelined commands under one latch behave as if run one by one, and that waiting threads get the latch in
 * between.
 */
import fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { Latch } from '../../../../../native-free-shm/sync/latch.ts';
import type { Session } from '../../../../../src/engine/api/session/session.ts';
import { PipelineReader } from '../../../../../src/engine/dispatch/pipeline-reader.ts';
import { Lane } from '../../../../../src/engine/dispatch/turns/lane.ts';
import { RequestReader } from '../../../../../src/resp/request-reader.ts';
import type { Journal } from '../../../../../src/storage/journal/journal.ts';
import { PROCESS, SHARD, STATE, STATE_GENERATION } from '../../../../../src/storage/shard/shared-memory.ts';
import { frame } from '../../../../support/resp-client.ts';
import { InProcess, type InProcessOptions, WITH_DEBUG } from '../../../commands/in-process.ts';

type Command = readonly string[];
const WIDE = Number.POSITIVE_INFINITY;
/** The acceptor's number: a thread that may hold latches and is not the worker. */
const OTHER_THREAD = 1;

class Pipelines {
  readonly server: InProcess;
  /** The number of commands in each run of a lane alone, since the last takeRan(). */
  ran: number[] = [];

  constructor(options: InProcessOptions = {}) {
    this.server = new InProcess(options);
  }

  open(session: Session, commands: readonly Command[]): Lane {
    const { executor, reply } = this.server.parts();
    const input = Buffer.concat(commands.map(frame));
    const lane = new Lane(new PipelineReader(executor), reply, executor.batch);
    lane.open(session, new RequestReader(), input, 0, input.length);
    return lane;
  }

  /** Sends the commands as one pipeline and returns their concatenated replies. */
  send(commands: readonly Command[], session: Session = this.server.session, stopBytes = WIDE, untimed = 1000): string {
    this.server.timing.countdown.fill(untimed);
    return this.finish(this.open(session, commands), stopBytes);
  }

  /** Runs the rest of a lane alone, and returns those replies. Each run stops beyond `stopBytes`. */
  finish(lane: Lane, stopBytes = WIDE): string {
    const { dispatcher, executor, reply } = this.server.parts();
    const { pipeline } = lane;
    while (lane.pos < lane.end) {
      if (lane.next === pipeline.count) lane.parse();
      lane.stopAt = reply.pos + stopBytes;
      const ran = dispatcher.scheduler.runAlone(lane);
      if (ran > 0) this.ran.push(ran);
      else {
        dispatcher.dispatchCommand(lane.session!, pipeline.commands[lane.next], pipeline.args[lane.next]);
        lane.pos = pipeline.ends[lane.next++];
      }
    }
    executor.batch.clear();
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

describe('commands under one latch', () => {
  test('reply and journal the same as when run one by one', () => {
    let together = 0;
    fc.assert(
      fc.property(fc.array(command, { maxLength: 60 }), (commands) => {
        const pipelines = new Pipelines({ shards: 2, settings: WITH_DEBUG });
        const single = new Pipelines({ shards: 2, settings: WITH_DEBUG });
        const replies = pipelines.send(commands);
        expect(replies).toBe(commands.map((one) => single.send([one])).join(''));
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
    const { scheduler } = pipelines.server.parts().dispatcher;
    const run = scheduler.runAlone.bind(scheduler);
    const lengths: number[] = [];
    scheduler.runAlone = (lane) => {
      const ran = run(lane);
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
    const lane = pipelines.open(session, increments(3));
    lane.parse();
    expect(dispatcher.scheduler.runAlone(lane)).toBe(0);
    expect(pipelines.server.access.latches[0].held()).toBe(false);
  });
});

/** Runs a pipeline for each session, together. Returns the replies and the effects of each. */
function together(pipelines: Pipelines, sent: readonly (readonly [Session, readonly Command[]])[]) {
  const { dispatcher, executor, reply } = pipelines.server.parts();
  pipelines.server.timing.countdown.fill(1000);
  const lanes = sent.map(([session, commands]) => pipelines.open(session, commands));
  dispatcher.scheduler.begin();
  for (const lane of lanes) if (lane.parse() >= 0 && dispatcher.scheduler.add(lane)) lane.keepReplies(WIDE, WIDE);
  while (dispatcher.scheduler.runSome());
  return lanes.map((lane) => {
    const { batch } = executor;
    const { keptCount } = lane;
    reply.simple('earlier reply');
    const start = reply.pos;
    lane.handOver();
    const touched = [...batch.touched.subarray(0, batch.touchedCount)].sort();
    const written = [...batch.written.between(batch.written.endBatch(), batch.written.ended)].map((at) => at - start);
    const effects = { touched, wrote: batch.wrote, written };
    const kept = reply.buf.toString('latin1', start, reply.pos);
    reply.rewind(0);
    batch.clear();
    return { kept, keptCount, effects, finish: () => kept + pipelines.finish(lane) };
  });
}

describe('lanes that run together', () => {
  /** These keys are in shards 0 and 1 of two. */
  const [LEFT, RIGHT] = ['b', 'a'];
  const incr = (...keys: string[]): Command[] => keys.map((one) => ['INCR', one]);
  const numbers = (...all: number[]): string => all.map((n) => `:${n}\r\n`).join('');
  const run = (pipelines: Pipelines, ...all: Command[][]) =>
    together(
      pipelines,
      all.map((commands) => [pipelines.server.connect(), commands]),
    );

  test('reply and journal the same as one after the other, in databases of their own', () => {
    let kept = 0;
    fc.assert(
      fc.property(
        fc.array(fc.array(command, { maxLength: 50 }), { maxLength: 5 }),
        fc.integer({ min: 1, max: 5 }),
        (all, shards) => {
          const [own, single] = [0, 1].map(() => new Pipelines({ shards, settings: WITH_DEBUG }));
          const sessionsOf = ({ server }: Pipelines) => all.map((_, db) => Object.assign(server.connect(), { db }));
          const results = together(
            own,
            sessionsOf(own).map((session, i) => [session, all[i]]),
          );
          const expected = sessionsOf(single).map((session, i) =>
            all[i].map((one) => single.send([one], session)).join(''),
          );
          expect(results.map(({ finish }) => finish())).toEqual(expected);
          const [records, others] = [own, single].map(({ server }) => server.effects());
          expect(records.toSorted()).toEqual(others.toSorted());
          const digests = [own, single].map(({ server }) => server.digest(server.connect()));
          expect(digests[0]).toBe(digests[1]);
          const counts = [own, single].map(({ server }) => server.server.counters.sum('commandsProcessed'));
          expect(counts[0]).toBe(counts[1]);
          for (const { keptCount } of results) kept += keptCount;
        },
      ),
    );
    expect(kept).toBeGreaterThan(0);
  });

  test('share one hold for each shard, and keep their order', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const release = vi.spyOn(Latch.prototype, 'release');
    const lanes = Array.from({ length: 10 }, () => [pipelines.server.connect(), incr(RIGHT, LEFT, RIGHT)] as const);
    release.mockClear();
    const results = together(pipelines, lanes);
    expect(release).toHaveBeenCalledTimes(3);
    release.mockRestore();
    expect(results.map(({ kept }) => kept)).toEqual(lanes.map((_, i) => numbers(i + 1, i + 1, i + 11)));
  });

  test('have only their own effects, at the offsets of their own replies', () => {
    const reads: Command[] = [
      ['GET', LEFT],
      ['GET', LEFT],
    ];
    const results = run(new Pipelines({ shards: 2 }), [['GET', RIGHT], ...incr(LEFT, RIGHT)], reads);
    expect(results.map(({ effects }) => effects)).toEqual([
      { touched: [0, 1], wrote: true, written: [5, 9] },
      { touched: [0], wrote: false, written: [] },
    ]);
  });

  test('use the free shard while the other is busy, and then stop', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const { access } = pipelines.server;
    expect(new Latch(access.headers[1].i32, SHARD.latch, OTHER_THREAD, access.doorbells).tryAcquire()).toBe(true);
    const results = run(pipelines, incr(RIGHT, LEFT), incr(LEFT, LEFT, RIGHT, LEFT));
    expect(results.map(({ kept }) => kept)).toEqual(['', numbers(1, 2)]);
    expect(access.latches[0].held()).toBe(false);
  });

  test('stop each at the first command that its user may not run', () => {
    const pipelines = new Pipelines({ shards: 2 });
    const { server } = pipelines;
    server.run('ACL', 'SETUSER', 'left', 'on', 'nopass', `~${LEFT}`, '+@all');
    const restricted = server.connect();
    server.runAs(restricted, 'AUTH', 'left', 'any');
    const commands = incr(LEFT, RIGHT, LEFT);
    const results = together(
      pipelines,
      [server.session, restricted].map((session) => [session, commands]),
    );
    expect(results.map(({ keptCount }) => keptCount)).toEqual([3, 1]);
    expect(results[1].finish()).toMatch(/^:2\r\n-NOPERM.*\r\n:4\r\n$/);
  });

  test('release the latch after about 64 short commands', () => {
    const pipelines = new Pipelines();
    const lanes = Array.from({ length: 12 }, () => [pipelines.server.connect(), increments(16)] as const);
    const release = vi.spyOn(Latch.prototype, 'release');
    together(pipelines, lanes);
    expect(release).toHaveBeenCalledTimes(3);
    release.mockRestore();
  });

  test('stop when they keep a megabyte of replies', () => {
    const pipelines = new Pipelines();
    pipelines.server.run('SET', 'long', 'x'.repeat(600_000));
    const gets: Command[] = Array(4).fill(['GET', 'long']);
    expect(run(pipelines, gets, gets).reduce((sum, { keptCount }) => sum + keptCount, 0)).toBe(2);
  });

  test('break watches, and serve a blocked client before the next command', () => {
    const pipelines = new Pipelines();
    const { server } = pipelines;
    const watcher = server.connect();
    server.runAs(watcher, 'WATCH', 'counter');
    pipelines.send([['BLPOP', 'list', '0']], server.connect());
    const push: Command[] = [
      ['RPUSH', 'list', 'x'],
      ['LLEN', 'list'],
    ];
    expect(run(pipelines, push, increments(2)).map(({ kept }) => kept)).toEqual([numbers(1, 0), numbers(1, 2)]);
    server.runAs(watcher, 'MULTI');
    expect(server.runAs(watcher, 'EXEC')).toBe('*-1\r\n');
  });
});
