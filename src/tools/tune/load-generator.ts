/** Measures a server under a workload. The threads live from run to run, so their code stays compiled. */
import { once } from 'node:events';
import { availableParallelism } from 'node:os';
import type { Worker } from 'node:worker_threads';
import { newThread } from '../../env/new-thread.ts';
import type { ServerLink } from '../cli/server-link.ts';
import type { LoadAnswer, LoadRequest, LoadTarget, ThreadResult } from './load-clients.ts';
import { askInfo, inTime, withLink } from './server-questions.ts';
import { timeAt } from './time-buckets.ts';
import { sumOf, type Workload } from './workload.ts';

export type Run = {
  readonly commands: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time of the server per command. */
  readonly cpuMicros: number;
  /** The share of the time in which the busiest thread of the generator did not wait for the server. */
  readonly generatorBusy: number;
};

/** Without a pipeline a request costs the client about as much as the server. */
export const USUAL_LOAD_THREADS = Math.max(1, availableParallelism() >> 1);

/**
 * The first half of a run, at most this long, does not count: the server moves the new connections to their workers.
 */
export const SETTLING_MS = 600;

async function cpuSeconds(link: ServerLink): Promise<number> {
  const info = await askInfo(link, 'cpu');
  return Number(info.get('used_cpu_sys')) + Number(info.get('used_cpu_user'));
}

/**
 * Sends each thread an order. It waits for all of them before it throws: a late answer would pass for that of the next
 * order.
 */
async function order(threads: readonly Worker[], orderOf: (thread: number) => LoadRequest): Promise<ThreadResult[]> {
  const answers = await Promise.all(
    threads.map(async (thread, i) => {
      thread.postMessage(orderOf(i));
      return (await once(thread, 'message'))[0] as LoadAnswer;
    }),
  );
  for (const { failure } of answers) if (failure !== undefined) throw new Error(failure);
  return answers.flatMap(({ result }) => result ?? []);
}

function runOf(results: readonly ThreadResult[], cpu: number): Run {
  const commands = sumOf(results.map((result) => result.commands));
  const times = results.map((result) => result.times);
  return {
    commands,
    perSecond: (1000 * commands) / Math.max(...results.map((result) => result.ms)),
    p50Ms: timeAt(times, 0.5),
    p99Ms: timeAt(times, 0.99),
    cpuMicros: (1e6 * cpu) / commands,
    generatorBusy: Math.max(...results.map((result) => result.busy)),
  };
}

/** Starts its threads in the constructor; `close` ends them. Only one `measure` may run at a time. */
export class LoadGenerator {
  private readonly threads: Worker[];

  constructor(threads = USUAL_LOAD_THREADS) {
    this.threads = Array.from({ length: threads }, () => newThread('load'));
  }

  /** Measures for about `ms`, on new connections. Throws if any reply is an error. */
  measure(
    target: LoadTarget,
    workload: Workload,
    ms: number,
    settlingMs = Math.min(SETTLING_MS, ms / 2),
  ): Promise<Run> {
    const threads = this.threads.slice(0, workload.clients);
    const clientsOf = (thread: number) =>
      [...Array(workload.clients).keys()].filter((n) => n % threads.length === thread);
    const run = async (link: ServerLink) => {
      try {
        await order(threads, (thread) => ({ kind: 'open', target, workload, clients: clientsOf(thread) }));
        if (settlingMs > 0) await order(threads, () => ({ kind: 'run', ms: settlingMs }));
        const before = await cpuSeconds(link);
        const results = await order(threads, () => ({ kind: 'run', ms: ms - settlingMs }));
        return runOf(results, (await cpuSeconds(link)) - before);
      } finally {
        await order(threads, () => ({ kind: 'close' }));
      }
    };
    return inTime(withLink(target, run), ms);
  }

  async close(): Promise<void> {
    await Promise.all(this.threads.map((thread) => thread.terminate()));
  }
}
