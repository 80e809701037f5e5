/** The goals of search: CPU time without sockets, memory, and the longest step. `node bench/features/search.ts [vectors|text|tags]` runs one part. */
import { SeededChoice } from '../../test/e2e/differential/seeded-choice.ts';
import { SearchServer } from '../../test/unit/features/search/search-server.ts';

const random = new SeededChoice(1);
const range = <Item>(length: number, item: (i: number) => Item): Item[] => Array.from({ length }, (_, i) => item(i));

function report(what: string, value: number, goal: number): void {
  console.log(`${what.padEnd(56)} ${value.toFixed(2).padStart(8)}  goal ${goal}${value > goal ? '  MISSED' : ''}`);
}

/** Returns the CPU time of `work`, in µs. */
function micros(work: () => unknown): number {
  const before = process.threadCpuUsage();
  work();
  const { user, system } = process.threadCpuUsage(before);
  return user + system;
}

/** Returns the least CPU time per query of several rounds, in ms. */
function queryMs(server: SearchServer, calls: number, words: (i: number) => (string | number | Buffer)[]): number {
  const queries = range(calls, words);
  const round = (): void => {
    for (const query of queries)
      if (!Array.isArray(server.call(...query))) throw new Error(String(server.call(...query)));
  };
  return Math.min(...range(5, () => micros(round))) / calls / 1000;
}

/** Creates an index over the keys so far. Returns the µs and the KB per key, and reports how long the steps held a latch. */
function build(server: SearchServer, schema: string, keys: number): [number, number] {
  server.line(`FT.CREATE i SCHEMA ${schema}`);
  const steps: number[] = [];
  let bytes = 0;
  const spent = micros(() => (bytes = server.indexBytes((ms) => steps.push(ms))));
  steps.sort((a, b) => b - a);
  report(`  steps of the build: the longest of ${steps.length}, ms`, steps[0], 5);
  report('  steps of the build: the 99.9th percentile, ms', steps[Math.floor(steps.length / 1000)], 5);
  return [spent / keys, bytes / keys / 1000];
}

const newServer = (): SearchServer => new SearchServer({ shards: 8, journalled: false, arenaBytes: 2 ** 31 });

function vectors(): void {
  const vector = (): Buffer => Buffer.from(new Float32Array(768).map(() => random.fraction() - 0.5).buffer);
  const server = newServer();
  const nearest = (): (string | number | Buffer)[] => [
    ...['FT.SEARCH', 'i', '*=>[KNN 10 @v $b]', 'RETURN', 1, '__v_score', 'PARAMS', 2, 'b', vector(), 'DIALECT', 2],
  ];
  for (let n = 0; n < 20_000; n++) server.call('HSET', `k${n}`, 'v', vector());
  const [time, size] = build(server, 'v VECTOR FLAT 6 TYPE FLOAT32 DIM 768 DISTANCE_METRIC COSINE', 20_000);
  report('indexing a vector of 768 numbers, µs', time, 20);
  report('indexing a vector of 768 numbers, KB', size, 0.9);
  report('KNN 10 among 20,000, ms', queryMs(server, 40, nearest), 3);
  for (let n = 20_000; n < 100_000; n++) server.call('HSET', `k${n}`, 'v', vector());
  server.indexBytes();
  report('KNN 10 among 100,000, ms', queryMs(server, 10, nearest), 15);
}

/** The words follow Zipf's law, as those of a language do. */
function text(): void {
  const letter = (): string => String.fromCharCode(random.between(97, 122));
  const words = range(30_000, (rank) => range(2 + Math.round(Math.log(rank + 2) / 1.6), letter).join(''));
  const server = newServer();
  for (let n = 0; n < 20_000; n++) {
    const body = range(260, () => words[Math.floor(words.length ** random.fraction()) - 1]).join(' ');
    server.call('HSET', `k${n}`, 'body', body.slice(0, body.lastIndexOf(' ', 1000)));
  }
  const [time, size] = build(server, 'body TEXT', 20_000);
  report('indexing 1 KB of text, µs', time, 100);
  report('indexing 1 KB of text, KB', size, 1.5);
  const ms = queryMs(server, 100, (i) => ['FT.SEARCH', 'i', `${words[100 + i]} ${words[10]}`]);
  console.log(`two words among 20,000 texts: ${ms.toFixed(2)} ms`);
}

function tags(): void {
  const server = newServer();
  for (let n = 0; n < 1_000_000; n++)
    server.call('HSET', `k${n}`, 't', `tag${n % 10_000}`, 'n', random.between(0, 1e6));
  const [time, size] = build(server, 't TAG n NUMERIC', 1_000_000);
  console.log(`indexing a tag and a number: ${time.toFixed(2)} µs, ${Math.round(size * 1000)} bytes`);
  const ms = queryMs(server, 1000, (i) => ['FT.SEARCH', 'i', `@t:{tag${i}}`, 'SORTBY', 'n']);
  report('a tag with 100 hits among a million, SORTBY, ms', ms, 0.3);
}

for (const part of [vectors, text, tags]) if ((process.argv[2] ?? part.name) === part.name) part();
