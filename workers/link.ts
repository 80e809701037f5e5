/** The link of a process that has joined the owner of its directory. See src/embedded/join/link-thread.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's threads are CommonJS, which has no top-level await. A rejection ends the thread with an 'error' event.
void import('../src/embedded/join/link-thread.ts').then(({ LinkThread }) =>
  new LinkThread(parentPort!, workerData).run(),
);
