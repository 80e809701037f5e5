/**
 * Vector sets beside Redis 8.8, with the default quantization and M: the build of the graph and GET meanwhile, recall
 * against queries a second, memory, and recall after half of the vectors were replaced.
 * A size is vectors x dimensions; the two usual ones take about 45 minutes. Valkey has no vector sets.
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
/** With CAS and several writers Redis builds on all cores, too. Short pipelines keep this process free for the GETs. */
const WRITERS = 4;
const BATCH = 8;
/** The servers take turns with these parts of a build, because the speed of a machine changes within minutes. */
const PARTS = 10;
const READERS = 16;
const EFFORTS = [16, 24, 32, 48, 64, 100, 200, 400];
/** Both servers have this EF by default. */
const DEFAULT_EF = 100;
const TURN_MS = { warm: 1500, alone: 300, together: 600 } as const;
const HOUR_MS = 3_600_000;

const percentile = (times: number[], share: number): number =>
  times.sort((a, b) => a - b)[Math.floor((times.length - 1) * share)];
const rounded = (number: number): number => Number(number.toPrecision(3));

const vsim = (query: Buffer, effort: number | 'TRUTH'): Command => [
  ...['VSIM', 'v', 'FP32', query],
  ...(effort === 'TRUTH' ? [effort] : ['EF', effort]),
];

function recallOf(found: string[][], truth: string[][]): number {
  const right = found.flatMap((names, i) => names.filter((name) => truth[i].includes(name)));
  return right.length / (10 * found.length);
}

/** One server with the set `v`, and what has been measured of it. */
class Contender {
  buildMs = 0;
  readonly getMs: number[] = [];
  bytes = 0;
  /** Both lists have the order of EFFORTS. */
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

  /** Sets elements [first, end), and waits until the graph has all of them. That of Redis has them at once. */
  private async write(first: number, end: number, elementOf: (i: number) => [Buffer, string]): Promise<void> {
    const send = async (client: RespClient): Promise<void> => {
      while (first < end) {
        const batch = Array.from({ length: Math.min(BATCH, end - first) }, () => elementOf(first++));
        const replies = await client.pipeline(batch.map((element) => ['VADD', 'v', 'FP32', ...element, 'CAS']));
        if (replies.some((reply) => typeof reply !== 'number'))
          throw new Error(`VADD has failed: ${JSON.stringify(replies)}`);
      }
    };
    const isComplete = async (): Promise<boolean> => {
      const words = (await this.clients[0].must('VINFO', 'v')) as unknown[];
      return !words.includes('hnsw-backlog') || words[words.indexOf('hnsw-backlog') + 1] === 0;
    };
    await Promise.all(this.clients.slice(0, WRITERS).map(send));
    await waitUntil('the graph', isComplete, HOUR_MS, 50);
  }

  /** Adds vectors [first, end), and meanwhile reads a key in the shard of the set. */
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

  private async answers(effort: number | 'TRUTH'): Promise<string[][]> {
    return (await Promise.all(
      this.queries.map((query, i) => this.clients[i % READERS].must(...vsim(query, effort))),
    )) as string[][];
  }

  async examine(): Promise<void> {
    this.bytes += await this.usedBytes();
    this.truth = await this.answers('TRUTH');
    for (const effort of EFFORTS) this.recalls.push(recallOf(await this.answers(effort), this.truth));
  }

