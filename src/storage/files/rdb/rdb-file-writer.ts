/**
 * Writes an RDB file to disk under a temporary name.
 *
 * Invariant 1: the file is renamed to its final name only when it is complete and on stable storage.
 */

import { closeQuietly, type Files, OPEN, type Rights, removeQuietly, writeAllParts } from '../../../env/files.ts';
import { replaceOpenFile } from '../../../env/windows-files.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import type { RdbSink } from './rdb-output.ts';

/** An RdbSink that writes to a file. The caller must call either `finish` or `abandon`. */
export class RdbFileWriter implements RdbSink {
  /** The number of bytes written so far. */
  bytes = 0;
  private readonly files: Files;
  private readonly fd: number;
  private readonly path: string;
  private isOpen = true;
  private readonly maySync: () => boolean;
  private syncedBytes = 0;

  /** Creates the file at `path`; replaces an existing one. An incremental sync waits until `maySync` returns true. */
  constructor(files: Files, path: string, rights?: Rights, maySync = (): boolean => false) {
    this.maySync = maySync;
    this.files = files;
    this.path = path;
    files.remove(path);
    this.fd = files.open(path, OPEN.create, rights);
  }

  write(bytes: Buffer): void {
    writeAllParts(this.files, this.fd, [bytes], this.bytes);
    this.bytes += bytes.length;
    if (this.bytes - this.syncedBytes < THRESHOLDS.rdbBytesPerSync || !this.maySync()) return;
    this.files.syncData(this.fd);
    this.syncedBytes = this.bytes;
  }

  /** Syncs the file and renames it to `finalPath`, which is in the same `directory`. */
  finish(directory: string, finalPath: string): void {
    this.files.syncData(this.fd);
    this.isOpen = false;
    this.files.close(this.fd);
    try {
      this.files.rename(this.path, finalPath);
    } catch (error) {
      replaceOpenFile(error, this.path, finalPath);
    }
    this.files.syncDirectory(directory);
  }

  /** Removes the unfinished file. */
  abandon(): void {
    if (this.isOpen) closeQuietly(this.files, this.fd);
    removeQuietly(this.files, this.path);
  }
}
