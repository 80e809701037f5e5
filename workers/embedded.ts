/** The thread that runs an embedded server with the `ownThread` option. See src/embedded/thread-server.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
// The library's threads are bundled as CommonJS, which has no top-level await. A rejection terminates the thread with
// an 'error' event.
void import('../src/embedded/thread-calls.ts').then(({ serveProgram }) => serveProgram(parentPort!, workerData));
