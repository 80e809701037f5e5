/** Lets first attempts to acquire a latch fail, and preempts operations for long. overlaps.ts has the short races. */
import type { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Run } from './run.ts';
import type { Life } from './server.ts';
import { THREADS } from './world/machine.ts';

const SHORT_PREEMPTION_MS = 5;
/** During an event, some operations last long enough for the event to have its effects meanwhile. */
const LONG_PREEMPTION_MS = 1500;
/** Without an event, a task is not stopped again after this time. No server notices such a delay. */
const MAX_CALM_TASK_MS = 50;

/** Returns true if the running task has kept the threads of all servers waiting for long enough. */
export function hasStalledEnough({ scheduler, hasEvents }: Run): boolean {
  return !hasEvents && scheduler.nowMs > scheduler.current!.taskBeganMs + MAX_CALM_TASK_MS;
}

export class Races {
  private readonly run: Run;
  private readonly choice: SeededChoice;
  /** The probability that an attempt to acquire a latch fails. */
  private readonly contention: number;

  constructor(run: Run, choice: SeededChoice, contention: number) {
    this.run = run;
    this.choice = choice;
    this.contention = contention;
  }

  losesLatch(): boolean {
    return this.contention > 0 && this.run.probe.currentLife()?.isReady === true && this.choice.chance(this.contention);
  }

  /** Lets the threads of the journals, of Raft and of the cluster bus act in the middle of an operation. */
  preempt({ server }: Life): void {
    const { scheduler, history, hasEvents } = this.run;
    const { choice } = this;
    const loop = scheduler.current!;
    if (!loop.isExclusive || scheduler.blockedThreads > 0 || hasStalledEnough(this.run) || choice.chance(0.5)) return;
    const isLong = hasEvents && choice.chance(0.15);
    const ms = (isLong ? LONG_PREEMPTION_MS : SHORT_PREEMPTION_MS) * choice.fraction();
    history.note(server.name, `is preempted for ${ms.toFixed(1)} ms`, 'data');
    history.delays.push([loop.taskBeganMs, scheduler.nowMs + ms]);
    scheduler.preempt(ms);
    THREADS.get(loop)!.mustRun();
  }
}
