/** The time that commands wait for latches, as INFO shows it in `latch_wait_usec`. */
import { expect, test } from 'vitest';
import { COUNTER } from '../../../../../src/engine/stats/server-counters.ts';
import { WorkerRig } from '../worker-rig.ts';

/** Creates two workers: worker 0 owns shard 0, and worker 1 owns shard 1. The client is connected to worker 0. */
function twoWorkers() {
  const rig = new WorkerRig({ workers: 2, shards: 2 });
  const [worker] = rig.workers;
  const client = worker.connect();
  let uptimeMs = 0;
  rig.uptimeMs = () => uptimeMs;
  const pollAfter = (ms: number) => {
    uptimeMs += ms;
    rig.poll();
  };
  const waitedMs = () => rig.workers.map(({ executor }) => executor.ctx.counters[COUNTER.latchWaitMs]);
  return { rig, worker, client, pollAfter, waitedMs };
}

test.each([
  ['its own worker', 0],
  ['another worker', 1],
])('a command that is parked for a busy latch of %s counts its wait once', (_, shard) => {
  const { rig, worker, client, pollAfter, waitedMs } = twoWorkers();
  rig.outside.latches[shard].tryAcquire();
  expect(worker.send(client, 'INCR', rig.keyOf(shard))).toBe(null);
  pollAfter(3);
  rig.outside.latches[shard].release();
  pollAfter(4);
  pollAfter(100);
  expect([client.replies, waitedMs()]).toEqual([[':1\r\n'], [7, 0]]);
});

test('time spent waiting for a full journal does not count as latch wait time', () => {
  const { rig, worker, client, pollAfter, waitedMs } = twoWorkers();
  rig.outside.latches[0].tryAcquire();
  worker.send(client, 'INCR', rig.keyOf(0));
  rig.outside.latches[0].release();
  rig.journals[0].full = true;
  pollAfter(3);
  rig.journals[0].full = false;
  pollAfter(100);
  expect([client.replies, waitedMs()]).toEqual([[':1\r\n'], [3, 0]]);
});
