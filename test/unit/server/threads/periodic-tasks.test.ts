import { expect, test } from 'vitest';
import { systemClock } from '../../../../src/env/clock.ts';
import type { Timer } from '../../../../src/env/host.ts';
import { type PeriodicTask, runPeriodically } from '../../../../src/server/threads/periodic-tasks.ts';

const NEVER = 1e9;

/** Runs the tasks on a simulated clock. `advance(ms)` returns the names of the tasks that ran in that time. */
function simulate(intervals: Omit<PeriodicTask, 'run'>[], isIdle?: () => boolean) {
  const ran: string[] = [];
  const tasks = intervals.map((task) => ({
    ...task,
    run: (_: number, _lateMs?: number): unknown => ran.push(task.name),
  }));
  const timers = new Set<{ dueMs: number; run: () => void }>();
  let nowMs = 0;
  const after = (ms: number, run: () => void) => {
    const timer = { dueMs: nowMs + ms, run };
    timers.add(timer);
    return { close: () => timers.delete(timer), unref() {} } as unknown as Timer;
  };
  const uptimeMs = () => nowMs;
  const wake = runPeriodically({ clock: { ...systemClock, uptimeMs }, after }, tasks, uptimeMs, isIdle);
  const advance = (ms: number): string[] => {
    for (let step = 0; step < ms; step++) {
      nowMs++;
      for (const timer of timers) if (timer.dueMs <= nowMs && timers.delete(timer)) timer.run();
    }
    return ran.splice(0);
  };
  return { tasks, wake, advance, timers, block: (ms: number) => (nowMs += ms) };
}

test('tasks run in the order of the list, each at its interval, which may change', () => {
  const { tasks, advance } = simulate([
    { name: 'rare', everyMs: NEVER },
    { name: 'first', everyMs: 2 },
    { name: 'second', everyMs: 2 },
  ]);
  expect(advance(4)).toEqual(['first', 'second', 'first', 'second']);
  tasks[0].everyMs = 1;
  expect(advance(3)).toEqual(['rare', 'first', 'second', 'rare']);
});

test('in idle mode tasks run rarely, and waking restores their intervals at once', () => {
  let isIdle = false;
  const intervals = [
    { name: 'often', everyMs: 2 },
    { name: 'punctual', everyMs: NEVER, idleMs: 20 },
  ];
  const { wake, advance } = simulate(intervals, () => isIdle);
  expect(advance(6)).toEqual(['often', 'often', 'often']);
  isIdle = true;
  expect(advance(200)).toEqual(['often', ...Array(10).fill('punctual')]);
  isIdle = false;
  wake();
  expect(advance(6)).toEqual(['often', 'often', 'often']);
});

test('tasks learn of a blocked event loop, also if a task has blocked it', () => {
  const { tasks, advance, block } = simulate([{ name: 'meter', everyMs: 1 }]);
  const delays: unknown[] = [];
  tasks[0].run = (_, lateMs) => block(delays.push(lateMs) === 2 ? 300 : 0);
  block(200);
  advance(4);
  expect(delays).toEqual([200, 0, 300, 0]);
});

test('a task that ends idle mode does not start a second timer', () => {
  const { tasks, wake, advance, timers } = simulate([{ name: 'waking', everyMs: 1 }], () => true);
  tasks[0].run = wake;
  advance(3000);
  expect(timers.size).toBe(1);
});
