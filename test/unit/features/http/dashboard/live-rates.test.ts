import { describe, expect, test } from 'vitest';
import {
  emptySample,
  percentilesBetween,
  sampleBetween,
} from '../../../../../src/features/http/dashboard/load-sample.ts';
import { commandRates, latchRates, shardRates } from '../../../../../src/features/http/dashboard/page/live-rates.ts';
import { RANGES, SampleHistory } from '../../../../../src/features/http/dashboard/page/sample-history.ts';
import {
  InfoFields,
  type ServerSnapshot,
  type Stats,
} from '../../../../../src/features/http/dashboard/page/server-snapshot.ts';

function snapshot(seconds: number, info: string[], stats: Partial<Stats> = {}): ServerSnapshot {
  const empty = {
    runId: 'a',
    latency: [],
    shards: [],
    workers: [],
    ownCommands: {},
    memory: 0,
    resident: 0,
    clients: 0,
    commands: 0,
    hits: 0,
    misses: 0,
    errors: 0,
    evicted: 0,
    expired: 0,
    received: 0,
    sent: 0,
  };
  return { timeMs: seconds * 1000, ...empty, ...stats, info: new InfoFields(info.join('\r\n')) };
}

describe('rates between two snapshots', () => {
  test('rates are per second even if the snapshots are several seconds apart', () => {
    const before = snapshot(10, [], { commands: 100, hits: 10, misses: 10 });
    const now = snapshot(14, [], { commands: 500, hits: 19, misses: 11 });
    expect(sampleBetween(before, now)).toMatchObject({ commands: 100, hitRatio: 0.9, median: null });
  });

  test('no rate is negative after CONFIG RESETSTAT', () => {
    const before = snapshot(1, [], { commands: 100000 });
    expect(sampleBetween(before, snapshot(2, [], { commands: 30 })).commands).toBe(0);
  });

  test('percentiles cover only the calls since the first snapshot', () => {
    const before = snapshot(1, [], { latency: [[1000, 500]] });
    const latency: [number, number][] = [
      [1000, 501],
      [2, 90],
      [8, 9],
    ];
    expect(percentilesBetween(before, snapshot(2, [], { latency }), [0.5, 0.95, 0.999])).toEqual([2, 8, 1000]);
  });

  test('commands that took most time come first', () => {
    const before = snapshot(0, ['cmdstat_get:calls=5,usec=10,rejected_calls=0,failed_calls=0']);
    const now = snapshot(2, [
      'cmdstat_get:calls=105,usec=210,rejected_calls=0,failed_calls=0',
      'cmdstat_config|get:calls=2,usec=2000,rejected_calls=0,failed_calls=1',
      'cmdstat_ping:calls=0,usec=0,rejected_calls=0,failed_calls=0',
    ]);
    expect(commandRates(before, now)).toEqual([
      { name: 'CONFIG GET', calls: 1, errors: 0.5, meanMicros: 1000, load: 0.001 },
      { name: 'GET', calls: 50, errors: 0, meanMicros: 2, load: 0.0001 },
    ]);
  });

  test("the dashboard's own calls and errors are left out", () => {
    const info = [
      'cmdstat_scan:calls=4,usec=400,rejected_calls=1,failed_calls=0',
      'cmdstat_get:calls=10,usec=20,rejected_calls=0,failed_calls=0',
    ];
    const now = snapshot(1, info, { ownCommands: { scan: [4, 1], get: [3, 0] } });
    expect(commandRates(snapshot(0, []), now)).toMatchObject([{ name: 'GET', calls: 7, meanMicros: 2 }]);
  });

  test('shard stats include the latch utilization, the unsynced bytes and the mean sync time', () => {
    const shard = {
      keys: 1,
      bytes: 2,
      latchWaits: 0,
      busyMicros: 0,
      heldMicros: 0,
      journalHead: 9,
      journalWritten: 9,
      journalDurable: 4,
      fsync: 'always',
      syncs: 10,
      syncMs: 100,
    };
    const later = { ...shard, latchWaits: 30, busyMicros: 500_000, heldMicros: 200_000, syncs: 14, syncMs: 102 };
    const [rates] = shardRates(snapshot(0, [], { shards: [shard] }), snapshot(2, [], { shards: [later] }));
    expect(rates).toEqual({
      keys: 1,
      bytes: 2,
      load: 0.25,
      latchUtilization: 0.1,
      latchWaits: 15,
      unsynced: 5,
      fsync: 'always',
      syncMicros: 500,
    });
    const idle = snapshot(0, [], { shards: [shard] });
    expect(shardRates(idle, idle)[0].syncMicros).toBeNull();
  });

  test('latch rates are differences between two snapshots, and commands per hold is null when idle', () => {
    const fields = ['latch_holds', 'latch_commands', 'latch_spin_usec', 'eventloop_duration_sum', 'latch_wait_usec'];
    const info = (...values: number[]) => fields.map((field, i) => `${field}:${values[i]}`);
    const [before, now] = [snapshot(0, info(10, 10, 5, 100, 1e6)), snapshot(2, info(20, 170, 255, 1100, 7e6))];
    expect(latchRates(before, now)).toEqual({ commandsPerHold: 16, spinning: 0.25, waitingClients: 3 });
    expect(latchRates(now, now)).toEqual({ commandsPerHold: null, spinning: 0, waitingClients: 0 });
  });
});

describe('the history', () => {
  test('keeps the newest samples of each range, with a gap where the server did not reply', () => {
    const history = new SampleHistory();
    const [minutes, hour] = RANGES;
    for (let second = 0; second <= 1000; second++) history.add(snapshot(second, [], { commands: second * 7 }));
    expect(history.samples(minutes).length).toBe(301);
    expect(history.samples(minutes).at(-1)).toMatchObject({ timeMs: 1_000_000, commands: 7 });
    // There is one sample per 12 seconds, followed by the samples of the last seconds.
    const times = history.samples(hour).map(({ timeMs }) => timeMs / 1000);
    expect([times.length, times[0], times[82], times[83], times.at(-1)]).toEqual([87, 12, 996, 997, 1000]);
    history.interrupt();
    history.interrupt();
    history.add(snapshot(1003, [], { commands: 0 }));
    history.add(snapshot(1004, [], { commands: 3 }));
    expect(
      history
        .samples(minutes)
        .slice(-3)
        .map(({ commands }) => commands),
    ).toEqual([7, null, 3]);
  });

  test('starts with the server samples that fall within each time range', () => {
    const history = new SampleHistory();
    history.begin([100, 900, 1000].map((second) => emptySample(second * 1000)));
    history.interrupt();
    for (const second of [1002, 1003]) history.add(snapshot(second, []));
    const seconds = RANGES.map((range) => history.samples(range).map(({ timeMs }) => timeMs / 1000));
    expect(seconds.slice(0, 2)).toEqual([
      [900, 1000, 1003],
      [100, 900, 1000, 1003],
    ]);
  });

  test('restarts when the server clock is set back', () => {
    const history = new SampleHistory();
    for (const second of [100, 101, 102, 50, 51]) history.add(snapshot(second, []));
    expect(history.samples(RANGES[0]).map(({ timeMs }) => timeMs)).toEqual([51_000]);
  });
});

test('the histograms of key sizes are not databases', () => {
  const { info } = snapshot(0, ['db0:keys=3,expires=0', 'db12:keys=1,expires=0', 'db0_distrib_strings_sizes:2=3']);
  expect(Object.fromEntries(info.keyCounts())).toEqual({ 0: 3, 12: 1 });
});
