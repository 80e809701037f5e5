/** The owner's thread for the transactions of joined processes. See src/embedded/join/gateway-thread.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's threads are CommonJS, which has no top-level await. A rejection ends the thread with an 'error' event.
void import('../src/embedded/join/gateway-thread.ts').then(({ runGateway }) => runGateway(parentPort!, workerData));
