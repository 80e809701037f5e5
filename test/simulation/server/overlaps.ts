/**
 * Lets the workers of one server overlap. At a drawn point of a client's request, a worker stops and stays on the stack
 * as the *lower* worker. The other workers and the acceptor run their tasks above it, and meet its latches and tickets.
 *
 *   lower   gate │ acquire │ run of shard 0 │ ················ │ run of shard 1 │ last stage │ ·············· │ reply
 *   upper                                   │ tickets, shard 0 │ waits ····················· │ shard 1, reply │
 *
 * The lower worker cannot continue before the task above it ends, so that task must not wait for it in place:
 * - Between the runs of a sorted batch, the rest of the batch is run for the lower worker, as in the diagram.
 * - Elsewhere, a batch that queues behind the lower worker's tickets gives up, as it may after its time to spin.
 * - Any other wait, such as that of `underAllLatches`, ends the run, which is repeated up to that overlap. So does
 *   a later wait in place for the latch priority of another worker.
 *
 * All threads share the state of the modules. No point is inside a handler, so only the read buffer and the counters of
 * Lua are in use there.
 */
import { Latch } from '../../../native-free-shm/sync/latch.ts';
import { LatchQueue, NO_LATCH } from '../../../native-free-shm/sync/latch-queue.ts';
import { OperationContext } from '../../../src/engine/api/operation-context.ts';
import { CommandLatches } from '../../../src/engine/dispatch/acquire/command-latches.ts';
import { PipelineBatch } from '../../../src/engine/dispatch/pipeline/pipeline-batch.ts';
import type { PipelineReader } from '../../../src/engine/dispatch/pipeline/pipeline-reader.ts';
import { CompoundOperation } from '../../../src/engine/dispatch/run/compound-operation.ts';
import type { Executor } from '../../../src/engine/dispatch/run/executor.ts';
import { run as luaCounters } from '../../../src/lua/runtime/limits.ts';
import { ReadBuffer } from '../../../src/server/net/socket-adoption.ts';
import { LatchSet } from '../../../src/storage/shard/latch-set.ts';
import type { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Reordering } from './oracles/isolation.ts';
import { hasStalledEnough } from './races.ts';
import type { Run } from './run.ts';
import type { Life } from './server.ts';
import { Intruders } from './workload/intruders.ts';
import { THREADS } from './world/machine.ts';
import type { EventLoop } from './world/scheduler.ts';

/** The points at which a worker stops, with the highest probability of that. The frequent ones have a low one. */
const POINTS = {
  'before an acquisition': 0.15,
  'after a release': 0.05,
  'between the runs of a batch': 1,
  'before the last stage of a batch': 1,
  'between the commands of a batch': 0.1,
  'between the commands of a transaction': 0.5,
  'between the commands of a script': 0.5,
};
type Point = keyof typeof POINTS;

/** A thread that is still blocked this long after the end of an overlap is taken to wait for the lower worker. */
const MAX_WAIT_MS = 20;

/** What a worker is doing. */
interface Operation {
  /** The sequence number of its last acquisition or publication. */
  sinceSeq: number;
  acquisition?: { readonly task: number; readonly seq: number };
  /** The batch that has tickets. `reordering` is set at its first overlap. */
  queued: { readonly batch: PipelineBatch; readonly pipeline: PipelineReader; reordering?: Reordering } | null;
}

interface LowerWorker {
  readonly loop: EventLoop;
  readonly task: number;
  /** The sorted batch whose remaining runs can be run for the worker, or null. */
  sorted: Operation['queued'];
  /** True once another worker has met its latches or tickets. */
  isMet: boolean;
}

let active: Overlaps | null = null;

export class Overlaps {
  /** If a thread has waited for the lower worker, the number of the overlaps before that one. Otherwise null. */
  stuckAfter: number | null = null;
  /** True if a worker has waited in place for the latch priority of another, before any overlap. */
  isStuckByPriority = false;
  private readonly run: Run;
  private readonly choice: SeededChoice;
  private readonly chances: Readonly<Record<string, number>>;
  private readonly maxMs: number;
  private readonly intruders: Intruders;
  private readonly operations = new WeakMap<EventLoop, Operation>();
  private lower: LowerWorker | null = null;
  private count = 0;

