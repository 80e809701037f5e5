/** Tests latch priority with real threads: only one thread has priority at a time, and no thread starves. */
import { expect, test } from 'vitest';
import { DOORBELL_WORDS } from '../../../../native-free-shm/sync/doorbell.ts';
import { LATCH_PRIORITY_WORDS } from '../../../../native-free-shm/sync/latch-priority.ts';
import type { PriorityJob } from './latch-priority-stress-thread.ts';
import { LOST_MS, runThreads, STRESS_MS, stressTimeout } from './thread-fleet.ts';

for (const threads of [2, 5]) {
  test(`${threads} threads pass priority on, and none waits forever`, { timeout: stressTimeout(1) }, async () => {
    const shared = {
      threads,
      priorityMemory: new SharedArrayBuffer(LATCH_PRIORITY_WORDS * 4),
      doorbellMemory: new SharedArrayBuffer((threads + 1) * DOORBELL_WORDS * 4),
      dataMemory: new SharedArrayBuffer(8),
      runMs: STRESS_MS,
      lostMs: LOST_MS,
    };
    const jobs = Array.from({ length: threads }, (_, i): PriorityJob => ({ ...shared, me: i + 1 }));
    const turns = await runThreads<PriorityJob, number>('./latch-priority-stress-thread.ts', jobs);
    if (process.env.SKEIN_STRESS_SECONDS) console.log(turns);
    for (const count of turns) expect(count).toBeGreaterThan(0);
    const sum = turns.reduce((total, count) => total + count, 0);
    expect([...new Int32Array(shared.dataMemory)]).toEqual([sum, sum]);
    const words = new Int32Array(shared.priorityMemory);
    expect([words[0], words[1]]).toEqual([sum, sum]);
  });
}
