import { describe, expect, test } from 'vitest';
import type { Peer } from '../../../../src/engine/api/session/session.ts';
import { Filter } from '../../../../src/features/vector-sets/filter.ts';
import { Args } from '../../../../src/resp/args.ts';
import { budgetWith } from '../../../support/budgets.ts';
import { decodeReply, type Reply } from '../../../support/reply-reader.ts';
import { InProcess } from '../../commands/in-process.ts';

type Word = string | number | Buffer;

const call = (server: InProcess, ...words: Word[]): Reply => decodeReply(Buffer.from(server.run(...words), 'latin1'));
/** Element i lies on a circle, and is the (i + 1)-th nearest to [1, 0]. */
const onCircle = (i: number): Word[] => ['VALUES', 2, Math.cos(0.1 + i / 2000), Math.sin(0.1 + i / 2000)];
const namesUpTo = (count: number): string[] => Array.from({ length: count }, (_, i) => `e${i}`);

function fill(server: InProcess, key: string, count: number): InProcess {
  for (let i = 0; i < count; i++) server.run('VADD', key, ...onCircle(i), `e${i}`, 'NOQUANT', 'SETATTR', `{"n":${i}}`);
  return server;
}

function liveBytes(server: InProcess): number {
  const [ks] = server.access.spaces;
  while (ks.freeDropped(3));
  return ks.arena.liveBytes();
}

/**
 * Runs a command of a second client, and calls `between` after each step but the last. Returns the reply and the number
 * of steps.
 */
function inSteps(
  server: InProcess,
  words: string,
  between: (step: number) => void,
  session = server.connect(),
): { reply: Reply; steps: number } {
  let reply: Reply | undefined;
  const complete = (bytes: Buffer): void => {
    reply = decodeReply(Buffer.from(bytes));
  };
  session.peer = { complete, outputCapacity: 2 ** 30 } as Partial<Peer> as Peer;
  // This clock advances by 1 ms on every read, which exhausts the time slice, so each poll runs exactly one step.
  let ms = 0;
  server.uptimeMs = () => (ms += 1);
  const { dispatcher } = server.parts();
  dispatcher.dispatch(session, Args.of(...words.split(' ')));
  for (let steps = 1; ; steps++) {
    dispatcher.poll();
    if (reply !== undefined) return { reply, steps };
    expect(server.access.latches[0].holder()).toBe(0);
    between(steps);
  }
}

