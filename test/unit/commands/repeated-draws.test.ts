/** Random elements, drawn as often as the client says: the reply has an end, and so has the time for which the latch is held. */
import { expect, test } from 'vitest';
import { InProcess } from './in-process.ts';

/** Few enough to be tried, with elements so long that the reply would never end. */
const FOR_EVER = -9_999_999;
/** As a 64-bit integer; no double is the same. */
const MAX = '-9223372036854775807';
const LONG = 'm'.repeat(1 << 20);
const MAX_BYTES = 128 * 1024 * 1024;

const cases: [string, (string | number)[], (string | number)[]][] = [
  ['SRANDMEMBER', ['SADD', 'k', LONG], ['SRANDMEMBER', 'k', FOR_EVER]],
  ['HRANDFIELD', ['HSET', 'k', LONG, 'v'], ['HRANDFIELD', 'k', FOR_EVER, 'WITHVALUES']],
  ['ZRANDMEMBER', ['ZADD', 'k', 1, LONG], ['ZRANDMEMBER', 'k', FOR_EVER, 'WITHSCORES']],
];

// one of them: 128 MiB are written first
test.each(cases.slice(0, 1))('%s without end is an error', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  expect(server.run(...draw)).toBe(`-ERR the reply would be longer than ${MAX_BYTES} bytes\r\n`);
});

test.each(cases)('%s ends where the output limit closes the connection', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const { reply } = server.parts();
  reply.max = 10 * LONG.length;
  const { length } = server.run(...draw);
  expect(length).toBeGreaterThan(10 * LONG.length);
  expect(length).toBeLessThan(12 * LONG.length);
});

test.each(cases)('%s: a long reply that is not too long is whole', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const reply = server.run(draw[0], 'k', -20);
  expect(reply.startsWith('*20\r\n')).toBe(true);
  expect(reply.split(LONG)).toHaveLength(21);
});

test.each(cases)('%s: a count that no reply can hold is refused before an element is drawn', (_, write, draw) => {
  const server = new InProcess();
  server.run(...write);
  const { reply } = server.parts();
  const { buf } = reply;
  const refusal = `-ERR the reply would be longer than ${MAX_BYTES} bytes\r\n`;
  for (const count of [MAX, -999_999_999]) expect(server.run(draw[0], 'k', count)).toBe(refusal);
  expect(reply.buf).toBe(buf); // one element would have made it grow
});
