/** Drills that compare values with plain models, for the sizes and arguments that the load seldom has. */
import { RDB_TYPE } from '../../../../../src/storage/keyspace/rdb/rdb-types.ts';
import { listpackOf, ziplistOf, zipmapOf } from '../../../../compat/old-forms.ts';
import type { SeededChoice } from '../../../../e2e/differential/seeded-choice.ts';
import type { Reply } from '../../../../support/reply-reader.ts';
import { DIGESTS, input } from '../../../../unit/storage/types/strings/xxh3-vectors.ts';
import { Checks, type Word } from './checks.ts';
import type { Drill, Lab } from './lab.ts';

const times = <T>(length: number, make: (i: number) => T): T[] => Array.from({ length }, (_, i) => make(i));

/** The parts of a glob pattern, each with its regular expression. */
const GLOB_PARTS = Object.entries({
  a: 'a',
  b: 'b',
  '?': '.',
  '*': '.*',
  '\\*': '\\*',
  '[ac]': '[ac]',
  '[^a]': '[^a]',
  '[a-b]': '[ab]',
  '[c-b]': '[bc]',
  '[\\]a]': '[\\]a]',
  '[^b-c*]': '[^bc*]',
  [`[${'ab'.repeat(600)}]`]: '[ab]',
  [`[^${'b-c\\]'.repeat(300)}]`]: '[^bc\\]]',
  ['*'.repeat(1100)]: '.*',
});

function checkPatterns(checks: Checks, choice: SeededChoice): void {
  const names = new Set(times(60, () => times(choice.between(1, 3), () => choice.one([...'aabc*]'])).join('')));
  checks.add(['MSET', ...[...names].flatMap((name) => [name, 1])]);
  for (let left = 80; left > 0; left--) {
    const parts = times(choice.between(1, 3), () => choice.one(GLOB_PARTS));
    const model = new RegExp(`^${parts.map(([, source]) => source).join('')}$`);
    checks.add(['KEYS', parts.map(([glob]) => glob).join('')], new Set([...names].filter((name) => model.test(name))));
  }
  checks.add(['CONFIG', 'GET', '[G-H][yZ]'], ['hz', '10']);
}

function checkIntegerSets(checks: Checks, choice: SeededChoice): void {
  const sets = { '{s}a': new Set<bigint>(), '{s}b': new Set<bigint>() };
  for (const bits of [4n, 15n, 31n, 32n, 53n, 62n])
    for (const [key, set] of Object.entries(sets)) {
      const draw = (): bigint => choice.one([-1n, 1n]) * 2n ** bits + BigInt(choice.between(-6, 6));
      for (const member of times(14, draw)) checks.add(['SADD', key, member], Number(set.size < set.add(member).size));
      for (const member of times(3, draw)) checks.add(['SREM', key, member], Number(set.delete(member)));
      checks.add(
        ['SMEMBERS', key],
        [...set].sort((a, b) => Number(a - b)),
      );
    }
  const [a, b] = Object.values(sets);
  checks.add(['SINTER', '{s}a', '{s}b'], a.intersection(b));
  checks.add(['SDIFF', '{s}a', '{s}b'], a.difference(b));
  checks.add(['SUNIONSTORE', '{s}c', '{s}a', '{s}b'], a.union(b).size);
  checks.add(['OBJECT', 'ENCODING', '{s}c'], 'intset');
  checks.add(['DEBUG', 'RELOAD']);
  checks.add(['SREM', '{s}c', ...[...a.union(b)].slice(2)]);
  checks.add(['SMEMBERS', '{s}c'], new Set([...a].slice(0, 2)));
  checks.add(['SADD', '{s}a', 'text']);
  checks.add(['SMEMBERS', '{s}a'], new Set([...a, 'text']));
}