describe('a search of a large set', () => {
  const ALL = 'VSIM v VALUES 2 1 0 COUNT 9999';
  const server = fill(new InProcess(), 'filled', 2000);
  const renew = () => server.run('COPY', 'filled', 'v', 'REPLACE');

  test('runs in steps, but in one piece in a transaction or a script', () => {
    renew();
    const { reply, steps } = inSteps(server, ALL, () => {});
    expect(reply).toEqual(namesUpTo(2000));
    expect(steps).toBeGreaterThan(5);
    expect(call(server, 'EVAL', 'return redis.call(unpack(ARGV))', 0, ...ALL.split(' '))).toEqual(reply);
    server.run('MULTI');
    server.run(...ALL.split(' '));
    expect(call(server, 'EXEC')).toEqual([reply]);
  });

  test('returns each unchanged element exactly once while others are removed and added', () => {
    renew();
    const { reply } = inSteps(server, ALL, (step) => {
      // Remove and re-add the elements, so that an element moves to a row that the search has not reached yet.
      for (const i of [step, 2000 - step]) server.run('VREM', 'v', `e${i}`);
      for (const i of [step, 2000 - step]) server.run('VADD', 'v', ...onCircle(i), `e${i}`, 'NOQUANT');
    });
    const names = reply as string[];
    expect(new Set(names).size).toBe(names.length);
    expect(names.filter((name) => /^e(1[0-8]|[1-9])\d\d$/.test(name))).toEqual(namesUpTo(1900).slice(100));
  });

  test('restarts if the key is replaced, and terminates even if that happens in every step', () => {
    renew();
    fill(server, 'small', 3);
    const rename = (step: number) => step === 3 && server.run('RENAME', 'small', 'v');
    expect(inSteps(server, ALL, rename).reply).toEqual(namesUpTo(3));
    renew();
    expect(inSteps(server, ALL, renew).reply).toEqual(namesUpTo(2000));
    expect(inSteps(server, ALL, (step) => step === 3 && server.run('DEL', 'v')).reply).toEqual([]);
    renew();
    expect(inSteps(server, ALL, (step) => step === 3 && server.run('SET', 'v', 1)).reply).toMatchObject({
      message: expect.stringMatching(/^WRONGTYPE/),
    });
  });

  test('returns no element of a set that expires or is replaced in any step, including the last', () => {
    const FIRST = 'VSIM v VALUES 2 1 0 COUNT 500';
    renew();
    const { steps } = inSteps(server, FIRST, () => {});
    for (let last = 1; last < steps; last++) {
      renew();
      server.run('PEXPIRE', 'v', 10);
      expect(inSteps(server, FIRST, (step) => step === last && (server.nowMs += 10)).reply).toEqual([]);
      renew();
      fill(server, 'small', 1);
      const rename = (step: number) => step === last && server.run('RENAME', 'small', 'v');
      expect(inSteps(server, FIRST, rename).reply).toEqual(['e0']);
    }
  });

  test.each([
    ['VREM v e0', ['e1', 'e2']],
    ['VSETATTR v e1 {}', ['e0', 'e2']],
    ['VADD v VALUES 2 0 1 e0 NOQUANT', ['e1', 'e2']],
  ])('reflects a concurrent %s in its reply to a client with tracking', (change, first) => {
    const firstOf = (session = server.connect()): string[] => {
      renew();
      const write = (step: number) => step === 4 && server.run(...change.split(' '));
      return (inSteps(server, `${ALL} FILTER .n>=0`, write, session).reply as string[]).slice(0, 2);
    };
    expect(firstOf()).toEqual(['e0', 'e1']);
    const caching = server.connect();
    expect(server.runAs(caching, 'CLIENT', 'TRACKING', 'ON')).toBe('+OK\r\n');
    expect(firstOf(caching)).toEqual(first);
    server.runAs(caching, 'CLIENT', 'TRACKING', 'OFF');
  });

  test('is in the slow log with the time of all its steps', () => {
    renew();
    server.run('CONFIG', 'SET', 'slowlog-log-slower-than', 0);
    const { steps } = inSteps(server, ALL, () => {});
    const [[, , micros, [name]]] = call(server, 'SLOWLOG', 'GET', 1) as [number, number, number, string[]][];
    expect(name).toBe('VSIM');
    expect(micros).toBeGreaterThan(steps * 1000);
  });

  test('finds the few elements that match a selective filter, and VLINKS returns the nearest neighbours', () => {
    expect(call(server, 'VSIM', 'filled', 'ELE', 'e0', 'FILTER', '.n % 900 == 1', 'FILTER-EF', 1)).toEqual([
      'e1',
      'e901',
      'e1801',
    ]);
    expect((call(server, 'VLINKS', 'filled', 'e0') as string[][])[0].sort()).toEqual(namesUpTo(17).slice(1).sort());
  });

  test('VRANGE returns the names in order across many leaves of the tree', () => {
    const names = namesUpTo(2000).sort();
    expect(call(server, 'VRANGE', 'filled', '-', '+')).toEqual(names);
    expect(call(server, 'VRANGE', 'filled', `(${names[99]}`, '+', 1000)).toEqual(names.slice(100, 1100));
    expect((call(server, 'VRANDMEMBER', 'filled', 2000) as string[]).sort()).toEqual(names);
  });

  test('VRANDMEMBER with a positive count returns distinct elements', () => {
    for (const count of [10, 1500, 5000])
      expect(new Set(call(server, 'VRANDMEMBER', 'filled', count) as string[]).size).toBe(Math.min(count, 2000));
  });
});

