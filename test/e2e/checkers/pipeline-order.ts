/**
 * Checks that other clients see the commands of a pipeline in their order, across shards. This extends `SET data n`,
 * `SET flag n` to a *chain* of keys, each of which is the flag of the keys before it. Each writer sets the keys of its
 * chain to 1, then to 2, and so on. So the values can only be a prefix of these writes:
 *
 *   5 5 5 4 4 4   possible
 *   5 4 5 4 4 4   a flag is visible before its data
 *   6 5 5 4 4 4   a round has begun before the previous round has ended
 *
 * A reader that is not atomic reads the last key first. It may see the third case, because the writer advances.
 */
import { expect } from 'vitest';
import { type Command, RespClient } from '../../support/resp-client.ts';
import type { Options } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';
import { dice } from './concurrent-clients.ts';

/** The keys of one writer, in the order in which it writes them. */
export type Chain = readonly string[];

/** The values that a reader has seen, in the order of the chain. A missing key counts as 0. */
export interface Observation {
  readonly chain: Chain;
  readonly values: readonly number[];
}

export interface Reader {
  /** True if each observation shows a single point in time. */
  readonly isAtomic: boolean;
  /** The race lasts until the reader has seen this many changes, so it cannot pass without reading during writes. */
  readonly changes: number;
  read(chains: readonly Chain[]): Promise<Observation[]>;
  close?(): void;
}

export const MANY_WORKERS: Options = { workers: 8, shards: 16, 'connection-routing': 'even' };

const WRITERS = 8;
const KEYS_PER_CHAIN = 8;
/** The longest pipelines exceed the 128 commands of a pipeline batch. */
const MAX_ROUNDS_PER_PIPELINE = 16;
/** The writers up to this number also send error replies, which end a batch that runs in program order. */
const LAST_WITH_ERRORS = 3;
/** The writers from this number on set two keys with MSET, which a sorted batch splits into parts. */
const FIRST_WITH_MSET = 6;
/** This writer also sends MGET, so its batches hold all their latches together. */
const WITH_MGET = 7;
const WRONG_TYPE = '-WRONGTYPE Operation against a key holding the wrong kind of value\r\n';

type Exchange = readonly [command: Command, reply: string];

/** Returns the commands that set a chain to `n`. Other commands among them make a misplaced reply visible. */
function round(chain: Chain, writer: number, n: number): Exchange[] {
  const exchanges = chain.map((key): Exchange => [['SET', key, n], '+OK\r\n']);
  if (writer >= FIRST_WITH_MSET)
    exchanges.splice(-2, 2, [['MSET', ...chain.slice(-2).flatMap((key) => [key, n])], '+OK\r\n']);
  const at = n % exchanges.length;
  exchanges.splice(at + 1, 0, [['GET', chain[at]], `$${String(n).length}\r\n${n}\r\n`]);
  exchanges.push([['INCR', `${chain[0]}:rounds`], `:${n}\r\n`]);
  if (writer === WITH_MGET)
    exchanges.push([['MGET', ...chain.slice(-2)], `*2\r\n${`$${String(n).length}\r\n${n}\r\n`.repeat(2)}`]);
  if (writer <= LAST_WITH_ERRORS && n % 5 === 0) exchanges.push([['LPUSH', chain[at], n], WRONG_TYPE]);
  return exchanges;
}

function isInOrder(values: readonly number[], isAtomic: boolean): boolean {
  const descends = values.every((value, i) => i === 0 || value <= values[i - 1]);
  return descends && (!isAtomic || values[0] - values[KEYS_PER_CHAIN - 1] <= 1);
}

class Race {
  violation: string | null = null;
  private readonly chains: readonly Chain[];
  private readonly deadlineMs = performance.now() + TIMEOUT_MS;
  private unfinishedReaders: number;

  constructor(name: string, readers: number) {
    const chainOf = (writer: number) => Array.from({ length: KEYS_PER_CHAIN }, (_, i) => `${name}:${writer}:${i}`);
    this.chains = Array.from({ length: WRITERS }, (_, writer) => chainOf(writer));
    this.unfinishedReaders = readers;
  }

  private get isRunning(): boolean {
    if (performance.now() > this.deadlineMs) throw new Error('the readers have seen too few changes');
    return this.violation === null && this.unfinishedReaders > 0;
  }

  async write(client: RespClient, writer: number): Promise<void> {
    const roll = dice(writer);
    for (let n = 0; this.isRunning;) {
      const length = 1 + roll(MAX_ROUNDS_PER_PIPELINE);
      const exchanges = Array.from({ length }, () => round(this.chains[writer], writer, ++n)).flat();
      const replies = (await client.pipelineRaw(exchanges.map(([command]) => command))).map(String);
      const at = exchanges.findIndex(([, reply], i) => reply !== replies[i]);
      if (at >= 0) this.violation ??= `wrong reply: ${exchanges[at][0].join(' ')} got ${JSON.stringify(replies[at])}`;
    }
  }

  async read(reader: Reader): Promise<void> {
    const latest = new Map<Chain, number>();
    let changes = 0;
    while (this.isRunning) {
      for (const { chain, values } of await reader.read(this.chains)) {
        if (!isInOrder(values, reader.isAtomic)) this.violation ??= `out of order: ${chain[0]} … are ${values}`;
        if (values[0] !== (latest.get(chain) ?? 0) && ++changes === reader.changes) this.unfinishedReaders--;
        latest.set(chain, values[0]);
      }
    }
  }
}

let races = 0;

/** Races writers of new keys at `port` against `readers`, which it then closes. Returns a violation, or null. */
export async function pipelineOrderRace(port: number, readers: readonly Reader[]): Promise<string | null> {
  const race = new Race(`race${++races}`, readers.length);
  const writers = await Promise.all(Array.from({ length: WRITERS }, () => RespClient.connect(port)));
  try {
    await Promise.all([...writers.map((one, i) => race.write(one, i)), ...readers.map((one) => race.read(one))]);
  } finally {
    for (const one of [...writers, ...readers]) one.close?.();
  }
  return race.violation;
}

/** Runs `action`, and returns how much each `batches_…` counter of INFO has risen, by the rest of its name. */
export async function batchesDuring(port: number, action: () => Promise<void>): Promise<Record<string, number>> {
  const client = await RespClient.connect(port);
  const read = async () => [...String(await client.must('INFO')).matchAll(/^batches_(\w+):(\d+)/gm)];
  try {
    const before = await read();
    await action();
    return Object.fromEntries((await read()).map(([, name, count], i) => [name, Number(count) - Number(before[i][2])]));
  } finally {
    client.close();
  }
}

/**
 * Runs a race that must find no violation. The INFO counter `batches_<kind>` must rise, and unless that is
 * `batches_sorted`, no batch may be sorted.
 */
export async function expectOrder(port: number, readers: readonly Reader[], kind: string): Promise<void> {
  const batches = await batchesDuring(port, async () => expect(await pipelineOrderRace(port, readers)).toBe(null));
  expect(batches[kind], JSON.stringify(batches)).toBeGreaterThan(0);
  if (kind !== 'sorted') expect(batches['sorted']).toBe(0);
}