  constructor(run: Run, choice: SeededChoice) {
    this.run = run;
    this.choice = choice;
    this.chances = Object.fromEntries(Object.entries(POINTS).map(([name, max]) => [name, max * choice.one([0.3, 1])]));
    this.maxMs = choice.one([5, 20, 40]);
    this.intruders = new Intruders(run, choice);
    run.scheduler.beforeBlock = () => {
      this.finishLowerBatch();
      this.checkPriority();
    };
  }

  /** Lets the workers overlap while `run` runs, if the plan has that feature. */
  during(run: () => void): void {
    const { plan, history } = this.run;
    if (plan.maxOverlaps !== undefined) history.reach('a run is repeated with fewer overlaps');
    if (plan.thresholds.attemptsBeforePriority === Infinity) history.reach('a run is repeated without latch priority');
    active = plan.features.includes('overlap') ? this : null;
    try {
      run();
    } finally {
      active = null;
    }
  }

  // ---- called by the hooks

  /** The operation of the running thread. */
  get operation(): Operation {
    const loop = this.run.scheduler.current ?? this.run.loop;
    if (!this.operations.has(loop)) this.operations.set(loop, { sinceSeq: 0, queued: null });
    return this.operations.get(loop)!;
  }

  beginOperation(): void {
    // The twin's operations take no sequence numbers, because their count depends on the seeds that ran before.
    if (this.run.probe.currentLife() === null) return;
    this.operation.sinceSeq = this.run.history.nextSeq();
  }

  noteAcquisition(): void {
    const { operation } = this;
    operation.acquisition = { task: this.run.scheduler.task, seq: operation.sinceSeq };
  }

  /** The sequence number at which the running task has last taken latches or tickets, if the workers may overlap. */
  get acquiredSeq(): number | undefined {
    const { acquisition } = this.operation;
    return acquisition?.task === this.run.scheduler.task ? acquisition.seq : undefined;
  }

  endBatch(): void {
    const { operation } = this;
    if (operation.queued?.reordering) operation.queued.reordering.toSeq = this.run.history.nextSeq();
    operation.queued = null;
  }

  /** Counts a way of meeting the lower worker, if there is one. */
  reach(state: string): void {
    if (this.lower === null) return;
    this.lower.isMet = true;
    this.run.history.reach(`${state} in an overlap`);
  }

  /** Stops the running worker for a while, if that is possible and drawn. */
  pass(point: Point): void {
    const { run, choice } = this;
    const { scheduler, probe } = run;
    const loop = scheduler.current;
    // Inside a microtask, the promises of the other threads could not settle.
    if (!loop?.isExclusive || scheduler.heldTurns !== null || scheduler.isInMicrotasks || probe.isInHandler) return;
    if (!run.isUnderLoad || this.count === run.plan.maxOverlaps || hasStalledEnough(run)) return;
    if (!choice.chance(this.chances[point])) return;
    const life = probe.currentLife();
    if (!life?.isReady || life.isStopping || life.acceptor!.access.owners.running().length < 2) return;
    const { files } = THREADS.get(loop)!.host;
    const { executor } = life.workers.find((worker) => worker?.host.files === files)!;
    if (executor.ctx.session === null || executor.ctx.isRecord) return;
    if (!point.startsWith('between the commands') || !this.hasObservedOtherShards(executor)) this.overlap(life, point);
  }

  /** True if a worker that waited for its tickets would wait forever. */
  get isLowerStuck(): boolean {
    return this.lower !== null && this.lower.sorted === null;
  }

  /** Lets the lower worker's batch end while the running worker spins, or not. */
  beforeSpin(): void {
    if (this.lower?.sorted && this.choice.chance(0.5)) this.finishLowerBatch();
  }

