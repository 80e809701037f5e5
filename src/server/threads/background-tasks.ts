/** Tasks of the background thread, and their results. */

import type { Handle } from '../../../native-free-shm/memory/handle.ts';
import type { PipeMemory } from '../../../native-free-shm/sync/broadcast-pipe.ts';
import type * as dataSet from '../../storage/files/data-set.ts';
import type { SavedUsage } from '../../storage/files/snapshot-writer.ts';
import type { JournalMemory } from '../../storage/journal/journal-memory.ts';
import type { DialectName } from '../../storage/keyspace/rdb/dialects.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';

/** One RDB file of a snapshot. */
export interface SaveFile {
  /** The shards, in the order of writing. */
  shards: readonly number[];
  directory: string;
  workingName: string;
  finalName: string;
  /**
   * Set if a client waits for the file: the shared memory in which DiskWaits records the duration of the file's fsyncs.
   */
  waitsMemory?: JournalMemory;
}

/** An RDB payload that is streamed to replicas instead of written to disk. */
export interface SavePipe {
  shards: readonly number[];
  pipe: PipeMemory;
  /** The workers that read from the pipe. */
  workers: readonly number[];
  /** If true, a slow reader is dropped rather than making client writes wait for it. */
  dropsSlowReaders: boolean;
  /**
   * If set, no reader is dropped. The rest of the snapshot is written to this file instead, and the pipe is not ended.
   */
  overflow?: SaveFile;
  /**
   * If true, RESTORE commands are sent instead of an RDB file, for a slot migration. `SaveTask.roots` then refers to
   * the per-slot tables.
   */
  asCommands?: boolean;
}

/** The task that writes one file of a snapshot in progress, and then releases the file's shards from the snapshot. */
export interface SaveTask {
  shared: SharedMemory;
  /** The thread number of writer 0. The other writers use the following numbers. */
  thread: number;
  /** This task's writer index, below MAX_WRITERS and unique among the running tasks. */
  writer: number;
  file: SaveFile | SavePipe;
  /** The shared memory for progress counters and the stop request. See src/engine/stats/save-state.ts. */
  saves: SharedArrayBuffer;
  /**
   * The table roots, and the numbers of keys with an expiry time, when the snapshot began. Both are indexed by shard
   * and database.
   */
  roots: readonly (readonly Handle[])[];
  expiries: readonly (readonly number[])[];
  /** The durability rules. Keys with the policy `none` are omitted; with '' the file contains all keys. */
  rules: string;
  /** Which access statistics (LRU or LFU) are saved per key, depending on maxmemory-policy, or null for none. */
  usage: SavedUsage | null;
  /** The code of the function libraries (latin1), which is saved in the file with shard 0. */
  libraries: readonly string[];
  dialect: DialectName;
  /** True if the task fails with LOSSY instead of omitting data that the dialect cannot represent. */
  refusesLoss?: boolean;
  packs: boolean;
  withChecksum: boolean;
  /** The setting rdb-save-incremental-fsync, or aof-rewrite-incremental-fsync for a base file. */
  syncsIncrementally: boolean;
  /** Names and values of the aux fields. */
  aux: readonly (readonly [string, string])[];
}

/** Syncs open files, then directories. */
export interface SyncTask {
  fds: readonly number[];
  directories: readonly string[];
}

/**
 * The outcome of a SyncTask. `errno` is 0 on success. Otherwise the fsync of `fd` has failed, where -1 means a
 * directory.
 */
export interface SyncResult {
  errno: number;
  fd: number;
}

/** The functions that create a data set. They sync and remove files, so they can block for long. */
export type DataSetSteps = Pick<typeof dataSet, 'beginCreation' | 'sealCreation' | 'moveCreation' | 'sweepCreation'>;
/** The parameters of such a function after the location. */
export type StepArguments<Name extends keyof DataSetSteps> =
  Parameters<DataSetSteps[Name]> extends [unknown, ...infer Rest] ? Rest : never;

/** Calls one of DataSetSteps. */
export interface StepTask {
  step: keyof DataSetSteps;
  paths: Pick<dataSet.DataSetLocation, 'parent' | 'directory' | 'prefix'>;
  keepsHistory: boolean;
  args: readonly unknown[];
  /** Clients wait for the step, so each of its syncs is recorded here as a disk wait. */
  waitsMemory: JournalMemory;
}

/** The outcome of a StepTask. */
export type StepResult = { value: unknown } | { errorText: string; errno: number };

/** The `errorText` of a task that was stopped. */
export const STOPPED = 'it was stopped';
/** The `errorText` of a task that has failed because of `refusesLoss`. */
export const LOSSY = 'the dialect cannot represent a value';

/** The outcome of a SaveTask, or of all tasks of a snapshot. `errorText` is '' on success. */
export interface SaveResult {
  errorText: string;
  /** The system's error number if a system call has failed, otherwise 0. */
  errno: number;
  keys: number;
  /** The number of keys that were written without some attribute, because the dialect does not support it. */
  lossyKeys: number;
  /** The number of bytes written to disk. For a pipe, this is the size of its overflow file, or 0 if there is none. */
  fileBytes: number;
  longestSliceMs: number;
  keptBytes: number;
}

/** Returns the result of a save that has done nothing yet. */
export function emptySaveResult(): SaveResult {
  return { errorText: '', errno: 0, keys: 0, lossyKeys: 0, fileBytes: 0, longestSliceMs: 0, keptBytes: 0 };
}

/** A task for the background thread or a helper. */
export type TaskRequest =
  { name: 'runSave'; task: SaveTask } | { name: 'runSync'; task: SyncTask } | { name: 'runStep'; task: StepTask };
