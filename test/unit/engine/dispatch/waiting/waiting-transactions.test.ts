/** Tests EXEC with busy latches, and compound operations as scripts use them. */

import { expect, test } from 'vitest';
import { DONE, NEEDS_LATCHES } from '../../../../../src/engine/api/session/verdict.ts';
import { FIRST_ATTEMPT } from '../../../../../src/engine/dispatch/acquire/attempt.ts';
import { CompoundOperation } from '../../../../../src/engine/dispatch/run/compound-operation.ts';
import { COMMANDS } from '../../../../../src/features/list.ts';
import { Args } from '../../../../../src/resp/args.ts';
import { ShardList } from '../../../../../src/storage/shard/shard-list.ts';
import { SHARD, SHARD_F64 } from '../../../../../src/storage/shard/shared-memory.ts';
import { InProcess } from '../../../commands/in-process.ts';
import { type RigClient, type RigWorker, WorkerRig } from '../worker-rig.ts';

function begin(worker: RigWorker, client: RigClient, ...commands: string[][]): void {
  worker.send(client, 'MULTI');
  for (const command of commands) expect(worker.send(client, ...command)).toBe('+QUEUED\r\n');
}

function watches(worker: RigWorker): number {
  return worker.watches.tables.reduce((sum, table) => sum + table.watchCount(), 0);
}

test('EXEC waits for a busy latch without holding any other latch', () => {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const [client, other] = [worker.connect(), worker.connect()];
  begin(worker, client, ['SET', rig.keyOf(0), '1'], ['INCR', rig.keyOf(1)]);
  rig.outside.latches[1].tryAcquire();
  expect(worker.send(client, 'EXEC')).toBe(null);
  rig.poll();
  expect(worker.send(other, 'SET', rig.keyOf(0), 'x')).toBe('+OK\r\n');
  expect(rig.outside.headers[0].i32[SHARD.latch]).toBe(0);
  rig.outside.latches[1].release();
  rig.poll();
  expect(client.replies.at(-1)).toBe('*2\r\n+OK\r\n:1\r\n');
  expect(client.positions).toEqual([0, 1]);
  expect(worker.send(client, 'GET', rig.keyOf(0))).toBe('$1\r\n1\r\n');
});

test('a change to a watched key while EXEC waits aborts the transaction', () => {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const [client, other] = [worker.connect(), worker.connect()];
  worker.send(client, 'WATCH', rig.keyOf(0));
  begin(worker, client, ['SET', rig.keyOf(1), '1']);
  rig.outside.latches[1].tryAcquire();
  worker.send(client, 'EXEC');
  worker.send(other, 'SET', rig.keyOf(0), 'x');
  rig.outside.latches[1].release();
  rig.poll();
  expect(client.replies.at(-1)).toBe('*-1\r\n');
  expect([worker.send(other, 'GET', rig.keyOf(1)), watches(worker)]).toEqual(['$-1\r\n', 0]);
});

test('a disconnect while EXEC waits drops the queue, and the watches once the latches are free', () => {
  const rig = new WorkerRig({ shards: 2 });
  const [worker] = rig.workers;
  const [client, other] = [worker.connect(), worker.connect()];
  worker.send(client, 'WATCH', rig.keyOf(0), rig.keyOf(1));
  begin(worker, client, ['SET', rig.keyOf(1), '1']);
  rig.outside.latches[1].tryAcquire();
  worker.send(client, 'EXEC');
  client.session.peer = null;
  client.session.leave();
  expect(watches(worker)).toBe(1);
  rig.outside.latches[1].release();
  worker.server.cleanup.work();
  rig.poll();
  expect([worker.send(other, 'GET', rig.keyOf(1)), watches(worker)]).toEqual(['$-1\r\n', 0]);
});

