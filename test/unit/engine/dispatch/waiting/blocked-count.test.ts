import { expect, test } from 'vitest';
import { CLIENT_FLAG } from '../../../../../src/engine/stats/client-records.ts';
import { WorkerRig } from '../worker-rig.ts';

test('a client that another worker has served does not count as blocked, even before its own worker knows', () => {
  const rig = new WorkerRig({ workers: 2, shards: 2 });
  const [home, away] = rig.workers;
  const [waiter, pusher] = [home.connect(), away.connect()];
  const isWaiting = () => (away.server.clients.read(waiter.session.record)!.flags & CLIENT_FLAG.waiting) !== 0;
  expect(home.send(waiter, 'BLPOP', rig.keyOf(0), '0')).toBe(null);
  expect(isWaiting()).toBe(true);
  away.send(pusher, 'RPUSH', rig.keyOf(0), 'x');
  expect(waiter.replies).toEqual([]);
  expect(isWaiting()).toBe(false);
});
