/**
 * Counters for INFO. Each thread has a Float64Array and needs no lock: `counters[COUNTER.changes]++`. INFO shows the
 * sums.
 */
import type { Counters } from '../../../native-free-shm/sync/counters.ts';
import { STALL_COUNTERS } from './stalls.ts';

/**
 * The counters that CONFIG RESETSTAT does not reset: `changes` is needed by save points, gauges of current usage are
 * not statistics, and monitoring tools track the busy time of threads.
 */
export const KEPT_COUNTERS: readonly string[] = [
  'fixedConnections',
  'sslConnections',
  'servingWorkers',
  'workerShortage',
  'changes',
  'scriptHeapBytes',
  'busyMs',
  'localExpiries',
  'cachedLinks',
  'defragEffort',
  'defragCurrentMs',
];

/** The kinds of memory whose lack keeps a thread from starting. The counter `workerShortage` is an index into them. */
export const SHORTAGES = ['none', 'container-memory', 'machine-memory', 'reserved-memory'] as const;
export type Shortage = (typeof SHORTAGES)[number];

export const COUNTER_NAMES = [
  'connectionsReceived',
  'connectionsRejected',
  'commandsProcessed',
  'netInputBytes',
  'netOutputBytes',
  'readsProcessed',
  'writesProcessed',
  'expiredKeys',
  'evictedKeys',
  'keyspaceHits',
  'keyspaceMisses',
  'protocolErrors',
  'latchHolds',
  'latchCommands',
  'latchCollisions',
  'latchSpinMs',
  'latchWaits',
  'latchWaitMs',
  'latchTurns',
  'sortedBatches',
  'orderedForConsensus',
  'orderedForWaiters',
  'orderedForCrossShard',
  'orderedForLongCommands',
  'declinedBatches',
  'forwardedCommands',
  'relayedCommands',
  'resentRequests',
  'recoveredReplies',
  'unknownOutcomes',
  'singleShardCommands',
  'ownerCommands',
  'connectionMoves',
  'fixedConnections',
  'sslConnections',
  'servingWorkers',
  'workerShortage',
  'outputLimitDisconnections',
  'inputLimitDisconnections',
  'changes',
  'throttledWrites',
  'admittedWrites',
  'scriptsTakenBack',
  'evictedClients',
  'evictedScripts',
  'deniedAuthentications',
  'deniedCommands',
  'deniedKeys',
  'deniedChannels',
  'deniedDatabases',
  'deniedCertificates',
  'expiredFields',
  'defragHits',
  'defragMisses',
  'defragKeyHits',
  'defragKeyMisses',
  'defragEffort',
  'defragTotalMs',
  'defragCurrentMs',
  'scriptHeapBytes',
  'busyMs',
  'loopCycles',
  'loopMs',
  'quantumMs',
  'replicaOutputBytes',
  'fullSyncs',
  'partialSyncs',
  'refusedPartialSyncs',
  'replicationInputBytes',
  'failedMasterCommands',
  'parallelMasterCommands',
  'dialectOmissions',
  'cachedLinks',
  'localExpiries',
  'slowCallMs',
  'longLatchWaits',
  'longLatchWaitMs',
  'failedHandshakes',
  'watchConflicts',
  'waitTimeouts',
  'indexingFailures',
  'localWrites',
  ...STALL_COUNTERS,
] as const;
export type CounterName = (typeof COUNTER_NAMES)[number];
export type ServerCounters = Counters<CounterName>;

/** Index of each counter in a thread's array. */
export const COUNTER: Readonly<Record<CounterName, number>> = Object.fromEntries(
  COUNTER_NAMES.map((name, index) => [name, index]),
) as Record<CounterName, number>;
