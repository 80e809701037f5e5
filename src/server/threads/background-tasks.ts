/** Tasks of the background thread, and their results. */

import type { PipeMemory } from '../../../native-free-shm/sync/broadcast-pipe.ts';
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
  /** Set if a client waits for the file: the memory in which DiskWaits measures the file's syncs. */
  waitsMemory?: JournalMemory;
}

/** An RDB file that goes to replicas, not to the disk. */
export interface SavePipe {
  shards: readonly number[];
  pipe: PipeMemory;
  /** The workers that read it. */
  workers: readonly number[];
  /** If true, a reader is removed when writes of clients would have to wait for it. */
  dropsSlowReaders: boolean;
  /**
   * If true, RESTORE commands are sent instead of a file, for a slot migration. `SaveTask.roots` are then the tables of
   * slots.
   */
  asCommands?: boolean;
}

/** Writes one file of a snapshot that has begun, and releases its shards. */
export interface SaveTask {
  shared: SharedMemory;
  /** The thread number of writer 0. Those of the other writers follow it. */
  thread: number;
  /** A number below MAX_WRITERS that no other running task has. */
  writer: number;
  file: SaveFile | SavePipe;
  /** Progress, and the request to stop, see src/engine/stats/save-state.ts. */
  saves: SharedArrayBuffer;
  /**
   * The table roots, and the numbers of keys with an expiry time, when the snapshot began. Both are indexed by shard
   * and database.
   */
  roots: readonly (readonly number[])[];
  expiries: readonly (readonly number[])[];
  /** The durability rules. Keys with `none` are left out; with '' the file has all keys. */
  rules: string;
  /** How the use of keys is saved, which follows maxmemory-policy, or null if it is not saved. */
  usage: SavedUsage | null;
  /** The code of the function libraries (latin1), which is saved in the file with shard 0. */
  libraries: readonly string[];
  dialect: DialectName;
  packs: boolean;
  withChecksum: boolean;
  /** Names and values of the aux fields. */
  aux: readonly (readonly [string, string])[];
}

/** Syncs open files, then directories. */
export interface SyncTask {
  fds: readonly number[];
  directories: readonly string[];
}

/** `errno` is 0 on success. Otherwise syncing `fd` has failed, where -1 stands for a directory. */
export interface SyncResult {
  errno: number;
  fd: number;
}

/** The `errorText` of a task that was stopped. */
export const STOPPED = 'it was stopped';

/** The outcome of a SaveTask, or of all tasks of a snapshot. `errorText` is '' on success. */
export interface SaveResult {
  errorText: string;
  keys: number;
  /** The keys that were written without data that the dialect lacks. */
  lossyKeys: number;
  fileBytes: number;
  longestSliceMs: number;
  keptBytes: number;
}

/** Returns the result of a save that has done nothing yet. */
export function emptySaveResult(): SaveResult {
  return { errorText: '', keys: 0, lossyKeys: 0, fileBytes: 0, longestSliceMs: 0, keptBytes: 0 };
}

/** A task for the background thread or a helper. */
export type TaskRequest = { name: 'runSave'; task: SaveTask } | { name: 'runSync'; task: SyncTask };
