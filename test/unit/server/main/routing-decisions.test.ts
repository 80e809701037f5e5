/** The decisions of `connection-routing slot`, against a model in which connections have steady loads. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { ClientTraffic, NO_HOME } from '../../../../src/engine/api/session/client-traffic.ts';
import { planMoves } from '../../../../src/server/main/move-plan.ts';
import { ServingWorkers } from '../../../../src/server/main/serving-workers.ts';

const WORKERS = 4;

interface Client {
  worker: number;
  readonly load: number;
  readonly home: number;
}

const countsOf = (clients: Client[]): number[] =>
  Array.from({ length: WORKERS }, (_, at) => clients.filter(({ worker }) => worker === at).length);

/** Plans and applies the connection moves of one routing round. Returns the number of moves. */
function round(clients: Client[], serving: number, isContended = true): number {
  const reports = countsOf(clients).map((active, at) => {
    const movable = clients.map((client, id) => ({ ...client, id })).filter(({ worker }) => worker === at);
    const busy = movable.reduce((sum, { load }) => sum + load, 0);
    return { busy, cpu: busy, maintenance: 0, isContended, active, local: 0, movable };
  });
  const moves = planMoves(
    reports,
    serving,
    Array.from({ length: 64 }, (_, shard) => shard),
  );
  for (const { id, from, to } of moves) {
    expect(clients[id].worker).toBe(from);
    clients[id].worker = to;
  }
  return moves.length;
}

const some = (count: number, worker: number, load: number, home = NO_HOME): Client[] =>
  Array.from({ length: count }, () => ({ worker, load, home }));

describe('moving connections between workers', () => {
  test('no worker exceeds its fair share, and a constant load settles on the serving workers', async () => {
    const client = fc.record({
      worker: fc.nat(WORKERS - 1),
      load: fc.integer({ min: 1, max: 20 }).map((n) => n ** 2 / 1000),
      home: fc.integer({ min: -1, max: WORKERS - 1 }),
    });
    await fc.assert(
      fc.property(
        fc.array(client, { maxLength: 24, size: 'max' }),
        fc.integer({ min: 1, max: WORKERS }),
        (start, serving) => {
          const clients = structuredClone(start);
          const fair = Math.ceil(clients.length / serving);
          for (let rounds = 0; rounds < 12; rounds++) {
            const before = countsOf(clients);
            round(clients, serving);
            expect(countsOf(clients).every((count, at) => count <= Math.max(before[at], fair))).toBe(true);
          }
          expect(round(clients, serving)).toBe(0);
          expect(clients.filter(({ worker }) => worker >= serving)).toEqual([]);
        },
      ),
      { numRuns: Number(process.env['ROUTING_RUNS'] ?? 300) },
    );
  });

  test('a busy worker spreads its connections in one round', () => {
    const clients = some(48, 0, 0.02);
    round(clients, 4);
    expect(countsOf(clients)).toEqual([12, 12, 12, 12]);
  });

  test('an overloaded worker gives up connections even if all workers are saturated', () => {
    const clients = [...some(37, 0, 1 / 37), ...[1, 2, 3].flatMap((worker) => some(1, worker, 1))];
    round(clients, 4);
    expect(countsOf(clients)[0]).toBeLessThanOrEqual(16);
  });

  test('two heavy connections are separated, even if the connection counts are equal', () => {
    const clients = [...some(2, 0, 0.45), ...some(2, 1, 0.01)];
    round(clients, 2);
    expect(clients[0].worker).not.toBe(clients[1].worker);
  });

  test('connections move to their home worker only when latches are contended', () => {
    const clients = [...some(3, 0, 0.1, 1), ...some(3, 1, 0.1, 0)];
    expect(round(clients, 2, false)).toBe(0);
    round(clients, 2);
    expect(clients.map(({ worker }) => worker)).toEqual([1, 1, 1, 0, 0, 0]);
  });
});

