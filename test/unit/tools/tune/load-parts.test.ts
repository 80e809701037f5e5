import { expect, test } from 'vitest';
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

test('percentiles merged from several threads are accurate to 1 %', () => {
  const threads = [newBuckets(), newBuckets()];
  for (let n = 1; n <= 1000; n++) addTime(threads[n < 300 ? 0 : 1], n / 10, 3);
  expect(timeAt(threads, 0.5) / 50).toBeCloseTo(1, 2);
  expect(timeAt(threads, 0.99) / 99).toBeCloseTo(1, 2);
});
