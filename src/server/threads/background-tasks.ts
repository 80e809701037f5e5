/** Tasks of the background thread, and their results. */

import type { PipeMemory } from '../../../native-free-shm/broadcast-pipe.ts';
import type { SavedUsage } from '../../storage/files/snapshot-writer.ts';
import type { SharedMemory } from '../../storage/shard/shared-memory.ts';

/** One RDB file of a snapshot. */
export interface SaveFile {
  /** Shards, in the order of writing. */
  shards: readonly number[];
  directory: string;
  workingName: string;
  finalName: string;
}

/** An RDB file that goes to replicas, not to the disk. */
export interface SavePipe {
  shards: readonly number[];
  pipe: PipeMemory;
  /** The workers that read it. */
  workers: readonly number[];
  /** A reader is removed if writes of clients would wait for it. */
  dropsSlowReaders: boolean;
  /** For a slot migration: RESTORE commands instead of a file. `SaveTask.roots` are then the tables of slots. */
  asCommands?: boolean;
}

/** Writes a snapshot that has begun into RDB files, all or none. */
export interface SaveTask {
  shared: SharedMemory;
  /** Thread number of the background thread. */
  thread: number;
  files: readonly (SaveFile | SavePipe)[];
  /** Progress, and the request to stop, see src/engine/stats/save-state.ts. */
  saves: SharedArrayBuffer;
  /** By shard and database: table root and number of keys with a deadline when the snapshot began. */
  roots: readonly (readonly number[])[];
  expiries: readonly (readonly number[])[];
  /** Durability rules: keys with `none` are left out. '': the file has all keys. */
  rules: string;
  /** Saves how keys were used, as maxmemory-policy has it; null: not. */
  usage: SavedUsage | null;
  /** Code of the function libraries (latin1), saved in the file with shard 0. */
  libraries: readonly string[];
  /** For replicas: Redis 7.0 must be able to read the files. */
  forStock: boolean;
  packs: boolean;
  withChecksum: boolean;
  /** Names and values of the aux fields. */
  aux: readonly (readonly [string, string])[];
}

/** Practice snapshots that warm up the code, until the one word of `ended` is not 0. */
export interface WarmUpTask {
  ended: SharedArrayBuffer;
}

/** Syncs open files, then directories. */
export interface SyncTask {
  fds: readonly number[];
  directories: readonly string[];
}

/** `errno` 0 = success, else syncing `fd` failed (-1: a directory). */
export interface SyncResult {
  errno: number;
  fd: number;
}

/** `errorText` of a task that was stopped. */
export const STOPPED = 'it was stopped';

/** `errorText` '' = success. */
export interface SaveResult {
  errorText: string;
  keys: number;
  fileBytes: number;
  longestSliceMs: number;
  keptBytes: number;
}
