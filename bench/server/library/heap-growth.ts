/**
 * Measures how much a million keys add to the JavaScript heap and to the duration of a full garbage collection. Each
 * store is measured in a separate process that runs this file.
 */
import { execFileSync } from 'node:child_process';
import { createRequire } from 'node:module';
import { LRUCache } from 'lru-cache';
import { tableHead, tableLine } from '../../support/run-options.ts';

const KEYS = 1_000_000;
/** The baseline is measured with this many keys, after the code has been optimized. */
const FEW_KEYS = 1000;
/** The measurements with few and with many keys alternate, so that drift in the machine's speed affects both. */
const ROUNDS = 2;

/**
 * Returns the used heap in MB and the duration of a full garbage collection in ms. It takes the shortest of several
 * collections, because other work on the machine can only lengthen one.
 */
function heapState(): number[] {
  const pauses = Array.from({ length: 5 }, () => {
    const began = performance.now();
    gc!();
    return performance.now() - began;
  });
  return [process.memoryUsage().heapUsed / 2 ** 20, Math.min(...pauses)];
}

/** Returns the lines of a table. `packagePath` is the file that programs import. */
export function heapRows(packagePath: string): string[] {
  const row = (...args: string[]): string =>
    execFileSync(process.execPath, ['--expose-gc', import.meta.filename, ...args], { encoding: 'utf8' }).trim();
  const head = ['store', 'heap with 1,000 keys, MB', 'full collection, ms', 'with 1,000,000 keys, MB', 'ms'];
  return [tableHead(head), row('server.db', packagePath), row('lru-cache')];
}

if (import.meta.main) {
  const [name, path] = process.argv.slice(2);
  const server = path === undefined ? null : await createRequire(import.meta.url)(path).createServer({ port: false });
  const store = server?.db ?? new LRUCache({ max: KEYS });
  const fill = (keys: number, calls: number): void => {
    for (let i = 0; i < calls; i++) store.set(`user:${i % keys}`, Buffer.alloc(64, `${i} `).toString());
  };
  const rounds = Array.from({ length: ROUNDS }, () => {
    if (server === null) store.clear();
    else store.flushall();
    fill(FEW_KEYS, KEYS / 4);
    const before = heapState();
    fill(KEYS, KEYS);
    return [...before, ...heapState()];
  });
  const least = rounds[0].map((_, column) => Math.min(...rounds.map((round) => round[column])).toFixed(1));
  console.log(tableLine([name, ...least]));
  // This check also keeps the store reachable during the measurements.
  if (store.get('user:0') === undefined) throw new Error('The store has lost a key');
  await server?.close();
}
