/** The `attach()` part of the library benchmark: how reads scale from one thread to two, and the cost of a write. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { Worker } from 'node:worker_threads';
import type { createServer } from '../../../src/embedded/embedded-server.ts';
import { tableHead, tableLine } from '../../support/run-options.ts';
import { alternate, type Stats } from '../../support/taking-turns.ts';

const VALUE = 'v'.repeat(64);
const READ_MS = 400;
const WRITES = 3000;
const MIN_SCALING = 1.7;

/**
 * The source of an attached thread. It replies to 'read' with its reads per µs, and to 'write' and 'write together'
 * with the µs per call.
 */
const THREAD = `
const { parentPort, workerData } = process.getBuiltinModule('node:worker_threads');
const { path, shared, count } = workerData;
const db = process.getBuiltinModule('node:module').createRequire(path)(path).attach(shared);
const keys = Array.from({ length: count }, () => Buffer.from('user:' + Math.floor(Math.random() * count)).toString());
const value = '${VALUE}';

function read() {
  const began = performance.now();
  let calls = 0;
  while (performance.now() - began < ${READ_MS})
    for (let i = 0; i < 1000; i++) if (db.get(keys[calls++ % count]).length !== value.length) throw new Error('a value is lost');
  return calls / (performance.now() - began) / 1000;
}

async function write(isTogether) {
  const began = performance.now();
  if (!isTogether) for (let i = 0; i < ${WRITES}; i++) db.set(keys[i % count], value);
  else for (let i = 0; i < ${WRITES}; i += 100) await Promise.all(keys.slice(0, 100).map((key) => db.async.set(key, value)));
  return ((performance.now() - began) * 1000) / ${WRITES};
}

parentPort.on('message', async (task) => parentPort.postMessage(task === 'read' ? read() : await write(task !== 'write')));
`;

async function ask(thread: Worker, task: string): Promise<number> {
  thread.postMessage(task);
  return (await once(thread, 'message'))[0];
}

/** Returns the lines of the results. `path` is the built package, and `count` the number of keys. */
export async function attachedRows(path: string, count: number, rounds: number): Promise<string[]> {
  const start: typeof createServer = createRequire(import.meta.url)(path).createServer;
  await using server = await start({ port: false });
  for (let i = 0; i < count; i++) server.db.set(`user:${i}`, VALUE);
  const workerData = { path, shared: server.share(), count };
  const threads = [0, 1].map(() => new Worker(THREAD, { eval: true, workerData }));
  const read = async (readers: Worker[]): Promise<number> =>
    (await Promise.all(readers.map((thread) => ask(thread, 'read')))).reduce((sum, rate) => sum + rate);
  const measure = async (): Promise<Stats> => {
    const [one, two] = [await read(threads.slice(1)), await read(threads)];
    const [write, together] = [await ask(threads[0], 'write'), await ask(threads[0], 'write together')];
    return { one, two, scaling: two / one, write, together };
  };
  try {
    await measure();
    const [[, { one, two, scaling, write, together }]] = await alternate([{ name: 'attach()' }], rounds, measure);
    const verdict = `at least ${MIN_SCALING}: ${scaling >= MIN_SCALING ? 'met' : '**missed**'}`;
    return [
      tableHead(['attached threads', 'measured', 'goal']),
      tableLine(['GET in one thread, million per second', one.toFixed(2), '']),
      tableLine(['GET in two threads, million per second', two.toFixed(2), '']),
      tableLine(['two threads relative to one', scaling.toFixed(2), verdict]),
      tableLine(['SET, µs', write.toFixed(1), '']),
      tableLine(['SET with promises, 100 at a time, µs', together.toFixed(1), '']),
    ];
  } finally {
    await Promise.all(threads.map((thread) => thread.terminate()));
  }
}
