/** Takes one server through the events of latency.ts, and measures each. */
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { timeAt } from '../../../src/tools/tune/time-buckets.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { defaultStart, type ServerSpec } from '../../support/lineup.ts';
import { cpuSecondsWithChildren, residentMb } from '../../support/process-use.ts';
import { OpenLoop, worstWindowMs } from './open-loop.ts';
import {
  awaitSnapshots,
  createKeys,
  type EventContext,
  infoNumber,
  LEAD_MS,
  type ServerEvent,
} from './server-events.ts';

export interface LatencyPlan {
  readonly keys: number;
  readonly perSecond: number;
  /** The minimum duration of the load for each event, and the length of the window of `p999Ms`. */
  readonly seconds: number;
  readonly events: readonly ServerEvent[];
}

export interface EventResult {
  /** The p99.9 of the worst window, and of each second. */
  readonly p999Ms: number;
  readonly p999BySecond: readonly number[];
  /** The duration of the event itself (NaN without `run`), and of the load. */
  readonly eventSeconds: number;
  readonly loadSeconds: number;
  /** Both include child processes. */
  readonly cpuSeconds: number;
  readonly peakMb: number;
  /** The number of V8's bailouts in all threads. NaN for Redis and Valkey. */
  readonly deoptimizations: number;
}

/** With the default `save` setting and this load, a snapshot starts this long after the previous one. */
const SAVE_INTERVAL_SECONDS = 60;
const MEMORY_SAMPLE_MS = 500;

/** Saves now if an automatic snapshot would otherwise begin within `seconds`, and be attributed to the next event. */
async function saveAhead({ client }: EventContext, seconds: number): Promise<void> {
  await awaitSnapshots(client);
  const [, savePoints] = (await client.must('CONFIG', 'GET', 'save')) as string[];
  const age = Date.now() / 1000 - (await infoNumber(client, 'persistence', 'rdb_last_save_time'));
  if (savePoints === '' || age + seconds < SAVE_INTERVAL_SECONDS) return;
  // The reply is an error if the automatic snapshot has just begun, which serves as well.
  await client.call('BGSAVE');
  await awaitSnapshots(client);
}

const bailoutsOf = (server: ServerProcess): number => server.log().split('[bailout ').length - 1;

async function measureEvent(context: EventContext, load: OpenLoop, event: ServerEvent, seconds: number) {
  const { server, keys } = context;
  const before = { cpu: cpuSecondsWithChildren(server.pid), bailouts: bailoutsOf(server), ms: performance.now() };
  let peakMb = 0;
  let eventSeconds = Number.NaN;
  const runEvent = async (): Promise<void> => {
    if (event.run === undefined) return;
    await sleep(LEAD_MS);
    await event.run(context);
    eventSeconds = (performance.now() - before.ms - LEAD_MS) / 1000;
  };
  const sampler = setInterval(() => (peakMb = Math.max(peakMb, residentMb(server.pid))), MEMORY_SAMPLE_MS);
  const histograms = await load
    .runDuring(keys * (event.keyFactor ?? 1), () => Promise.all([runEvent(), sleep(1000 * seconds)]))
    .finally(() => clearInterval(sampler));
  return {
    eventSeconds,
    loadSeconds: (performance.now() - before.ms) / 1000,
    cpuSeconds: cpuSecondsWithChildren(server.pid) - before.cpu,
    peakMb,
    deoptimizations: bailoutsOf(server) - before.bailouts,
    p999Ms: worstWindowMs(histograms, seconds),
    p999BySecond: histograms.map((second) => timeAt([second], 0.999)),
  };
}

/** Adds the memory of a peer's child process. It comes from INFO, because reading it from /proc delays the peer. */
async function asPeer({ client }: EventContext, event: ServerEvent, result: EventResult): Promise<EventResult> {
  const field = event.childMemoryField;
  const childBytes = field === undefined ? 0 : await infoNumber(client, 'persistence', field);
  return { ...result, peakMb: result.peakMb + childBytes / 2 ** 20, deoptimizations: Number.NaN };
}

/** Starts a server, and returns a result for each event of the plan. Reports the progress on standard error. */
export async function runEvents(spec: ServerSpec, plan: LatencyPlan): Promise<EventResult[]> {
  const start = { ...defaultStart(spec), options: { appendonly: 'yes' }, nodeOptions: ['--trace-deopt'] };
  const server = await ServerProcess.start(start);
  try {
    const context = { server, client: await server.connect(), keys: plan.keys };
    await createKeys(context);
    const load = await OpenLoop.connect(server, plan.perSecond);
    const results: EventResult[] = [];
    for (const event of plan.events) {
      await saveAhead(context, event.prepare === undefined ? 2 * plan.seconds : SAVE_INTERVAL_SECONDS);
      execFileSync('sync');
      await event.prepare?.(context);
      const result = await measureEvent(context, load, event, plan.seconds);
      results.push(spec.command.kind === 'skein' ? result : await asPeer(context, event, result));
      console.error(`${spec.name}, ${event.title}: p99.9 by second ${result.p999BySecond.map(Math.round).join(' ')}`);
    }
    load.close();
    await awaitSnapshots(context.client);
    return results;
  } finally {
    await server.remove();
  }
}
