/** Measures a server under a workload. The load threads are reused across runs, so their code stays JIT-compiled. */
import { once } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { availableCores } from '../../env/cgroups.ts';
import { newThread } from '../../env/new-thread.ts';
import type { Load, LoadAnswer, LoadRequest, LoadTarget, ThreadResult } from './load-clients.ts';
import { askInfo, withLink, withTimeout } from './server-questions.ts';
import { timeAt } from './time-buckets.ts';
import { sumOf } from './workload.ts';

export type Run = {
  readonly commands: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** The CPU time of the server per command. */
  readonly cpuMicros: number;
  /** The event loop utilization of the busiest load thread, from 0 to 1. */
  readonly generatorBusy: number;
};

/**
 * The default is half the cores, because without pipelining a request costs the client about as much CPU as the server.
 */
export const DEFAULT_LOAD_THREADS = Math.max(1, availableCores() >> 1);

/**
 * The maximum warm-up time of a run (at most half of it). It is not measured, because the server is still moving the
 * new connections to their workers.
 */
export const SETTLING_MS = 600;

/** Returns the CPU time of all these servers so far. */
async function cpuSeconds(targets: readonly LoadTarget[]): Promise<number> {
  const infos = await Promise.all(targets.map((target) => withLink(target, (link) => askInfo(link, 'cpu'))));
  return sumOf(infos.map((info) => Number(info.get('used_cpu_sys')) + Number(info.get('used_cpu_user'))));
}

/**
 * Sends a request to each thread and returns the results. Waits for all replies before throwing, because a late reply
 * would be mistaken for the reply to the next request.
 */
async function sendToThreads(
  threads: readonly Worker[],
  orderOf: (thread: number) => LoadRequest,
): Promise<ThreadResult[]> {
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

  constructor(threads = DEFAULT_LOAD_THREADS) {
    this.threads = Array.from({ length: threads }, () => newThread('load'));
  }

  /**
   * Measures for about `ms`, using new connections. With several targets, the clients are divided among them. Throws if
   * any reply is an error.
   */
  measure(
    target: LoadTarget | readonly LoadTarget[],
    load: Load,
    ms: number,
    settlingMs = Math.min(SETTLING_MS, ms / 2),
  ): Promise<Run> {
    const targets = [target].flat();
    const threads = this.threads.slice(0, load.clients);
    const clientsOf = (thread: number) => [...Array(load.clients).keys()].filter((n) => n % threads.length === thread);
    const run = async () => {
      try {
        await sendToThreads(threads, (thread) => ({ kind: 'open', targets, load, clients: clientsOf(thread) }));
        if (settlingMs > 0) await sendToThreads(threads, () => ({ kind: 'run', ms: settlingMs }));
        const before = await cpuSeconds(targets);
        const results = await sendToThreads(threads, () => ({ kind: 'run', ms: ms - settlingMs }));
        return runOf(results, (await cpuSeconds(targets)) - before);
      } finally {
        await sendToThreads(threads, () => ({ kind: 'close' }));
      }
    };
    return withTimeout(run(), ms);
  }

  async close(): Promise<void> {
    await Promise.all(this.threads.map((thread) => thread.terminate()));
  }
}
