/**
 * Compares vector sets with those of Redis 8.8, using the default quantization and M. Measures the graph build time,
 * the GET latency during the build, recall versus queries per second, memory, and the recall after half of the vectors
 * have been replaced. Valkey has no vector sets.
 *
 * A size has the form <vectors>x<dimensions>. The two default sizes take 45 to 90 minutes on two cores.
 *
 *   npm run bench -- vector-sets [--queries 500] [--rounds 5] [20000x768 …]
 *
 * A run without options writes the tables in docs/guide/vector-sets.md.
 */
import { parseArgs } from 'node:util';
import { median, mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import type { Command, RespClient } from '../../test/support/resp-client.ts';
import type { ServerCommand } from '../../test/support/server-command.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { pauseFor, waitUntil } from '../../test/support/wait-until.ts';
import { peers } from '../support/peers.ts';
import { conditions, fillGuide } from '../support/result-page.ts';
import { bundledSkein, print, tableHead, tableLine } from '../support/run-options.ts';
import { makeVectors } from './embeddings.ts';

const { values, positionals } = parseArgs({
  options: { queries: { type: 'string', default: '500' }, rounds: { type: 'string', default: '5' } },
  allowPositionals: true,
});
const SIZES = positionals.length > 0 ? positionals : ['100000x768', '1000000x128'];
/**
 * With CAS and several writers, Redis also builds its graph on all cores. The pipelines are short, so that this process
 * stays responsive enough to time the GETs.
 */
const WRITERS = 4;
const BATCH = 8;
/** The servers alternate between this many parts of a build, because a machine's speed drifts within minutes. */
const PARTS = 10;
const READERS = 16;
const EF_VALUES = [16, 24, 32, 48, 64, 100, 200, 400];
/** The default EF of VSIM on both servers. */
const DEFAULT_EF = 100;
const TURN_MS = { warm: 1500, alone: 300, together: 600 } as const;
const HOUR_MS = 3_600_000;

const percentile = (times: number[], share: number): number =>
  times.sort((a, b) => a - b)[Math.floor((times.length - 1) * share)];
const rounded = (number: number): number => Number(number.toPrecision(3));

const vsim = (query: Buffer, ef: number | 'TRUTH'): Command => [
  ...['VSIM', 'v', 'FP32', query],
  ...(ef === 'TRUTH' ? [ef] : ['EF', ef]),
];

function recallOf(found: string[][], truth: string[][]): number {
  const right = found.flatMap((names, i) => names.filter((name) => truth[i].includes(name)));
  return right.length / (10 * found.length);
}

/** A server that stores the vector set `v`, and its measurements. */
class Contender {
  buildMs = 0;
  readonly getMs: number[] = [];
  bytes = 0;
  /** `recalls` and `speeds` have one entry for each of EF_VALUES. */
  recalls: number[] = [];
  speeds: { ms: number; perSecond: number }[] = [];
  replacedRecall = 0;
  private clients: RespClient[] = [];
  private readonly queries: Buffer[];
  private truth: string[][] = [];
  private asked = 0;

  constructor(queries: Buffer[]) {
    this.queries = queries;
  }

  async start(command: ServerCommand): Promise<void> {
    const server = await servers.start({ command, hasDefaults: true, options: { save: '', appendonly: 'no' } });
    this.clients = await Promise.all(Array.from({ length: READERS }, () => server.connect()));
    await this.clients[0].must('SET', '{v}other', 'x');
    this.bytes = -(await this.usedBytes());
  }

  private async usedBytes(): Promise<number> {
    return Number(/^used_memory:(\d+)/m.exec(String(await this.clients[0].must('INFO', 'memory')))![1]);
  }

  /** Adds or replaces elements [first, end), and waits until all are in the graph. Redis inserts before it replies. */
  private async write(first: number, end: number, elementOf: (i: number) => [Buffer, string]): Promise<void> {
    const send = async (client: RespClient): Promise<void> => {
      while (first < end) {
        const batch = Array.from({ length: Math.min(BATCH, end - first) }, () => elementOf(first++));
        const replies = await client.pipeline(batch.map((element) => ['VADD', 'v', 'FP32', ...element, 'CAS']));
        if (replies.some((reply) => typeof reply !== 'number'))
          throw new Error(`VADD failed: ${JSON.stringify(replies)}`);
      }
    };
    const isComplete = async (): Promise<boolean> => {
      const words = (await this.clients[0].must('VINFO', 'v')) as unknown[];
      return !words.includes('hnsw-backlog') || words[words.indexOf('hnsw-backlog') + 1] === 0;
    };
    await Promise.all(this.clients.slice(0, WRITERS).map(send));
    await waitUntil('the graph', isComplete, HOUR_MS, 50);
  }

  /** Adds vectors [first, end), and concurrently times GETs of a key in the same shard as the vector set. */
  async build(first: number, end: number, vectorAt: (i: number) => Buffer): Promise<void> {
    let isDone = false;
    const beganMs = performance.now();
    const write = async (): Promise<void> => {
      await this.write(first, end, (i) => [vectorAt(i), `e${i}`]).finally(() => (isDone = true));
      this.buildMs += performance.now() - beganMs;
    };
    const read = async (): Promise<void> => {
      for (; !isDone; await pauseFor(2)) {
        const sentMs = performance.now();
        await this.clients[WRITERS].must('GET', '{v}other');
        this.getMs.push(performance.now() - sentMs);
      }
    };
    await Promise.all([write(), read()]);
  }

  private async answers(ef: number | 'TRUTH'): Promise<string[][]> {
    return (await Promise.all(
      this.queries.map((query, i) => this.clients[i % READERS].must(...vsim(query, ef))),
    )) as string[][];
  }

  async examine(): Promise<void> {
    this.bytes += await this.usedBytes();
    this.truth = await this.answers('TRUTH');
    for (const ef of EF_VALUES) this.recalls.push(recallOf(await this.answers(ef), this.truth));
  }

  /** Sends queries for `ms` from `clients` connections, without pipelining. Returns the latency of each query in ms. */
  private async ask(clients: number, ef: number, ms: number): Promise<number[]> {
    const times: number[] = [];
    const endMs = performance.now() + ms;
    const ask = async (client: RespClient): Promise<void> => {
      for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
        await client.must(...vsim(this.queries[this.asked++ % this.queries.length], ef));
        times.push(performance.now() - sentMs);
      }
    };
    await Promise.all(this.clients.slice(0, clients).map(ask));
    return times;
  }

  async speedsOfTurn(): Promise<Contender['speeds']> {
    await this.ask(READERS, DEFAULT_EF, TURN_MS.warm);
    const speeds: Contender['speeds'] = [];
    for (const ef of EF_VALUES) {
      const beganMs = performance.now();
      const { length } = await this.ask(READERS, ef, TURN_MS.together);
      speeds.push({ ms: 0, perSecond: (1000 * length) / (performance.now() - beganMs) });
    }
    for (const [i, ef] of EF_VALUES.entries()) speeds[i].ms = median(await this.ask(1, ef, TURN_MS.alone));
    return speeds;
  }

  async replaceHalf(count: number, vectorAt: (i: number) => Buffer): Promise<void> {
    await this.write(0, count / 2, (i) => [vectorAt(count + i), `e${2 * i}`]);
    this.truth = await this.answers('TRUTH');
    this.replacedRecall = recallOf(await this.answers(DEFAULT_EF), this.truth);
  }
}