describe('a set', () => {
  test('reports its size in MEMORY USAGE, reuses freed rows, and frees all memory when deleted', () => {
    const server = new InProcess();
    server.run('SET', 'other', 1);
    const empty = liveBytes(server);
    const usage = (): number => call(server, 'MEMORY', 'USAGE', 'v') as number;
    const full = liveBytes(fill(server, 'v', 500)) - empty;
    expect(Math.abs(usage() - full)).toBeLessThan(100);
    for (const name of namesUpTo(499)) server.run('VREM', 'v', name);
    expect(usage()).toBeLessThan(full / 2);
    expect(liveBytes(fill(server, 'v', 499)) - empty).toBeLessThan(full * 1.1);
    server.run('DEL', 'v');
    expect(liveBytes(server)).toBe(empty);
  });

  test('accepts 65536 dimensions and huge counts, and rejects oversized arguments', () => {
    const server = new InProcess();
    const blob = (dimensions: number): Buffer => Buffer.from(new Float32Array(dimensions).fill(1).buffer);
    const HUGE = '9223372036854775807';
    expect(call(server, 'VADD', 'v', 'FP32', blob(65536), 'a')).toBe(1);
    expect(call(server, 'VSIM', 'v', 'FP32', blob(65536), 'COUNT', HUGE)).toEqual(['a']);
    expect(call(server, 'VRANDMEMBER', 'v', HUGE)).toEqual(['a']);
    expect(call(server, 'VRANGE', 'v', '-', '+', HUGE)).toEqual(['a']);
    const refused: [Word[], string][] = [
      [['VADD', 'w', 'FP32', blob(65537), 'a'], 'invalid vector'],
      [['VADD', 'w', 'VALUES', HUGE, 1, 'a'], 'invalid vector'],
      [['VADD', 'w', 'REDUCE', HUGE, 'VALUES', 1, 1, 'a'], 'invalid vector'],
      [['VADD', 'w', 'VALUES', 1, 1, Buffer.alloc(2 ** 24)], 'longer than'],
      [['VSETATTR', 'v', 'a', Buffer.alloc(2 ** 24)], 'longer than'],
      [['VRANDMEMBER', 'v', `-${HUGE}`], 'longer than'],
      [['VSIM', 'v', 'VALUES', 1, 'nan'], 'invalid vector'],
      [['VSIM', 'v', 'ELE', 'a', 'EPSILON', 'nan'], 'invalid EPSILON'],
      [['VSIM', 'v', 'ELE', 'a', 'FILTER', '1+'.repeat(2 ** 18)], 'longer than'],
    ];
    for (const [words, error] of refused) expect(server.run(...words)).toMatch(new RegExp(`^-ERR .*${error}`));
    expect(call(server, 'KEYS', '*')).toEqual(['v']);
  });

  test('refuses numbers that are not finite, and takes all others', () => {
    const server = new InProcess();
    for (const vector of [
      ['VALUES', 1, 'inf'],
      ['VALUES', 1, '1e39'],
      ['FP32', Buffer.from(Float32Array.of(Number.NaN).buffer)],
    ])
      expect(server.run('VADD', 'v', ...vector, 'a')).toContain('not a finite float32');
    server.run('VADD', 'v', 'VALUES', 2, '3e38', '3e38', 'huge', 'NOQUANT');
    server.run('VADD', 'v', 'VALUES', 2, '1e-45', 0, 'tiny', 'NOQUANT');
    expect(server.run('RESTORE', 'w', 0, Buffer.from(call(server, 'DUMP', 'v') as string, 'latin1'))).toBe('+OK\r\n');
    expect(call(server, 'VSIM', 'w', 'ELE', 'tiny')).toEqual(['tiny', 'huge']);
    expect(Number((call(server, 'VEMB', 'w', 'huge') as string[])[0]) / 3e38).toBeCloseTo(1);
  });
});

// These are replies of Redis 8.8.
test.each([
  ['1 2 3', 'NOQUANT', '1 2 3'],
  ['0.1 0.2 0.3', 'NOQUANT', '0.09999999403953552 0.19999998807907104 0.30000001192092896'],
  ['1 2 3', 'Q8', '0.992125928401947 2.007874011993408 3'],
  ['0.1 0.2 0.3', 'Q8', '0.09921260178089142 0.20078741014003754 0.30000001192092896'],
])('VEMB of %s with %s rounds as Redis does', (values, quantization, expected) => {
  const server = new InProcess();
  server.run('VADD', 'v', 'VALUES', 3, ...values.split(' '), 'a', quantization);
  expect(call(server, 'VEMB', 'v', 'a')).toEqual(expected.split(' '));
});

describe('a filter', () => {
  const matches = (expression: string, attributes = '{}'): boolean =>
    new Filter(expression, budgetWith()).matches(attributes);
  const utf8 = (text: string): string => Buffer.from(text).toString('latin1');

  test('supports JSON literals and string escapes, unlike Redis', () => {
    expect(matches('.t == true and !!.t and .t != false and 1e-2 < 1 and null in [null]', '{"t":true}')).toBe(true);
    expect(matches(utf8('.s == "é😀\\"\\n"'), '{"s":"\\u00e9\\ud83d\\ude00\\"\\n"}')).toBe(true);
  });

  test.each(['1 1', '1 +', '(1', '1)', '[1 2]', '"a', '1 not in [2]', '.a.b', 'x'])('refuses %s', (text) => {
    expect(() => new Filter(text, budgetWith())).toThrow('syntax error');
  });

  test('needs no stack for deep nesting, and stops at too much work', () => {
    expect(
      matches(
        `${'('.repeat(50_000)}.n${')'.repeat(50_000)}`,
        `{"deep":${'['.repeat(50_000)}${']'.repeat(50_000)},"n":1}`,
      ),
    ).toBe(true);
    expect(() => matches('.s in .s', `{"s":"${'a'.repeat(100_000)}"}`)).toThrow('too much work');
    const escapes = '\\n'.repeat(200_000);
    expect(() => matches('.s', `{"s":"${escapes}"}`)).toThrow('too much work');
    expect(matches('.n', `{"s":"${escapes}","n":1}`)).toBe(true);
    expect(matches('.s in .list', `{"s":"${'0'.repeat(100_000)}7","list":[${'1,'.repeat(100_000)}7]}`)).toBe(true);
  });
});
