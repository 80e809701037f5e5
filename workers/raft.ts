/** The Raft thread: logs, elections and links of all regions. See src/net/raft/node/raft-thread.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { RaftThread } from '../src/net/raft/node/raft-thread.ts';
import type { RaftThreadData } from '../src/net/raft/node/raft-thread-messages.ts';

new RaftThread(workerData as RaftThreadData, parentPort!).answerRequests();
