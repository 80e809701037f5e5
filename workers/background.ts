/** The background thread: runs one task after the other, and answers each (src/server/threads/background-tasks.ts). */
import { parentPort, workerData } from 'node:worker_threads';
import { runSave, runSync } from '../src/server/persistence/background-save.ts';
import { warmUpSnapshots } from '../src/server/persistence/snapshot-warm-up.ts';
import type { TaskAnswer, TaskRequest } from '../src/server/threads/background-tasks.ts';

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

// The list brings all commands with it, so it is loaded only if it has types of values that snapshots must write.
let last: Promise<unknown> = workerData.needsFeatures ? import('../src/features/list.ts') : Promise.resolve();
port.on('message', (request: TaskRequest) => {
  last = last.then(() => answer(request));
});
