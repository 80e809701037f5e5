/** The tiny values that a run may give to the product's thresholds, so that small data takes the rare paths. */
import { SHM_THRESHOLDS } from '../../../native-free-shm/thresholds.ts';
import { FEATURE_THRESHOLDS } from '../../../src/features/thresholds.ts';
import { THRESHOLDS } from '../../../src/thresholds.ts';
import type { SeededChoice } from '../../e2e/differential/seeded-choice.ts';
import type { Plan } from './plan.ts';

const TABLES: readonly Record<string, number>[] = [THRESHOLDS, FEATURE_THRESHOLDS, SHM_THRESHOLDS];
const USUAL = { ...THRESHOLDS, ...FEATURE_THRESHOLDS, ...SHM_THRESHOLDS };

type Name = keyof typeof USUAL;
export type Thresholds = Readonly<Partial<Record<Name, number>>>;

/** Every run with string compression has these, because its values would otherwise fill no dictionary. */
export const COMPRESSION_THRESHOLDS: Thresholds = {
  minCompressedBytes: 8,
  lz77StringBytes: 256,
  compressedChunkBytes: 1024,
  dictionaryBytes: 200,
  dictionaryTrialValues: 1,
};

/** The least values. Those of one entry depend on each other, so they are lowered together. */
const TINY: readonly Thresholds[] = [
  { replyBufferBytes: 256, keptReplyBytes: 512, worthKeepingReplyBytes: 64 },
  { latchedCopyBytes: 16_384 },
  { blocksFreedAtOnce: 2 },
  { freedPerWriteStep: 1 },
  { droppedTables: 1 },
  { droppedBucketsPerStep: 2 },
  { copiedBytesPerStep: 256 },
  { copiedElementsPerStep: 2 },
  { longPayloadBytes: 64 },
  { checkedPayloadBytesPerStep: 64 },
  { readPayloadBytesPerStep: 64 },
  { minPartBytes: 256, maxPartBytes: 1024 },
  { minSavedNodeBytes: -64 },
  { minRemovedForCopy: 2 },
  { maxPendingToMove: 1 },
  { expiredFieldsPerCommand: 1 },
  COMPRESSION_THRESHOLDS,
  { membersPerRecord: 2 },
  { idsPerRecord: 2 },
  { longRecordBytes: 2048 },
  { stagedArgumentBytes: 512 },
  { recordPayloadBytes: 1024 },
  { namedKeys: 2 },
  { keptRecords: 2 },
  { journalBlockBytes: 4096 },
  { copiedBatchBytes: 64 },
  { buffersPerWrite: 1 },
  { loggedCommitBytes: 2048, commitLogBytes: 8192, flushLogBytes: 4096, loggedFlushBytes: 1024 },
  { flushesWithoutLog: 1 },
  { loggedBytesPerWrite: 128 },
  { batchesPerRange: 1 },
  { scanCheckpointBytes: 256 },
  { replayedRecordsPerStep: 1 },
  { surveyedEntriesPerStep: 2 },
  { loadCostPerStep: 2 },
  { presizedBucketsPerStep: 1 },
  { snapshotElementsPerClockRead: 1 },
  { snapshotBucketsPerClockRead: 1 },
  { rdbChunkBytes: 128 },
  { restoreChunkBytes: 128 },
  { rdbBytesPerSync: 512 },
  { prefaultedDataBytes: 1024 },
  { bytesPerSnapshotHelper: 4096 },
  { pipelineCommands: 5, sortedOutputBytes: 256 },
  { unbatchedCommands: 2 },
  { admittedBatchBytes: 128 },
  { latchedBatchCommands: 3, ownBatchCommands: 2 },
  { minSplitShards: 2 },
  { savedArguments: 8 },
  { firstReplyOffsets: 1 },
  { workPerStep: 64 },
  { attemptsBeforePriority: 1 },
  { latchedWatches: 1 },
  { waitersPerStep: 1 },
  { steppedCopyBytes: 256, copyInPartsBytes: 1024, unwrittenPartBytes: 1024 },
  { copyRestarts: 1 },
  { hugeValueBytes: 65_536 },
  { largeOldCopyBytes: 256 },
  { oldCopyStepsAtOnce: 1 },
  { collectedVersionsPerStep: 1 },
  { keysPerStep: 2 },
  { maintenanceSteps: 1 },
  { evictedBlocksPerCheck: 1 },
  { evictionsPerAcquisition: 1 },
  { defragBlocksPerStep: 4, defragCapturedBlocksPerStep: 2 },
  { defragStepBytes: 1024 },
  { commandsPerClockRead: 2 },
  { readAheadBytes: 256 },
  { longOutputBytes: 256, stagedOutputBytes: 1024, undrainedOutputBytes: 2048 },
  { unfinishedWrites: 1 },
  { linkWriteBytes: 256 },
  { dumpStepBytes: 64, dumpElementsPerCheck: 1 },
  { keyLocksPerStep: 1 },
  { migrateBatchBytes: 256 },
  { migrateBatchKeys: 2 },
  { slotSnapshotPipeBytes: 1024 },
  { slotChangesTurnBytes: 256 },
  { slotDataBytes: 512 },
  { markedSlotsPerStep: 2 },
  { fullSyncPipeBytes: 1024 },
  { feedChunkBytes: 256 },
  { feedChunksPerTurn: 1 },
  { waitingMasterBytes: 1024 },
  { masterBatchCommands: 3 },
  { parallelStreak: 1, parallelBytesPerWorker: 16 },
  { syncFreedPerStep: 2 },
  { raftBatchBytes: 256 },
  { raftWindowMessages: 2 },
  { raftWaitingStamps: 2 },
  { raftUnstoredBatches: 5 },
  { raftBatchesPerWrite: 1 },
  { raftRestoreBytes: 256 },
  { raftBuffersPerWrite: 2 },
  { raftSegmentBytes: 8192, raftSmallSegmentBytes: 4096 },
  { raftShortWriteBytes: 256 },
  { raftSliceBytes: 512 },
  { raftFragmentBytes: 512 },
  { raftBurstFragments: 2 },
  { raftSnapshotWindow: 1 },
  { raftSnapshotChunksPerSync: 2 },
  { relayWindowBytes: 256 },
  { relayUnusedEntries: 2 },
  { tunnelPauseBytes: 512 },
  { tunnelUnsentBytes: 256 },
  { receiptRuns: 2 },
  { jsonCheckBytesPerStep: 64 },
  { longIndexedValueBytes: 64 },
  { loadedHitBytesPerStep: 64 },
  { sortedHitsPerStep: 2 },
  { minGraphRows: 16 },
  { entriesPerBucket: 4 },
];

