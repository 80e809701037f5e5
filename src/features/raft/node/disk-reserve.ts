/**
 * The file `raft/reserve` preallocates space for when the disk is full: `raft-reserve` bytes for log entries, plus the
 * size of the next snapshot. Its content is meaningless, so it needs no crash safety. It is resized in the thread pool,
 * one step at a time, and startup does not wait for it to grow.
 */

import type { FileSystem, PooledFiles } from '../../../env/file-system.ts';
import { OPEN } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import type { DiskSpace } from '../region-ports.ts';
import { RESERVE_FILE } from '../store/node-identity.ts';
import { lacksSpace } from '../store/store-disk.ts';

const MB = 2 ** 20;
/** The reserve leaves this much of the disk free. */
const SLACK_BYTES = MB;
/**
 * Hysteresis: space stops being low only when this much extra is free, so that the next write does not make it low
 * again.
 */
const MARGIN_BYTES = 4 * MB;
const STEP_BYTES = 8 * MB;
const CHECK_MS = 500;
/**
 * Space lent to a snapshot is reclaimed this long after the last call of `lend`. By then the files that the snapshot
 * replaced have been deleted.
 */
const LOAN_MS = 500;

export interface ReserveDeps {
  readonly host: Pick<Host, 'files' | 'random'>;
  readonly directory: string;
  /** Returns the setting `raft-reserve`. With 0 there is no reserve, and space is never low. */
  logBytes(): number;
  /** Returns the estimated size of the next snapshots of all regions. */
  snapshotBytes(): number;
  /** Resolves with the free space that the file system reports (`freeBytesOf`). This value ignores quotas. */
  freeBytes(): Promise<number>;
  nowMs(): number;
  log(text: string): void;
  warn(text: string): void;
}

/**
 * Resolves with the free bytes of the file system that contains `directory`, or Infinity if it reports no size, as some
 * FUSE file systems do.
 */
export async function freeBytesOf(files: FileSystem, directory: string): Promise<number> {
  const { totalBytes, freeBytes } = await files.inPool.space(directory);
  return totalBytes === 0 ? Infinity : freeBytes;
}

/**
 * Keeps the reserve file at its target size, releases space from it, and tracks whether disk space is low. Only
 * `receive` can throw.
 */
export class DiskReserve implements DiskSpace {
  isLow = false;
  reservedBytes = 0;
  snapshotBytes = 0;
  private readonly deps: ReserveDeps;
  private readonly files: PooledFiles;
  private freeBytes = Infinity;
  /**
   * True if space is low and the free space reported by the file system confirms it. The cause is then not a quota, so
   * the reported value can also show when the shortage ends.
   */
  private isShortageReported = false;
  private spentBytes = 0;
  private lastStep: Promise<void> = Promise.resolve();
  private openSteps = 0;
  private checkAtMs = -Infinity;
  private lentUntilMs = -Infinity;
  private isLoanReady = true;
  private receivers = 0;
  private lastError = '';
  /**
   * The content written to the reserve. It is random, because a compressing file system would allocate no space for
   * zeros.
   */
  private filling: Buffer | null = null;

  constructor(deps: ReserveDeps) {
    this.deps = deps;
    this.files = deps.host.files.inPool;
  }

  get spentShare(): number {
    return this.spentBytes === 0 ? 0 : this.spentBytes / this.deps.logBytes();
  }

  /**
   * Measures the free disk space. If the disk is full, releases enough of the reserve for the small files written at
   * startup.
   */
  start(): Promise<void> {
    return this.step(async (fd) => {
      this.freeBytes = await this.deps.freeBytes();
      if (this.freeBytes >= SLACK_BYTES || this.deps.logBytes() === 0) return;
      this.setLow(true);
      await this.shrink(fd, this.reservedBytes - SLACK_BYTES);
    });
  }

  /**
   * Checks the free space and resizes the reserve. Call it several times a second. Resolves when the file is no longer
   * being modified.
   */
  runMaintenance(): Promise<void> {
    if (this.openSteps > 0 || this.deps.nowMs() < this.checkAtMs) return this.lastStep;
    this.checkAtMs = this.deps.nowMs() + CHECK_MS;
    return this.step((fd) => this.check(fd));
  }

  spend(bytes: number): void {
    if (this.isLow) this.spentBytes += bytes;
  }

  renew(): void {
    this.spentBytes = 0;
  }

  release(bytes: number, done: (hasFreed: boolean) => void): void {
    if (this.deps.logBytes() === 0) return done(false);
    this.setLow(true);
    let hasFreed = false;
    void this.step(async (fd) => {
      // Release nothing for a write that is larger than the reserve: it would only exhaust the reserve.
      if (this.reservedBytes <= bytes) return;
      await this.shrink(fd, this.reservedBytes - bytes - SLACK_BYTES);
      this.checkAtMs = this.deps.nowMs() + CHECK_MS;
      hasFreed = true;
    }).then(() => done(hasFreed));
  }

  lend(): boolean {
    const wasLent = this.isLent;
    if (!wasLent && this.isLow && this.receivers > 0) return false;
    this.lentUntilMs = this.deps.nowMs() + LOAN_MS;
    if (wasLent) return this.isLoanReady;
    const bytes = this.deps.snapshotBytes();
    this.isLoanReady = !this.isScarce(bytes);
    if (!this.isLoanReady)
      void this.step((fd) => this.releaseForSnapshot(fd, bytes)).then(() => (this.isLoanReady = true));
    return this.isLoanReady;
  }

