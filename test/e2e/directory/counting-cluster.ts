/**
 * Four node:cluster workers increment counters in one data directory while the primary repeatedly kills the owner.
 * Arguments: library path, data directory, number of kills, and `background` if the owner is a background process.
 * Prints a Result as JSON, or exits with an error.
 */
import assert from 'node:assert/strict';
import cluster, { type Worker } from 'node:cluster';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import type * as Library from '../../../src/embedded/package-entry.ts';
import { pauseFor, TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';

export interface Result {
  /** The final value of the shared counter. `sum` is the sum of the per-worker counters, including killed workers. */
  readonly total: number;
  readonly sum: number;
  /** For each kill, the milliseconds until a worker received a reply from the next owner. */
  readonly pausesMs: number[];
}

const WORKERS = 4;
const [library, dir, kills, mode] = process.argv.slice(2);
const background = mode === 'background';
const open = () =>
  (createRequire(import.meta.url)(library) as typeof Library).createServer({ dir, background, ownerTimeout: 120_000 });

/**
 * Increments counters forever. Each reply must be the previous value plus one, so a lost or duplicated write fails an
 * assertion and terminates the worker.
 */
async function count(): Promise<never> {
  const { db } = await open();
  const own = `worker:${cluster.worker!.id}`;
  for (let count = 0; ; await pauseFor(1)) {
    for (let i = 0; i < 4; i++) assert.equal(db.multi().incr('total').incr(own).exec()[1], ++count);
    const promised = await Promise.all([1, 2, 3, 4].map(() => db.async.incr(`promised-${own}`)));
    assert.deepEqual(promised, [count - 3, count - 2, count - 1, count]);
    process.send!({ count, owner: Number(/process_id:(\d+)/.exec(String(db.call('INFO', 'server')))![1]) });
  }
}

async function supervise(): Promise<Result> {
  /** The latest report of each worker, by worker id. */
  const reports = new Map<number, { count: number; owner: number }>();
  const living = new Set<Worker>();
  const start = (): void => void living.add(cluster.fork());
  const kill = (worker: Worker): Promise<unknown> => {
    living.delete(worker);
    worker.process.kill('SIGKILL');
    return once(worker.process, 'exit');
  };
  cluster.on('message', (worker, report) => reports.set(worker.id, report));
  cluster.on('exit', (worker) => assert(!living.has(worker), 'a worker has failed'));
  const killed = new Set<number>();
  const ownerSeenBy = ({ id }: Worker): number | undefined => {
    const owner = reports.get(id)?.owner;
    return killed.has(owner!) ? undefined : owner;
  };
  const pausesMs: number[] = [];
  for (let i = 0; i < WORKERS; i++) start();
  while (pausesMs.length < Number(kills)) {
    await waitUntil('all workers to count', () => [...living].every(ownerSeenBy), 4 * TIMEOUT_MS);
    await pauseFor(Math.random() * 30);
    const killedMs = performance.now();
    const owner = ownerSeenBy([...living][0])!;
    killed.add(owner);
    if (background) process.kill(owner, 'SIGKILL');
    else await kill([...living].find(({ process }) => process.pid === owner)!);
    await waitUntil('the next owner', () => [...living].some(ownerSeenBy), 4 * TIMEOUT_MS);
    pausesMs.push(Math.round(performance.now() - killedMs));
    if (!background) start();
  }
  await Promise.all([...living].map(kill));
  await using server = await open();
  const countOf = (key: string): number => Number(server.db.get(key));
  for (const [id, { count }] of reports) assert(countOf(`worker:${id}`) >= count, 'an acknowledged write is lost');
  // A background server may still be running the last request of a killed worker.
  const [total, ...counts] = server.db.mget('total', ...server.db.keys('worker:*')).map(Number);
  return { total, sum: counts.reduce((all, count) => all + count, 0), pausesMs };
}

if (cluster.isWorker) await count();
else console.log(JSON.stringify(await supervise()));
