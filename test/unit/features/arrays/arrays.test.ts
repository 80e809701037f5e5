/** What a comparison with Redis cannot show: memory, work limits, damaged payloads, and the deliberate differences. */
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { TOO_MUCH_WORK } from '../../../../src/engine/api/budget.ts';
import { arraysOf } from '../../../../src/features/arrays/sparse-arrays.ts';
import { arrayWrite, LAST_INDEX } from '../../../e2e/differential/array-arbitraries.ts';
import { damagedPayloads, joined } from '../../../support/module-payloads.ts';
import { decodeReply, ReplyError } from '../../../support/reply-reader.ts';
import { InProcess } from '../../commands/in-process.ts';

function newServer() {
  const server = new InProcess({ shards: 1 });
  const [ks] = server.access.spaces;
  const call = (...words: (string | number | Buffer)[]): unknown => {
    const reply = decodeReply(Buffer.from(server.run(...words), 'latin1'));
    return reply instanceof ReplyError ? reply.message : reply;
  };
  const liveBytes = (): number => {
    while (ks.freeDropped(3) || ks.values.freeStep(3));
    return ks.arena.liveBytes();
  };
  // The database allocates its table with the first key.
  call('SET', 'other', 1);
  return { ks, call, liveBytes };
}

describe('the slices of an array', () => {
  const index = fc
    .tuple(fc.constantFrom(0n, 2n ** 32n - 3000n, 2n ** 64n - 6002n), fc.bigInt(0n, 6000n))
    .map(([base, offset]) => base + offset);
  const change = fc.oneof(
    fc.record({ from: index, count: fc.nat(300), step: fc.constantFrom(1n, 3n, 33n), bytes: fc.nat(12) }),
    fc.record({ from: index, span: fc.bigInt(0n, 2000n) }),
  );

  test('behave like a sorted map, stay within their reservation, and account for their memory', async () => {
    const { ks } = newServer();
    const [arrays, { arena }] = [arraysOf(ks), ks];
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 30, size: 'max' }), index, index, (changes, from, to) => {
        const [before, model] = [arena.liveBytes(), new Map<bigint, string>()];
        const root = arrays.create();
        for (const one of changes) {
          if ('span' in one) {
            const gone = [...model.keys()].filter((at) => at >= one.from && at <= one.from + one.span);
            expect(arrays.delete(root, one.from, one.from + one.span)).toBe(gone.length);
            for (const at of gone) model.delete(at);
            continue;
          }
          const slices = one.step === 1n ? Math.ceil(one.count / 32) + 1 : one.count;
          const limit = arena.liveBytes() + arrays.growthBytes(root, one.count, slices, one.count * one.bytes);
          for (let i = 0, at = one.from; i < one.count && at <= BigInt(LAST_INDEX); i++, at += one.step) {
            const value = String(i).repeat(12).slice(0, one.bytes);
            expect(arrays.set(root, at, Buffer.from(value), 0, one.bytes)).toBe(!model.has(at));
            model.set(at, value);
          }
          expect(arena.liveBytes()).toBeLessThanOrEqual(limit);
        }
        const found: [bigint, string][] = [];
        arrays.scan(
          root,
          from,
          to,
          (one) => found.push([one.index, one.buf.toString('latin1', one.start, one.end)]) > 0,
        );
        const inRange = [...model].filter(([at]) => (at - from) * (at - to) <= 0n);
        expect(found).toEqual(inRange.sort(([a], [b]) => Number(from < to ? a - b : b - a)));
        expect([arrays.count(root), arrays.memoryBytes(root)]).toEqual([model.size, arena.liveBytes() - before]);
        while (arrays.releaseStep(root, 0, 50));
        expect(arena.liveBytes()).toBe(before);
      }),
      { numRuns: 50 },
    );
  });

  test('take little memory when dense, when sparse, and after most elements are deleted', () => {
    const { call } = newServer();
    const numbers = Array.from({ length: 8000 }, (_, i) => i);
    const bytesPerElement = (key: string) => Number(call('MEMORY', 'USAGE', key)) / Number(call('ARCOUNT', key));
    call('ARSET', 'dense', 0, ...numbers);
    call('ARMSET', 'sparse', ...numbers.flatMap((i) => [i * 1e11, i]));
    expect(bytesPerElement('dense')).toBeLessThan(9.2);
    expect(bytesPerElement('sparse')).toBeLessThan(50);
    call('ARDEL', 'dense', ...numbers.filter((i) => i % 32 !== 0));
    expect(bytesPerElement('dense')).toBeLessThan(90);
  });

  test('are all freed after random commands', async () => {
    const { call, liveBytes } = newServer();
    const before = liveBytes();
    await fc.assert(
      fc.property(fc.array(arrayWrite, { maxLength: 40, size: 'max' }), (commands) => {
        for (const words of commands) call(...words);
        for (const key of ['a', 'b', 'c']) call('ARDELRANGE', key, 0, LAST_INDEX);
        expect([call('DBSIZE'), liveBytes()]).toEqual([1, before]);
      }),
    );
  });
});