  /** Returns the ms of each query that `clients` have asked during `ms`, one after the other. */
  private async ask(clients: number, effort: number, ms: number): Promise<number[]> {
    const times: number[] = [];
    const endMs = performance.now() + ms;
    const ask = async (client: RespClient): Promise<void> => {
      for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
        await client.must(...vsim(this.queries[this.asked++ % this.queries.length], effort));
        times.push(performance.now() - sentMs);
      }
    };
    await Promise.all(this.clients.slice(0, clients).map(ask));
    return times;
  }

  async speedsOfTurn(): Promise<Contender['speeds']> {
    await this.ask(READERS, DEFAULT_EF, TURN_MS.warm);
    const speeds: Contender['speeds'] = [];
    for (const effort of EFFORTS) {
      const beganMs = performance.now();
      const { length } = await this.ask(READERS, effort, TURN_MS.together);
      speeds.push({ ms: 0, perSecond: (1000 * length) / (performance.now() - beganMs) });
    }
    for (const [i, effort] of EFFORTS.entries()) speeds[i].ms = median(await this.ask(1, effort, TURN_MS.alone));
    return speeds;
  }

  async replaceHalf(count: number, vectorAt: (i: number) => Buffer): Promise<void> {
    await this.write(0, count / 2, (i) => [vectorAt(count + i), `e${2 * i}`]);
    this.truth = await this.answers('TRUTH');
    this.replacedRecall = recallOf(await this.answers(DEFAULT_EF), this.truth);
  }
}

/** Returns Skein and Redis. */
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
    one.speeds = EFFORTS.map((_, effort) => mediansOf(turns[i].map((speeds) => speeds[effort])));
  await Promise.all(both.map((one) => one.replaceHalf(count, vectorAt)));
  await servers.removeAll();
  return both;
}

/** Queries compare Redis at its default EF with the least EF of Skein whose recall is no lower. */
function summaryOf([skein, redis]: Contender[], count: number): string[] {
  const usual = EFFORTS.indexOf(DEFAULT_EF);
  const matched = skein.recalls.findIndex((recall) => recall >= redis.recalls[usual]);
  const speedOf = (one: Contender) => one.speeds[one === skein ? matched : usual] ?? { ms: NaN, perSecond: NaN };
  const ratio = (what: string, of: (one: Contender) => number, goal = ''): string =>
    tableLine([what, rounded(of(skein)), rounded(of(redis)), (of(skein) / of(redis)).toFixed(2), goal]);
  const recall = (what: string, of: (one: Contender) => number, goal = ''): string =>
    tableLine([what, of(skein).toFixed(3), of(redis).toFixed(3), '', goal]);
  return [
    tableHead(['', 'Skein', 'Redis 8.8', '× Redis', 'goal']),
    ratio(`ms of a query, with EF ${EFFORTS[matched]} and ${DEFAULT_EF}`, (one) => speedOf(one).ms, '≤ 1'),
    ratio(`queries a second from ${READERS} clients, with the same`, (one) => speedOf(one).perSecond, '≥ 1'),
    ratio('seconds until the graph is complete', (one) => one.buildMs / 1000, '≤ 1'),
    ratio('p99 of GET meanwhile, ms', (one) => percentile(one.getMs, 0.99)),
    ratio('bytes per vector', (one) => one.bytes / count, '≤ 1.3'),
    recall('recall that is lost when half are replaced', (one) => one.recalls[usual] - one.replacedRecall, '≤ 0.02'),
  ];
}

function curveOf(both: Contender[]): string[] {
  const cells = ({ recalls, speeds }: Contender, i: number) => [
    recalls[i].toFixed(3),
    rounded(speeds[i].ms),
    rounded(speeds[i].perSecond),
  ];
  return [
    tableHead(['EF', 'Skein: recall', 'ms', 'a second', 'Redis 8.8: recall', 'ms', 'a second']),
    ...EFFORTS.map((effort, i) => tableLine([effort, ...both.flatMap((one) => cells(one, i))])),
  ];
}

const servers = new ServerGroup();
try {
  const lines = [conditions(), `Times of queries are medians of ${values.rounds} alternating runs.`];
  for (const size of SIZES) {
    const [count, dimensions] = size.split('x').map(Number);
    if (!(count % PARTS === 0 && dimensions > 0))
      throw new Error(`${size} is no multiple of ${PARTS}, an x, and the dimensions`);
    const both = await measure(count, dimensions);
    const title = `**${count.toLocaleString('en')} vectors of ${dimensions} numbers**`;
    const tables = ['', title, '', ...summaryOf(both, count), '', ...curveOf(both)];
    print(...tables);
    lines.push(...tables);
  }
  fillGuide('vector-sets.md', new Map([['vector-sets', lines.join('\n')]]));
} finally {
  await servers.removeAll();
}
