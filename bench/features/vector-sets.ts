/**
 * Vector sets beside Redis 8.8, with 768 dimensions and the default quantization: the server's CPU time for a VADD in a
 * pipeline and for a VSIM of the best 10, the median latency of that VSIM, its recall against TRUTH, and memory.
 *
 *   node bench/features/vector-sets.ts [--server skein|redis] [size …]
 */
import { parseArgs } from 'node:util';
import type { RespClient } from '../../test/support/resp-client.ts';
import { referenceServer, SKEIN } from '../../test/support/server-command.ts';
import { ServerGroup } from '../../test/support/server-process.ts';

const { values, positionals } = parseArgs({ options: { server: { type: 'string' } }, allowPositionals: true });
const SIZES = positionals.length > 0 ? positionals.map(Number) : [20_000, 100_000];
const DIMENSIONS = 768;
const TOPICS = 200;
const BATCH = 200;
const QUERIES = 200;
/** The recall is taken from these, which also warm the server up. */
const CHECKED_QUERIES = 50;

let state = 1;
function random(): number {
  state = (Math.imul(state, 1664525) + 1013904223) | 0;
  return state / 2 ** 31;
}
const topics = Array.from({ length: TOPICS }, () => Float32Array.from({ length: DIMENSIONS }, random));

/** Returns a mixture of two topics with noise, because real embeddings have clusters. */
function nextVector(): Buffer {
  const [a, b] = [0, 1].map(() => topics[Math.floor(((random() + 1) / 2) * TOPICS)]);
  const share = Math.abs(random());
  return Buffer.from(a.map((number, i) => number + share * b[i] + random() / 2).buffer);
}

/** Returns the ms of CPU time that all threads of the server take during `work`. */
async function cpuMsOf(client: RespClient, work: () => Promise<void>): Promise<number> {
  const usedMs = async (): Promise<number> => {
    const lines = String(await client.must('INFO', 'cpu')).matchAll(/^used_cpu_(?:sys|user):([\d.]+)/gm);
    return [...lines].reduce((sum, [, seconds]) => sum + 1000 * Number(seconds), 0);
  };
  const before = await usedMs();
  await work();
  return (await usedMs()) - before;
}

/** Adds elements [from, to). */
async function insert(client: RespClient, from: number, to: number): Promise<void> {
  for (let first = from; first < to; first += BATCH) {
    const names = Array.from({ length: Math.min(BATCH, to - first) }, (_, i) => `e${first + i}`);
    const replies = await client.pipeline(names.map((name) => ['VADD', 'v', 'FP32', nextVector(), name]));
    if (replies.some((reply) => reply !== 1)) throw new Error(`VADD has failed: ${JSON.stringify(replies[0])}`);
  }
}

async function measureQueries(client: RespClient): Promise<Record<string, string>> {
  const queries = Array.from({ length: QUERIES }, nextVector);
  const search = async (query: Buffer, ...more: string[]) =>
    (await client.must('VSIM', 'v', 'FP32', query, ...more)) as string[];
  let [found, exactMs] = [0, 0];
  for (const query of queries.slice(0, CHECKED_QUERIES)) {
    const hits = await search(query);
    exactMs += await cpuMsOf(client, async () => {
      found += (await search(query, 'TRUTH')).filter((name) => hits.includes(name)).length;
    });
  }
  const times: number[] = [];
  const cpuMs = await cpuMsOf(client, async () => {
    for (const query of queries) {
      const start = performance.now();
      await search(query);
      times.push(performance.now() - start);
    }
  });
  return {
    'VSIM CPU ms': (cpuMs / QUERIES).toFixed(2),
    'VSIM median ms': times.sort((a, b) => a - b)[QUERIES / 2].toFixed(2),
    recall: (found / CHECKED_QUERIES / 10).toFixed(3),
    'TRUTH CPU ms': (exactMs / CHECKED_QUERIES).toFixed(2),
  };
}

const servers = new ServerGroup();
const rows: Record<string, string | number>[] = [];
try {
  for (const [server, command] of Object.entries({ skein: SKEIN, redis: referenceServer('redis-8.8') })) {
    if (values.server !== undefined && values.server !== server) continue;
    if (command === null) throw new Error('Redis 8.8 is not installed: run test/compat/install-references.sh');
    const client = await (await servers.start({ command, options: { save: '', appendonly: 'no' } })).connect();
    let [count, insertMs] = [0, 0];
    state = 2;
    for (const vectors of SIZES) {
      insertMs += await cpuMsOf(client, () => insert(client, count, vectors));
      count = vectors;
      const bytes = Math.round(Number(await client.must('MEMORY', 'USAGE', 'v')) / vectors);
      const insertMicros = Math.round((insertMs * 1000) / vectors);
      rows.push({ server, vectors, 'VADD CPU µs': insertMicros, ...(await measureQueries(client)), bytes });
    }
    await servers.removeAll();
  }
} finally {
  await servers.removeAll();
}
console.table(rows);