function checkSortedSets(checks: Checks, choice: SeededChoice): void {
  for (const size of [20, 400, 400]) {
    // The ranks, scores and names of the members all have the same order.
    let members = times(size, (i) => 1000 + i);
    const hasEqualScores = choice.chance(0.5);
    checks.add(['DEL', 'z']);
    checks.add(['ZADD', 'z', ...members.flatMap((one) => [hasEqualScores ? 0 : one, one])], size);
    for (let left = 8; left > 0 && members.length > 1; left--) {
      const from = choice.between(0, choice.one([1, members.length - 1]));
      const to = choice.between(from, members.length - 1);
      const [by, closed] = hasEqualScores ? ['LEX', '['] : ['SCORE', ''];
      const range = [`${closed}${members[from]}`, `(${members[to] + 1}`];
      const inside = members.slice(from, to + 1);
      checks.add(['ZRANGE', 'z', range[1], range[0], `BY${by}`, 'REV', 'LIMIT', 1, 3], inside.toReversed().slice(1, 4));
      checks.add(['ZRANGESTORE', 'copy', 'z', ...range, `BY${by}`], inside.length);
      checks.add(['ZRANK', 'copy', members[to]], to - from);
      if (left % 2 === 0) continue;
      checks.add(
        choice.chance(0.5) ? [`ZREMRANGEBY${by}`, 'z', ...range] : ['ZREMRANGEBYRANK', 'z', from, to],
        inside.length,
      );
      members = members.toSpliced(from, inside.length);
      checks.add(['ZRANGE', 'z', 0, -1], members);
    }
  }
  // If few members remain, they are copied. Here none remains before or behind the range, or one.
  for (const [from, to] of [
    [0, -2],
    [1, -1],
    [1, -2],
  ]) {
    const members = times(200, (i) => 1000 + i);
    checks.add(['ZADD', 'few', ...members.flatMap((one) => [one, one])]);
    checks.add(['ZREMRANGEBYRANK', 'few', from, to]);
    checks.add(['ZRANGE', 'few', 0, -1], members.toSpliced(from, members.length + to + 1 - from));
  }
}

function checkStrings(checks: Checks, choice: SeededChoice): void {
  for (const usual of [0, 255]) {
    const bytes = times(70, () => (choice.chance(0.08) ? choice.between(0, 255) : usual));
    const bits = bytes.flatMap((byte) => times(8, (i) => (byte >> (7 - i)) & 1));
    checks.add(['SET', 'bits', String.fromCharCode(...bytes)]);
    for (let left = 25; left > 0; left--) {
      const from = choice.between(0, bits.length - 1);
      const to = Math.min(from + choice.between(0, choice.one([9, 500])), bits.length - 1);
      const part = bits.slice(from, to + 1);
      const sought = usual === 0 ? 1 : 0;
      checks.add(['BITCOUNT', 'bits', from, to, 'BIT'], part.filter(Boolean).length);
      checks.add(['BITPOS', 'bits', sought, from, to, 'BIT'], part.includes(sought) ? from + part.indexOf(sought) : -1);
    }
  }
  for (const [length, digest] of Object.entries(DIGESTS)) {
    checks.add(['SET', 'text', input.toString('latin1', 0, Number(length))]);
    checks.add(['DIGEST', 'text'], digest);
  }
}

/** The parts of an ID carry at 2^32 and 2^64. */
function checkStreamIds(checks: Checks): void {
  const edges = [0n, 2n ** 32n - 1n, 2n ** 32n, 2n ** 64n - 1n];
  const ids = edges.flatMap((ms) => edges.map((sequence) => `${ms}-${sequence}`)).slice(1);
  const entryOf = (id?: string): Reply => (id === undefined ? [] : [[id, ['f', 'v']]]);
  for (const id of ids) checks.add(['XADD', 'stream', id, 'f', 'v'], id);
  for (const [i, id] of ids.slice(0, -1).entries()) {
    checks.add(['XRANGE', 'stream', `(${id}`, '+', 'COUNT', 1], entryOf(ids[i + 1]));
    checks.add(['XREVRANGE', 'stream', `(${id}`, '-', 'COUNT', 1], entryOf(ids[i - 1]));
  }
}

