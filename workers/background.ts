/** The background thread and its helpers. They run the tasks of src/server/threads/background-tasks.ts. */
import { workerData } from 'node:worker_threads';
import { FEATURE_TYPES } from '../src/features/type-list.ts';
import { runSave, runSync } from '../src/server/persistence/background-save.ts';
import type { TaskRequest } from '../src/server/threads/background-tasks.ts';
import { addDataTypes } from '../src/storage/keyspace/data-type-table.ts';

// The list of features brings all commands with it, so it is loaded only if snapshots must write a type that the short
// list lacks.
const areTypesListed = (workerData.featureTypes as string[]).every((one) =>
  FEATURE_TYPES.some(({ name }) => name === one),
);
if (areTypesListed) addDataTypes(FEATURE_TYPES);

/** Runs one task and resolves with its result. It first loads the features if their data types are not listed yet. */
export async function runTask({ name, task }: TaskRequest): Promise<unknown> {
  if (!areTypesListed) await import('../src/features/list.ts');
  return name === 'runSave' ? runSave(task) : runSync(task);
}