  // ---- an overlap

  /** The probe observes all keys for a command such as SCAN. Those of other shards would be outdated afterwards. */
  private hasObservedOtherShards({ latched, ctx }: Executor): boolean {
    const last = this.run.history.executions.at(-1);
    if (last?.task !== this.run.scheduler.task || latched.shards.count === ctx.shards) return false;
    return last.accesses.values().some(({ isNamed }) => !isNamed);
  }

  private overlap({ server, process }: Life, point: Point): void {
    const { run, operation } = this;
    const { scheduler, history } = run;
    const { queued } = operation;
    const isBetweenCommands = point.startsWith('between the commands');
    const { serialOrder, executions } = history;
    const executionsBefore = executions.length;
    const maxExecutions = executionsBefore + this.choice.one([1, 5, 30]);
    // CONFIG SET may wait in place for all latches.
    const isOver = (): boolean =>
      !run.isUnderLoad || executions.length >= maxExecutions || (isBetweenCommands && run.configuring.has(server));
    if (isOver()) return;
    const [loop, task, beganMs, seq] = [scheduler.current!, scheduler.task, scheduler.nowMs, history.nextSeq()];
    const ms = this.maxMs * this.choice.fraction();
    const unpublished =
      queued === null && isBetweenCommands ? serialOrder.move(task, operation.sinceSeq, seq, Infinity) : null;
    if (queued !== null) queued.reordering ??= serialOrder.move(task, seq, Infinity, seq);
    history.note(server.name, `stops a worker ${point}`, 'data');
    const deadline = scheduler.at(beganMs + ms + MAX_WAIT_MS, () => history.fail('hang', 'an overlap does not end'));
    const counters = { ...luaCounters };
    const lower = (this.lower = { loop, task, sorted: isBetweenCommands ? null : queued, isMet: false });
    const last = executions.at(-1);
    const running = last?.task === task && point !== 'before an acquisition' ? last.request : null;
    if (point !== 'after a release') run.loop.post(() => this.intruders.aimAt(server, running));
    const mayRun = (other: EventLoop): boolean =>
      other === run.loop ||
      other.takesNoLatch ||
      (THREADS.get(other)?.process === process && (other.isExclusive || other.name === 'main'));
    scheduler.preempt(ms, mayRun, isOver);
    this.lower = deadline.run = null;
    Object.assign(luaCounters, counters);
    history.note(server.name, 'lets that worker continue', 'data');
    history.delays.push([loop.taskBeganMs, scheduler.nowMs]);
    if (unpublished !== null) unpublished.serialSeq = history.nextSeq();
    if (history.failure?.oracle === 'hang') this.stuckAfter = this.count;
    this.count++;
    if (lower.isMet || executions.length > executionsBefore) history.reach(`workers overlap ${point}`);
    THREADS.get(loop)!.mustRun();
  }

  /**
   * Ends the run if a worker waits in place for the latch priority while another worker has it, because that worker
   * cannot run above it.
   */
  private checkPriority(): void {
    const { scheduler, probe, history } = this.run;
    const loop = scheduler.current!;
    if (!loop.isExclusive || history.failure !== null) return;
    const priorities = (probe.currentLife()?.workers ?? []).flatMap((worker) =>
      worker ? [{ isOwn: worker.host.files === THREADS.get(loop)!.host.files, of: worker.access.latchPriority }] : [],
    );
    if (!priorities.some(({ isOwn, of }) => isOwn && of.requested())) return;
    if (!priorities.some(({ isOwn, of }) => !isOwn && of.mine())) return;
    if (this.count > 0) this.stuckAfter = this.count - 1;
    else this.isStuckByPriority = true;
    history.fail('hang', 'a worker waits in place for the latch priority of another worker');
  }

