/** The utilization that a worker reports to the connection router. */
import { performance } from 'node:perf_hooks';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ClientTraffic } from '../../../../src/engine/api/session/client-traffic.ts';
import { COUNTER_NAMES } from '../../../../src/engine/stats/server-counters.ts';
import { systemMachine } from '../../../../src/env/machine.ts';
import type { Connection } from '../../../../src/server/net/connection.ts';
import { LoadMeter } from '../../../../src/server/net/load-meter.ts';

/** Returns a function that simulates a round of 100 ms with these times, and returns a field of its report. */
function meteredRounds(
  field: 'busy' | 'maintenance' = 'busy',
): (clientMs: number, backgroundMs: number) => number | undefined {
  const loop = { active: 0, idle: 0, utilization: 0 };
  const spy = vi.spyOn(performance, 'eventLoopUtilization').mockImplementation(() => loop);
  onTestFinished(() => spy.mockRestore());
  const meter = new LoadMeter(new Float64Array(COUNTER_NAMES.length), { waitedMs: 0, waits: 0 }, systemMachine);
  meter.isOn = true;
  const connection = { session: { traffic: new ClientTraffic(), addr: '127.0.0.1:1' } } as Connection;
  return (clientMs, backgroundMs) => {
    loop.active += clientMs + backgroundMs;
    loop.idle += 100 - clientMs - backgroundMs;
    if (clientMs > 0) meter.recordQuantum(connection, clientMs);
    meter.recordBackground(backgroundMs);
    return meter.report()?.[field];
  };
}

test('maintenance neither makes a light load look heavy, nor hides that clients saturate the worker', () => {
  const round = meteredRounds();
  expect([round(20, 0), round(20, 50), round(50, 50), round(20, 0)]).toEqual([0.2, 0.4, 1, 0.2]);
});

test('a report has the share of maintenance', () => {
  const round = meteredRounds('maintenance');
  expect([round(20, 0), round(20, 50)]).toEqual([0, 0.5]);
});

test('maintenance in a round without commands does not count as the load of the next round', () => {
  const round = meteredRounds();
  expect([round(0, 100), round(20, 0)]).toEqual([undefined, 0.2]);
});
