/**
 * Disk I/O for the Raft thread. Short writes and fast syncs run synchronously, because the thread pool would double
 * their latency. All other I/O runs in the pool, so that heartbeats continue. When the disk becomes slow, it blocks the
 * thread only once.
 */

import { type FileSystem, removeInBackground, writeAllInPool } from '../../../env/file-system.ts';
import { type Files, OPEN } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import type { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Done } from '../region-ports.ts';
import { blockingDisk, errorOf, type StoreDisk } from '../store/store-disk.ts';

const FAST_SYNC_MS = 3;
/** If a sync takes this long, even a write into the page cache may wait. */
const SLOW_SYNC_MS = 50;

async function writeInBackground(
  files: FileSystem,
  fd: number,
  parts: Uint8Array[],
  bytes: number,
  position: number,
): Promise<void> {
  const hasShortParts = bytes < parts.length * 2 ** 16;
  for (const part of hasShortParts ? [Buffer.concat(parts)] : parts) {
    await writeAllInPool(files, fd, part, position);
    position += part.length;
  }
}

async function syncInBackground({ inPool }: FileSystem, fd: number, directory: string | null): Promise<void> {
  await inPool.syncData(fd);
  if (directory !== null) await inPool.syncDirectory(directory);
}

/** `write` and `sync` may call `done` synchronously or asynchronously, so callers must handle both. */
export class ThreadDisk implements StoreDisk {
  readonly files: Files;
  private readonly host: Pick<Host, 'clock' | 'files'>;
  private readonly blocking: StoreDisk;
  private lastSyncMs = FAST_SYNC_MS;
  /** True if the last write was short. */
  private isShort = true;
  private readonly waits: DiskWaits | null;

  /** `waits` measures the writes and syncs. It is null while the node serves no clients. */
  constructor(host: Pick<Host, 'clock' | 'files'>, waits: DiskWaits | null) {
    const { files } = host;
    this.host = host;
    this.waits = waits;
    this.files = {
      ...(waits?.measuredFiles('consensus_log', files) ?? files),
      remove: (path) => void removeInBackground(files, path),
    };
    this.blocking = blockingDisk(this.files, (from, to) => this.link(from, to));
  }

  link(from: string, to: string): void {
    const { files } = this.host;
    if (errorOf(() => files.link(from, to)) === null) return;
    // Fall back to copying, because some file systems do not support hard links.
    files.copy(from, to);
    const fd = files.open(to, OPEN.update);
    try {
      files.syncData(fd);
    } finally {
      files.close(fd);
    }
  }

  write(fd: number, parts: Uint8Array[], bytes: number, position: number, done: Done): void {
    const written = this.measured(done);
    this.isShort = bytes <= FEATURE_THRESHOLDS.raftShortWriteBytes;
    if (this.isShort && this.lastSyncMs < SLOW_SYNC_MS) this.blocking.write(fd, parts, bytes, position, written);
    else writeInBackground(this.host.files, fd, parts, bytes, position).then(() => written(null), written);
  }

  sync(fd: number, directory: string | null, done: Done): void {
    const { clock, files } = this.host;
    const beganMs = clock.uptimeMs();
    const synced = this.measured((error) => {
      this.lastSyncMs = clock.uptimeMs() - beganMs;
      done(error);
    });
    if (this.isShort && this.lastSyncMs < FAST_SYNC_MS) this.blocking.sync(fd, directory, synced);
    else syncInBackground(files, fd, directory).then(() => synced(null), synced);
  }

  /**
   * Measures the time until the returned callback runs. If operations of several regions overlap, only the first is
   * measured.
   */
  private measured(done: Done): Done {
    const { waits } = this;
    if (!waits?.begin('consensus_log')) return done;
    return (error) => {
      waits.end('consensus_log');
      done(error);
    };
  }
}
