/**
 * The thread in a joined process that maintains the connection to the directory's owner process. See
 * src/embedded/join/link-thread.ts.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's threads are bundled as CommonJS, which has no top-level await. A rejection terminates the thread with
// an 'error' event.
void import('../src/embedded/join/link-thread.ts').then(({ LinkThread }) =>
  new LinkThread(parentPort!, workerData).run(),
);
