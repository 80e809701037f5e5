/**
 * Checks the performance goals of search: CPU time and memory without sockets, and the latency of GET on a real server
 * during search work.
 *
 *   node bench/features/search.ts [vectors|text|tags|pauses]
 */
import { SeededChoice } from '../../test/e2e/differential/seeded-choice.ts';
import type { RespClient } from '../../test/support/resp-client.ts';
import { ServerGroup } from '../../test/support/server-process.ts';
import { pauseFor, waitUntil } from '../../test/support/wait-until.ts';
import { SearchServer } from '../../test/unit/features/search/search-server.ts';
import { Probe, percentile } from '../support/reply-times.ts';
import { bundledSkein, print, tableHead, tableLine } from '../support/run-options.ts';

type Words = (string | number | Buffer)[];

const ROUNDS = 5;
const MAX_PAUSE_MS = 5;
const VECTOR_FIELD = 'v VECTOR FLAT 6 TYPE FLOAT32 DIM 768 DISTANCE_METRIC COSINE';
const random = new SeededChoice(1);
const range = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));
const letter = (): string => String.fromCharCode(random.between(97, 122));
const WORDS = range(30_000, (rank) => range(2 + Math.round(Math.log(rank + 2) / 1.6), letter).join(''));

/** Returns random text of about `bytes` bytes whose word frequencies follow Zipf's law, as in natural language. */
function randomText(bytes: number): string {
  let text = '';
  while (text.length < bytes - 3) text += `${WORDS[Math.floor(WORDS.length ** random.fraction()) - 1]} `;
  return text;
}

function randomVector(): Buffer {
  const numbers = new Float32Array(768);
  for (let i = 0; i < numbers.length; i++) numbers[i] = random.fraction() - 0.5;
  return Buffer.from(numbers.buffer);
}

const nearest = (): Words => [
  ...['FT.SEARCH', 'i', '*=>[KNN 10 @v $b]', 'RETURN', 1, '__v_score', 'PARAMS', 2, 'b', randomVector(), 'DIALECT', 2],
];

const verdict = (value: number, goal: number | null): string =>
  goal === null ? '' : `${goal}${value > goal ? ', missed' : ''}`;

function section(title: string): void {
  print('', `## ${title}`, '', tableHead(['', 'measured', 'goal']));
}

function report(what: string, value: number, goal: number | null = null): void {
  print(tableLine([what, value.toFixed(2), verdict(value, goal)]));
}

/** Returns the CPU time of `work`, in µs. */
function micros(work: () => unknown): number {
  const before = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(before);
  return user + system;
}

/** Returns the CPU time per query in the best of several rounds, in ms. */
function queryMs(server: SearchServer, calls: number, words: (i: number) => Words): number {
  const queries = range(calls, words);
  const round = (): void => {
    for (const query of queries)
      if (!Array.isArray(server.call(...query))) throw new Error(String(server.call(...query)));
  };
  return Math.min(...range(ROUNDS, () => micros(round))) / calls / 1000;
}

/** Rebuilds the index over all existing keys. Returns the CPU time in µs and the index size in KB, both per key. */
function build(server: SearchServer, schema: string): [number, number] {
  server.line('FT.DROPINDEX i');
  server.indexBytes();
  server.line(`FT.CREATE i SCHEMA ${schema}`);
  const keys = Number(server.call('DBSIZE'));
  return [micros(() => server.indexBytes()) / keys, server.indexBytes() / keys / 1000];
}

const newServer = (): SearchServer => new SearchServer({ shards: 8, journalled: false, arenaBytes: 2 ** 31 });

function vectors(): void {
  section('Vectors of 768 numbers in hashes');
  const server = newServer();
  for (const keys of [20_000, 100_000]) {
    for (let n = Number(server.call('DBSIZE')); n < keys; n++) server.call('HSET', `k${n}`, 'v', randomVector());
    const [time, size] = build(server, VECTOR_FIELD);
    const among = `among ${keys.toLocaleString('en')}`;
    report(`indexing per key ${among}, µs`, time, 20);
    report(`indexing per key ${among}, KB`, size, 0.9);
    report(`KNN 10 ${among}, ms`, queryMs(server, 1e6 / keys, nearest), keys === 20_000 ? 3 : 15);
  }
}