test('a damaged payload is rejected or gives a working array, and leaks nothing', () => {
  const { call, liveBytes } = newServer();
  const before = liveBytes();
  // A cursor, and then a short string, an integer, a double and a long string.
  const body = joined(
    '1c040105',
    '00030178',
    '01010700000000000000',
    '0202000000000000f83f',
    '3f0008',
    Buffer.alloc(8),
  );
  const outcomes = new Set<string>();
  for (const payload of damagedPayloads(body, [0, 1, 2, 5, 63, 0x7f, 0x80, 0x81, 0xc3, 0xff])) {
    const reply = String(call('RESTORE', 'a', 0, payload));
    outcomes.add(reply.slice(0, 3));
    if (reply === 'OK') {
      expect(call('ARSCAN', 'a', 0, LAST_INDEX)).toHaveLength(Number(call('ARCOUNT', 'a')));
      expect(call('RESTORE', 'a', 0, Buffer.from(String(call('DUMP', 'a')), 'latin1'), 'REPLACE')).toBe('OK');
    }
    call('DEL', 'a');
    expect(liveBytes()).toBe(before);
  }
  expect(outcomes).toEqual(new Set(['OK', 'ERR']));
});

describe('ARGREP and AROP', () => {
  test('match a pattern that makes a backtracking matcher take exponential time', () => {
    const { call } = newServer();
    call('ARSET', 'a', 0, 'a'.repeat(10_000), `${'a'.repeat(10_000)}b`);
    expect(call('ARGREP', 'a', '-', '+', 'RE', '^(a|aa)+$')).toEqual([0]);
  });

  test.each([
    ['MATCH', `${'a'.repeat(50_000)}b`],
    ['GLOB', `*${'a'.repeat(50_000)}b`],
    ['RE', '(a{1,250}){4}b'],
  ])('stop a %s predicate at the work limit', (predicate, pattern) => {
    const { call } = newServer();
    call('ARSET', 'a', 0, 'a'.repeat(100_000));
    expect(call('ARGREP', 'a', '-', '+', predicate, pattern)).toBe(TOO_MUCH_WORK);
  });

  test.each(['1e-4900', '1e-999'])('stop a sum of numbers such as %s at the work limit', (number) => {
    const { call } = newServer();
    call('ARSET', 'a', 0, ...Array.from({ length: 10_000 }, () => number));
    expect(call('AROP', 'a', 0, LAST_INDEX, 'SUM')).toBe(TOO_MUCH_WORK);
  });

  test('search 50,000 log lines for one of eight words within the work limit', () => {
    const { call } = newServer();
    const line = (i: number): string => `10:${i % 60} host${i % 97} GET /api/v1/items/${i} completed in ${i % 900} ms`;
    const lines = Array.from({ length: 1000 }, (_, i) => line(i).repeat(3));
    for (let at = 0; at < 50_000; at += lines.length) call('ARSET', 'a', at, ...lines);
    call('ARSET', 'a', 50_000, 'Connection REFUSED');
    const words = 'error|fatal|panic|timeout|refused|denied|corrupt|overflow';
    expect(call('ARGREP', 'a', '-', '+', 'NOCASE', 'RE', words)).toEqual([50_000]);
  });

  // The shorter text is almost halfway between two doubles, so Redis 8.8 keeps only the longer one as a double.
  test.each([
    ['76.972793523', '76.972793523'],
    ['76.97279352300001', '76.972793523000007'],
  ])('read %s with the precision that Redis does', (text, sum) => {
    const { call } = newServer();
    call('ARSET', 'a', 0, text);
    expect(call('AROP', 'a', 0, 0, 'SUM')).toBe(sum);
  });

  test.each([
    ['\\<a', /does not support \\</],
    ['a\\B', /does not support \\B/],
    ['(?n)a', /supports only/],
    ['a{~1}', /Invalid contents/],
    ['a{2}{2}', /Invalid use of repetition/],
    ['\\Qab\\E*', /Invalid use of repetition/],
    ['\\x{100}', /one byte/],
    ['((a{255}){255}){255}', /^ERR .*(too large|invalid repeat)/],
  ])('reject an unsupported regular expression, case %#', (pattern, error) => {
    expect(newServer().call('ARGREP', 'a', '-', '+', 'RE', pattern)).toMatch(error);
  });
});
