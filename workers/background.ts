/** The background thread: runs one task after the other, and answers each (src/server/threads/background-tasks.ts). */
import { parentPort, workerData } from 'node:worker_threads';
import { FEATURE_TYPES } from '../src/features/type-list.ts';
import { runSave, runSync } from '../src/server/persistence/background-save.ts';
import { warmUpSnapshots } from '../src/server/persistence/snapshot-warm-up.ts';
import type { TaskAnswer, TaskRequest } from '../src/server/threads/background-tasks.ts';
import { addDataTypes } from '../src/storage/keyspace/data-type-table.ts';

const port = parentPort!;
const send = (answer: TaskAnswer): void => port.postMessage(answer);

function run({ name, task }: TaskRequest): unknown {
  if (name === 'runSave') return runSave(task);
  return name === 'runSync' ? runSync(task) : warmUpSnapshots(task);
}

async function answer(request: TaskRequest): Promise<void> {
  try {
    send({ result: await run(request) });
  } catch (error) {
    send({ error });
  }
}

// The list of features brings all commands with it, so it is loaded only if snapshots must write a type that the short list lacks.
const areTypesListed = (workerData.featureTypes as string[]).every((one) =>
  FEATURE_TYPES.some(({ name }) => name === one),
);
if (areTypesListed) addDataTypes(FEATURE_TYPES);
let last: Promise<unknown> = areTypesListed ? Promise.resolve() : import('../src/features/list.ts');
port.on('message', (request: TaskRequest) => {
  last = last.then(() => answer(request));
});
