/**
 * Applications that run scripts for every step, in a process of its own: BullMQ, and rate-limiter-flexible. bench/server/scripts/script-speed.ts starts it and
 * sends it one plan at a time.
 */
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { RateLimiterRedis } from 'rate-limiter-flexible';
import { cpuMicros } from '../../support/compare-servers.ts';
import type { Stats } from './script-task.ts';

export interface ClientPlan {
  readonly application: 'bullmq' | 'limiter';
  readonly port: number;
  /** The server's process. */
  readonly pid: number;
  /** Jobs to add and to process, or calls of `consume`. */
  readonly count: number;
}

/** An error's text, or the figures of the plan. */
export type ClientAnswer = string | readonly Stats[];

const AT_ONCE = 100;
const WORKER_CONCURRENCY = 50;
const USERS = 1000;

/** Calls `step` with 0 to `count` - 1, AT_ONCE at a time. */
async function many(count: number, step: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const steps = async (): Promise<void> => {
    while (next < count) await step(next++);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, steps));
}

async function timed({ pid, count }: ClientPlan, run: () => Promise<unknown>): Promise<Stats> {
  const cpuBefore = cpuMicros(pid);
  const began = performance.now();
  await run();
  const seconds = (performance.now() - began) / 1000;
  return { perSecond: count / seconds, cpuMicros: (cpuMicros(pid) - cpuBefore) / count };
}

async function runBullmq(plan: ClientPlan): Promise<Stats[]> {
  const connection = { host: '127.0.0.1', port: plan.port, maxRetriesPerRequest: null };
  const queue = new Queue('mails', { connection });
  await queue.waitUntilReady();
  const added = await timed(plan, () =>
    many(plan.count, (n) => queue.add('welcome', { user: n, to: `user${n}@example.com`, language: 'en' })),
  );

  const all = Promise.withResolvers<void>();
  const work = async (): Promise<string> => 'sent';
  const worker = new Worker('mails', work, { connection, concurrency: WORKER_CONCURRENCY, autorun: false });
  let left = plan.count;
  worker.on('completed', () => {
    if (--left === 0) all.resolve();
  });
  worker.on('failed', (_, error) => all.reject(error));
  worker.on('error', all.reject);
  await worker.waitUntilReady();
  const processed = await timed(plan, () => {
    worker.run().catch(all.reject);
    return all.promise;
  });
  await worker.close();
  await queue.close();
  return [added, processed];
}

async function runLimiter(plan: ClientPlan): Promise<Stats[]> {
  const storeClient = new Redis({ host: '127.0.0.1', port: plan.port });
  // no user reaches the limit
  const limiter = new RateLimiterRedis({ storeClient, points: plan.count, duration: 60 });
  await limiter.consume('first');
  const consumed = await timed(plan, () => many(plan.count, (n) => limiter.consume(`user ${n % USERS}`)));
  storeClient.disconnect();
  return [consumed];
}

function answer(value: ClientAnswer): void {
  process.send?.(value);
}

process.on('disconnect', () => process.exit());
process.on('message', (plan: ClientPlan) => {
  const stats = plan.application === 'bullmq' ? runBullmq(plan) : runLimiter(plan);
  stats.then(answer, (error) => answer(String(error)));
});
