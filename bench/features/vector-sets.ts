/**
 * Vector sets beside Redis 8.8, with the default quantization and M: the build of the graph and GET meanwhile, recall
 * against queries a second, memory, the answers straight after a restart, and recall after half of the vectors were
 * replaced. It ends with the goals. A size is vectors x dimensions; the two usual ones take about an hour.
 *
 *   node bench/features/vector-sets.ts [--server skein|redis] [--queries 500] [--seconds 2] [20000x768 …]
 */
import { parseArgs } from 'node:util';
import type { Command, RespClient } from '../../test/support/resp-client.ts';
import { referenceServer, SKEIN } from '../../test/support/server-command.ts';
import { ServerGroup, type ServerProcess } from '../../test/support/server-process.ts';
import { pauseFor, waitUntil } from '../../test/support/wait-until.ts';

const { values, positionals } = parseArgs({
  options: {
    server: { type: 'string' },
    queries: { type: 'string', default: '500' },
    seconds: { type: 'string', default: '2' },
  },
  allowPositionals: true,
});
const SIZES = positionals.length > 0 ? positionals : ['100000x768', '1000000x128'];
const TOPICS = 200;
/** With CAS and several writers Redis builds on all cores, too. Short pipelines keep this process free for the GETs. */
const WRITERS = 4;
const BATCH = 8;
const READERS = 16;
const EFFORTS = ['default', 16, 24, 32, 48, 64, 100, 150, 200, 400] as const;
const QUERIES_AFTER_RESTART = 50;
const HOUR_MS = 3_600_000;

let state = 1;
function random(): number {
  state = (Math.imul(state, 1664525) + 1013904223) | 0;
  return state / 2 ** 31;
}

/**
 * Returns a function that gives the blob of vector i. Each is a mixture of two topics with noise, as embeddings are.
 */
function makeVectors(count: number, dimensions: number): (i: number) => Buffer {
  const topics = Array.from({ length: TOPICS }, () => Float32Array.from({ length: dimensions }, random));
  const all = new Float32Array(count * dimensions);
  for (let at = 0; at < all.length; ) {
    const [a, b] = [0, 1].map(() => topics[Math.floor(((random() + 1) / 2) * TOPICS)]);
    const share = Math.abs(random());
    for (let i = 0; i < dimensions; i++) all[at++] = a[i] + share * b[i] + random() / 2;
  }
  return (i) => Buffer.from(all.buffer, i * dimensions * 4, dimensions * 4);
}

const percentile = (times: number[], share: number): number =>
  times.sort((a, b) => a - b)[Math.floor((times.length - 1) * share)];
const rounded = (number: number): number => Number(number.toPrecision(3));

async function sumInInfo(client: RespClient, section: string, names: string): Promise<number> {
  const lines = String(await client.must('INFO', section)).matchAll(new RegExp(`^(?:${names}):([\\d.]+)`, 'gm'));
  return [...lines].reduce((sum, [, number]) => sum + Number(number), 0);
}

/** Returns the ms that `work` takes, by the clock and as the CPU time of all threads of the server. */
async function timed(client: RespClient, work: () => Promise<unknown>): Promise<{ ms: number; cpuMs: number }> {
  const usedMs = async (): Promise<number> => 1000 * (await sumInInfo(client, 'cpu', 'used_cpu_sys|used_cpu_user'));
  const [cpuMs, ms] = [await usedMs(), performance.now()];
  await work();
  return { ms: performance.now() - ms, cpuMs: (await usedMs()) - cpuMs };
}

/** Runs `work` with connections of its own, side by side. */
async function withClients(
  server: ServerProcess,
  count: number,
  work: (client: RespClient) => Promise<void>,
): Promise<void> {
  const clients = await Promise.all(Array.from({ length: count }, () => server.connect()));
  await Promise.all(clients.map(work));
  for (const client of clients) client.close();
}

/** Sends the commands, and waits until the graph has all elements. That of Redis has them at once. */
async function write(server: ServerProcess, count: number, commandOf: (i: number) => Command): Promise<void> {
  let next = 0;
  await withClients(server, WRITERS, async (client) => {
    while (next < count) {
      const replies = await client.pipeline(
        Array.from({ length: Math.min(BATCH, count - next) }, () => commandOf(next++)),
      );
      if (replies.some((reply) => typeof reply !== 'number'))
        throw new Error(`VADD has failed: ${JSON.stringify(replies)}`);
    }
    const isComplete = async (): Promise<boolean> => {
      const words = (await client.must('VINFO', 'v')) as unknown[];
      return !words.includes('hnsw-backlog') || words[words.indexOf('hnsw-backlog') + 1] === 0;
    };
    await waitUntil('the graph', isComplete, HOUR_MS, 50);
  });
}

/** Returns the ms of GETs during `work`. Their key is in the shard of the set. */
async function getsDuring(client: RespClient, work: Promise<void>): Promise<number[]> {
  const times: number[] = [];
  for (
    let isDone = false;
    !isDone;
    isDone = await Promise.race([work.then(() => true), pauseFor(2).then(() => false)])
  ) {
    const start = performance.now();
    await client.must('GET', '{v}other');
    times.push(performance.now() - start);
  }
  return times;
}

const vsim = (query: Buffer, effort: number | string): Command => [
  ...['VSIM', 'v', 'FP32', query],
  ...(typeof effort === 'number' ? ['EF', effort] : effort === 'TRUTH' ? ['TRUTH'] : []),
];

async function answers(
  client: RespClient,
  queries: Buffer[],
  effort: number | string,
  times: number[] = [],
): Promise<string[][]> {
  const found: string[][] = [];
  for (const query of queries) {
    const start = performance.now();
    found.push((await client.must(...vsim(query, effort))) as string[]);
    times.push(performance.now() - start);
  }
  return found;
}

