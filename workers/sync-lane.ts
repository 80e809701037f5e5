/**
 * A sync lane: a thread that runs one fsync at a time. Several lanes let a group commit sync several files in parallel.
 */
import { workerData } from 'node:worker_threads';
import { systemFiles } from '../src/env/files.ts';
import type { JournalMemory } from '../src/storage/journal/journal-memory.ts';
import { runLane } from '../src/storage/journal/sync-lanes.ts';

export interface SyncLaneData {
  journal: JournalMemory;
  /** The number of the lane, from 0 to journal.lanes - 1. */
  lane: number;
}

const { journal, lane } = workerData as SyncLaneData;
runLane(journal, lane, systemFiles);
