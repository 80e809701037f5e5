/** The workloads of cores.ts. To measure another workload, add it to LOADS. */
import { frameText } from '../../../src/resp/request-frame.ts';
import { type PreparedLoad, sharePipelines } from '../../../src/tools/tune/prepared-load.ts';
import type { Options } from '../../../test/support/server-process.ts';

type Words = string[];

/** The baselines with which Skein's default settings are compared. */
export type Rival = 'one worker' | 'peer' | 'processes';

export interface CoreLoad {
  readonly title: string;
  readonly pipeline: number;
  /** Returns a random command for a client. `client` is always 0 unless `hasOwnKeys` is set. */
  readonly draw: (client: number) => Words;
  /** Returns the commands that create the workload's data. */
  readonly data: (clients: number) => Iterable<Words>;
  readonly hasOwnKeys?: boolean;
  readonly options?: Options;
  readonly hasReplica?: boolean;
  /** The target: the minimum throughput ratio to each baseline. */
  readonly goal: Partial<Record<Rival, number>>;
}

const KEYS = 190_000;
const RANKED_MEMBERS = 100_000;
const SET_MEMBERS = 2000;
const VALUE = 'v'.repeat(16);
/** The number of pregenerated commands, which is enough to touch nearly all keys. */
const PREPARED_COMMANDS = 2 * KEYS;
const RATE_LIMITER = `local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return count`;

const below = (limit: number): number => Math.floor(Math.random() * limit);
const keyOf = (number: number): string => `key:${String(number).padStart(8, '0')}`;
const anyKey = (): string => keyOf(below(KEYS));
/** Returns a random key with a Zipf distribution: the probability of key n is roughly proportional to 1 / n. */
const zipfKey = (): string => keyOf(Math.floor(KEYS ** Math.random()) - 1);
const times = (count: number, words: () => Words): Words => Array.from({ length: count }, words).flat();

function* strings(): Iterable<Words> {
  for (let n = 0; n < KEYS; n++) yield ['SET', keyOf(n), VALUE];
}

function* taggedStrings(clients: number): Iterable<Words> {
  for (let n = 0; n < KEYS; n++) yield ['SET', `{${n % clients}}${keyOf(n)}`, VALUE];
}

function* ranking(): Iterable<Words> {
  for (let n = 0; n < RANKED_MEMBERS; n++) yield ['ZADD', 'ranking', String(below(1e9)), `member:${n}`];
}

function* twoSets(): Iterable<Words> {
  for (let n = 0; n < SET_MEMBERS; n++) yield* [0, 1].map((set) => ['SADD', `{s}${set}`, `member:${n << set}`]);
}

const get = (): Words => ['GET', anyKey()];
const set = (): Words => ['SET', anyKey(), VALUE];
const rank = (): Words => ['ZRANK', 'ranking', `member:${below(RANKED_MEMBERS)}`];
const rescore = (): Words => ['ZADD', 'ranking', String(below(1e9)), `member:${below(RANKED_MEMBERS)}`];
const intersect = (): Words => ['SINTERCARD', '2', '{s}0', '{s}1'];
const changeSet = (): Words => [below(2) === 0 ? 'SADD' : 'SREM', '{s}0', `other:${below(10)}`];
const rarely = (rare: () => Words, usual: () => Words) => (): Words => (below(100) === 0 ? rare() : usual());

const ON_STRINGS = { pipeline: 128, data: strings };
const SCALES = { 'one worker': 1.65, peer: 2 };
const BEATS_PEERS = { peer: 1.5 };
const SHARES_READS = { 'one worker': 1.5 };
const LOSES_NOTHING = { 'one worker': 0.95 };

export const LOADS: readonly CoreLoad[] = [
  { ...ON_STRINGS, title: 'GET', draw: get, goal: SCALES },
  { ...ON_STRINGS, title: 'SET', draw: set, goal: SCALES },
  { ...ON_STRINGS, title: 'SET without AOF', draw: set, options: { appendonly: 'no' }, goal: SCALES },
  { ...ON_STRINGS, title: 'SET with a replica', draw: set, hasReplica: true, goal: LOSES_NOTHING },
  { ...ON_STRINGS, title: 'GET', pipeline: 16, draw: get, goal: LOSES_NOTHING },
  { ...ON_STRINGS, title: 'SET', pipeline: 16, draw: set, goal: LOSES_NOTHING },
  {
    ...ON_STRINGS,
    title: 'SET and GET 1:10, Zipf keys',
    draw: () => (below(11) === 0 ? ['SET', zipfKey(), VALUE] : ['GET', zipfKey()]),
    goal: LOSES_NOTHING,
  },
  {
    ...ON_STRINGS,
    title: 'MGET of 10',
    pipeline: 16,
    draw: () => ['MGET', ...times(10, () => [anyKey()])],
    goal: BEATS_PEERS,
  },
  {
    ...ON_STRINGS,
    title: 'MSET of 5',
    pipeline: 16,
    draw: () => ['MSET', ...times(5, () => [anyKey(), VALUE])],
    goal: BEATS_PEERS,
  },
  {
    title: 'a rate limiter by EVAL',
    pipeline: 16,
    data: () => [],
    draw: () => ['EVAL', RATE_LIMITER, '1', anyKey(), '60000'],
    goal: BEATS_PEERS,
  },
  { title: 'ZRANK of one key', pipeline: 128, data: ranking, draw: rank, goal: SHARES_READS },
  { title: 'ZRANK with 1 % writes', pipeline: 128, data: ranking, draw: rarely(rescore, rank), goal: SHARES_READS },
  { title: 'SINTERCARD of two keys', pipeline: 16, data: twoSets, draw: intersect, goal: SHARES_READS },
  {
    title: 'SINTERCARD with 1 % writes',
    pipeline: 16,
    data: twoSets,
    draw: rarely(changeSet, intersect),
    goal: SHARES_READS,
  },
  { title: 'INCR of one key', pipeline: 128, data: () => [], draw: () => ['INCR', 'counter'], goal: LOSES_NOTHING },
];

/** Returns a load in which each client uses only the keys of its own hash tag. */
export function taggedLoad(clients: number): CoreLoad {
  return {
    title: 'SET, each client on one hash tag',
    pipeline: 128,
    data: taggedStrings,
    hasOwnKeys: true,
    draw: (client) => ['SET', `{${client}}${keyOf(client + clients * below(Math.floor(KEYS / clients)))}`, VALUE],
    goal: { processes: 0.95 },
  };
}

/** Pregenerates the request pipelines of a workload. */
export function prepare({ pipeline, draw, hasOwnKeys }: CoreLoad, clients: number): PreparedLoad {
  const groups = hasOwnKeys ? clients : 1;
  const pipelinesOf = (group: number): string[] =>
    Array.from({ length: Math.ceil(PREPARED_COMMANDS / pipeline / groups) }, () =>
      Array.from({ length: pipeline }, () => frameText(draw(group))).join(''),
    );
  return {
    clients,
    pipeline,
    groups: sharePipelines(Array.from({ length: groups }, (_, group) => pipelinesOf(group))),
  };
}
