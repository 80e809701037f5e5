/** The disk as the store of a region uses it. Tests replace it. */
import { errnoOf, type Files, isNoSpace, writeAllParts } from '../../../env/files.ts';
import { DamageError } from '../../../storage/files/damage.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Done } from '../region-ports.ts';

export interface StoreDisk {
  readonly files: Files;
  /** Creates a hard link. */
  link(from: string, to: string): void;
  /** Writes all of `parts`, whose total length is `bytes`. This and `sync` may work in the background. */
  write(fd: number, parts: Uint8Array[], bytes: number, position: number, done: Done): void;
  /** Syncs a file, and then `directory` unless it is null. */
  sync(fd: number, directory: string | null, done: Done): void;
}

/** Returns a StoreDisk that performs all I/O synchronously on the calling thread. */
export function blockingDisk(files: Files, link: StoreDisk['link']): StoreDisk {
  return {
    files,
    link,
    write: (fd, parts, _bytes, position, done) => done(errorOf(() => writeManyParts(files, fd, parts, position))),
    sync: (fd, directory, done) =>
      done(
        errorOf(() => {
          files.syncData(fd);
          if (directory !== null) files.syncDirectory(directory);
        }),
      ),
  };
}

function writeManyParts(files: Files, fd: number, parts: Uint8Array[], position: number): void {
  for (let first = 0; first < parts.length; first += FEATURE_THRESHOLDS.raftBuffersPerWrite) {
    const some = parts.slice(first, first + FEATURE_THRESHOLDS.raftBuffersPerWrite);
    const bytes = some.reduce((sum, part) => sum + part.length, 0);
    writeAllParts(files, fd, some, position);
    position += bytes;
  }
}

/** Calls `run`, and returns what it throws, or null. */
export function errorOf(run: () => void): Error | null {
  try {
    run();
    return null;
  } catch (error) {
    return error as Error;
  }
}

/** Returns true if the error says that the disk or a quota is full. */
export function lacksSpace(error: NodeJS.ErrnoException): boolean {
  return error.code === 'ENOSPC' || error.code === 'EDQUOT' || isNoSpace(errnoOf(error));
}

/**
 * Wraps an error to hide its system error code, so that the driver treats it as permanent. With ENOSPC the driver would
 * retry (rule "a failed fsync is final").
 */
export function finalError(cause: Error): Error {
  return new Error(cause.message, { cause });
}

/** Runs a step that must not be retried after an error, and rethrows any error as permanent (`finalError`). */
export function once(run: () => void): void {
  const error = errorOf(run);
  if (error !== null) throw finalError(error);
}

/**
 * The advice is not to restore a backup, because an older copy of the directory would lose votes and acknowledgements.
 */
const ADVICE = 'Remove this node with CLUSTER FORGET, move its directory away, and let it join as a new node.';

/** Returns the error for corruption at byte `offset` of a Raft file, with the advice to replace the node. */
export function damage(path: string, offset: number, errorText: string): DamageError {
  return new DamageError(path, offset, errorText, ADVICE);
}