describe('serving workers', () => {
  /** Returns the count after each phase, which is [rounds, busy, cores, latch, background, maintenance]. */
  function countsAfter(...phases: [number, number, number, number?, number?, number?][]): number[] {
    const serving = new ServingWorkers();
    return phases.map(([rounds, busy, cores, latch = 0, backgroundCores = 0, maintenance = 0]) => {
      for (let i = 0; i < rounds; i++)
        serving.update({ busy, maintenance, cores, latch, backgroundCores, spareCores: Infinity, inService: 1 }, 8);
      return serving.count;
    });
  }

  test('increase after two busy rounds, decrease after ten quiet ones, and stay the same under moderate load', () => {
    expect(countsAfter([1, 1, 99], [1, 1, 99], [9, 1.5, 99], [1, 1.5, 99], [50, 2.2, 99], [10, 0, 99])).toEqual([
      1, 8, 8, 3, 3, 1,
    ]);
  });

  test('increase for maintenance only when it lasts, also with a lighter round in between', () => {
    const rounds = (count: number, busy = 1, maintenance = 0.5): Parameters<typeof countsAfter>[0] => [
      count,
      busy,
      2,
      0,
      0,
      maintenance,
    ];
    expect(countsAfter(rounds(140), rounds(1, 0.3, 0), rounds(10), rounds(3))).toEqual([1, 1, 1, 2]);
    expect(countsAfter(rounds(9000, 0.5), rounds(300, 0.5, 0), rounds(140))).toEqual([1, 1, 1]);
    expect(countsAfter(rounds(2, 1, 0.15))).toEqual([2]);
  });

  /** Returns the rounds, up to 1,000, until a saturated worker gets help. `shares` of maintenance repeat. */
  function roundsUntilHelp(shares: number[], inService: number): number {
    const serving = new ServingWorkers();
    const demand = { busy: 1, cores: 2, latch: 0, backgroundCores: 0, spareCores: Infinity, inService };
    let round = 0;
    for (; round < 1000 && serving.count === 1; round++)
      serving.update({ ...demand, maintenance: shares[round % shares.length] }, 2);
    return round;
  }

  test('increase within 30 s of saturation, whatever the rhythm of maintenance', () => {
    const rhythms = [[0.5], [0.5, 0.5, 0], [0.5, 0], [0.25, 0], [0.5, 0, 0]];
    expect(rhythms.map((shares) => roundsUntilHelp(shares, 1))).toEqual([152, 226, 301, 301, 3]);
  });

  test('increase for recurring bursts of maintenance only if they take more than a fifth of the time', () => {
    const getsHelp = (busyRounds: number, lightRounds: number): boolean => {
      const cycle: Parameters<typeof countsAfter> = [
        [busyRounds, 1, 2, 0, 0, 0.25],
        [lightRounds, 0.75, 2],
      ];
      return countsAfter(...Array.from({ length: 200 }, () => cycle).flat()).includes(2);
    };
    expect([getsHelp(5, 5), getsHelp(100, 100), getsHelp(100, 300), getsHelp(100, 400)]).toEqual([
      true,
      true,
      true,
      false,
    ]);
  });

  test('include a running worker without waiting for maintenance to end', () => {
    expect(roundsUntilHelp([0.5], 2)).toBe(2);
  });

  test('stay while maintenance takes half of their time', () => {
    expect(countsAfter([2, 1, 99], [100, 8, 99, 0, 0, 0.5])).toEqual([8, 8]);
  });

  test('do not increase while one latch is nearly always held', () => {
    expect(countsAfter([20, 0, 99], [50, 1, 99, 0.8])).toEqual([1, 1]);
  });

  test('increase only to the number that the busiest latch allows', () => {
    expect(countsAfter([2, 1, 99, 0.3])).toEqual([3]);
  });

  test('decrease while a latch is saturated, and stay there if the latch is still the bottleneck', () => {
    expect(countsAfter([2, 1, 2, 0.1], [9, 2, 2, 0.9], [1, 2, 2, 0.9], [100, 1, 2, 0.8])).toEqual([2, 2, 1, 1]);
  });

  test('take back a worker that the latch has capacity for, and keep it for a minute', () => {
    const saturated: [number, number, number, number] = [10, 2, 2, 0.9];
    const counts = countsAfter([2, 1, 2], saturated, [9, 1, 2, 0.6], [2, 1, 2, 0.6], [590, 2, 2, 0.9], saturated);
    expect(counts).toEqual([2, 1, 1, 2, 2, 1]);
  });

  test('leave cores free for clients on the same machine', () => {
    expect(countsAfter([50, 1, 1.1], [2, 1, 3], [50, 3, 2.6], [10, 3, 1.1])).toEqual([1, 3, 3, 1]);
  });

  test('use two thirds of a core only if they stay idle', () => {
    expect(countsAfter([4, 1, 1.67], [2, 1, 1.67], [50, 1.8, 1.35, 0, 0.3], [10, 1.8, 1.2])).toEqual([1, 2, 2, 1]);
    expect(countsAfter([50, 1, 1.5])).toEqual([1]);
  });

  test('take no core that the compiler or a snapshot uses, however cheap the clients are', () => {
    expect(countsAfter([50, 1, 1.9, 0, 0.4], [2, 1, 1.9, 0, 0.1])).toEqual([1, 2]);
  });
});

test('a connection gets a home shard after it has mostly used that shard for a while', () => {
  const traffic = new ClientTraffic();
  const estimates = [80, 80, 80, 80, 60, 80].map((share) => {
    traffic.record(0, 100 - share);
    traffic.record(2, share);
    return traffic.estimateHome();
  });
  expect(estimates).toEqual([NO_HOME, NO_HOME, NO_HOME, 2, NO_HOME, NO_HOME]);
});

test('a connection that has moved keeps its home shard until it uses other shards', () => {
  const traffic = new ClientTraffic();
  traffic.home = 2;
  const estimates = [2, 0].map((shard) => {
    traffic.record(shard, 100);
    return traffic.estimateHome();
  });
  expect(estimates).toEqual([2, NO_HOME]);
});

test('a newly added worker gets the connections that use its shards', () => {
  const movable = [0, 1, 2, 3].map((id) => ({ id, load: 0.25, home: id }));
  const idle = { busy: 0, cpu: 0, maintenance: 0, isContended: false, active: 0, local: 0, movable: [] };
  const moves = planMoves([{ ...idle, busy: 1, active: 4, movable }, idle], 2, [0, 1, 0, 1]);
  expect(moves.map(({ id }) => id)).toEqual([1, 3]);
});
