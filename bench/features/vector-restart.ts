/**
 * The restart of a server with many vectors: the time until it is ready, and the latency of queries from then on,
 * relative to their latency in the server that built the graph. It covers a vector set beside Redis 8.8, and an FT
 * index (the reference build of Redis has no search module). It takes about 20 minutes, mostly to build the graphs.
 *
 *   npm run bench -- vector-restart [--vectors 1000000] [--rounds 5] [--keep DIRECTORY]
 *
 * `--keep` leaves the data in DIRECTORY, and uses data that is already there instead of building the graphs again. The
 * usual latency is then that of a warmed-up server after a restart. A run without options writes a table in
 * docs/guide/vector-sets.md.
 */
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { median, mediansOf, runInterleaved } from '../../src/tools/tune/rounds.ts';
import type { Command, RespClient } from '../../test/support/resp-client.ts';
import type { ServerCommand } from '../../test/support/server-command.ts';
import { type Options, ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { waitUntil } from '../../test/support/wait-until.ts';
import { peers } from '../support/peers.ts';
import { conditions, fillGuide } from '../support/result-page.ts';
import { bundledSkein, print, tableHead, tableLine } from '../support/run-options.ts';
import { makeVectors } from './embeddings.ts';

const { values } = parseArgs({
  options: {
    vectors: { type: 'string', default: '1000000' },
    rounds: { type: 'string', default: '5' },
    keep: { type: 'string' },
  },
});
const COUNT = Number(values.vectors);
const DIMENSIONS = 128;
/** A quarter of the default shortens the builds. The size of a graph and the time to load it do not depend on it. */
const EF_CONSTRUCTION = 50;
const EF = 100;
const QUERIES = { first: 50, all: 1000, warmUp: 5000, recall: 50 } as const;
const WRITERS = 4;
const BATCH = 32;
const HOUR_MS = 3_600_000;

const vectorAt = makeVectors(COUNT + QUERIES.warmUp, DIMENSIONS);

/** The commands for one way to store vectors. */
interface Store {
  readonly create: Command[];
  add(i: number): Command;
  search(query: Buffer, isExact: boolean): Command;
  /** The command and the field of its reply that show the unfinished work on the graph. Redis lacks the field. */
  readonly backlog: [Command, string];
}

const VECTOR_SET: Store = {
  create: [],
  add: (i) => ['VADD', 'v', 'FP32', vectorAt(i), `e${i}`, 'CAS', 'EF', EF_CONSTRUCTION],
  search: (query, isExact) => ['VSIM', 'v', 'FP32', query, ...(isExact ? ['TRUTH'] : ['EF', EF])],
  backlog: [['VINFO', 'v'], 'hnsw-backlog'],
};
const FIELD = `v VECTOR HNSW 8 TYPE FLOAT32 DIM ${DIMENSIONS} DISTANCE_METRIC COSINE EF_CONSTRUCTION ${EF_CONSTRUCTION}`;
const INDEX: Store = {
  create: [['FT.CREATE', 'i', 'SCHEMA', ...FIELD.split(' ')]],
  add: (i) => ['HSET', `e${i}`, 'v', vectorAt(i)],
  search: (query, isExact) => [
    ...['FT.SEARCH', 'i', `*=>[KNN 10 @v $q EF_RUNTIME ${isExact ? COUNT : EF}]`],
    ...['NOCONTENT', 'PARAMS', 2, 'q', query, 'DIALECT', 2, 'TIMEOUT', 0],
  ],
  backlog: [['FT.INFO', 'i'], 'hnsw_backlog'],
};

interface Contender {
  readonly title: string;
  readonly command: ServerCommand;
  readonly store: Store;
  /** The name of the data directory. Contenders with the same name share one build, which the first of them runs. */
  readonly data: string;
  readonly options: Options;
}

const servers = new ServerGroup();
const parent = values.keep ?? mkdtempSync(join(tmpdir(), 'skein-vector-restart-'));

function start({ command, data, options }: Contender): Promise<ServerProcess> {
  const directory = join(parent, data);
  mkdirSync(directory, { recursive: true });
  return servers.start({ command, directory, options, hasDefaults: true, readyWithinMs: HOUR_MS });
}

async function shutDown(server: ServerProcess, how: 'SAVE' | 'NOSAVE'): Promise<void> {
  (await server.connect()).send(`SHUTDOWN ${how}\r\n`);
  await server.exit(HOUR_MS);
}

async function isComplete(client: RespClient, { backlog: [command, field] }: Store): Promise<boolean> {
  const reply = (await client.must(...command)) as unknown[];
  return !reply.includes(field) || reply[reply.indexOf(field) + 1] === 0;
}

/** Sends queries one at a time, and returns the latency of each in ms. */
async function latencies(client: RespClient, store: Store, count: number): Promise<number[]> {
  const times: number[] = [];
  for (let i = 0; i < count; i++) {
    const sentMs = performance.now();
    await client.must(...store.search(vectorAt(COUNT + i), false));
    times.push(performance.now() - sentMs);
  }
  return times;
}

async function recallOf(client: RespClient, store: Store): Promise<number> {
  let found = 0;
  for (let i = 0; i < QUERIES.recall; i++) {
    const searches = [true, false].map((isExact) => store.search(vectorAt(COUNT + i), isExact));
    const [exact, approximate] = (await client.pipeline(searches)) as unknown[][];
    found += exact.filter((name) => typeof name === 'string' && approximate.includes(name)).length;
  }
  return found / (10 * QUERIES.recall);
}

async function addVectors(server: ServerProcess, store: Store): Promise<void> {
  for (const command of store.create) await (await server.connect()).must(...command);
  let next = 0;
  const write = async (): Promise<void> => {
    for (const client = await server.connect(); next < COUNT;) {
      const replies = await client.pipeline(
        Array.from({ length: Math.min(BATCH, COUNT - next) }, () => store.add(next++)),
      );
      if (replies.some((reply) => typeof reply !== 'number'))
        throw new Error(`A write failed: ${JSON.stringify(replies)}`);
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
}

/** Builds the graph unless the data exists. Returns the usual latency in ms and the usual recall. */
async function prepare(contender: Contender): Promise<{ ms: number; recall: number }> {
  const { store, data } = contender;
  const isNew = !existsSync(join(parent, data, 'dump.rdb'));
  const server = await start(contender);
  const client = await server.connect();
  if (isNew) await addVectors(server, store);
  await waitUntil('the graph', () => isComplete(client, store), HOUR_MS, 100);
  await latencies(client, store, QUERIES.warmUp);
  const usual = { ms: median(await latencies(client, store, QUERIES.all)), recall: await recallOf(client, store) };
  await shutDown(server, isNew ? 'SAVE' : 'NOSAVE');
  return usual;
}

async function restart(contender: Contender) {
  const { store } = contender;
  const beganMs = performance.now();
  const server = await start(contender);
  const readyMs = performance.now() - beganMs;
  const [client, observer] = [await server.connect(), await server.connect()];
  const complete = waitUntil('the graph', () => isComplete(observer, store), HOUR_MS, 50).then(() => performance.now());
  const times = await latencies(client, store, QUERIES.all);
  const completeMs = (await complete) - beganMs;
  const recall = await recallOf(client, store);
  await shutDown(server, 'NOSAVE');
  const firstReplyMs = readyMs + times[0];
  const [firstMs, allMs] = [median(times.slice(0, QUERIES.first)), median(times)];
  return { readyMs, firstReplyMs, completeMs, firstMs, allMs, recall };
}

try {
  const [skein, [redisName, redis]] = [await bundledSkein(), peers()[0]];
  const [snapshot, aof] = [{ save: '', appendonly: 'no' }, { appendonly: 'yes' }];
  const contenders: Contender[] = [
    { title: 'Skein: vector set, AOF', command: skein, store: VECTOR_SET, data: 'set', options: aof },
    { title: 'Skein: vector set, RDB', command: skein, store: VECTOR_SET, data: 'set', options: snapshot },
    { title: `${redisName}: vector set, RDB`, command: redis, store: VECTOR_SET, data: 'redis', options: snapshot },
    { title: 'Skein: FT index, AOF', command: skein, store: INDEX, data: 'index', options: aof },
  ];
  const usual = new Map<string, { ms: number; recall: number }>();
  for (const one of contenders) if (!usual.has(one.data)) usual.set(one.data, await prepare(one));
  const results = (await runInterleaved(contenders, Number(values.rounds), restart)).map((rounds, i) => ({
    ...mediansOf(rounds),
    usual: usual.get(contenders[i].data)!,
  }));
  const line = (what: string, cell: (result: (typeof results)[number]) => string): string =>
    tableLine([what, ...results.map(cell)]);
  const seconds = (ms: number): string => (ms / 1000).toFixed(1);
  const relative = (ms: number, usualMs: number): string => `${ms.toFixed(2)} (${(ms / usualMs).toFixed(1)} ×)`;
  const lines = [
    conditions(),
    `${COUNT.toLocaleString('en')} vectors of ${DIMENSIONS} dimensions, built with EF ${EF_CONSTRUCTION} and queried with EF ${EF}. Medians of ${values.rounds} alternating restarts.`,
    '',
    tableHead(['', ...contenders.map(({ title }) => title)]),
    line('seconds until the server is ready', (one) => seconds(one.readyMs)),
    line('seconds until the first query is answered', (one) => seconds(one.firstReplyMs)),
    line('seconds until the graph is complete', (one) => seconds(one.completeMs)),
    line('usual latency of a query, ms', (one) => one.usual.ms.toFixed(2)),
    line(`median of the first ${QUERIES.first} queries, ms`, (one) => relative(one.firstMs, one.usual.ms)),
    line(`median of the first ${QUERIES.all} queries, ms`, (one) => relative(one.allMs, one.usual.ms)),
    line('recall, usual and after a restart', (one) => `${one.usual.recall.toFixed(3)}, ${one.recall.toFixed(3)}`),
  ];
  print(...lines);
  fillGuide('vector-sets.md', new Map([['vector-restart', lines.join('\n')]]));
} finally {
  await servers.removeAll();
  if (values.keep === undefined) rmSync(parent, { recursive: true, force: true });
}
