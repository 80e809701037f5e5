/** A worker thread: connections and commands. See src/server/worker/worker-thread.ts. */
import { parentPort, receiveMessageOnPort } from 'node:worker_threads';
import { releaseCompileCache } from '../src/env/compile-cache.ts';
import { processHost } from '../src/env/process-host.ts';
import { findModulesByPath } from '../src/env/source-modules.ts';
import type { ThreadStart } from '../src/server/threads/thread-messages.ts';

findModulesByPath(import.meta.filename);
const { WorkerThread } = await import('../src/server/worker/worker-thread.ts');
const { FEATURES } = await import('../src/features/list.ts');
const { withJoining } = await import('../src/embedded/join/program/joining-feature.ts');
releaseCompileCache();
const port = parentPort!;
const takeMessage = () => receiveMessageOnPort(port)?.message;
// The thread starts before the shared memory exists, and receives it in this message. A message that arrives before
// this listener is added stays queued.
port.once('message', (start: ThreadStart) =>
  new WorkerThread(withJoining(FEATURES), processHost, start, port, takeMessage).run(port),
);
