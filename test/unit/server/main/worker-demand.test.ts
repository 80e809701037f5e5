/** Tests how many workers the connection router requests, and how many the worker pool keeps. */
import { expect, test } from 'vitest';
import type { SettingsStore } from '../../../../src/config/settings-store.ts';
import { ConnectionRouter } from '../../../../src/server/main/connection-router.ts';
import { WorkerDemand } from '../../../../src/server/main/worker-demand.ts';

/**
 * Records one value of `needs` per second, with a period of three seconds, and returns the worker count after each
 * value.
 */
function countsFor(needs: number[]): number[] {
  const demand = new WorkerDemand();
  return needs.map((needed, second) => {
    demand.record(needed, second * 1000, 3000);
    return demand.count;
  });
}

test('the worker count rises at once, and falls only to the peak demand of the last period', () => {
  expect(countsFor([1, 4, 1, 2, 1, 1, 1, 1])).toEqual([1, 4, 4, 4, 2, 2, 2, 1]);
});

test('a load that returns within the period keeps its workers', () => {
  expect(countsFor([3, 1, 1, 3, 1, 1, 3, 1])).toEqual(new Array(8).fill(3));
});

test('demand recorded before the limit was lowered does not raise the worker count again', () => {
  const demand = new WorkerDemand();
  demand.record(8, 0, 3000);
  demand.record(6, 1000, 3000);
  demand.limitTo(2);
  demand.record(1, 3000, 3000);
  expect(demand.count).toBe(2);
});

/**
 * Returns the successive worker counts that the router requests while every serving worker is saturated. `latch` is the
 * utilization of the only latch. With `fixed`, the connections cannot leave worker 0; they are 'assigned' by the
 * acceptor, or use the 'unix' socket.
 */
function growthWith(connections: number, inService: number, limit: number, latch = 0, fixed = ''): number[] {
  const owners = { inService, ofShard: new Int32Array(1) };
  let nowMs = 0;
  const router = new ConnectionRouter({
    settings: { text: (name: string) => (name === 'cross-shard' ? 'auto' : 'slot') } as unknown as SettingsStore,
    owners,
    counters: new Float64Array(100),
    uptimeMs: () => nowMs,
    coreUse: () => ({ idle: 0, own: 1 }),
    hasBackgroundJob: () => false,
    heldMicros: () => 1000 * nowMs * latch,
    assignsFixed: () => fixed === 'assigned',
    workerLimit: () => limit,
    isStuck: () => false,
    send() {},
  });
  router.canMove = fixed !== 'assigned';
  const asked = new Set<number>();
  for (; nowMs < 3000; nowMs += 100) {
    const busyWorkers = fixed ? 1 : Math.min(router.serving, connections);
    const active = Math.floor(connections / busyWorkers);
    const movable = Array.from({ length: fixed ? 0 : active }, (_, id) => ({ id, home: -1, load: 1 / active }));
    for (let worker = 0; worker < busyWorkers; worker++)
      router.recordReport(worker, { busy: 1, cpu: 1, maintenance: 0, isContended: false, active, local: 0, movable });
    router.tick();
    asked.add(router.wanted);
    owners.inService = Math.max(owners.inService, router.wanted);
  }
  return [...asked];
}

test('the worker count doubles while all workers are saturated, up to the limit', () => {
  expect(growthWith(48, 1, 12)).toEqual([1, 2, 4, 8, 12]);
});

test('all running workers get connections before another worker is started', () => {
  expect(growthWith(48, 3, 6)).toEqual([1, 3, 6]);
});

test('no worker is added while one worker nearly saturates a latch', () => {
  expect([growthWith(48, 1, 2, 0.8), growthWith(48, 1, 2, 0.7)]).toEqual([[1], [1, 2]]);
});

test('no more workers start than there are busy connections', () => {
  expect([growthWith(1, 1, 8), growthWith(2, 1, 8)]).toEqual([[1], [1, 2]]);
});

test('busy connections that cannot move start one worker for the next ones, if it can get any', () => {
  const growth = (connections: number, fixed: string) => growthWith(connections, 1, 8, 0, fixed);
  expect([growth(150, 'assigned'), growth(1, 'assigned'), growth(150, 'unix')]).toEqual([[1, 2], [1], [1]]);
});

