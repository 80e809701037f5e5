/**
 * `npm run bench -- library`: compares the time per `server.db` call with other stores available to a Node.js program,
 * with JavaScript strings as keys and values. It measures the built package.
 *
 *   --keys 300000    --rounds 21    --only skein,lru-cache
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { ResultPage } from '../../support/result-page.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';
import { attachedRows } from './attached-threads.ts';
import { heapRows } from './heap-growth.ts';
import { STORES, type Store } from './stores.ts';

const VALUE_BYTES = 64;
/** Each run is short, so that drift in the machine's speed affects all stores equally. */
const CALLS_PER_TURN = 60_000;
const THREAD_ROUNDS = 5;

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: '300000' },
    rounds: { type: 'string', default: '21' },
    only: { type: 'string' },
  },
});
const count = Number(options.keys);
const rounds = Number(options.rounds);
const values = Array.from({ length: 1024 }, (_, i) => Buffer.alloc(VALUE_BYTES, `${i} `).toString());

/** Returns random keys as newly created strings. Like strings parsed from a request, they have no cached hash in V8. */
function randomKeys(calls: number): string[] {
  return Array.from({ length: calls }, () => Buffer.from(`user:${Math.floor(Math.random() * count)}`).toString());
}

async function microsPerCall(calls: number, run: (keys: string[]) => unknown): Promise<number> {
  const keys = randomKeys(calls);
  // Promote the keys out of the young generation first, so that no store pays for copying them.
  for (let i = 0; i < 2; i++) gc!({ type: 'minor' });
  const began = performance.now();
  await run(keys);
  return ((performance.now() - began) * 1000) / calls;
}

async function measure(store: Store): Promise<Stats> {
  const calls = store.isSlow ? CALLS_PER_TURN / 30 : CALLS_PER_TURN;
  const get = await microsPerCall(calls, async (keys) => {
    if ((await store.getAll(keys)) !== calls * VALUE_BYTES) throw new Error(`${store.name} has lost values`);
  });
  const set = await microsPerCall(calls, (keys) => store.setAll(keys, values));
  // Compute the ratio within the run, because it varies less than a ratio of two medians.
  return { get, set, setToGet: set / get };
}

function goalLines(results: ReadonlyMap<string, Stats>): string[] {
  const { get, setToGet } = results.get('server.db')!;
  const cached = results.get('lru-cache')!.get;
  const others = [...results].filter(([name]) => !/^(server\.db|lru-cache)/.test(name)).map(([, stats]) => stats.get);
  const goal = (text: string, ratio: number, max: number): string =>
    tableLine([text, ratio.toFixed(2), `at most ${max}`, ratio <= max ? 'met' : '**missed**']);
  return [
    tableHead(['goal', 'measured', 'target', '']),
    goal('GET relative to lru-cache', get / cached, 1.2),
    ...[...results]
      .filter(([name]) => name.includes('AOF'))
      .map(([, stats]) => goal('GET with AOF relative to lru-cache', stats.get / cached, 1.2)),
    goal('GET relative to the fastest other store', get / Math.min(...others), 1),
    goal('SET without AOF relative to GET', setToGet, 1.3),
  ];
}

const page = new ResultPage('library', 'Calls without a socket');
const directory = mkdtempSync(join(tmpdir(), 'skein-library-'));
const stores: Store[] = [];
try {
  const path = await bundleLibrary();
  for (const [name, open] of Object.entries(STORES))
    if (options.only?.split(',').includes(name) ?? true) stores.push(await open(join(directory, name), path));
  const allKeys = Array.from({ length: count }, (_, i) => Buffer.from(`user:${i}`).toString());
  for (const store of stores) {
    await store.fill(allKeys, values);
    await measure(store);
  }
  const results = await alternate(stores, rounds, measure);
  page.add(
    '',
    `${count.toLocaleString('en')} keys in random order, values of ${VALUE_BYTES} bytes, one call at a time.`,
    `Medians of ${rounds} alternating runs.`,
    '',
  );
  page.add(tableHead(['store', 'GET, µs', 'SET, µs']));
  for (const [name, { get, set }] of results) page.add(tableLine([name, get.toFixed(2), set.toFixed(2)]));
  page.add('', ...goalLines(new Map(results)));
  if (options.only === undefined) {
    page.add(
      '',
      '## Attached threads',
      '',
      `Medians of ${THREAD_ROUNDS} runs.`,
      '',
      ...(await attachedRows(path, count, THREAD_ROUNDS)),
    );
    page.add('', '## A million keys and the heap', '', ...heapRows(path));
  }
  page.save();
} finally {
  for (const store of stores) await store.close();
  rmSync(directory, { recursive: true, force: true });
}
