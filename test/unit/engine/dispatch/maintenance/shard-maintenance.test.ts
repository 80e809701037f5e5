/** Tests which shards ShardMaintenance handles, in which order, and which it skips. */
import { expect, test } from 'vitest';
import { ShardMaintenance } from '../../../../../src/engine/dispatch/maintenance/shard-maintenance.ts';
import { systemPlatform } from '../../../../../src/env/process-host.ts';
import { lifetimeOf } from '../../../../../src/storage/shard/lifetimes.ts';
import { ShardAccess } from '../../../../../src/storage/shard/shard-access.ts';
import { type RigWorker, WorkerRig } from '../worker-rig.ts';

const SHARDS = 3;
const KEYS = 200;

interface Setup {
  rig: WorkerRig;
  worker: RigWorker;
  maintenance: ShardMaintenance;
}

/**
 * Sets up a worker with expired keys in every shard, and maintenance whose clock advances by `stepMs` on every read.
 */
function setup(stepMs: number, owns: (shard: number) => boolean, isAbandoned: (shard: number) => boolean): Setup {
  const rig = new WorkerRig({ shards: SHARDS });
  const [worker] = rig.workers;
  const client = worker.connect();
  for (let shard = 0; shard < SHARDS; shard++)
    for (let n = 0; n < KEYS; n++) worker.send(client, 'SET', rig.keyOf(shard, n), 'v', 'PX', '10');
  rig.nowMs += 20;
  let uptimeMs = 0;
  const maintenance = new ShardMaintenance({
    executor: worker.executor,
    headers: worker.access.headers,
    owns,
    isAbandoned,
    process: worker.access.process,
    uptimeMs: () => (uptimeMs += stepMs),
  });
  return { rig, worker, maintenance };
}

function counts({ worker }: Setup): number[] {
  return worker.access.spaces.map((ks) => ks.count(0));
}

test('ticks that run out of time rotate through all shards', () => {
  // The clock allows one slice per tick.
  const it = setup(
    0.4,
    () => true,
    () => false,
  );
  for (let tick = 0; tick < SHARDS; tick++) expect(it.maintenance.tick(it.rig.nowMs)).toBe(true);
  for (const count of counts(it)) expect(count).toBeLessThan(KEYS);
});

test('a busy latch asks for an early retry only if its shard has unfinished work', () => {
  const it = setup(
    0.4,
    (shard) => shard === 0,
    () => false,
  );
  const thread = it.worker.access.doorbells.length;
  const [latch] = new ShardAccess(it.rig.shared, thread, thread, systemPlatform).latches;
  const tickWhileLatched = (): boolean[] => {
    expect(latch.tryAcquire()).toBe(true);
    const outcome = [it.maintenance.tick(it.rig.nowMs), it.maintenance.wasInterrupted];
    latch.release();
    return outcome;
  };
  expect(it.maintenance.tick(it.rig.nowMs)).toBe(true);
  expect(tickWhileLatched()).toEqual([false, true]);
  while (it.maintenance.tick(it.rig.nowMs));
  expect([counts(it)[0], ...tickWhileLatched()]).toEqual([0, false, false]);
});

test('with enough time, one tick deletes all expired keys', () => {
  const it = setup(
    0,
    () => true,
    () => false,
  );
  expect(it.maintenance.tick(it.rig.nowMs)).toBe(false);
  expect(counts(it)).toEqual([0, 0, 0]);
});

test('nextExpiry returns the earliest expiry time of the owned shards', () => {
  const it = setup(
    0,
    (shard) => shard === 1,
    () => false,
  );
  expect(it.maintenance.nextExpiry()).toBe(it.rig.nowMs - 10);
  it.maintenance.tick(it.rig.nowMs);
  expect(it.maintenance.nextExpiry()).toBe(Number.POSITIVE_INFINITY);
  const client = it.worker.connect();
  it.worker.send(client, 'HSET', it.rig.keyOf(1, 0), 'f', 'v');
  it.worker.send(client, 'HPEXPIRE', it.rig.keyOf(1, 0), '500', 'FIELDS', '1', 'f');
  expect(it.maintenance.nextExpiry()).toBe(it.rig.nowMs + 500);
});

