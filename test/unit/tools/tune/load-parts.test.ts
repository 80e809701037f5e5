import { expect, test } from 'vitest';
import { totalsOf } from '../../../../bench/support/memtier.ts';
import { ReplyCounter } from '../../../../src/tools/tune/reply-counter.ts';
import { addTime, newBuckets, timeAt } from '../../../../src/tools/tune/time-buckets.ts';

test('a reply is counted when its last byte arrives, however the stream is split', () => {
  const replies = [
    '+OK',
    ':-12',
    '$-1',
    '*-1',
    '*0',
    '$0\r\n',
    '$10\r\n-a\r\n*3\r\n$1',
    '*2\r\n*2\r\n:1\r\n$-1\r\n$1\r\na',
    '-ERR one',
    '-ERR two',
  ];
  const bytes = Buffer.from(`${replies.join('\r\n')}\r\n`);
  const ends = replies.map((_, i) => replies.slice(0, i + 1).join('\r\n').length + 2);
  for (let size = 1; size <= bytes.length; size++) {
    const counter = new ReplyCounter();
    for (let at = 0; at < bytes.length; at += size)
      expect(counter.count(bytes.subarray(at), Math.min(size, bytes.length - at))).toBe(
        ends.filter((end) => end > at && end <= at + size).length,
      );
    expect(counter.error).toBe('ERR one');
  }
});

test('percentiles of several threads are exact to 1 %', () => {
  const threads = [newBuckets(), newBuckets()];
  for (let n = 1; n <= 1000; n++) addTime(threads[n < 300 ? 0 : 1], n / 10, 3);
  expect(timeAt(threads, 0.5) / 50).toBeCloseTo(1, 2);
  expect(timeAt(threads, 0.99) / 99).toBeCloseTo(1, 2);
});

test("reads memtier_benchmark's totals by the names of the columns", () => {
  const report = `Type   Ops/sec  Hits/sec  Misses/sec  Avg. Latency  p50 Latency  p99 Latency  p99.9 Latency  KB/sec
Sets    100.00  ---  ---  1.0  1.0  1.0  1.0  30.00
Totals  1100.50  1000.50  0.00  0.6  0.5  1.5  2.5  330.00`;
  expect(totalsOf(report)).toEqual({ perSecond: 1100.5, p50Ms: 0.5, p99Ms: 1.5 });
  expect(() => totalsOf('connection refused')).toThrow('reported no Ops/sec');
});