/** Restores the encodings that only other servers write. */
function checkForeignPayloads(checks: Checks, choice: SeededChoice): void {
  const lengthOf = (n: number): number[] =>
    n < 64 ? [n] : n < 2 ** 14 ? [64 + (n >> 8), n & 255] : [128, 0, 0, n >> 8, n & 255];
  const stringOf = (value: Buffer | string): number[] => [...lengthOf(value.length), ...Buffer.from(value)];
  const texts = ['a', 'b'.repeat(63), 'c'.repeat(64), 'd'.repeat(253), 'e'.repeat(254), 'f'.repeat(2 ** 14)];
  const numbers = [
    0,
    12,
    13,
    -1,
    ...[7, 15, 23, 31, 40].flatMap((bits) => [2 ** bits, -(2 ** bits)]).flatMap((edge) => [edge, edge - 1]),
  ];
  const elements = [...texts, ...numbers];
  const pairs = elements.flatMap((value, i) => [`f${i}`, value]);
  const values = ['HMGET', ...elements.map((_, i) => `f${i}`)];
  const scores = ['ZMSCORE', 'a', 'b', 'c'];
  const forms: [type: number, body: number[], read: Word[], expected: Reply][] = [
    [RDB_TYPE.list, [2, ...stringOf('a'), 0xc1, 0, 1], ['LRANGE', 0, -1], ['a', 256]],
    [RDB_TYPE.listZiplist, stringOf(ziplistOf(elements)), ['LRANGE', 0, -1], elements],
    [
      RDB_TYPE.listQuicklist,
      [2, ...[texts, numbers].flatMap((node) => stringOf(ziplistOf(node)))],
      ['LRANGE', 0, -1],
      elements,
    ],
    [RDB_TYPE.hashZiplist, stringOf(ziplistOf(pairs)), values, elements],
    [RDB_TYPE.hashZipmap, stringOf(zipmapOf(pairs.map(String), choice.between(0, 2))), values, elements],
    [RDB_TYPE.hashTemplateArray, [1, 2, ...['a', 'b', 'c', 'd'].flatMap(stringOf)], ['HMGET', 'a', 'b'], ['c', 'd']],
    [
      RDB_TYPE.hashTemplateListpack,
      [0, ...stringOf(listpackOf(['a', 'b'])), ...stringOf(listpackOf([0, 'c', 7]))],
      ['HMGET', 'a', 'b'],
      ['c', 7],
    ],
    [
      RDB_TYPE.hashListpackWithExpiries,
      [...Buffer.alloc(8), ...stringOf(listpackOf(['a', 1, 4 * 10 ** 12, 'b', 2, 0]))],
      ['HPEXPIRETIME', 'FIELDS', 2, 'a', 'b'],
      [4 * 10 ** 12, -1],
    ],
    [RDB_TYPE.setListpack, stringOf(listpackOf(['a', 7, -300])), ['SMISMEMBER', 'a', 7, -300, 'b'], [1, 1, 1, 0]],
    [RDB_TYPE.sortedSetZiplist, stringOf(ziplistOf(['a', -7, 'b', '1.5', 'c', 300])), scores, [-7, 1.5, 300]],
    [
      RDB_TYPE.sortedSet,
      [3, ...stringOf('a'), 255, ...stringOf('b'), ...stringOf('1.5'), ...stringOf('c'), 254],
      scores,
      ['-inf', 1.5, 'inf'],
    ],
  ];
  for (const [type, body, [name, ...rest], expected] of forms) {
    checks.add([
      'RESTORE',
      'old',
      0,
      Buffer.from([type, ...body, type < RDB_TYPE.hashListpackWithExpiries ? 9 : 14, ...Buffer.alloc(9)]).toString(
        'latin1',
      ),
      'REPLACE',
    ]);
    checks.add([name, 'old', ...rest], expected);
  }
}

/** Each estimate must be near the truth. */
async function checkEstimates(lab: Lab): Promise<void> {
  const words = times(300, (i) => `${i}`.padStart(100, 'x'));
  const each = (...before: string[]): string => words.flatMap((word) => [...before, word]).join(' ');
  const pairs = words.map((word, i) => `${i} ${word}`).join(' ');
  await lab.play(`
    RPUSH l ${each()}; SADD s ${each()}; HSET h ${pairs}; ZADD y ${pairs}; XADD x * ${pairs}
    CONFIG SET hll-sparse-max-bytes 200
    PFADD one ${each()}; PFADD two ${times(300, String).join(' ')}; PFMERGE both one two`);
  const bytes = [...'lshyx'].flatMap((key) =>
    [5, 0].map((samples) => [`MEMORY USAGE ${key} SAMPLES ${samples}`, 30_000, 80_000] as const),
  );
  for (const [command, min, max] of [...bytes, ['PFCOUNT one', 285, 315], ['PFCOUNT both two', 570, 630]] as const) {
    const estimate = Number(await lab.call(command));
    lab.require(estimate >= min && estimate <= max, `${command} gives ${estimate}`);
  }
}

export const VALUE_DRILLS: Record<string, Drill> = {
  async 'patterns, strings and foreign payloads'(lab, choice) {
    await lab.start({ shards: '1', workers: '1' });
    const checks = new Checks();
    for (const check of [checkPatterns, checkStrings, checkForeignPayloads]) check(checks, choice);
    await checks.run(lab);
  },

  async 'sets, streams and estimates'(lab, choice) {
    lab.useThresholds({ minRemovedForCopy: 150 });
    await lab.start({ shards: '1', workers: '1' });
    const checks = new Checks();
    for (const check of [checkIntegerSets, checkSortedSets, checkStreamIds]) check(checks, choice);
    await checks.run(lab);
    await checkEstimates(lab);
  },
};
