/** The FT.SUG commands. The scores and the payload are replies of RediSearch 1.2.2. */
import { describe, expect, test } from 'vitest';
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import { seedOf } from '../../../support/property-seed.ts';
import { SearchServer } from './search-server.ts';

const SEED = seedOf('SEARCH_SEED');
const SCORES = { 'hello world': 100, 'help me': 80, hero: 70, Hero: 3, hell: 2, Émile: 5, émail: 6, shell: 9, ell: 1 };

function scored(server: SearchServer, ...words: (string | number)[]): [string, number][] {
  const reply = server.call('FT.SUGGET', 'a', ...words, 'WITHSCORES') as string[];
  const textAt = (i: number): string => Buffer.from(reply[2 * i], 'latin1').toString();
  return Array.from({ length: reply.length / 2 }, (_, i) => [textAt(i), Number(reply[2 * i + 1])]);
}

test.each([
  [['HE', 'MAX', 3], { hero: 40.414520263671875, 'help me': 32.65986251831055, 'hello world': 31.62277603149414 }],
  [['Hero'], { hero: 2147483648, Hero: 3 }],
  [['É'], { émail: 3, Émile: 2.5 }],
  [['x'], {}],
  [['emile', 'FUZZY'], { Émile: 0.6766763925552368 }],
  [['xhero', 'FUZZY'], { hero: 6.698754787445068, Hero: 0.2870894968509674 }],
  [
    ['hell', 'FUZZY'],
    {
      hell: 2147483648,
      'hello world': 35.35533905029297,
      'help me': 5.4134111404418945,
      shell: 0.8612684607505798,
      ell: 0.09569649398326874,
    },
  ],
])('FT.SUGGET %j returns the expected suggestions and scores in order', (words, expected) => {
  const server = new SearchServer();
  for (const [text, score] of Object.entries(SCORES)) server.call('FT.SUGADD', 'a', text, score);
  expect(scored(server, ...words)).toEqual(Object.entries(expected));
});

test('FT.SUGADD updates scores and payloads, and deleting the last suggestion deletes the key', () => {
  const server = new SearchServer();
  const before = server.liveBytes();
  const shown = (): unknown => server.line('FT.SUGGET a a WITHSCORES WITHPAYLOADS');
  expect([server.line('FT.SUGADD a abcd 2 PAYLOAD one'), server.line('FT.SUGADD a abcd 4 INCR')]).toEqual([1, 1]);
  expect(shown()).toEqual(['abcd', '3', 'one']);
  server.line('FT.SUGADD a abcd 2');
  expect([shown(), server.line('TYPE a'), server.line('FT.SUGLEN a')]).toEqual([['abcd', '1', 'one'], 'trietype0', 1]);
  server.line('FT.SUGADD a abcd 2 PAYLOAD two');
  server.line('FT.SUGADD a abcd 4 PAYLOAD', '');
  expect(shown()).toEqual(['abcd', '2', 'two']);
  expect(['ABCD', 'abc', 'abcd', 'abcd'].map((text) => server.call('FT.SUGDEL', 'a', text))).toEqual([0, 0, 1, 0]);
  expect([server.line('EXISTS a'), server.line('FT.SUGLEN a'), shown()]).toEqual([0, 0, []]);
  server.line('FLUSHALL SYNC');
  expect(server.liveBytes()).toBeLessThanOrEqual(before);
});

test.each<readonly [string, RegExp]>([
  ['FT.SUGADD a b nan', /invalid score/],
  ['FT.SUGADD a a -inf INCR', /not a number/],
  ['FT.SUGADD a b 1 PAYLOAD', /syntax/],
  ['FT.SUGADD a b\0c 1', /no NUL byte/],
  [`FT.SUGADD a ${'b'.repeat(1025)} 1`, /at most 1024 bytes/],
  ['FT.SUGGET a b MAX 0', /positive/],
  ['FT.SUGGET a b TRIM', /syntax/],
  ...['FT.SUGADD s a 1', 'FT.SUGGET s a', 'FT.SUGDEL s a', 'FT.SUGLEN s'].map((line) => [line, /^-WRONGTYPE/] as const),
])('%.30s is refused', (line, error) => {
  const server = new SearchServer();
  server.line('FT.SUGADD a a inf');
  server.line('SET s 1');
  expect([server.line(line), server.line('FT.SUGLEN a')]).toEqual([expect.stringMatching(error), 1]);
});

test('payloads of DUMP are those of RediSearch', () => {
  const body = '0781b6b89eb72a5ed0010202050341620004000000000000f83f05046f6e65000503c3a90004000000a09999b93f05010000';
  const server = new SearchServer();
  expect(server.call('RESTORE', 'a', 0, Buffer.from(`${body}0a00522b59dd3863f57a`, 'hex'))).toBe('OK');
  expect(server.line('FT.SUGGET a ab WITHSCORES WITHPAYLOADS')).toEqual(['Ab', '1.5', 'one']);
  expect(Buffer.from(server.run('DUMP', 'a'), 'latin1').toString('hex')).toContain(body);
});

test('FT.SUGGET matches a prefix that ends with a capital or final Greek sigma', () => {
  const server = new SearchServer();
  server.call('FT.SUGADD', 'a', Buffer.from('ΚΩΣΤΑΣ'), 1);
  for (const prefix of ['ΚΩΣ', 'κωστας']) expect(server.call('FT.SUGGET', 'a', Buffer.from(prefix))).toHaveLength(1);
});

