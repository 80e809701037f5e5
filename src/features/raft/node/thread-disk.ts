/**
 * Disk I/O for the Raft thread. Short writes and fast syncs run synchronously, because the thread pool would double
 * their latency. All other I/O runs in the pool, so that heartbeats continue. When the disk becomes slow, it blocks the
 * thread only once.
 */
import fs from 'node:fs';
import { promisify } from 'node:util';
import { systemClock } from '../../../env/clock.ts';
import { type Files, removeInBackground, syncDirectoryInPool, systemFiles } from '../../../env/files.ts';
import type { DiskWaits } from '../../../storage/journal/disk-waits.ts';
import type { Done } from '../region-ports.ts';
import { blockingDisk, errorOf, type StoreDisk } from '../store/store-disk.ts';

const FAST_SYNC_MS = 3;
/** If a sync takes this long, even a write into the page cache may wait. */
const SLOW_SYNC_MS = 50;
const SHORT_WRITE_BYTES = 2 ** 20;
const MAX_WRITE_BYTES = 2 ** 26;

async function writeInBackground(fd: number, parts: Uint8Array[], bytes: number, position: number): Promise<void> {
  const write = promisify(fs.write);
  const hasShortParts = bytes < parts.length * 2 ** 16;
  for (const part of hasShortParts ? [Buffer.concat(parts)] : parts) {
    for (let at = 0; at < part.length; ) {
      const some = part.subarray(at, at + MAX_WRITE_BYTES);
      at += (await write(fd, some, 0, some.length, position + at)).bytesWritten;
    }
    position += part.length;
  }
}

async function syncInBackground(fd: number, directory: string | null): Promise<void> {
  await promisify(fs.fdatasync)(fd);
  if (directory !== null) await syncDirectoryInPool(directory);
}

/** `write` and `sync` may call `done` synchronously or asynchronously, so callers must handle both. */
export class ThreadDisk implements StoreDisk {
  readonly files: Files;
  private readonly blocking: StoreDisk;
  private lastSyncMs = FAST_SYNC_MS;
  /** True if the last write was short. */
  private isShort = true;
  private readonly waits: DiskWaits | null;

  /** `waits` measures the writes and syncs. It is null while the node serves no clients. */
  constructor(waits: DiskWaits | null) {
    this.waits = waits;
    this.files = { ...(waits?.measuredFiles('consensus_log') ?? systemFiles), remove: removeInBackground };
    this.blocking = blockingDisk(this.files, this.link);
  }

  link(from: string, to: string): void {
    if (errorOf(() => fs.linkSync(from, to)) === null) return;
    // Fall back to copying, because some file systems do not support hard links.
    fs.copyFileSync(from, to);
    const fd = fs.openSync(to, 'r+');
    try {
      fs.fdatasyncSync(fd);
    } finally {
      fs.closeSync(fd);
    }
  }

  write(fd: number, parts: Uint8Array[], bytes: number, position: number, done: Done): void {
    const written = this.measured(done);
    this.isShort = bytes <= SHORT_WRITE_BYTES;
    if (this.isShort && this.lastSyncMs < SLOW_SYNC_MS) this.blocking.write(fd, parts, bytes, position, written);
    else writeInBackground(fd, parts, bytes, position).then(() => written(null), written);
  }

  sync(fd: number, directory: string | null, done: Done): void {
    const beganMs = systemClock.uptimeMs();
    const synced = this.measured((error) => {
      this.lastSyncMs = systemClock.uptimeMs() - beganMs;
      done(error);
    });
    if (this.isShort && this.lastSyncMs < FAST_SYNC_MS) this.blocking.sync(fd, directory, synced);
    else syncInBackground(fd, directory).then(() => synced(null), synced);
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
