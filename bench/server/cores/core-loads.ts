/** The workloads of cores.ts. To measure another workload, add it to LOADS. */
import { frameText } from '../../../src/resp/request-frame.ts';
import { slotOf } from '../../../src/storage/keyspace/slot.ts';
import { type PreparedLoad, sharePipelines } from '../../../src/tools/tune/prepared-load.ts';
import { DEFAULT_WORKLOAD, type Workload } from '../../../src/tools/tune/workload.ts';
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
  /** The commands of a client that then only receives, and discards what it receives. */
  readonly observer?: readonly Words[];
  /** True if each client sends only the keys of its node. The key must be the first argument. */
  readonly isSlotAware?: boolean;
  /** The minimum throughput ratio of the default settings to each baseline. core-goals.ts has the goals for writes. */
  readonly goal?: Partial<Record<Rival, number>>;
}

/** The workload of the memtier_benchmark commands in docs/guide/tuning.md. */
export const GUIDE_WORKLOAD: Workload = { ...DEFAULT_WORKLOAD, pipeline: 16 };
export const MEMTIER_TITLE = 'memtier_benchmark as in the tuning guide';
export const GUIDE_TITLE = 'the same workload, sent by `skein tune`';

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
  { ...ON_STRINGS, title: 'SET', draw: set },
  { ...ON_STRINGS, title: 'SET without AOF', draw: set, options: { appendonly: 'no' }, goal: SCALES },
  { ...ON_STRINGS, title: 'SET with a replica', draw: set, hasReplica: true, goal: LOSES_NOTHING },
  {
    ...ON_STRINGS,
    title: 'SET with a replica that only receives',
    draw: set,
    observer: [['SYNC']],
    options: { 'repl-diskless-sync-delay': 0 },
  },
  { ...ON_STRINGS, title: 'SET with keyspace events', draw: set, options: { 'notify-keyspace-events': 'KEA' } },
  { ...ON_STRINGS, title: 'SET beside a tracking client', draw: set, observer: [['CLIENT', 'TRACKING', 'ON']] },
  { ...ON_STRINGS, title: 'SET', pipeline: 1, draw: set },
  { ...ON_STRINGS, title: 'GET', pipeline: 16, draw: get, goal: LOSES_NOTHING },
  { ...ON_STRINGS, title: 'SET', pipeline: 16, draw: set },
  {
    ...ON_STRINGS,
    title: 'SET and GET 1:10, Zipf keys',
    draw: () => (below(11) === 0 ? ['SET', zipfKey(), VALUE] : ['GET', zipfKey()]),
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

/** The loads of `cluster-ports`. */
export const SLOT_AWARE_LOADS: readonly CoreLoad[] = [
  { ...ON_STRINGS, title: 'slot-aware GET', draw: get, isSlotAware: true },
  { ...ON_STRINGS, title: 'slot-aware SET', draw: set, isSlotAware: true },
];

export function titleOf({ title, pipeline }: CoreLoad): string {
  return `${title} -P ${pipeline}`;
}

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

/** Pregenerates the request pipelines for some groups of clients. `draw` returns a random command for a group. */
function prepareGroups(pipeline: number, clients: number, groups: number, draw: CoreLoad['draw']): PreparedLoad {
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

/** Pregenerates the request pipelines of a workload. */
export function prepare({ pipeline, draw, hasOwnKeys }: CoreLoad, clients: number): PreparedLoad {
  return prepareGroups(pipeline, clients, hasOwnKeys ? clients : 1, draw);
}

/** Returns the hash slot of a single-key command. */
export function slotOfCommand([, key]: Words): number {
  return slotOf(Buffer.from(key), 0, key.length);
}

/**
 * Works like `prepare` for a slot-aware load. `nodeOfSlot` numbers the nodes from 0. Client n sends only the keys of
 * node n modulo the number of nodes, which is the target that the load generator connects it to.
 */
export function prepareByNode({ pipeline, draw }: CoreLoad, clients: number, nodeOfSlot: readonly number[]) {
  return prepareGroups(pipeline, clients, Math.max(...nodeOfSlot) + 1, (node) => {
    for (;;) {
      const words = draw(0);
      if (nodeOfSlot[slotOfCommand(words)] === node) return words;
    }
  });
}
