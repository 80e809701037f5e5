/** Runs plans in this process, one at a time. */

import { globSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { forgetServers } from '../../../src/env/module-state.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { fallbacksInUse } from '../../../src/server/net/node-internals/fallbacks.ts';
import { collectPayloads } from '../../e2e/fuzz/sample-keys.ts';
import { decodeReply } from '../../support/reply-reader.ts';
import { InProcess } from '../../unit/commands/in-process.ts';
import { COMPANION_NAMES, withCompanions } from './companions/list.ts';
import { LAB_STATES, labPlanOf, performLabDrills } from './drills/lab/list.ts';
import { DRILL_STATES, drillPlanOf, drillsOf, performDrill } from './drills/list.ts';
import { EVENTS, type EventKind } from './events.ts';
import { type Failure, outcomeOf, type TraceLine } from './history.ts';
import { loseLatchesIf } from './lost-latches.ts';
import { isCalm } from './operations/calm-seeds.ts';
import { OPERATIONS, withOperations } from './operations/list.ts';
import { successOf } from './operations/operator.ts';
import { LOG_STATES } from './oracles/log-lines.ts';
import { ERROR_STATES } from './oracles/refusals.ts';
import { Twin } from './oracles/twin.ts';
import { drawPlan, type Plan } from './plan.ts';
import { checkReferences } from './references/references.ts';
import { simulateSystemMemory } from './refused-memory.ts';
import { Run } from './run.ts';
import './savings.ts';
import type { Catalog } from './seed-process.ts';
import { applyThresholds, thresholdsOf } from './thresholds.ts';
import { TOPOLOGIES } from './topologies/list.ts';
import { hasAllLives, withLargeStructures } from './workload/large-structures.ts';
import { SERVER_FEATURES } from './workload/settings.ts';
import { CLIENT_FEATURES } from './workload/units.ts';

export interface Result {
  readonly failure: Failure | null;
  /** The hash of all replies and of the final files. */
  readonly hash: string;
  readonly events: Readonly<Record<string, number>>;
  /** See `History.states`. */
  readonly states: Readonly<Record<string, number>>;
  /** The commands whose handlers have run for clients. */
  readonly commands: readonly string[];
  readonly requests: number;
  readonly acknowledged: number;
  readonly tasks: number;
  readonly virtualMs: number;
  readonly trace: readonly TraceLine[];
}

export const CATALOG: Catalog = {
  features: [...SERVER_FEATURES, ...CLIENT_FEATURES, ...COMPANION_NAMES],
  events: Object.entries<EventKind>(EVENTS).map(([name, { isFault, topologies = Object.keys(TOPOLOGIES) }]) => ({
    name,
    isFault,
    topologies,
  })),
  operations: Object.entries(OPERATIONS).map(([name, { topologies = Object.keys(TOPOLOGIES) }]) => ({
    success: successOf(name),
    topologies,
  })),
  logStates: LOG_STATES,
  drillStates: [...DRILL_STATES, ...LAB_STATES, ...ERROR_STATES],
  commands: COMMANDS.byId.filter(({ hasDataHandler }) => hasDataHandler).map(({ fullName }) => fullName),
};

// The report of a failure shows the callers.
Error.stackTraceLimit = 16;
await importLazyModules();
const payloads = await collectPayloads(callerOf(new InProcess({ journalled: false })));
const twin = new Twin();
// The first seed of a process must find the same scratch buffers as any later one.
forgetServers();

export function planOf(seed: number): Plan {
  const extend = isCalm(seed) && !hasAllLives(seed) ? withOperations : withCompanions;
  return withLargeStructures(extend(drawPlan(seed, payloads)));
}

/** Runs a plan, and then the drills of its seed. */
export async function simulate(plan: Plan): Promise<Result> {
  return followedBy(await simulateLoad(plan), () => simulateDrill(plan.seed));
}

export async function simulateLoad(plan: Plan): Promise<Result> {
  const run = await simulateSoon(plan);
  await checkReferences(run);
  return resultOf(run);
}

export async function simulateDrill(seed: number): Promise<Result> {
  let result = resultOf(await simulateSoon(labPlanOf(seed), performLabDrills));
  for (const name of drillsOf(seed)) {
    if (result.failure !== null) break;
    const other = resultOf(await simulateSoon(drillPlanOf(seed, name), (run) => performDrill(run, name)));
    const trace = other.failure === null ? [...result.trace, ...other.trace] : other.trace;
    result = { ...(await followedBy(result, async () => other)), trace };
  }
  return result;
}

/** Adds the result of drills, unless the first run has failed. */
async function followedBy(result: Result, performDrills: () => Promise<Result>): Promise<Result> {
  if (result.failure !== null) return result;
  const { failure, hash, states, trace } = await performDrills();
  // The other states count only if the load has reached them.
  const drills = Object.entries(states).filter(([name]) => CATALOG.drillStates.includes(name));
  return {
    ...result,
    failure,
    hash: result.hash + hash,
    states: { ...result.states, ...Object.fromEntries(drills) },
    trace: failure === null ? result.trace : trace,
  };
}

type Script = (run: Run) => Promise<void>;

/** The scheduler runs the microtasks itself, which is possible only outside of a microtask. */
function simulateSoon(plan: Plan, script?: Script): Promise<Run> {
  return new Promise((resolve) => setImmediate(() => resolve(simulateNow(plan, script))));
}

/** A group commit naps for a while if a thread is preempted inside an epoch. */
const MAX_WAITS_PER_TASK = 100;

function simulateNow(plan: Plan, script?: Script): Run {
  const run = new Run(plan, twin);
  const { scheduler, history } = run;
  const { nextTick } = process;
  const { wait } = Atomics;
  const onError = (error: unknown): void => (scheduler.current ?? run.loop).onError(error);
  const abort = (text: string): never => {
    const error = new Error(text);
    history.fail('hang', String(error.stack));
    throw error;
  };
  // An error belongs to the simulated thread that was running.
  process.on('uncaughtException', onError);
  const unwatchRejections = watchRejections(run, onError);
  process.nextTick = (callback, ...args) => {
    const owner = scheduler.current;
    nextTick(() => {
      // All threads share one queue, so the task of another thread can reach the callback of a preempted one.
      if (scheduler.isPreempted && owner !== null && owner !== scheduler.current)
        return owner.post(() => callback(...args));
      try {
        callback(...args);
      } catch (error) {
        onError(error);
      }
    });
  };
  // Only a lock or a nap waits without its host. No other thread runs meanwhile, so only a bounded wait can end.
  const waits = { task: -1, count: 0 };
  Atomics.wait = () => {
    waits.count = waits.task === scheduler.task ? waits.count + 1 : 1;
    waits.task = scheduler.task;
    return waits.count > MAX_WAITS_PER_TASK ? abort('a thread waits for a lock') : 'timed-out';
  };
  scheduler.onHang = abort;
  applyThresholds(thresholdsOf(plan));
  const restoreMemory = simulateSystemMemory(run);
  loseLatchesIf(() => run.races.losesLatch());
  try {
    run.execute(script);
  } finally {
    process.off('uncaughtException', onError);
    unwatchRejections();
    process.nextTick = nextTick;
    Atomics.wait = wait;
    applyThresholds({});
    restoreMemory();
    loseLatchesIf(() => false);
    forgetServers();
    // INFO shows this set, which all simulated threads share.
    fallbacksInUse.clear();
  }
  if (run.overlaps.stuckAfter !== null) return simulateNow({ ...plan, maxOverlaps: run.overlaps.stuckAfter }, script);
  if (run.overlaps.isStuckByPriority && plan.thresholds.attemptsBeforePriority !== Infinity)
    return simulateNow({ ...plan, thresholds: { ...plan.thresholds, attemptsBeforePriority: Infinity } }, script);
  return run;
}

function resultOf({ history, probe, scheduler }: Run): Result {
  return {
    failure: history.failure,
    hash: history.hash.digest('hex').slice(0, 16),
    events: Object.fromEntries(history.events),
    states: Object.fromEntries(history.states),
    commands: [...probe.commands],
    requests: history.requests.length,
    acknowledged: history.requests.filter((request) => outcomeOf(request) === 'acknowledged').length,
    tasks: scheduler.tasks,
    virtualMs: scheduler.nowMs,
    trace: history.trace,
  };
}

/**
 * Reports unhandled rejections, until the returned function is called. A thread that is blocked inside a microtask has
 * not run the microtasks that attach its handlers, so a rejection then counts only if it stays unhandled afterwards.
 */
function watchRejections({ scheduler, loop: ownLoop }: Run, onError: (error: unknown) => void): () => void {
  const unhandled = new Set<Promise<unknown>>();
  const onHandled = (promise: Promise<unknown>): void => void unhandled.delete(promise);
  const onRejection = (error: unknown, promise: Promise<unknown>): void => {
    if (scheduler.blockedThreads === 0) return onError(error);
    const loop = scheduler.current ?? ownLoop;
    const check = (): void => {
      if (scheduler.blockedThreads > 0) scheduler.at(scheduler.nowMs + 1, check);
      else if (unhandled.delete(promise)) loop.post(() => onError(error));
    };
    unhandled.add(promise);
    check();
  };
  process.on('unhandledRejection', onRejection).on('rejectionHandled', onHandled);
  return () => void process.off('unhandledRejection', onRejection).off('rejectionHandled', onHandled);
}

function callerOf(server: InProcess) {
  return (words: string[]) => decodeReply(Buffer.from(server.run(...words), 'latin1'));
}

/** Loads the modules that features import on demand, because a simulated thread cannot wait for real files. */
async function importLazyModules(): Promise<void> {
  const root = join(import.meta.dirname, '../../../src');
  for (const path of globSync('{features,server,engine}/**/*.ts', { cwd: root })) {
    if (path.includes('dashboard')) continue;
    for (const [, name] of readFileSync(join(root, path), 'utf8').matchAll(/\bimport\('(\.[^']+)'\)/g))
      await import(pathToFileURL(join(root, dirname(path), name)).href);
  }
}