test('thousands of connections spread evenly, although their worker reports only after long event loop turns', () => {
  const owners = { inService: 1, ofShard: new Int32Array(1) };
  const workers = [new Set(Array(3000).keys()), new Set<number>(), new Set<number>(), new Set<number>()];
  const turnEndsMs = [0, 0, 0, 0];
  let nowMs = 0;
  let returned = 0;
  const router = new ConnectionRouter({
    settings: { text: (name: string) => (name === 'cross-shard' ? 'auto' : 'slot') } as unknown as SettingsStore,
    owners,
    counters: new Float64Array(100),
    uptimeMs: () => nowMs,
    coreUse: () => ({ idle: 0, own: 1 }),
    hasBackgroundJob: () => false,
    heldMicros: () => 0,
    assignsFixed: () => false,
    workerLimit: () => 4,
    isStuck: () => false,
    send(from, message) {
      for (const { id, to } of message.kind === 'move-clients' ? message.orders : []) {
        expect(workers[from].delete(id)).toBe(true);
        workers[to].add(id);
        if (to === 0) returned++;
      }
    },
  });
  router.canMove = true;
  for (; nowMs < 20_000; nowMs += 100) {
    for (const [worker, ids] of workers.entries()) {
      if (ids.size === 0 || nowMs < turnEndsMs[worker]) continue;
      // Each connection takes half a millisecond per turn.
      turnEndsMs[worker] = nowMs + ids.size / 2;
      const movable = [...ids].slice(0, 256).map((id) => ({ id, home: -1, load: 1 / ids.size }));
      router.recordReport(worker, {
        busy: 1,
        cpu: 1,
        maintenance: 0,
        isContended: false,
        active: ids.size,
        local: 0,
        movable,
      });
    }
    router.tick();
    owners.inService = Math.max(owners.inService, router.wanted);
  }
  expect([owners.inService, returned]).toEqual([4, 0]);
  expect(Math.max(...workers.map(({ size }) => size))).toBeLessThan(1.6 * (3000 / 4));
});

/**
 * Returns the maximum number of serving workers while local clients keep one worker busy for `busyRounds` of every ten
 * rounds.
 */
function mostServing(cores: number, busyRounds: number): number {
  let round = 0;
  const isBusy = (): boolean => round % 10 < busyRounds;
  const router = new ConnectionRouter({
    settings: { text: (name: string) => (name === 'cross-shard' ? 'auto' : 'slot') } as unknown as SettingsStore,
    owners: { inService: 2, ofShard: new Int32Array(1) },
    counters: new Float64Array(100),
    uptimeMs: () => round * 100,
    coreUse: () => (isBusy() ? { idle: cores - 1.6, own: 1 } : { idle: cores, own: 0 }),
    hasBackgroundJob: () => false,
    heldMicros: () => 0,
    assignsFixed: () => false,
    workerLimit: () => 2,
    isStuck: () => false,
    send() {},
  });
  router.canMove = true;
  let most = 0;
  for (; round < 30; round++) {
    if (isBusy())
      router.recordReport(0, {
        busy: 1,
        cpu: 1,
        maintenance: 0,
        isContended: false,
        active: 50,
        local: 50,
        movable: [],
      });
    else router.recordReport(0, null);
    router.tick();
    most = Math.max(most, router.serving);
  }
  return most;
}

test('a worker is added only if local clients leave a core free, and not during a short pause in their load', () => {
  expect([mostServing(3, 10), mostServing(2, 10), mostServing(2, 6)]).toEqual([2, 1, 1]);
});

/** Runs a router for five rounds, in which one worker has the utilization `busy` and `idle` of four cores are idle. */
function routerAfter({ maintenance = 0, busy = 1, idle = 0, others = 0, local = 0, hasJob = true, inService = 4 }) {
  let nowMs = 0;
  const movable = Array.from({ length: 50 }, (_, id) => ({ id, home: -1, load: 1 / 50 }));
  const router = new ConnectionRouter({
    settings: { text: (name: string) => (name === 'cross-shard' ? 'auto' : 'slot') } as unknown as SettingsStore,
    owners: { inService, ofShard: new Int32Array(1) },
    counters: new Float64Array(100),
    uptimeMs: () => nowMs,
    coreUse: () => ({ idle, own: 4 - idle - others }),
    hasBackgroundJob: () => hasJob,
    heldMicros: () => 0,
    assignsFixed: () => false,
    workerLimit: () => 4,
    isStuck: () => false,
    send() {},
  });
  router.canMove = true;
  for (; nowMs < 500; nowMs += 100) {
    router.recordReport(0, { busy, cpu: busy, maintenance, isContended: false, active: 50, local, movable });
    router.tick();
  }
  return router;
}

test.each([0, 50])('during a snapshot, workers are added only for idle cores (%i local clients)', (local) => {
  const serving = (idle: number, hasJob: boolean) => routerAfter({ idle, local, hasJob }).serving;
  expect([serving(0.5, true), serving(1, true), serving(2, true)]).toEqual([1, 2, 3]);
});

test('without a snapshot, only local clients make a new worker wait for the cores of the compiler', () => {
  const serving = (idle: number, local: number) => routerAfter({ idle, local, hasJob: false }).serving;
  expect([serving(0.5, 0), serving(0.5, 50), serving(3, 50)]).toEqual([4, 1, 4]);
});

test('during a snapshot, unrelated programs do not keep workers from serving remote clients', () => {
  expect(routerAfter({ others: 2 }).serving).toBe(3);
});

test('a burst of maintenance starts no worker, but uses those in service', () => {
  const wanted = (maintenance: number, inService: number) =>
    routerAfter({ maintenance, inService, idle: 3, hasJob: false }).wanted;
  expect([wanted(0, 1), wanted(0.5, 1), wanted(0.5, 4)]).toEqual([2, 1, 4]);
});

test('light connections need one worker', () => {
  expect(routerAfter({ busy: 0.3, idle: 3, hasJob: false }).wanted).toBe(1);
});

test('a client that only polls does not count as a load', () => {
  expect([routerAfter({ busy: 0.01 }).isServing, routerAfter({ busy: 0.2 }).isServing]).toEqual([false, true]);
});
