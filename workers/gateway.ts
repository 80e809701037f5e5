/**
 * The thread in the owner process that serves the transactions of joined processes. See
 * src/embedded/join/owner/gateway-thread.ts.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's threads are bundled as CommonJS, which has no top-level await. A rejection terminates the thread with
// an 'error' event.
void import('../src/embedded/join/owner/gateway-thread.ts').then(({ runGateway }) =>
  runGateway(parentPort!, workerData),
);
