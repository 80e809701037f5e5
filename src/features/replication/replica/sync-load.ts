/**
 * A worker's part in a full synchronization: loads the keys of its shards from the master's snapshot into the hidden
 * databases.
 */

import { BroadcastPipe } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { isAllocationFailure, isSystemError } from '../../../env/thrown.ts';
import { DamageError, UnknownDataError } from '../../../storage/files/damage.ts';
import type { SumShare } from '../../../storage/files/rdb/rdb-input.ts';
import {
  FileTooLargeError,
  type LoadSteps,
  loadSteps,
  type RdbLoadDeps,
  type RdbLoaded,
  rdbLoadSteps,
  WAITS,
} from '../../../storage/files/rdb/rdb-load.ts';
import {
  EntryTooLargeError,
  MAX_ENTRY_BYTES,
  PipeCutError,
  RdbPipeReader,
} from '../../../storage/files/rdb/rdb-pipe-reader.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { SyncFailure, SyncLoaded, SyncSource } from '../sync-messages.ts';

export interface SyncLoadDeps extends RdbLoadDeps {
  sumShare: SumShare;
  /** The number of the worker. */
  reader: number;
  /** If true, the memory of dropped keys is freed before the load. */
  freesFirst: boolean;
  /** False if `dir` does not exist, as in an embedded server without that setting. */
  hasDirectory: boolean;
  wakeWorker: (worker: number) => void;
}

/**
 * Loads the worker's share incrementally. If the snapshot cannot be loaded, it returns a failure instead of throwing,
 * so that the server keeps running.
 */
export function* syncLoadSteps(source: SyncSource, given: SyncLoadDeps): LoadSteps<SyncLoaded> {
  const libraries: string[] = [];
  const deps = { ...given, firstDb: given.spaces[0].databases, library: (code: string) => void libraries.push(code) };
  if (deps.freesFirst) yield* freeDropped(deps);
  try {
    const steps = typeof source === 'string' ? rdbLoadSteps(source, deps) : pipeSteps(new BroadcastPipe(source), deps);
    return { loaded: yield* steps, libraries };
  } catch (error) {
    if (isAllocationFailure(error)) return { errorText: 'out of memory while loading a value', cause: 'other' };
    const isKnown = error instanceof DamageError || error instanceof FileTooLargeError;
    if (!isKnown && !isSystemError(error)) throw error;
    return { errorText: error.message, cause: causeOf(error) };
  }
}

function causeOf(error: Error): SyncFailure['cause'] {
  if (error instanceof PipeCutError) return 'cut';
  if (error instanceof EntryTooLargeError) return 'large';
  return error instanceof UnknownDataError || error instanceof FileTooLargeError ? 'unsupported' : 'other';
}

function* pipeSteps(pipe: BroadcastPipe, deps: SyncLoadDeps): LoadSteps<RdbLoaded> {
  const maxBytes = deps.hasDirectory ? MAX_ENTRY_BYTES.withFiles : MAX_ENTRY_BYTES.withoutFiles;
  const reader = new RdbPipeReader(pipe, deps.reader, deps.sumShare, () => deps.wakeWorker(0), maxBytes);
  const loaded = yield* loadSteps(reader, deps);
  while (!reader.endsHere()) yield WAITS;
  return loaded;
}

function* freeDropped({ spaces, latches, owns }: RdbLoadDeps): LoadSteps<void> {
  for (const [shard, latch] of latches.entries()) {
    for (let more = owns(shard); more; yield) {
      if (!latch.tryAcquire()) continue;
      more = spaces[shard].freeInBackground(FEATURE_THRESHOLDS.syncFreedPerStep);
      latch.release();
    }
  }
}