test('WATCH and EXEC work on the shards of another worker, and any worker can invalidate the watch', () => {
  const rig = new WorkerRig({ workers: 2, shards: 2 });
  const [home, away] = rig.workers;
  const [client, other] = [home.connect(), away.connect()];
  expect(home.send(client, 'WATCH', rig.keyOf(1))).toBe('+OK\r\n');
  begin(home, client, ['SET', rig.keyOf(1), '1']);
  away.send(other, 'SET', rig.keyOf(1), 'x');
  expect(home.send(client, 'EXEC')).toBe('*-1\r\n');
  begin(home, client, ['SET', rig.keyOf(1), '1'], ['GET', rig.keyOf(0)]);
  expect(home.send(client, 'EXEC')).toBe('*2\r\n+OK\r\n$-1\r\n');
  expect(away.send(other, 'GET', rig.keyOf(1))).toBe('$1\r\n1\r\n');
});

test('replies from other threads are inserted at their positions in the EXEC reply', () => {
  const server = new InProcess({ control: { ask: (session) => session.park() } });
  const answers: string[] = [];
  server.run('MULTI');
  for (const command of [['SET', 'a', '1'], ['BGSAVE'], ['GET', 'a'], ['BGSAVE'], ['PING']]) server.run(...command);
  expect(server.run('EXEC')).toBe('');
  expect(server.session.parked).toBe(true);
  for (const text of ['+one\r\n', '+two\r\n']) {
    const whole = server.session.spliced!.fill(Buffer.from(text));
    if (whole !== null) answers.push(whole.toString());
  }
  expect(answers).toEqual(['*5\r\n+OK\r\n+one\r\n$1\r\n1\r\n+two\r\n+PONG\r\n']);
});

test('a running operation can take more latches if they are free and their shards are not ahead in time', () => {
  const rig = new WorkerRig({ shards: 3 });
  const [worker] = rig.workers;
  const { executor, reply } = worker;
  const compound = new CompoundOperation(executor);
  const set = COMMANDS.byName('set')!;
  const run = (shard: number) => compound.runNested(set, Args.of('set', rig.keyOf(shard), 'v'), reply, 0, false);
  const listOf = (...shards: number[]): ShardList => {
    const list = new ShardList(3);
    list.select((shard) => shards.includes(shard));
    return list;
  };
  executor.time.quantumClockMs = rig.nowMs;
  compound.collected.clear();
  compound.collected.add(0);
  expect(compound.latchCollected(reply, true, 0, FIRST_ATTEMPT)).toBe(DONE);
  expect([run(0), run(1)]).toEqual([DONE, NEEDS_LATCHES]);
  rig.outside.latches[2].tryAcquire();
  expect(compound.tryLatchMore(listOf(1, 2))).toBe(false);
  expect([run(1), rig.outside.latches[1].tryAcquire()]).toEqual([NEEDS_LATCHES, true]);
  rig.outside.latches[1].release();
  rig.outside.latches[2].release();
  rig.outside.headers[2].f64[SHARD_F64.newestMs] = rig.nowMs + 5;
  expect(compound.tryLatchMore(listOf(2))).toBe(false);
  expect(compound.tryLatchMore(listOf(1))).toBe(true);
  expect(run(1)).toBe(DONE);
  compound.end(reply, set, 0);
  for (const latch of rig.outside.latches) {
    expect(latch.tryAcquire()).toBe(true);
    latch.release();
  }
});

test('the confirm callback of a compound operation sees the shards of the operation, not of the last routed command', () => {
  const rig = new WorkerRig({ shards: 3 });
  const [{ executor, reply }] = rig.workers;
  const compound = new CompoundOperation(executor);
  let seen: number[] = [];
  const confirm = (): boolean => {
    seen = [...executor.ctx.commandShards];
    return false;
  };
  compound.collected.clear();
  compound.collected.add(1);
  executor.router.route(COMMANDS.byName('dbsize')!, Args.of('dbsize'), 0);
  compound.latchCollected(reply, true, 0, { ...FIRST_ATTEMPT, confirm });
  expect(seen).toEqual([1]);
});
