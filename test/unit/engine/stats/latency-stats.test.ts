import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createLatencyEvents, LatencyEvents } from '../../../../src/engine/stats/latency-events.ts';
import { createLatencyHistograms, LatencyHistograms } from '../../../../src/engine/stats/latency-histograms.ts';

describe('latency histograms', () => {
  it('report percentiles to within a sixteenth, across all threads', async () => {
    const times = fc.array(fc.double({ min: 0.001, max: 1e7, noNaN: true }), { minLength: 1, maxLength: 50 });
    await fc.assert(
      fc.property(times, fc.integer({ min: 1, max: 100 }), (micros, percent) => {
        const memory = createLatencyHistograms(2, 2);
        const threads = [new LatencyHistograms(memory, 0), new LatencyHistograms(memory, 1)];
        micros.forEach((one, i) => {
          threads[i % 2].add(1, one, 1);
        });
        const sorted = micros.map((one) => Math.floor(one * 1000)).sort((a, b) => a - b);
        const exact = sorted[Math.ceil((percent / 100) * sorted.length - 1e-9) - 1] / 1000;
        const [told] = threads[0].percentiles([1], [percent])!;
        expect(told).toBeGreaterThanOrEqual(exact);
        expect(told).toBeLessThanOrEqual(exact * (17 / 16) + 0.001);
        expect(threads[0].percentiles([0], [percent])).toBeNull();
      }),
      { numRuns: 60 },
    );
  });

  it('count calls in power-of-two microsecond buckets, scaled to the total calls', () => {
    const histograms = new LatencyHistograms(createLatencyHistograms(1, 1), 0);
    histograms.add(0, 0.5, 1);
    histograms.add(0, 3, 2);
    histograms.add(0, 1000, 1);
    expect(histograms.cumulative([0], { calls: () => 4 })).toEqual([
      [1, 1],
      [4, 3],
      [1024, 4],
    ]);
    expect(histograms.cumulative([0], { calls: () => 400 }).at(-1)).toEqual([1024, 400]);
    histograms.reset();
    expect(histograms.cumulative([0], { calls: () => 4 })).toEqual([]);
    histograms.add(0, 3, 1);
    expect(histograms.cumulative([0], { calls: () => 1 })).toEqual([[4, 1]]);
  });

  it('sum to the total number of calls, and no bucket count ever decreases', async () => {
    const step = fc.tuple(fc.nat(5000), fc.constantFrom(1, 256), fc.nat(400));
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const memory = createLatencyHistograms(1, 2);
        let calls = 0;
        let before = new Map<number, number>();
        for (const [i, [micros, weight, untimed]] of steps.entries()) {
          const thread = new LatencyHistograms(memory, i % 2);
          thread.add(0, micros, weight);
          calls += 1 + untimed;
          const all = thread.cumulative([0], { calls: () => calls });
          const now = new Map(all.map(([limit, count], k) => [limit, count - (all[k - 1]?.[1] ?? 0)]));
          expect(all.at(-1)![1]).toBe(calls);
          for (const [limit, count] of before) expect(now.get(limit)).toBeGreaterThanOrEqual(count);
          before = now;
        }
      }),
    );
  });
});

describe('latency events', () => {
  it('keep one sample per second, the last 160 samples, and the maximum', () => {
    const memory = createLatencyEvents();
    const [a, b] = [new LatencyEvents(memory), new LatencyEvents(memory)];
    a.add('command', 20.9, 1500);
    b.add('command', 50, 1900);
    a.add('command', 30, 1999);
    a.add('expire-cycle', 5, 1000);
    expect(b.all()).toEqual([
      { event: 'command', samples: [{ unixSeconds: 1, latencyMs: 50 }], highestMs: 50 },
      { event: 'expire-cycle', samples: [{ unixSeconds: 1, latencyMs: 5 }], highestMs: 5 },
    ]);
    for (let second = 2; second < 200; second++) a.add('command', second, second * 1000);
    const series = b.byName('Command')!;
    expect(series.samples).toHaveLength(160);
    expect(series.samples[0]).toEqual({ unixSeconds: 40, latencyMs: 40 });
    expect(series.highestMs).toBe(199);
    expect(b.byName('nosuch')).toBeNull();
    expect(a.reset(['nosuch', 'COMMAND'])).toBe(1);
    expect(a.reset([])).toBe(1);
    expect(a.all()).toEqual([]);
  });
});
