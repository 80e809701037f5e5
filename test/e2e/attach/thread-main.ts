/** Entry module of a TestThread: attaches to the server and runs each function that it receives as source code. */
import { parentPort, workerData } from 'node:worker_threads';
import { attach } from '../../../src/embedded/attach/attach.ts';
import { errorToSend } from '../../../src/embedded/errors.ts';

parentPort!.on('message', async ({ source, args }: { source: string; args: unknown[] }) => {
  try {
    const task = new Function(`return ${source}`)();
    parentPort!.postMessage({ value: await task(attach(workerData), ...args) });
  } catch (error) {
    parentPort!.postMessage({ failure: errorToSend(error) });
  }
});