  /**
   * Frees space for a snapshot from another node, and runs `write`. Rejects with the error of `write`, or immediately
   * if `bytes` cannot fit.
   */
  async receive(bytes: number, write: () => Promise<void>): Promise<void> {
    if (this.isLow && this.isLent) throw new Error('its disk is full, and it saves a snapshot of its own');
    if (this.isLow && bytes > this.freeBytes + this.reservedBytes) throw new Error('its disk is too full');
    this.receivers++;
    try {
      if (this.isScarce(bytes)) await this.step((fd) => this.releaseForSnapshot(fd, bytes));
      await write();
    } catch (error) {
      if (lacksSpace(error as Error)) this.release(0, () => {});
      throw error;
    } finally {
      this.receivers--;
      this.checkAtMs = this.deps.nowMs() + CHECK_MS;
    }
  }

  private get isLent(): boolean {
    return this.deps.nowMs() < this.lentUntilMs;
  }

  private isScarce(bytes: number): boolean {
    return this.reservedBytes > 0 && (this.isLow || this.freeBytes < bytes + SLACK_BYTES);
  }

  /** Releases the snapshot's share of the reserve, and as much of the log's share as is needed to free `bytes`. */
  private releaseForSnapshot(fd: number, bytes: number): Promise<void> {
    return this.shrink(fd, Math.min(this.deps.logBytes(), this.reservedBytes - bytes - SLACK_BYTES));
  }

  private async check(fd: number): Promise<void> {
    const logBytes = this.deps.logBytes();
    this.snapshotBytes = Math.ceil(this.deps.snapshotBytes() / MB) * MB;
    if (logBytes === 0) {
      this.setLow(false);
      return this.shrink(fd, 0);
    }
    const wanted = logBytes + this.snapshotBytes;
    this.freeBytes = await this.deps.freeBytes();
    const spareBytes = this.reservedBytes + this.freeBytes - wanted - SLACK_BYTES;
    const isInUse = this.isLent || this.receivers > 0;
    // While a snapshot is being written, it uses its share of the reserve, so missing space does not indicate a full
    // disk.
    if (spareBytes < 0 && !isInUse) this.setLow(true);
    if (spareBytes < 0 && this.isLow) this.isShortageReported = true;
    // End the shortage based on the reported free space: under load, snapshots run back to back, so the reserve would
    // never have time to grow back first.
    if (isInUse && this.isShortageReported && spareBytes >= MARGIN_BYTES) this.setLow(false);
    if (isInUse && (this.isLow || this.freeBytes < 2 * wanted)) return;
    // Test for free space by growing the file, because the reported free space ignores quotas.
    const goal = this.isLow ? wanted + MARGIN_BYTES : wanted;
    if (this.reservedBytes < goal) await this.grow(fd, goal);
    if (this.reservedBytes < goal) return;
    if (this.isLow || this.freeBytes < this.reservedBytes || this.reservedBytes > 4 * wanted)
      await this.shrink(fd, wanted);
    this.setLow(false);
  }

  /** Grows the file by at most STEP_BYTES towards `goal`. */
  private async grow(fd: number, goal: number): Promise<void> {
    const end = Math.min(goal, this.reservedBytes + Math.min(STEP_BYTES, this.freeBytes - SLACK_BYTES));
    if (end <= this.reservedBytes) return;
    this.filling ??= this.deps.host.random.bytes(MB);
    try {
      while (this.reservedBytes < end) {
        const length = Math.min(MB, end - this.reservedBytes);
        const bytesWritten = await this.files.writeAt(fd, this.filling, 0, length, this.reservedBytes);
        this.reservedBytes += bytesWritten;
        this.freeBytes -= bytesWritten;
      }
      // Sync a large reserve now, because many dirty pages would later delay the syncs of the log.
      if (end > 2 * STEP_BYTES) await this.files.syncData(fd);
      this.checkAtMs = -Infinity;
    } catch (error) {
      if (!lacksSpace(error as Error)) throw error;
      this.setLow(true);
      await this.shrink(fd, this.reservedBytes - SLACK_BYTES);
    }
  }

  private async shrink(fd: number, toBytes: number): Promise<void> {
    const bytes = Math.max(0, toBytes);
    if (bytes >= this.reservedBytes) return;
    await this.files.truncate(fd, bytes);
    this.freeBytes += this.reservedBytes - bytes;
    this.reservedBytes = bytes;
  }

  /** Runs `change` on the open file after all earlier steps. An error is logged, and a later check tries again. */
  private step(change: (fd: number) => Promise<void>): Promise<void> {
    const run = async (): Promise<void> => {
      const path = `${this.deps.directory}/${RESERVE_FILE}`;
      const fd = await this.files.open(path, OPEN.update).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'ENOENT') throw error;
        return this.files.open(path, OPEN.create);
      });
      try {
        this.reservedBytes = await this.files.size(fd);
        await change(fd);
      } finally {
        await this.files.close(fd);
      }
    };
    this.openSteps++;
    this.lastStep = this.lastStep
      .then(run)
      .catch((error: Error) => this.recordError(error))
      .finally(() => this.openSteps--);
    return this.lastStep;
  }

  private recordError(error: Error): void {
    if (lacksSpace(error)) this.setLow(this.deps.logBytes() > 0);
    else if (error.message !== this.lastError) this.deps.warn(`Raft cannot reserve disk space: ${error.message}`);
    this.lastError = error.message;
  }

  private setLow(isLow: boolean): void {
    if (isLow === this.isLow) return;
    this.isLow = isLow;
    this.isShortageReported = false;
    this.spentBytes = 0;
    if (isLow)
      this.deps.warn('The disk is full. This node is now using its reserved space. Delete keys, or free disk space');
    else this.deps.log('The disk has space again');
  }
}
