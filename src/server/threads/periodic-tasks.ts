/** Periodic tasks, Redis's cron. The lists are worker-tasks.ts and acceptor-tasks.ts; each thread runs its list with one timer. */
import type { Host, Timer } from '../../env/host.ts';

/** The usual interval while the server rests (rest.ts). */
export const REST_MS = 1000;

export interface PeriodicTask {
  readonly name: string;
  /** Read before each run, so it may follow a setting. */
  readonly everyMs: number;
  /** The interval while the server rests, if it is not REST_MS. */
  readonly restMs?: number;
  /** Must not wait. `nowMs`: monotonic time. */
  run(nowMs: number): void;
}

/**
 * Runs the tasks that are due, in the order of the list. `beforeTasks` is called first and returns monotonic ms. `rests` is asked after each round
 * whether the server rests. Returns a function that ends the rest.
 */
export function runPeriodically(
  host: Pick<Host, 'clock' | 'after'>,
  tasks: readonly PeriodicTask[],
  beforeTasks: () => number,
  rests: (steadyMs: number) => boolean = () => false,
): () => void {
  const { steadyMs: now } = host.clock;
  const lastMs = new Float64Array(tasks.length).fill(now());
  let resting = false;
  let timer: Timer;
  const dueMs = (task: PeriodicTask, i: number): number =>
    lastMs[i] + (resting ? (task.restMs ?? Math.max(task.everyMs, REST_MS)) : task.everyMs);
  const tick = (): void => {
    const nowMs = beforeTasks();
    const steadyMs = now();
    // timers count whole milliseconds; a thread that rests wakes once for tasks that are due at about the same time
    const earlyMs = resting ? REST_MS / 2 : 1;
    for (const [i, task] of tasks.entries()) {
      if (dueMs(task, i) - steadyMs >= earlyMs) continue;
      lastMs[i] = steadyMs;
      task.run(nowMs);
    }
    resting = rests(steadyMs);
    schedule();
  };
  const schedule = (): void => {
    timer = host.after(Math.max(Math.min(...tasks.map(dueMs)) - now(), 1), tick);
  };
  schedule();
  return () => {
    if (!resting) return;
    resting = false;
    timer.close();
    schedule();
  };
}
