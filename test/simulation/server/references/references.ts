/** After a run, outside of virtual time, references that share no handler with the server check its requests. */
import { forgetServers } from '../../../../src/env/module-state.ts';
import type { Run } from '../run.ts';
import { outcomesOf } from './outcomes.ts';
import { RedisReplay } from './redis-replay.ts';
import { SeriesCheck } from './series-check.ts';

const series = new SeriesCheck();

export async function checkReferences({ history, topology, plan }: Run): Promise<void> {
  if (history.failure !== null) return;
  const outcomes = outcomesOf(history, topology.seesAllKeys);
  for (const outcome of outcomes) series.check(outcome, history);
  // The next seed must not find the scratch buffers that decoding has grown.
  forgetServers();
  if (plan.isHealthy) await RedisReplay.check(outcomes, history);
}
