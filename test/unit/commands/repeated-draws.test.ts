/**
 * Tests the commands that return random elements, with a huge negative count (which allows repetitions). The reply size
 * is bounded, and so is the time for which the latch is held.
 */
import { expect, test } from 'vitest';
import { InProcess } from './in-process.ts';

/** This count is not rejected up front, but with long elements the reply would be practically endless. */
const FOR_EVER = -9_999_999;
/** This is a 64-bit integer that no double represents exactly. */
const MAX = '-9223372036854775807';
const LONG = 'm'.repeat(1 << 20);
const MAX_BYTES = 128 * 1024 * 1024;

const cases: [string, (string | number)[], (string | number)[]][] = [
  ['SRANDMEMBER', ['SADD', 'k', LONG], ['SRANDMEMBER', 'k', FOR_EVER]],
  ['HRANDFIELD', ['HSET', 'k', LONG, 'v'], ['HRANDFIELD', 'k', FOR_EVER, 'WITHVALUES']],
  ['ZRANDMEMBER', ['ZADD', 'k', 1, LONG], ['ZRANDMEMBER', 'k', FOR_EVER, 'WITHSCORES']],
];

// Only one case runs, because 128 MiB are written before the error.
test.each(cases.slice(0, 1))('%s fails when the reply exceeds the maximum size', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  expect(server.run(...draw)).toBe(`-ERR the reply would be longer than ${MAX_BYTES} bytes\r\n`);
});

test.each(cases)('%s stops when the reply exceeds the output limit', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const { reply } = server.parts();
  reply.max = 10 * LONG.length;
  const { length } = server.run(...draw);
  expect(length).toBeGreaterThan(10 * LONG.length);
  expect(length).toBeLessThan(12 * LONG.length);
});

test.each(cases)('%s: a long reply within the limit is complete', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const reply = server.run(draw[0], 'k', -20);
  expect(reply.startsWith('*20\r\n')).toBe(true);
  expect(reply.split(LONG)).toHaveLength(21);
});

test.each(cases)('%s: an impossibly large count is rejected before any element is picked', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const { reply } = server.parts();
  const { buf } = reply;
  const refusal = `-ERR the reply would be longer than ${MAX_BYTES} bytes\r\n`;
  for (const count of [MAX, -999_999_999]) expect(server.run(draw[0], 'k', count)).toBe(refusal);
  expect(reply.buf).toBe(buf); // Writing even one element would have grown the buffer.
});