/** Measures one size, and returns the results of Skein and Redis, in that order. */
async function measure(count: number, dimensions: number): Promise<Contender[]> {
  const vectorAt = makeVectors(1.5 * count + Number(values.queries), dimensions);
  const queries = Array.from({ length: Number(values.queries) }, (_, i) => vectorAt(1.5 * count + i));
  const both = [new Contender(queries), new Contender(queries)];
  await both[0].start(await bundledSkein());
  await both[1].start(peers()[0][1]);
  await runInterleaved(both, PARTS, (one, part) =>
    one.build((part * count) / PARTS, ((part + 1) * count) / PARTS, vectorAt),
  );
  for (const one of both) await one.examine();
  const turns = await runInterleaved(both, Number(values.rounds), (one) => one.speedsOfTurn());
  for (const [i, one] of both.entries())
    one.speeds = EF_VALUES.map((_, at) => mediansOf(turns[i].map((speeds) => speeds[at])));
  await Promise.all(both.map((one) => one.replaceHalf(count, vectorAt)));
  await servers.removeAll();
  return both;
}

/** Returns the summary table. Its query rows compare Redis's default EF with Skein's lowest EF of no lower recall. */
function summaryOf([skein, redis]: Contender[], count: number): string[] {
  const usual = EF_VALUES.indexOf(DEFAULT_EF);
  const matched = skein.recalls.findIndex((recall) => recall >= redis.recalls[usual]);
  const speedOf = (one: Contender) => one.speeds[one === skein ? matched : usual] ?? { ms: NaN, perSecond: NaN };
  const ratio = (what: string, of: (one: Contender) => number, goal = ''): string =>
    tableLine([what, rounded(of(skein)), rounded(of(redis)), (of(skein) / of(redis)).toFixed(2), goal]);
  const recall = (what: string, of: (one: Contender) => number, goal = ''): string =>
    tableLine([what, of(skein).toFixed(3), of(redis).toFixed(3), '', goal]);
  return [
    tableHead(['', 'Skein', 'Redis 8.8', '× Redis', 'goal']),
    ratio(`query latency in ms, at EF ${EF_VALUES[matched]} and ${DEFAULT_EF}`, (one) => speedOf(one).ms, '≤ 1'),
    ratio(`queries per second from ${READERS} clients, at the same EFs`, (one) => speedOf(one).perSecond, '≥ 1'),
    ratio('seconds until the graph is complete', (one) => one.buildMs / 1000, '≤ 1'),
    ratio('p99 of GET during the build, ms', (one) => percentile(one.getMs, 0.99)),
    ratio('bytes per vector', (one) => one.bytes / count, '≤ 1.3'),
    recall(
      'recall loss after replacing half of the vectors',
      (one) => one.recalls[usual] - one.replacedRecall,
      '≤ 0.02',
    ),
  ];
}

