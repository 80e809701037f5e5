/**
 * Runs periodic tasks, the equivalent of Redis's serverCron. The task lists are in worker-tasks.ts and
 * acceptor-tasks.ts; each thread runs its list with a single timer.
 */
import type { Host, Timer } from '../../env/host.ts';

/** The default interval in idle mode (idle-mode.ts). */
export const IDLE_INTERVAL_MS = 1000;

export interface PeriodicTask {
  readonly name: string;
  /** The interval. It is read before each run, so it may follow a setting. */
  readonly everyMs: number;
  /** The interval in idle mode, if it is not IDLE_INTERVAL_MS. */
  readonly idleMs?: number;
  /**
   * Runs the task, which must not block. `nowMs` is the monotonic time. `lateMs` is the delay of the timer plus the
   * duration of the previous round of tasks.
   */
  run(nowMs: number, lateMs?: number): void;
}

/**
 * Runs the tasks whenever they are due, in the order of the list. `beforeTasks` is called first and returns the
 * monotonic time in ms. After each round, `isIdle` says whether to use idle mode. Returns a function that wakes the
 * tasks from idle mode.
 */
export function runPeriodically(
  host: Pick<Host, 'clock' | 'after' | 'letsProcessEnd'>,
  tasks: readonly PeriodicTask[],
  beforeTasks: () => number,
  isIdle: (uptimeMs: number) => boolean = () => false,
): () => void {
  const { uptimeMs: now } = host.clock;
  const lastMs = new Float64Array(tasks.length).fill(now());
  let idle = false;
  let timer: Timer | undefined;
  let timerDueMs = 0;
  let roundMs = 0;
  const dueMs = (task: PeriodicTask, i: number): number =>
    lastMs[i] + (idle ? (task.idleMs ?? Math.max(task.everyMs, IDLE_INTERVAL_MS)) : task.everyMs);
  const tick = (): void => {
    const nowMs = beforeTasks();
    const uptimeMs = now();
    const lateMs = uptimeMs - timerDueMs + roundMs;
    // Run tasks slightly early: by 1 ms because timers have millisecond resolution, and in idle mode by half an
    // interval, so that one wake-up serves all tasks that are due at about the same time.
    const earlyMs = idle ? IDLE_INTERVAL_MS / 2 : 1;
    for (const [i, task] of tasks.entries()) {
      if (dueMs(task, i) - uptimeMs >= earlyMs) continue;
      lastMs[i] = uptimeMs;
      task.run(nowMs, lateMs);
    }
    roundMs = now() - uptimeMs;
    idle = isIdle(uptimeMs);
    schedule();
  };
  const schedule = (): void => {
    const uptimeMs = now();
    const delayMs = Math.max(Math.min(...tasks.map(dueMs)) - uptimeMs, 1);
    timerDueMs = uptimeMs + delayMs;
    // A task can end idle mode, which has then already set a timer.
    timer?.close();
    timer = host.after(delayMs, tick);
    if (host.letsProcessEnd === true) timer.unref();
  };
  schedule();
  return () => {
    if (!idle) return;
    idle = false;
    schedule();
  };
}
