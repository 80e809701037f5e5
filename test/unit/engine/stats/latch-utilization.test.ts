/** Tests for how long each kind of command counts as holding its latches, and the utilization that INFO reports. */
import { afterEach, expect, test, vi } from 'vitest';
import { Latch } from '../../../../native-free-shm/sync/latch.ts';
import { CALLER } from '../../../../src/engine/dispatch/account/command-timing.ts';
import { PipelineReader } from '../../../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import { createShardLoads, ShardLoads } from '../../../../src/engine/stats/shard-loads.ts';
import { frameText } from '../../../../src/resp/request-frame.ts';
import { RequestReader } from '../../../../src/resp/request-reader.ts';
import { InProcess } from '../../commands/in-process.ts';

/** The keys of shard 0 and of shard 1. */
const [KEY_0, KEY_1] = ['b', 'a'];

afterEach(() => vi.restoreAllMocks());

/** A server with two shards, whose clock advances by 1 µs for each handler that runs under exclusive latches. */
class TimedServer extends InProcess {
  clockMs = 1;

  constructor() {
    super({ shards: 2 });
    this.uptimeMs = () => this.clockMs;
    const { executor } = this.parts();
    const runCommand = executor.runCommand.bind(executor);
    vi.spyOn(executor, 'runCommand').mockImplementation((...parameters) => {
      this.clockMs += 0.001;
      runCommand(...parameters);
    });
  }

  held(): number[] {
    return [0, 1].map((shard) => Math.round(10 * this.server.shardLoads.heldMicros(shard)) / 10);
  }

  /** Runs the commands in pipeline batches. */
  runBatched(commands: readonly string[][]): void {
    const { dispatcher, executor, reply } = this.parts();
    const pipeline = new PipelineReader(executor);
    const input = Buffer.from(commands.map((words) => frameText(words)).join(''));
    executor.time.quantumClockMs = this.nowMs;
    pipeline.read(new RequestReader(), input, 0, input.length, 0);
    expect(dispatcher.dispatchBatch(this.session, pipeline, 0, Infinity)).toBe(commands.length);
    executor.dependencies.clear();
    reply.rewind(0);
  }
}

test('a write counts for the latches of its keys, and a sample counts for the untimed calls', () => {
  const server = new TimedServer();
  server.run('MSET', KEY_0, 'v', KEY_1, 'v');
  for (let i = 0; i < 16 + 256; i++) server.run('SET', KEY_1, 'v');
  expect(server.held()).toEqual([1, 1 + 16 + 256]);
});

test('a read and a command without keys count for no latch', () => {
  const server = new TimedServer();
  server.uptimeMs = () => (server.clockMs += 0.001);
  server.run('GET', KEY_0);
  server.run('MGET', KEY_0, KEY_1);
  server.run('PING');
  server.run('CLIENT', 'ID');
  server.run('EVAL', 'return 1', 0);
  expect(server.held()).toEqual([0, 0]);
});

test('EXEC counts once, and as a whole for each of its latches', () => {
  const server = new TimedServer();
  server.run('MULTI');
  for (const key of [KEY_0, KEY_1, KEY_1]) server.run('INCR', key);
  server.run('EXEC');
  expect(server.held()).toEqual([3, 3]);
});

test('a script counts once, also for the latch of a key that it has not declared', () => {
  const server = new TimedServer();
  const script = 'redis.call("INCR", KEYS[1]) return redis.call("GET", ARGV[1])';
  server.run('EVAL', script, 1, KEY_0, KEY_0);
  expect(server.held()).toEqual([2, 0]);
  server.run('EVAL', script, 1, KEY_0, KEY_1);
  expect(server.held()).toEqual([4, 2]);
});

test('the time for which a command spins for its latch does not count', () => {
  const server = new TimedServer();
  const { acquireSpin } = Latch.prototype;
  vi.spyOn(Latch.prototype, 'tryAcquire').mockReturnValueOnce(false);
  vi.spyOn(Latch.prototype, 'acquireSpin').mockImplementationOnce(function (this: Latch, closes) {
    server.clockMs += 0.02;
    return acquireSpin.call(this, closes);
  });
  server.run('SET', KEY_0, 'v');
  expect(Math.round(server.server.shardLoads.busyMicros(0))).toBe(21);
  expect(server.held()).toEqual([1, 0]);
});

test.each([
  ['divides its time among its latches', 'FT.SEARCH', ['index', '*'], [5, 5]],
  ['counts for no latch if it shares them', 'VSIM', [KEY_0, 'ELE', 'x'], [0, 0]],
])('a command with steps %s', (_, name, words, held) => {
  const server = new TimedServer();
  const { executor } = server.parts();
  const pipeline = new PipelineReader(executor);
  const input = Buffer.from(frameText([name, ...words]));
  pipeline.read(new RequestReader(), input, 0, input.length, 0);
  const [command, args] = [pipeline.commands[0]!, pipeline.args[0]];
  executor.router.route(command, args, 0);
  server.timing.now();
  server.timing.record(command, args, 0.01, true, server.session, 0, CALLER.client);
  expect(server.held()).toEqual(held);
});

test.each([
  ['a sorted batch counts for each latch only while it runs that shard', false, [70, 210]],
  ['a batch in program order counts as a whole for each of its latches', true, [280, 280]],
])('%s', (_, hasLongReplies, held) => {
  const server = new TimedServer();
  server.timing.countdown.fill(1000);
  for (let i = 0; i < 70; i++) {
    server.session.hasLongReplies = hasLongReplies;
    server.runBatched([KEY_1, KEY_0, KEY_1, KEY_1].map((key) => ['INCR', key]));
  }
  expect(server.held()).toEqual(held);
});

test('the utilization is the share of the last 1.5 s for which all threads have held the latch', () => {
  const memory = createShardLoads(2, 2);
  const [first, second] = [new ShardLoads(memory, 0), new ShardLoads(memory, 1)];
  let nowMs = 0;
  const hold = (samples: number, micros: number) => {
    for (let i = 0; i < samples; i++) {
      for (const thread of [first, second]) thread.addHeld(1, micros);
      first.sample((nowMs += 100));
    }
    return [second.utilization(0), second.utilization(1)];
  };
  expect(hold(1, 15_000)).toEqual([0, 0]);
  expect(hold(20, 15_000)).toEqual([0, 0.3]);
  expect(hold(5, 0)).toEqual([0, 0.2]);
  expect(hold(10, 0)).toEqual([0, 0]);
  expect(hold(1, 5e6)).toEqual([0, 1]);
});

test('INFO shards shows the held time and the utilization in percent', () => {
  const server = new InProcess({ shards: 2 });
  const { shardLoads } = server.server;
  shardLoads.sample(0);
  shardLoads.addHeld(1, 27_500);
  shardLoads.sample(1000);
  expect(server.run('INFO', 'shards')).toMatch(/^shard1:.*,latch_held_usec=27500,latch_utilization=2\.75,/m);
});