function curveOf(both: Contender[]): string[] {
  const cells = ({ recalls, speeds }: Contender, i: number) => [
    recalls[i].toFixed(3),
    rounded(speeds[i].ms),
    rounded(speeds[i].perSecond),
  ];
  return [
    tableHead(['EF', 'Skein: recall', 'ms', 'queries/s', 'Redis 8.8: recall', 'ms', 'queries/s']),
    ...EF_VALUES.map((ef, i) => tableLine([ef, ...both.flatMap((one) => cells(one, i))])),
  ];
}

const servers = new ServerGroup();
try {
  const lines = [conditions(), `Query times are medians of ${values.rounds} alternating runs.`];
  for (const size of SIZES) {
    const [count, dimensions] = size.split('x').map(Number);
    if (!(count % PARTS === 0 && dimensions > 0))
      throw new Error(
        `Invalid size '${size}': expected <vectors>x<dimensions>, where <vectors> is a multiple of ${PARTS}`,
      );
    const both = await measure(count, dimensions);
    const title = `**${count.toLocaleString('en')} vectors of ${dimensions} dimensions**`;
    const summary = ['', title, '', ...summaryOf(both, count)];
    print(...summary, '', ...curveOf(both));
    lines.push(...summary);
  }
  fillGuide('vector-sets.md', new Map([['vector-sets', lines.join('\n')]]));
} finally {
  await servers.removeAll();
}
