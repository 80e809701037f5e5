/** The Raft thread: logs, elections and peer connections for all regions. See src/features/raft/node/raft-thread.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { processHost } from '../src/env/process-host.ts';
import { RaftThread } from '../src/features/raft/node/raft-thread.ts';
import type { RaftThreadData } from '../src/features/raft/node/raft-thread-messages.ts';

new RaftThread(workerData as RaftThreadData, parentPort!, processHost).answerRequests();