test('a dictionary counts for maxmemory', () => {
  const server = new SearchServer();
  for (let i = 0; i < 100; i++) server.call('FT.SUGADD', 'a', i, 1, 'PAYLOAD', 'x'.repeat(1000));
  expect(server.line('MEMORY USAGE a')).toBeGreaterThan(100_000);
  server.line('CONFIG SET maxmemory 1');
  expect([server.line('FT.SUGADD a b 1'), server.line('FT.SUGDEL a 7')]).toEqual([expect.stringMatching(/^-OOM/), 1]);
});

describe('in a large dictionary', () => {
  const server = new SearchServer({ journalled: false });
  for (let i = 10_000; i < 40_000; i++) server.call('FT.SUGADD', 'filled', `a${i}`, i % 10_000 === 1 ? 2 : 1);
  const BEST = 'FT.SUGGET a a MAX 4';
  const withChanges = (lines: string, session = server.connect()): unknown => {
    server.line('COPY filled a REPLACE');
    let hasChanged = false;
    const change = (step: number): void => {
      hasChanged ||= step === 5;
      if (step === 5) for (const line of lines.split(' ; ')) server.line(line);
    };
    const reply = server.inSteps(BEST, change, session);
    return hasChanged ? reply : 'it has too few steps';
  };

  test.each([
    ['PING', ['a10001', 'a20001', 'a30001', 'a10000']],
    // The deletion shifts the ranks of all later suggestions.
    ['FT.SUGDEL a a10005 ; FT.SUGADD a a39999 9', ['a39999', 'a10001', 'a20001', 'a30001']],
    ['FT.SUGADD a a10001 1.5', ['a20001', 'a30001', 'a10001', 'a10000']],
    ['FT.SUGADD a a10001 0', ['a20001', 'a30001', 'a10000', 'a10002']],
    ['FT.SUGDEL a a10001', ['a20001', 'a30001', 'a10000', 'a10002']],
    ['FT.SUGADD other a0 1 ; RENAME other a', ['a0']],
    ['DEL a', []],
    ['SET a 1', expect.objectContaining({ message: expect.stringMatching(/^WRONGTYPE/) })],
  ])('FT.SUGGET handles %s between its steps', (lines, reply) => expect(withChanges(lines)).toEqual(reply));

  test('no suggestion is lost or repeated where a step ends', () => {
    const all = Array.from({ length: 10_000 }, (_, i) => `a${20_000 + i}`);
    const removeEarlier = (step: number): unknown => server.call('FT.SUGDEL', 'a', `a${10_000 + step}`);
    server.line('COPY filled a REPLACE');
    expect((server.inSteps('FT.SUGGET a a2 MAX 99999', removeEarlier) as string[]).sort()).toEqual(all);
  });

  test('FT.SUGGET runs atomically for a client with tracking and in a script', () => {
    const caching = server.connect();
    server.runAs(caching, 'CLIENT', 'TRACKING', 'ON');
    expect(withChanges('PING', caching)).toBe('it has too few steps');
    expect(server.call('EVAL', "return redis.call('FT.SUGGET', KEYS[1], 'b3', 'FUZZY', 'MAX', 2)", 1, 'a')).toEqual([
      ...['a30001', 'a30000'],
    ]);
  });

  test('FT.SUGGET rejects a MAX above 10000', () => {
    expect(server.line('FT.SUGGET filled a MAX 10001')).toBe('-ERR a reply can have at most 10000 suggestions');
  });
});

test('FUZZY tries the letters of a large alphabet in steps', () => {
  const server = new SearchServer({ journalled: false });
  for (let i = 0; i < 3000; i++) server.call('FT.SUGADD', 'a', `${String.fromCodePoint(0x4e00 + i)}x${i}`, 1);
  let steps = 0;
  expect(server.inSteps('FT.SUGGET a yx2999 FUZZY', () => steps++)).toHaveLength(1);
  expect(steps).toBeGreaterThan(20);
});

/** Returns the minimum edit distance between `prefix` and any prefix of `text`. */
function editsFor(prefix: string, text: string): number {
  let row = [0, ...[...text].map((_, i) => i + 1)];
  for (const letter of prefix) {
    const next = [row[0] + 1];
    for (const [i, other] of [...text].entries())
      next.push(Math.min(row[i + 1] + 1, next[i] + 1, row[i] + +(letter !== other)));
    row = next;
  }
  return Math.min(...row);
}

test(`the completions are those of a plain scan (SEARCH_SEED=${SEED})`, () => {
  const random = new SeededChoice(SEED);
  const server = new SearchServer({ journalled: false });
  const randomText = (max: number): string =>
    Array.from({ length: random.between(0, max) }, () => random.one([...'abAéè€😀'])).join('');
  const texts = new Set<string>();
  for (let i = 0; i < 600; i++) {
    const text = randomText(5);
    if (random.chance(1 / 5)) expect(server.call('FT.SUGDEL', 'a', text)).toBe(+texts.delete(text));
    else expect(server.call('FT.SUGADD', 'a', text, random.between(-2, 5))).toBe(texts.add(text).size);
    if (i % 4 !== 0) continue;
    const [prefix, fuzzy] = [randomText(4), random.one([[], ['FUZZY']])];
    const all = scored(server, prefix, ...fuzzy, 'MAX', 1000);
    const expected = [...texts].filter((one) => editsFor(prefix.toLowerCase(), one.toLowerCase()) <= fuzzy.length);
    expect(all.map(([one]) => one).sort(), `${prefix} ${fuzzy}`).toEqual(expected.sort());
    expect(all).toEqual(all.toSorted((a, b) => b[1] - a[1]));
    expect(scored(server, prefix, ...fuzzy)).toEqual(all.slice(0, 5));
  }
});
