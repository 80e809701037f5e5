import { expect, test } from 'vitest';
import { processHost } from '../../../../src/env/host.ts';
import { runPeriodically } from '../../../../src/server/threads/periodic-tasks.ts';
import { waitUntil } from '../../../support/wait-until.ts';

const NEVER = 1e9;

test('tasks run in the order of the list, each at its interval, which may change', async () => {
  const ran: string[] = [];
  const task = (name: string, everyMs: number) => ({ name, everyMs, run: () => ran.push(name) });
  const tasks = [task('rare', NEVER), task('first', 2), task('second', 2)];
  runPeriodically(processHost, tasks, () => 0);
  await waitUntil('several rounds', () => ran.length >= 6);
  expect(ran.slice(0, 4)).toEqual(['first', 'second', 'first', 'second']);
  expect(ran).not.toContain('rare');
  tasks[0].everyMs = 1;
  await waitUntil('the changed interval', () => ran.includes('rare'));
  for (const one of tasks) one.everyMs = NEVER;
});

test('in idle mode tasks run rarely, and waking restores their intervals at once', async () => {
  const ran: string[] = [];
  let isIdle = false;
  const tasks = [
    { name: 'often', everyMs: 2, run: () => ran.push('often') },
    { name: 'punctual', everyMs: NEVER, idleMs: 20, run: () => ran.push('punctual') },
  ];
  const wake = runPeriodically(
    processHost,
    tasks,
    () => 0,
    () => isIdle,
  );
  await waitUntil('usual rounds', () => ran.length >= 3);
  isIdle = true;
  await waitUntil('rounds of a server that rests', () => ran.filter((name) => name === 'punctual').length >= 10);
  // Ten runs took at least 200 ms. Without idle mode, the frequent task would have run far more often.
  expect(ran.slice(ran.indexOf('punctual')).filter((name) => name === 'often').length).toBeLessThan(5);
  isIdle = false;
  const before = ran.length;
  wake();
  await waitUntil('usual rounds again', () => ran.length >= before + 3);
  expect(ran.slice(before)).not.toContain('punctual');
  tasks[0].everyMs = NEVER;
});