test('shards of other workers are skipped unless they are abandoned', () => {
  const it = setup(
    0,
    (shard) => shard === 0,
    (shard) => shard === 2,
  );
  it.maintenance.tick(it.rig.nowMs);
  expect(counts(it)).toEqual([0, KEYS, 0]);
});

test('a shard with a full journal backlog is skipped and does not request another tick', () => {
  const it = setup(
    0,
    () => true,
    () => false,
  );
  it.rig.journals[1].full = true;
  expect(it.maintenance.tick(it.rig.nowMs)).toBe(false);
  expect(counts(it)).toEqual([0, KEYS, 0]);
  it.rig.journals[1].full = false;
  it.maintenance.tick(it.rig.nowMs);
  expect(counts(it)).toEqual([0, 0, 0]);
});

test('unpinned orphan blocks are freed', () => {
  const it = setup(
    0,
    () => true,
    () => false,
  );
  const { arena } = it.worker.access.spaces[0];
  const handle = arena.allocatePrivate(100_000);
  const live = arena.liveBlocks();
  // No key expires in these ticks.
  it.rig.nowMs -= 20;
  it.maintenance.tick(it.rig.nowMs);
  expect(arena.liveBlocks()).toBe(live);
  arena.unpin(handle);
  it.maintenance.tick(it.rig.nowMs);
  expect(arena.liveBlocks()).toBe(live - 1);
});

test('incrementally freed objects are counted as pending and then as freed', () => {
  const it = setup(
    0,
    () => true,
    () => false,
  );
  const { worker, rig, maintenance } = it;
  const client = worker.connect();
  const stats = (): number[][] =>
    worker.access.spaces.map(({ values }) => [values.objectsPending, values.objectsFreed]);
  const members = Array.from({ length: 1000 }, (_, i) => `member ${i}`);
  worker.send(client, 'SADD', rig.keyOf(1, 0), ...members);
  worker.send(client, 'SADD', rig.keyOf(1, 1), 'small');
  worker.send(client, 'UNLINK', rig.keyOf(1, 0));
  worker.send(client, 'UNLINK', rig.keyOf(1, 1));
  expect(stats()[1]).toEqual([1, 0]);
  worker.send(client, 'FLUSHALL', 'ASYNC');
  const keys = stats().map(([pending]) => pending);
  expect(keys[0]).toBe(KEYS);
  maintenance.tick(rig.nowMs);
  expect(stats()).toEqual(keys.map((count) => [0, count]));
});

test('the average TTL is estimated', () => {
  const it = setup(
    0,
    () => true,
    () => false,
  );
  const { worker, rig, maintenance } = it;
  const { spaces, headers } = worker.access;
  const client = worker.connect();
  maintenance.tick(rig.nowMs);
  expect(lifetimeOf(0, spaces, headers)).toBe(0);
  worker.send(client, 'SET', rig.keyOf(0, 0), 'v', 'PX', '10000');
  worker.send(client, 'SET', rig.keyOf(1, 0), 'v', 'PX', '40000');
  worker.send(client, 'SET', rig.keyOf(1, 1), 'v');
  maintenance.tick((rig.nowMs += 1000));
  expect(lifetimeOf(0, spaces, headers)).toBe(24_000);
  for (let n = 0; n < 5000; n++) worker.send(client, 'SET', rig.keyOf(2, n), 'v', 'PX', String(1_000_000 + 400 * n));
  maintenance.tick((rig.nowMs += 1000));
  expect(Math.abs(lifetimeOf(0, spaces, headers) / 2_000_000 - 1)).toBeLessThan(0.2);
});
