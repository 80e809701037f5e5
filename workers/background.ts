/** The background thread and its helpers. They run the tasks of src/server/threads/background-tasks.ts. */

import { workerData } from 'node:worker_threads';
import { systemScheduler } from '../native-free-shm/sync/scheduler.ts';
import { systemClock } from '../src/env/clock.ts';
import { systemFiles } from '../src/env/files.ts';
import { pause } from '../src/env/pauses.ts';
import { systemRandom } from '../src/env/random.ts';
import { FEATURE_TYPES } from '../src/features/type-list.ts';
import { backgroundTaskRunner } from '../src/server/persistence/background-save.ts';
import type { TaskRequest } from '../src/server/threads/background-tasks.ts';
import { addDataTypes } from '../src/storage/keyspace/data-type-table.ts';

// Importing the full feature list loads all commands, so do that only if snapshots must write a data type that
// FEATURE_TYPES does not include.
const areTypesListed = (workerData.featureTypes as string[]).every((one) =>
  FEATURE_TYPES.some(({ name }) => name === one),
);
if (areTypesListed) addDataTypes(FEATURE_TYPES);

const run = backgroundTaskRunner({
  ...systemScheduler,
  pause,
  files: systemFiles,
  clock: systemClock,
  random: systemRandom,
});

/**
 * Runs one task and resolves with its result. First loads the full feature list if FEATURE_TYPES lacks a required data
 * type.
 */
export async function runTask(request: TaskRequest): Promise<unknown> {
  if (!areTypesListed) await import('../src/features/list.ts');
  return run(request);
}