  /** Does the rest of `PipelineBatch.runSorted` for the lower worker, which later finds nothing left to do. */
  private finishLowerBatch(): void {
    const { lower } = this;
    const { scheduler } = this.run;
    if (!lower?.sorted || lower.loop.hasEnded || scheduler.current!.takesNoLatch) return;
    const { batch, pipeline } = lower.sorted;
    const { plan, runs } = batch;
    const executor = batch['executor'];
    const { queue } = executor.latching;
    lower.sorted = null;
    this.reach('a worker waits until the batch before it has ended');
    scheduler.runAs(lower.loop, lower.task, () => {
      for (let shard: number; (shard = queue.nextServed()) !== NO_LATCH;) batch.runAndRelease(pipeline, shard);
      executor.leaveEpoch();
      if (plan.hasLastStage) batch['lastStage'].append(plan.from, runs.end, plan.upstream);
      plan.hasLastStage = false;
      queue.end();
    });
  }
}

// ---- the hooks

/** Replaces a method, which may be private, with one that gets the call of the original while overlaps are on. */
function wrap<T extends object, Result = unknown>(
  { prototype }: { prototype: T },
  name: string,
  wrapper: (overlaps: Overlaps, call: () => Result, self: T, args: unknown[]) => Result,
): void {
  const method = Reflect.get(prototype, name) as (this: T, ...args: unknown[]) => Result;
  if (typeof method !== 'function') throw new Error(`${prototype.constructor.name} has no method ${name}`);
  Reflect.set(prototype, name, function (this: T, ...args: unknown[]) {
    return active === null ? method.apply(this, args) : wrapper(active, () => method.apply(this, args), this, args);
  });
}

ReadBuffer.get = () => new ReadBuffer();

for (const name of ['acquire', 'acquireShared', 'takeTickets'])
  wrap(CommandLatches, name, (overlaps, call) => {
    overlaps.pass('before an acquisition');
    overlaps.beginOperation();
    overlaps.noteAcquisition();
    return call();
  });
wrap(OperationContext, 'publish', (overlaps, call) => {
  overlaps.beginOperation();
  return call();
});
wrap(LatchSet, 'release', (overlaps, call, { shards }) => {
  const wasHolding = shards.count > 0;
  call();
  if (wasHolding && shards.count === 0 && overlaps.operation.queued === null) overlaps.pass('after a release');
});
wrap(Latch, 'countWait', (overlaps, call) => {
  overlaps.reach('a command waits for a latch');
  call();
});

wrap(CompoundOperation, 'runNested', (overlaps, call, compound) => {
  const result = call();
  overlaps.pass(`between the commands of a ${compound['ctx'].inScript ? 'script' : 'transaction'}`);
  return result;
});
wrap(CompoundOperation, 'tryLatchMore', (overlaps, call) => {
  const hasLatched = call();
  if (!hasLatched) overlaps.reach('a script finds a latch busy');
  return hasLatched;
});

wrap(PipelineBatch, 'acquire', (overlaps, call, batch, [, pipeline]) => {
  const hasAcquired = call();
  if (hasAcquired && batch.plan.mode === 'queued')
    overlaps.operation.queued = { batch, pipeline: pipeline as PipelineReader };
  return hasAcquired;
});
wrap(PipelineBatch, 'runCommand', (overlaps, call) => {
  const result = call();
  overlaps.pass('between the commands of a batch');
  return result;
});
wrap(LatchQueue, 'next', (overlaps, call, queue) => {
  if (queue.hasTickets) overlaps.pass('between the runs of a batch');
  else if (overlaps.operation.queued?.batch.plan.hasLastStage) overlaps.pass('before the last stage of a batch');
  return call();
});
wrap(LatchQueue, 'end', (overlaps, call) => {
  call();
  overlaps.endBatch();
});
wrap(LatchQueue, 'awaitFirst', (overlaps, call, queue) =>
  overlaps.isLowerStuck && !queue['areAllServed']() ? queue.awaitAll() : call(),
);
wrap(LatchQueue, 'spinUntil', (overlaps, call) => {
  overlaps.reach('a batch queues for a ticket');
  overlaps.beforeSpin();
  return call();
});
