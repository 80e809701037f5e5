import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Counters } from '../../../../native-free-shm/sync/counters.ts';
import { CommandStats, createCommandStats } from '../../../../src/engine/stats/command-stats.ts';
import { createErrorStats, ErrorStats } from '../../../../src/engine/stats/error-stats.ts';
import { humanBytes } from '../../../../src/engine/stats/human-bytes.ts';
import { COUNTER, COUNTER_NAMES } from '../../../../src/engine/stats/server-counters.ts';
import { createServerSamples, ServerSamples } from '../../../../src/engine/stats/server-samples.ts';

describe('command statistics', () => {
  it('sums the counts of all threads, and restarts from zero after a reset', () => {
    const memory = createCommandStats(3, 2);
    const [a, b] = [new CommandStats(memory, 0), new CommandStats(memory, 1)];
    a.called(1, false);
    a.timed(1, 10, true);
    a.called(1, true);
    b.called(1, false);
    b.timed(1, 30, true);
    b.rejected(2);
    expect(a.stats(1)).toEqual({ calls: 3, micros: 60, rejected: 0, failed: 1 });
    expect(a.stats(2)).toEqual({ calls: 0, micros: 0, rejected: 1, failed: 0 });
    a.reset();
    a.called(1, false);
    expect(b.stats(1)).toEqual({ calls: 1, micros: 0, rejected: 0, failed: 0 });
    expect(b.stats(2)).toEqual({ calls: 0, micros: 0, rejected: 0, failed: 0 });
    expect(() => new CommandStats(memory, 2)).toThrow('thread 2');
  });

  it('applies a new sample only to the calls since the last report', () => {
    const memory = createCommandStats(1, 2);
    const [a, b] = [new CommandStats(memory, 0), new CommandStats(memory, 1)];
    a.called(0, false, 200);
    a.timed(0, 50, false);
    expect(a.stats(0).micros).toBe(10_000);
    b.called(0, false, 10);
    b.timed(0, 1, false);
    expect(b.stats(0).micros).toBe(10_010);
  });
});

describe('error statistics', () => {
  it('counts the first word of error replies over all threads', () => {
    const memory = createErrorStats(2);
    const [a, b] = [new ErrorStats(memory, 0), new ErrorStats(memory, 1)];
    const text = Buffer.from('-WRONGTYPE Operation against\r\n', 'latin1');
    a.count(text, 1, text.length);
    b.count(text, 1, text.length);
    b.countCode('ERR');
    b.count(Buffer.from('NOAUTH', 'latin1'), 0, 6);
    expect(a.stats()).toEqual([
      { code: 'ERR', count: 1 },
      { code: 'NOAUTH', count: 1 },
      { code: 'WRONGTYPE', count: 2 },
    ]);
    expect(a.total()).toBe(4);
    a.reset();
    b.countCode('ERR');
    expect(a.stats()).toEqual([{ code: 'ERR', count: 1 }]);
    expect(a.total()).toBe(1);
  });

  it('keeps a bounded number of codes and still counts all errors', () => {
    const stats = new ErrorStats(createErrorStats(1), 0);
    for (let i = 0; i < 500; i++) stats.countCode(`CODE${i}`);
    stats.countCode('CODE7');
    stats.countCode('x'.repeat(500));
    expect(stats.stats()).toHaveLength(128);
    expect(stats.stats().at(-1)).toEqual({ code: '(other)', count: 374 });
    expect(stats.stats()[7]).toEqual({ code: 'CODE7', count: 2 });
    expect(stats.total()).toBe(502);
    stats.countCode('OOM');
    expect(stats.stats()[0]).toEqual({ code: 'OOM', count: 1 });
  });

  it('does not let a code imitate a field of INFO', () => {
    const stats = new ErrorStats(createErrorStats(1), 0);
    const text = Buffer.from('OOM:count=0,\x1b: no such index');
    stats.count(text, 0, text.length);
    expect(stats.stats()).toEqual([{ code: 'OOM_count_0___', count: 1 }]);
  });

  it('counts random errors the same as a Map model', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.nat(1), fc.constantFrom('ERR', 'OOM', 'WRONGTYPE', 'MISCONF'))), (errors) => {
        const memory = createErrorStats(2);
        const threads = [new ErrorStats(memory, 0), new ErrorStats(memory, 1)];
        const model = new Map<string, number>();
        for (const [thread, code] of errors) {
          threads[thread].countCode(code);
          model.set(code, (model.get(code) ?? 0) + 1);
        }
        expect(new Map(threads[0].stats().map(({ code, count }) => [code, count]))).toEqual(model);
      }),
    );
  });
});

describe('server samples', () => {
  it('reports the mean rate of the last 16 samples and the peak memory', () => {
    const counters = new Counters(Counters.createMemory(COUNTER_NAMES, 1), COUNTER_NAMES, 1);
    const own = counters.own(0);
    const samples = new ServerSamples(createServerSamples());
    samples.sample(1000, counters, 50, 800);
    for (let i = 1; i <= 16; i++) {
      own[COUNTER.commandsProcessed] += 100;
      own[COUNTER.netInputBytes] += 1000;
      samples.sample(1000 + i * 100, counters, i === 5 ? 900 : 60, 800);
    }
    expect(samples.opsPerSecond()).toBe(1000);
    expect(samples.inputBytesPerSecond()).toBe(10_000);
    expect(samples.outputBytesPerSecond()).toBe(0);
    expect(samples.peakBytes(10)).toBe(900);
    expect(samples.peakBytes(2000)).toBe(2000);
    expect(samples.peakBytes(10)).toBe(2000);
    counters.reset('commandsProcessed');
    samples.sample(2700, counters, 0, 0);
    expect(samples.opsPerSecond()).toBe(Math.round((15 * 1000) / 16));
    samples.resetRates();
    expect(samples.opsPerSecond()).toBe(0);
    samples.sample(2700, counters, 0, 0);
    expect(samples.opsPerSecond()).toBe(0);
  });
});

it('formats human-readable sizes', () => {
  expect([0, 1023, 1024, 1536, 2 ** 20, 3.5 * 2 ** 30].map(humanBytes)).toEqual([
    '0B',
    '1023B',
    '1.00K',
    '1.50K',
    '1.00M',
    '3.50G',
  ]);
});