function text(): void {
  section('Texts of 1 KB, from 30,000 words');
  const server = newServer();
  for (const keys of [20_000, 100_000]) {
    for (let n = Number(server.call('DBSIZE')); n < keys; n++) server.call('HSET', `k${n}`, 'body', randomText(1000));
    const [time, size] = build(server, 'body TEXT');
    const among = `among ${keys.toLocaleString('en')}`;
    report(`indexing per key ${among}, µs`, time, 100);
    report(`indexing per key ${among}, KB`, size, 1.5);
    const query = (i: number): Words => ['FT.SEARCH', 'i', `${WORDS[100 + i]} ${WORDS[10]}`];
    report(`two common words ${among}, ms`, queryMs(server, 30, query));
  }
}

function tags(): void {
  section('A million hashes with a tag and a number');
  const server = newServer();
  for (let n = 0; n < 1_000_000; n++)
    server.call('HSET', `k${n}`, 't', `tag${n % 10_000}`, 'n', random.between(0, 1e6));
  const [time, size] = build(server, 't TAG n NUMERIC');
  report('indexing per key, µs', time);
  report('indexing per key, KB', size);
  const query = (i: number): Words => ['FT.SEARCH', 'i', `@t:{tag${i}}`, 'SORTBY', 'n'];
  report('a tag with 100 hits, SORTBY, ms', queryMs(server, 1000, query), 0.3);
}

async function repeat(clients: readonly RespClient[], words: () => Words): Promise<void> {
  const endMs = performance.now() + 1500;
  await Promise.all(
    clients.map(async (client) => {
      while (performance.now() < endMs) await client.must(...words());
    }),
  );
}

/**
 * Measures the latency of GET during search work. The server has one worker, so GET shares its thread with that work.
 */
async function pauses(): Promise<void> {
  print(
    '',
    '## GET latency on a server with one worker, in ms',
    '',
    'The server stores 20,000 hashes, each with a vector and 1 KB of text.',
    '',
  );
  print(tableHead(['during', '99th percentile', 'longest', 'goal']));
  const servers = new ServerGroup();
  try {
    const server = await servers.start({ command: await bundledSkein(), skeinOptions: { workers: 1, shards: 8 } });
    const clients = await Promise.all(range(16, () => server.connect()));
    const [client] = clients;
    const during = async (what: string, work: () => Promise<unknown>, goal: number | null = MAX_PAUSE_MS) => {
      const probe = new Probe(await server.connect(), (turn) => ['GET', `other${turn}`]);
      await work();
      await probe.stop();
      const [most, longest] = [0.99, 1].map((share) => percentile(probe.times, share));
      print(tableLine([what, most.toFixed(1), longest.toFixed(1), verdict(longest, goal)]));
    };
    const write = (n: number): Words => ['HSET', `k${n}`, 'v', randomVector(), 'body', randomText(1000)];
    for (let n = 0; n < 20_000; n += 500) await client.pipeline(range(500, (i) => write(n + i)));
    const create = (): Promise<unknown> =>
      client.pipeline([`FT.CREATE i SCHEMA body TEXT ${VECTOR_FIELD}`.split(' '), ['FT.INFO', 'i']]);
    const isFreed = async () =>
      /indexes:0\r\nsearch_used_memory_indexes:0/.test(String(await client.must('INFO', 'search')));
    await during('nothing', () => pauseFor(1500), null);
    await during('the first build, which loads and compiles the code', create, null);
    await during('FT.DROPINDEX', () => client.must('FT.DROPINDEX', 'i').then(() => waitUntil('free memory', isFreed)));
    await during('a build', create);
    await during('KNN', () => repeat([client], nearest));
    await during('KNN from 16 clients', () => repeat(clients, nearest));
    const texts = [WORDS[0], `"${WORDS[0]} ${WORDS[1]}"`, `%%${WORDS[500]}%%`, `*${WORDS[9]}`];
    await during('words, phrases and patterns', () => repeat([client], () => ['FT.SEARCH', 'i', random.one(texts)]));
    const long = randomText(2 ** 20);
    const indexed = (...words: Words) => client.pipeline([words, ['FT.INFO', 'i']]);
    await during('the indexing of a text of 1 MiB', () => indexed('HSET', 'long', 'body', long));
    await during('its removal', () => indexed('DEL', 'long'));
  } finally {
    await servers.removeAll();
  }
}

print(
  `Queries are the best of ${ROUNDS} rounds.`,
  'Except in the last table, commands run in one thread with 8 shards, without sockets and without AOF, and times are CPU time.',
);
for (const part of [vectors, text, tags, pauses]) if ((process.argv[2] ?? part.name) === part.name) await part();
print('', 'src/features/search/README.md explains the missed goals.');
