/** The cluster thread: the bus of a Redis Cluster. See src/features/cluster/node/cluster-thread.ts. */
import { parentPort, workerData } from 'node:worker_threads';
import { processHost } from '../src/env/process-host.ts';
import { ClusterThread } from '../src/features/cluster/node/cluster-thread.ts';
import type { ClusterThreadData } from '../src/features/cluster/node/cluster-thread-messages.ts';

new ClusterThread(workerData as ClusterThreadData, parentPort!, processHost).open();
