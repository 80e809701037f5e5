/**
 * Checks that a command whose journal record is much longer than its arguments reserves journal space before it changes
 * any data.
 */
import { beforeAll, expect, test } from 'vitest';
import { ERR } from '../../../../src/engine/api/errors.ts';
import { WorkerRig } from './worker-rig.ts';

const MIB = 2 ** 20;
const rig = new WorkerRig({ shards: 2, arenaBytes: 256 * MIB });
const [worker] = rig.workers;
const client = worker.connect();
const send = (...words: (string | number | Buffer)[]) => worker.send(client, ...words)!;
const [string, set, sorted, list, popped] = ['string', 'set', 'sorted', 'list', 'popped'].map(
  (name) => `{${rig.keyOf(0)}}${name}`,
);
const near = `{${rig.keyOf(0)}}near`;
const far = rig.keyOf(1);
const long = (n: number): string => String(n).padEnd(2 * MIB, 'x');

/** Makes journal reservations above `maxBytes` fail. Returns an array that collects the requested sizes. */
function limitJournals(maxBytes: number): number[] {
  const asked: number[] = [];
  for (const journal of rig.journals) journal.reserve = (bytes) => asked.push(bytes) > 0 && bytes <= maxBytes;
  return asked;
}

beforeAll(() => {
  send('SET', string, long(0));
  for (let n = 0; n < 2; n++) {
    send('SADD', set, long(n));
    send('GEOADD', sorted, n, n, long(n));
  }
  for (let n = 0; n < 4; n++) send('RPUSH', list, long(n));
  for (let n = 0; n < 400; n++) send('SADD', popped, String(n).padEnd(10_000, 'x'));
});

test.each([
  ['BITOP', 'NOT', far, string],
  ['BITOP', 'ONE', near, string],
  ['SUNIONSTORE', far, set],
  ['ZUNIONSTORE', far, 1, sorted],
  ['ZUNIONSTORE', near, 1, sorted, 'AGGREGATE', 'COUNT'],
  ['ZRANGESTORE', far, sorted, 0, -1],
  ['ZRANGESTORE', near, sorted, '0x0', '+inf', 'BYSCORE'],
  ['GEOSEARCHSTORE', near, sorted, 'FROMLONLAT', 0, 0, 'BYRADIUS', 500, 'km', 'STOREDIST'],
  ['SORT', list, 'ALPHA', 'STORE', near],
  ['LMOVE', list, far, 'LEFT', 'LEFT'],
  ['LMOVEM', list, far, 'LEFT', 'LEFT'],
  ['SPOP', popped, 300],
  ['SPOP', set],
])('%s %s %s gets OOM and changes nothing while the journal has no memory', (...words) => {
  limitJournals(Infinity);
  send('DEL', near, far);
  const state = () => [send('EXISTS', near, far), send('LLEN', list), send('SCARD', popped), send('SCARD', set)];
  const before = state();
  limitJournals(1.5 * MIB);
  expect(send(...words).slice(0, 100)).toBe(`-${ERR.OOM}\r\n`);
  expect(state()).toEqual(before);
  limitJournals(Infinity);
  expect(send(...words)[0]).not.toBe('-');
  expect(state()).not.toEqual(before);
});

test.each([string, set])('COPY %s in a transaction gets OOM while the journal has no memory', (source) => {
  limitJournals(Infinity);
  send('DEL', far);
  const copy = () => [send('MULTI'), send('COPY', source, far), send('EXEC')].at(-1);
  limitJournals(1.5 * MIB);
  expect([copy(), send('EXISTS', far)]).toEqual([`*1\r\n-${ERR.OOM}\r\n`, ':0\r\n']);
  limitJournals(Infinity);
  expect(copy()).toBe('*1\r\n:1\r\n');
});

test('JSON.SET reserves journal memory for the length that its numbers have after FPHA conversion', () => {
  limitJournals(Infinity);
  send('DEL', near);
  const numbers = `[${new Array(70_000).fill('1e15')}]`;
  // In a transaction the long value is not built in steps.
  const setNumbers = () => [send('MULTI'), send('JSON.SET', near, '$', numbers, 'FPHA', 'FP64'), send('EXEC')].at(-1);
  limitJournals(1.5 * MIB);
  expect([setNumbers(), send('EXISTS', near)]).toEqual([`*1\r\n-${ERR.OOM}\r\n`, ':0\r\n']);
  limitJournals(Infinity);
  expect(setNumbers()).toBe('*1\r\n+OK\r\n');
});

test.each([['SET'], ['SETNX']])('%s releases the journal blocks that were reserved for it', (name) => {
  limitJournals(Infinity);
  let releases = 0;
  const journal = Object.assign(rig.journals[0], { holdsBlocks: true, releaseHeld: () => releases++ });
  send(name, string, long(0));
  journal.holdsBlocks = false;
  expect(releases).toBe(1);
});

test('a long MSET reserves memory in each journal only for the pairs of that shard', () => {
  const asked = limitJournals(Infinity);
  send('MSET', near, long(0), far, 'v');
  expect(asked.map((bytes) => Math.round(bytes / MIB))).toEqual([3, 1]);
});
