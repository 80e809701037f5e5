import { expect, test } from 'vitest';
import type { Plan } from './plan.ts';
import { shrink } from './shrink.ts';

test('shrinking keeps the steps and the groups of thresholds that a failure needs', async () => {
  const steps = Array.from({ length: 9 }, (_, atMs) => ({ atMs, kind: 'stall', client: 0, ms: 1 }));
  const thresholds = { workPerStep: 64, minPartBytes: 256, maxPartBytes: 1024, raftBatchBytes: 256, keysPerStep: 2 };
  const plan = { thresholds, network: {}, rounds: [{ steps, tailMs: 0 }] } as unknown as Plan;
  const stillFails = async (one: Plan) =>
    'minPartBytes' in one.thresholds && one.rounds.some((round) => round.steps.some(({ atMs }) => atMs === 5));
  const shrunk = await shrink(plan, stillFails, () => false);
  expect(shrunk.rounds[0].steps).toEqual([steps[5]]);
  expect(shrunk.thresholds).toEqual({ minPartBytes: 256, maxPartBytes: 1024 });
});