/** Lowers a part of the thresholds, because a tiny one can hide the paths of another: a short batch is never sorted. */
export function drawThresholds(choice: SeededChoice): Thresholds {
  const share = choice.one([0.25, 0.5, 0.9]);
  const entries = TINY.filter(() => choice.chance(share)).flatMap((tiny) => {
    // Some thresholds must be powers of two.
    const factor = choice.one([1, 1, 1, 2, 4]);
    return Object.entries(tiny).map(([name, value]) => [name, Math.min(factor * value, USUAL[name as Name])]);
  });
  return Object.fromEntries(entries);
}

/** Splits drawn thresholds into the groups that are lowered together. */
export function groupsOf(thresholds: Thresholds): Thresholds[] {
  const groups = TINY.map((tiny) => Object.entries(thresholds).filter(([name]) => name in tiny));
  return groups.filter(({ length }) => length > 0).map((entries) => Object.fromEntries(entries));
}

/** Returns all thresholds that differ from the product's while a plan runs. */
export function thresholdsOf({ thresholds, counterLimit, garbageLimitBytes }: Plan): Thresholds {
  return {
    ...thresholds,
    ...(counterLimit > 0 && countersBelow(counterLimit)),
    garbageLimitBytes,
    garbageCheckBytes: garbageLimitBytes / 32,
    // Any buffer can be refused, because a small one stands for the same one at a large size.
    checkedBufferBytes: 1,
    // A sleeping save stays on the stack, so it could not pass its latch priority to a worker that blocks above it.
    napsBeforePriority: Number.POSITIVE_INFINITY,
    // No other worker or save runs while a call blocks its worker, so the call may stall all servers in vain.
    synchronousWaitMs: 300,
  };
}

/** Starts each counter so close to `limit` that a short run passes it. */
function countersBelow(limit: number): Thresholds {
  return {
    firstPosition: limit - 5000,
    firstCount: limit - 10,
    firstEpochCount: limit - 12,
    firstIndexSerial: limit - 2,
    firstSegment: 32,
  };
}

/** Sets the thresholds of all servers of this process. Those that `values` omits get the product's values. */
export function applyThresholds(values: Thresholds): void {
  for (const table of TABLES)
    for (const name of Object.keys(table) as Name[]) table[name] = values[name] ?? USUAL[name];
}
