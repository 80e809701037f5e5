/** Tests the last stage of a sorted batch. pipeline-model.test.ts compares its output with that of single commands. */

import { describe, expect, test, vi } from 'vitest';
import { STATE } from '../../../../../src/storage/shard/shared-memory.ts';
import { frame } from '../../../../support/resp-client.ts';
import { type Command, LEFT, Pipelines, RIGHT, repeat, whenSleeping, zigzag } from './pipelines.ts';

const framesOf = (commands: readonly Command[]): string => Buffer.concat(commands.map(frame)).toString('latin1');
const SELECT = ['SELECT', '0'];
/** The batch runs these commands in the opposite order. */
const DATA_THEN_FLAG: Command[] = [
  ['SET', RIGHT, 'data'],
  ['SET', LEFT, 'flag'],
];

function withStream(): [Pipelines, () => string] {
  const pipelines = new Pipelines({ shards: 2, replicates: true });
  return [pipelines, pipelines.readStream()];
}

describe('a sorted batch with a stream', () => {
  test('appends in program order, and publishes to each journal once', () => {
    const [pipelines, takeStream] = withStream();
    const spies = pipelines.server.server.journals.map((journal) => vi.spyOn(journal, 'publish'));
    const commands = [...DATA_THEN_FLAG, ...zigzag(4, 'APPEND', 'x')];
    expect(pipelines.acquisitions(commands)).toEqual(['sorted 0,1: 6']);
    expect(takeStream()).toBe(framesOf([SELECT, ...commands]));
    expect(spies.map((spy) => spy.mock.calls.length)).toEqual([1, 1]);
  });

  test('keeps the deletion of an expired key in front of the command that has found it', () => {
    const [pipelines, takeStream] = withStream();
    pipelines.server.run('SET', LEFT, '5', 'PX', '1');
    pipelines.server.nowMs += 2;
    takeStream();
    pipelines.send(zigzag(3, 'INCR').slice(1));
    expect(takeStream()).toBe(framesOf([['INCR', RIGHT], ['MULTI'], ['DEL', LEFT], ['INCR', LEFT], ['EXEC']]));
  });

  test('leaves no latch free before it has appended', () => {
    const [pipelines, takeStream] = withStream();
    const { other } = pipelines;
    other.takeTickets(1);
    const resume = (): void => {
      expect(pipelines.server.records().map(({ shard }) => shard)).toEqual([0]);
      expect([other.latches[0].tryAcquire(false), other.latches[0].tryShare(), takeStream()]).toEqual([
        false,
        false,
        '',
      ]);
      other.endTickets();
    };
    whenSleeping(resume, () => pipelines.send(DATA_THEN_FLAG));
    expect([takeStream(), pipelines.busyShards()]).toEqual([framesOf([SELECT, ...DATA_THEN_FLAG]), []]);
  });

  test.each<[string, Command[], number]>([
    ['writes', DATA_THEN_FLAG, 2],
    ['only reads', zigzag(2, 'GET'), 0],
  ])('that %s runs before an older batch has appended, but ends after it', (_, commands, records) => {
    const [pipelines, takeStream] = withStream();
    const { other, server } = pipelines;
    other.takeTickets(0, 1);
    other.passLatchesOn();
    const resume = (): void => {
      expect([server.server.counters.sum('latchCommands'), server.records().length]).toEqual([2, records]);
      expect(takeStream()).toBe('');
      other.endLastStage();
    };
    whenSleeping(resume, () => pipelines.send(commands));
    expect(pipelines.busyShards()).toEqual([]);
  });

  test('appends only the prefix that has run if it stops early', () => {
    const [pipelines, takeStream] = withStream();
    pipelines.send(zigzag(8, 'INCR'));
    takeStream();
    pipelines.onRecord(() => pipelines.server.access.setState(STATE.snapshotFull, true));
    expect(pipelines.offer(zigzag(9, 'DECR').slice(1))).toBe(2);
    expect(takeStream()).toBe(framesOf(zigzag(3, 'DECR').slice(1)));
  });

  test('stops once it has staged a megabyte', () => {
    const [pipelines] = withStream();
    const { server } = pipelines;
    const names = Array.from({ length: 40 }, (_, i) => `{${i % 2 === 0 ? LEFT : RIGHT}}${i}`);
    for (const name of names) server.run('HSETEX', name, 'PX', '1', 'FIELDS', '1', 'f'.repeat(60_000), 'v');
    server.nowMs += 2;
    const acquisitions = pipelines.acquisitions(names.map((name) => ['HSET', name, 'a', 'b']));
    expect(acquisitions.length).toBeGreaterThan(1);
  });

  test('keeps program order if there is no memory to stage its records', () => {
    const [pipelines, takeStream] = withStream();
    vi.spyOn(pipelines.server.parts().executor.ctx.records.stream!, 'reserve').mockReturnValue(false);
    expect(pipelines.acquisitions(DATA_THEN_FLAG)).toEqual(['queued 0,1: 2']);
    expect(takeStream()).toBe(framesOf([SELECT, ...DATA_THEN_FLAG]));
  });
});

test('a batch without a last stage does not use a latch that has only been passed on', () => {
  const [pipelines] = withStream();
  pipelines.other.takeTickets(0);
  pipelines.other.passLatchesOn();
  expect(pipelines.offer(repeat(2, 'INCR', LEFT))).toBe(0);
});

test('keyspace events follow program order', () => {
  const pipelines = new Pipelines({ shards: 2 });
  pipelines.subscribeToEvents();
  const pushes = pipelines.recordPushes();
  expect(pipelines.acquisitions(DATA_THEN_FLAG)).toEqual(['sorted 0,1: 2']);
  expect(pushes.map((push) => push.split(' ')[3])).toEqual([RIGHT, RIGHT, LEFT, LEFT]);
});

test('a tracked key leaves the table under its latch, and is invalidated in program order', () => {
  const pipelines = new Pipelines({ shards: 2 });
  const { server, other } = pipelines;
  const client = server.connect();
  server.runAs(client, 'CLIENT', 'TRACKING', 'ON');
  server.runAs(client, 'MGET', LEFT, RIGHT);
  const pushes = pipelines.recordPushes();
  other.takeTickets(1);
  const resume = (): void => {
    expect([server.server.pushes.tracking.table.countOf(0), pushes]).toEqual([0, []]);
    other.endTickets();
  };
  whenSleeping(resume, () => pipelines.send(DATA_THEN_FLAG));
  expect(pushes.map((push) => push.split(' ')[1])).toEqual(['1', '0']);
});
