/** BullMQ on a server that has just started, and on one whose code is compiled. The client is warm in both cases. */
import { Queue, Worker } from 'bullmq';
import { inTurns, mediansOf } from '../../../src/tools/tune/rounds.ts';
import type { Contender } from '../../support/compare-servers.ts';
import type { Titled } from '../../support/peers.ts';
import type { Stats } from '../../support/taking-turns.ts';
import type { Comparison, Figure } from './comparison.ts';

const JOBS = 10_000;
const ADDED_AT_ONCE = 100;
const WORKER_CONCURRENCY = 50;
/** V8 has compiled most of the scripts and of their commands after five runs, and goes on for about five more. */
const WARM_RUNS = 10;
const ONE_QUEUE = ['mails'];
const FOUR_QUEUES = ['{mails}', '{letters}', '{cards}', '{parcels}'];
const ABOUT = `Thousand jobs per second, and × the better peer. A run adds ${JOBS.toLocaleString('en')} jobs, and then processes them. Each of four queues has a hash tag and a worker.`;
const STEPS: readonly Figure[] = ['add', 'process'].map((name) => ({ name, digits: 1, best: Math.max }));

interface Connection {
  readonly host: string;
  readonly port: number;
}

/** Returns the jobs per ms. */
async function addJobs(connection: Connection, names: readonly string[]): Promise<number> {
  const queues = names.map((name) => new Queue(name, { connection }));
  await Promise.all(queues.map((queue) => queue.waitUntilReady()));
  const beganMs = performance.now();
  let added = 0;
  const add = async (): Promise<void> => {
    for (let user = added++; user < JOBS; user = added++)
      await queues[user % queues.length].add('welcome', { user, to: `user${user}@example.com`, language: 'en' });
  };
  await Promise.all(Array.from({ length: ADDED_AT_ONCE }, add));
  const rate = JOBS / (performance.now() - beganMs);
  await Promise.all(queues.map((queue) => queue.close()));
  return rate;
}

/** Returns the jobs per ms. */
async function processJobs(connection: Connection, names: readonly string[]): Promise<number> {
  const all = Promise.withResolvers<void>();
  const options = { connection, concurrency: WORKER_CONCURRENCY, autorun: false };
  const workers = names.map((name) => new Worker(name, async () => 'sent', options));
  let left = JOBS;
  for (const worker of workers) {
    worker.on('completed', () => {
      if (--left === 0) all.resolve();
    });
    worker.on('failed', (_, error) => all.reject(error)).on('error', all.reject);
  }
  await Promise.all(workers.map((worker) => worker.waitUntilReady()));
  const beganMs = performance.now();
  for (const worker of workers) worker.run().catch(all.reject);
  await all.promise;
  const rate = JOBS / (performance.now() - beganMs);
  await Promise.all(workers.map((worker) => worker.close()));
  return rate;
}

async function runJobs({ process: server }: Contender, names: readonly string[]): Promise<Stats> {
  const client = await server.connect();
  await client.must('FLUSHALL');
  client.close();
  const connection = { host: '127.0.0.1', port: server.port };
  return { add: await addJobs(connection, names), process: await processJobs(connection, names) };
}

export async function addBullmqTable(comparison: Comparison): Promise<void> {
  if (!comparison.wants('BullMQ')) return;
  comparison.addHead('BullMQ', ABOUT, 'goal');
  const measureWarm = (names: readonly string[]) =>
    comparison.withGroup(async (group) => {
      const servers: Contender[] = [];
      for (const titled of comparison.all) servers.push(await comparison.start(group, titled));
      return comparison.medians(servers, (one) => runJobs(one, names), WARM_RUNS);
    });
  comparison.addRow('add, process: warm', await measureWarm(ONE_QUEUE), STEPS, '≥ 1.0');
  comparison.addRow('add, process: warm, four queues', await measureWarm(FOUR_QUEUES), STEPS, '≥ 1.0');
  const runFirst = (titled: Titled) =>
    comparison.withGroup(async (group) => runJobs(await comparison.start(group, titled), ONE_QUEUE));
  const first = (await inTurns(comparison.all, comparison.options.rounds, runFirst)).map((runs) => mediansOf(runs));
  comparison.addRow('add, process: the first run', first, STEPS, '');
}
