/**
 * Adds the whole life of a large value to some seeds: it grows, changes in its middle, and is taken apart. Random
 * commands on a few members would never split a node of a tree, add a page to a table, or leave a slab sparse.
 */
import { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';
import type { Words } from '../../../e2e/fuzz/sample-keys.ts';
import type { Plan, Step } from '../plan.ts';
import { QUIET_SETTINGS } from './settings.ts';
import { single } from './units.ts';

/**
 * Returns commands and pipelines for one key, without that key. A word `_` marks a key that is not the first argument,
 * and `+` a second key.
 */
type Life = (choice: SeededChoice) => (string | string[])[];

/** The time between two commands, in which a client can take a new snapshot. */
const GAP_MS = 12;
const CHANCE = 0.15;
const EAGER_DEFRAGMENTATION = { 'active-defrag-ignore-bytes': '1', 'active-defrag-threshold-lower': '0' };
const UNLIMITED = { ...QUIET_SETTINGS, 'snapshot-memory': '0' };

const range = (from: number, to: number, step = 1): number[] =>
  Array.from({ length: Math.ceil((to - from) / step) }, (_, i) => from + i * step);
const each = (numbers: readonly number[], text: (n: number) => string): string => numbers.map(text).join(' ');
const padded = (n: number, length: number): string => String(n).padEnd(length, '.');
/** With such long names, the consumers of a group fill several slabs. */
const consumer = (n: number): string => padded(n, 3000);
/** Leaves time for the background work. */
const idle = (command: string): string[] => Array(20).fill(command);
const fields = (numbers: readonly number[]): string => `FIELDS ${numbers.length} ${each(numbers, (n) => `f${n}`)}`;

const LIVES: Readonly<Record<string, Life>> = {
  // Three levels of a tree need about 3,000 members.
  'sorted-set': (choice) => [
    `ZADD ${each(range(0, 3400, 2), (n) => `${n} m${n}`)}`,
    `ZADD ${each(range(1, 3400, 2), (n) => `${n} m${n}`)}`,
    `ZINCRBY ${choice.between(-3000, 3000)} m${choice.between(0, 3399)}`,
    `ZINCRBY 0.25 m${choice.between(0, 3399)}`,
    `ZREMRANGEBYRANK ${choice.between(1, 500)} ${choice.between(1000, 1500)}`,
    `ZREM ${each(range(0, 3400), (n) => `m${choice.chance(0.9) ? n : 0}`)}`,
    'ZPOPMIN 100',
    'UNLINK',
  ],
  // The first page of a hash table holds about 9,000 members.
  set: (choice) => [
    `SADD ${each(range(0, 300), String)}`,
    `SREM ${choice.between(0, 299)}`,
    `SADD ${each(range(0, 9600), (n) => `m${n}`)}`,
    `SREM ${each(range(choice.between(1, 200), 9600), (n) => `m${n}`)}`,
  ],
  // The table of the keys shrinks in the background.
  keys: () => [
    `MSET 1 ${each(range(0, 600), (n) => `plain:many-${n}{a} 1`)}`,
    `DEL ${each(range(0, 600), (n) => `plain:many-${n}{a}`)}`,
    ...idle('EXISTS'),
  ],
  // The first page of an expiry heap holds 4,096 fields.
  hash: (choice) => [
    `HSET ${each(range(0, 200), (n) => `f${n} ${padded(n, n === 1 ? 20_000 : 8)}`)}`,
    `HSET f1 ${padded(1, 21_000)} f2 ${padded(choice.between(0, 99), 8)}`,
    `HPEXPIRE 900000 ${fields(range(0, 200, 2))}`,
    `HPEXPIRE 800000 ${fields(range(0, 200, 3))}`,
    `HSETEX PX 700000 FIELDS 4200 ${each(range(0, 4200), (n) => `f${n} 1`)}`,
    `HDEL ${each(range(0, 4200), (n) => `f${n % 50 === 0 ? 1 : n}`)}`,
    'DEL',
  ],
  list: (choice) => [
    `RPUSH ${each(range(0, 600), (n) => padded(n, 60))}`,
    `LINSERT BEFORE ${padded(choice.between(1, 598), 60)} ${padded(0, 3000)}`,
    `LSET ${choice.between(1, 598)} ${padded(1, 9000)}`,
    [
      'LPUSH a',
      'LPOP 3',
      `LPUSH ${padded(0, 100)} b`,
      'LSET 0 c',
      'LINSERT AFTER c d',
      ...range(0, 40).map((n) => `RPUSH ${n}.`),
    ],
    `LREM 0 ${padded(choice.between(1, 598), 60)}`,
    `LTRIM ${choice.between(1, 250)} -${choice.between(2, 250)}`,
  ],
  string: (choice) => [
    `SET ${padded(0, 20_000)}`,
    `APPEND ${choice.between(0, 99)}`,
    `SETRANGE ${choice.between(0, 20_000)} middle`,
    `APPEND ${padded(1, 20_000)}`,
    ['SET a PX 900000', 'SET b PX 900000', 'PEXPIRE 800000'],
  ],
  stream: (choice) => [
    range(1, 100).map((n) => `XADD ${n}-0 a ${padded(n, n < 9 ? 900 : 1)}`),
    ['XCFGSET IDMP-MAXSIZE 1', 'XADD IDMP p a * a 1', 'XADD IDMP p b * a 1', 'XADD IDMP q a * a 1'],
    ['XGROUP CREATE _ g 0', ...range(0, 40).map((n) => `XREADGROUP GROUP g ${consumer(n)} COUNT 2 STREAMS _ >`)],
    `XREADGROUP GROUP g ${consumer(0)} STREAMS _ 0`,
    'XNACK g FAIL IDS 2 1-0 2-0',
    'XCLAIM g c1 0 1-0 3-0',
    ['XNACK g FAIL IDS 1 2-0', 'DUMP', 'COPY _ + REPLACE', 'RENAME _ +', 'COPY + _'],
    range(4, 38).map((n) => `XGROUP DELCONSUMER _ g ${consumer(n)}`),
    ...idle('XLEN'),
    ['XACK g 4-0 6-0', `XDEL ${choice.between(20, 80)}-0`, 'XSETID 9999999999999-0 ENTRIESADDED 500'],
    `XTRIM MAXLEN ${choice.between(1, 3)} ACKED`,
    'XTRIM MINID 4-0',
    'XTRIM MAXLEN 1',
    'XCFGSET IDMP-MAXSIZE 2',
    'UNLINK +',
  ],
  array: (choice) => [
    `ARINSERT ${each(range(0, 200), String)}`,
    `ARSET ${choice.between(0, 300)} a`,
    `ARDELRANGE ${choice.between(1, 50)} 190`,
  ],
  timeseries: (choice) => [
    ['DEL +', 'TS.CREATE CHUNK_SIZE 48', 'TS.CREATE +', 'TS.CREATERULE _ + AGGREGATION avg 10'],
    `TS.MADD ${each(range(1, 200, 2), (n) => `_ ${n} ${n}`)}`,
    `TS.ADD ${2 * choice.between(1, 99)} 1`,
    'TS.ADD 201 1',
    `TS.DEL ${choice.between(1, 50)} 190`,
  ],
  'vector-set': (choice) => [
    range(0, 40).map((n) => `VADD VALUES 2 ${n} ${choice.between(1, 99)} e${n}`),
    `VADD VALUES 2 -1 1 e${choice.between(0, 39)}`,
    ['DEL +', 'VADD + VALUES 2 1 2 a NOQUANT', 'VADD + VALUES 2 2 1 b NOQUANT'],
    ...idle('VCARD'),
    range(0, 36).map((n) => `VREM e${n}`),
  ],
  json: (choice) => [
    `JSON.SET $ [${range(0, 600).map((n) => `{"n":"${padded(n, 40)}"}`)}]`,
    `JSON.ARRINSERT $ ${choice.between(1, 598)} [1,2]`,
    'JSON.DEL $[1:590]',
  ],
  bf: (choice) => ['BF.RESERVE 0.01 50000', `BF.MADD a ${choice.between(0, 99)}`, 'BF.ADD b', 'BF.LOADCHUNK 5 bits'],
  cf: (choice) => ['CF.RESERVE 20000', `CF.INSERT ITEMS a ${choice.between(0, 99)}`, 'CF.DEL a'],
  tdigest: (choice) => [
    'TDIGEST.CREATE COMPRESSION 10',
    `TDIGEST.ADD ${each(range(0, 200), () => `${choice.between(0, 99)}`)}`,
  ],
  hyperloglog: (choice) => [`PFADD a ${choice.between(0, 99)}`, 'PFCOUNT', 'PFADD b', 'PFCOUNT'],
};

/** Returns true for the few seeds that have all lives. They are healthy, and have a single server. */
export function hasAllLives(seed: number): boolean {
  return seed % 256 === 252;
}

/** The draws are independent of the rest of the plan. */
export function withLargeStructures(plan: Plan): Plan {
  const choice = new SeededChoice(plan.seed + 12);
  const all = Object.keys(LIVES);
  const types = hasAllLives(plan.seed) ? all : choice.chance(CHANCE) ? [choice.one(all)] : [];
  if (types.length === 0) return plan;
  const added = types.flatMap((type) =>
    ['DEL', ...LIVES[type](choice)].map(
      (lines, i): Step => ({
        atMs: (i + 1) * GAP_MS,
        kind: 'send',
        client: 0,
        units: [lines].flat().map((line) => single(withKeys(line.split(' '), type))),
      }),
    ),
  );
  // Nothing else may happen to a seed with all lives, because it must reach every copy-on-write site.
  const [first, ...later] = hasAllLives(plan.seed) ? [{ steps: [], tailMs: GAP_MS }] : plan.rounds;
  const settings = { ...EAGER_DEFRAGMENTATION, ...(hasAllLives(plan.seed) ? UNLIMITED : {}) };
  return {
    ...plan,
    features: [...new Set([...plan.features, 'CLIENT SNAPSHOT' as const])],
    servers: plan.servers.map((server) => ({ ...server, settings: { ...server.settings, ...settings } })),
    thresholds: { ...(hasAllLives(plan.seed) ? {} : plan.thresholds), minGraphRows: 16 },
    rounds: [{ ...first, steps: [...first.steps, ...added].sort((a, b) => a.atMs - b.atMs) }, ...later],
  };
}

function withKeys(words: Words, type: string): Words {
  const keys: Readonly<Record<string, string>> = { _: `plain:large-${type}{a}`, '+': `plain:large-other-${type}{a}` };
  const lacksKey = !words.includes('_') && words[1] !== '+';
  return (lacksKey ? words.toSpliced(1, 0, '_') : words).map((word) => keys[word] ?? word);
}
