/** A server inside a program, in a thread of its own. See src/embedded/thread-server.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { findModulesByPath } from '../src/env/source-modules.ts';

findModulesByPath(import.meta.filename);
const { serveProgram } = await import('../src/embedded/thread-calls.ts');
await serveProgram(parentPort!, workerData);