function recallOf(found: string[][], truth: string[][]): number {
  const right = found.flatMap((names, i) => names.filter((name) => truth[i].includes(name)));
  return Number((right.length / (10 * found.length)).toFixed(4));
}

async function pointOfCurve(
  server: ServerProcess,
  client: RespClient,
  queries: Buffer[],
  truth: string[][],
  effort: number | string,
) {
  const times: number[] = [];
  const recall = recallOf(await answers(client, queries, effort), truth);
  const { cpuMs } = await timed(client, () => answers(client, queries, effort, times));
  let count = 0;
  const endMs = performance.now() + 1000 * Number(values.seconds);
  const { ms } = await timed(client, () =>
    withClients(server, READERS, async (reader) => {
      while (performance.now() < endMs) await reader.callRaw(vsim(queries[count++ % queries.length], effort));
    }),
  );
  const [medianMs, perSecond] = [rounded(percentile(times, 0.5)), Math.round((1000 * count) / ms)];
  return { effort, recall, medianMs, cpuMs: rounded(cpuMs / queries.length), perSecond };
}

async function measure(servers: ServerGroup, first: ServerProcess, count: number, vectorAt: (i: number) => Buffer) {
  const client = await first.connect();
  const queries = Array.from({ length: Number(values.queries) }, (_, i) => vectorAt(1.5 * count + i));
  await client.must('SET', '{v}other', 'x');
  const emptyBytes = await sumInInfo(client, 'memory', 'used_memory');
  let gets: number[] = [];
  const build = await timed(client, async () => {
    gets = await getsDuring(
      client,
      write(first, count, (i) => ['VADD', 'v', 'FP32', vectorAt(i), `e${i}`, 'CAS']),
    );
  });
  const bytes = Math.round(((await sumInInfo(client, 'memory', 'used_memory')) - emptyBytes) / count);
  const truth = await answers(client, queries, 'TRUTH');
  const curve = [];
  for (const effort of EFFORTS) curve.push(await pointOfCurve(first, client, queries, truth, effort));
  await write(first, count / 2, (i) => ['VADD', 'v', 'FP32', vectorAt(count + i), `e${2 * i}`, 'CAS']);
  const newTruth = await answers(client, queries, 'TRUTH');
  const replacedRecall = recallOf(await answers(client, queries, 'default'), newTruth);
  await client.must('SAVE');
  await first.kill();
  const restarted = await servers.add(await first.restart({ readyWithinMs: HOUR_MS })).connect();
  const times: number[] = [];
  const restartRecall = recallOf(
    await answers(restarted, queries.slice(0, QUERIES_AFTER_RESTART), 'default', times),
    newTruth,
  );
  const figures = {
    'build s': rounded(build.ms / 1000),
    'build CPU µs per vector': Math.round((1000 * build.cpuMs) / count),
    'GET p99 ms during the build': rounded(percentile(gets, 0.99)),
    'bytes per vector': bytes,
    'recall after half were replaced': replacedRecall,
    'recall straight after a restart': restartRecall,
    'median ms straight after a restart': rounded(percentile(times, 0.5)),
  };
  return { figures, curve };
}

type Result = Awaited<ReturnType<typeof measure>>;

/** Compares Redis at its default EF with the least EF of Skein whose recall is no lower. */
function goalsOf(skein: Result, redis: Result): Record<string, unknown>[] {
  const [theirs] = redis.curve;
  const ours = skein.curve.slice(1).find(({ recall }) => recall >= theirs.recall);
  const ratio = (name: keyof Result['figures']): number => skein.figures[name] / redis.figures[name];
  const loss = skein.curve[0].recall - skein.figures['recall after half were replaced'];
  const goals: [string, number, '≤' | '≥', number][] = [
    [`time of a query, at EF ${ours?.effort}`, (ours?.medianMs ?? Number.NaN) / theirs.medianMs, '≤', 1],
    [`queries a second from ${READERS} clients`, (ours?.perSecond ?? Number.NaN) / theirs.perSecond, '≥', 1],
    ['from the first VADD until the graph is complete', ratio('build s'), '≤', 1],
    ['bytes per vector', ratio('bytes per vector'), '≤', 1.3],
    ['recall that is lost when half of the vectors are replaced', loss, '≤', 0.02],
  ];
  return goals.map(([what, value, relation, limit]) => {
    return {
      what,
      value: rounded(value),
      goal: `${relation} ${limit}`,
      met: relation === '≤' ? value <= limit : value >= limit,
    };
  });
}

const servers = new ServerGroup();
try {
  for (const size of SIZES) {
    const [count, dimensions] = size.split('x').map(Number);
    if (!(count % 2 === 0 && dimensions > 0)) throw new Error(`${size} is no even count, an x, and the dimensions`);
    const vectorAt = makeVectors(1.5 * count + Number(values.queries), dimensions);
    const results: Record<string, Result> = {};
    for (const [name, command] of Object.entries({ skein: SKEIN, redis: referenceServer('redis-8.8') })) {
      if (values.server !== undefined && values.server !== name) continue;
      if (command === null) throw new Error('Redis 8.8 is not installed: run test/compat/install-references.sh');
      const server = await servers.start({ command, hasDefaults: true, options: { save: '', appendonly: 'no' } });
      results[name] = await measure(servers, server, count, vectorAt);
      await servers.removeAll();
      console.log(`\n${name}, ${count} vectors of ${dimensions} numbers`);
      console.table(results[name].figures);
      console.table(results[name].curve);
    }
    if (values.server === undefined) console.table(goalsOf(results['skein'], results['redis']));
  }
} finally {
  await servers.removeAll();
}
