/**
 * The file `raft/reserve` holds space for the time when the disk is full: `raft-reserve` bytes for log entries, and
 * what the next snapshot needs. Its content means nothing, so it needs no care in a crash. It changes in the thread
 * pool, one step at a time, and no start waits for it.
 */
import { randomBytes } from 'node:crypto';
import { constants } from 'node:fs';
import { type FileHandle, open, statfs } from 'node:fs/promises';
import { dataPermissions } from '../../../env/files.ts';
import type { DiskSpace } from '../region-ports.ts';
import { RESERVE_FILE } from '../store/node-identity.ts';
import { lacksSpace } from '../store/store-disk.ts';

const MB = 2 ** 20;
/** The reserve leaves this much of the disk free. */
const SLACK_BYTES = MB;
/** Space stops being low only with this much more, so that the next write does not bring it back. */
const MARGIN_BYTES = 4 * MB;
const STEP_BYTES = 8 * MB;
const CHECK_MS = 500;
/** A loan ends this long after the last call of `lend`. The files that the snapshot has replaced are gone by then. */
const LOAN_MS = 500;

export interface ReserveDeps {
  readonly directory: string;
  /** Returns the setting `raft-reserve`. With 0 there is no reserve, and space is never low. */
  logBytes(): number;
  /** Returns the estimated size of the next snapshots of all regions. */
  snapshotBytes(): number;
  /** Resolves with the free space that the system reports (`freeBytesOf`). It knows nothing of quotas. */
  freeBytes(): Promise<number>;
  nowMs(): number;
  log(text: string): void;
  warn(text: string): void;
}

/**
 * Resolves with the free bytes of the file system that has `directory`, or Infinity if it reports no size, as some of
 * FUSE do.
 */
export async function freeBytesOf(directory: string): Promise<number> {
  const { blocks, bavail, bsize } = await statfs(directory);
  return blocks === 0 ? Infinity : bavail * bsize;
}

/** Keeps the reserve at its size, gives it out, and knows whether space is low. No method throws but `receive`. */
export class DiskReserve implements DiskSpace {
  isLow = false;
  reservedBytes = 0;
  snapshotBytes = 0;
  private readonly deps: ReserveDeps;
  private freeBytes = Infinity;
  /**
   * True if space is low, and the system's number has shown that. Then the cause is no quota, and that number can also
   * show the end.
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
  /** The bytes are random, because a file system that compresses would give zeros no space. */
  private filling: Buffer | null = null;

  constructor(deps: ReserveDeps) {
    this.deps = deps;
  }

  get spentShare(): number {
    return this.spentBytes === 0 ? 0 : this.spentBytes / this.deps.logBytes();
  }

  /** Measures the disk. If it is full, this makes room for the small files of a start. */
  start(): Promise<void> {
    return this.step(async (file) => {
      this.freeBytes = await this.deps.freeBytes();
      if (this.freeBytes >= SLACK_BYTES || this.deps.logBytes() === 0) return;
      this.setLow(true);
      await this.shrink(file, this.reservedBytes - SLACK_BYTES);
    });
  }

  /** Call it several times a second. The promise resolves when the file is no longer being changed. */
  upkeep(): Promise<void> {
    if (this.openSteps > 0 || this.deps.nowMs() < this.checkAtMs) return this.lastStep;
    this.checkAtMs = this.deps.nowMs() + CHECK_MS;
    return this.step((file) => this.check(file));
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
    void this.step(async (file) => {
      // A write that is larger than the reserve would only use it up.
      if (this.reservedBytes <= bytes) return;
      await this.shrink(file, this.reservedBytes - bytes - SLACK_BYTES);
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
    if (!this.isLoanReady) void this.step((file) => this.makeRoom(file, bytes)).then(() => (this.isLoanReady = true));
    return this.isLoanReady;
  }

  /**
   * Makes room for a snapshot of another node, and runs `write`. Rejects with its error, or at once if `bytes` cannot
   * fit.
   */
  async receive(bytes: number, write: () => Promise<void>): Promise<void> {
    if (this.isLow && this.isLent) throw new Error('its disk is full, and it saves a snapshot of its own');
    if (this.isLow && bytes > this.freeBytes + this.reservedBytes) throw new Error('its disk is too full');
    this.receivers++;
    try {
      if (this.isScarce(bytes)) await this.step((file) => this.makeRoom(file, bytes));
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

  /** Gives up all but the part for log entries, and of that as much as `bytes` need. */
  private makeRoom(file: FileHandle, bytes: number): Promise<void> {
    return this.shrink(file, Math.min(this.deps.logBytes(), this.reservedBytes - bytes - SLACK_BYTES));
  }

  private async check(file: FileHandle): Promise<void> {
    const logBytes = this.deps.logBytes();
    this.snapshotBytes = Math.ceil(this.deps.snapshotBytes() / MB) * MB;
    if (logBytes === 0) {
      this.setLow(false);
      return this.shrink(file, 0);
    }
    const wanted = logBytes + this.snapshotBytes;
    this.freeBytes = await this.deps.freeBytes();
    const spareBytes = this.reservedBytes + this.freeBytes - wanted - SLACK_BYTES;
    const isInUse = this.isLent || this.receivers > 0;
    // A snapshot that is being written uses its part of the reserve, which is no sign of a full disk.
    if (spareBytes < 0 && !isInUse) this.setLow(true);
    if (spareBytes < 0 && this.isLow) this.isShortageReported = true;
    // Under load one snapshot follows the other, so the reserve would never get the time to grow back first.
    if (isInUse && this.isShortageReported && spareBytes >= MARGIN_BYTES) this.setLow(false);
    if (isInUse && (this.isLow || this.freeBytes < 2 * wanted)) return;
    // Only a write proves that there is space, because the system's number knows nothing of quotas.
    const goal = this.isLow ? wanted + MARGIN_BYTES : wanted;
    if (this.reservedBytes < goal) await this.grow(file, goal);
    if (this.reservedBytes < goal) return;
    if (this.isLow || this.freeBytes < this.reservedBytes || this.reservedBytes > 4 * wanted)
      await this.shrink(file, wanted);
    this.setLow(false);
  }

  /** Takes one step towards `goal`. */
  private async grow(file: FileHandle, goal: number): Promise<void> {
    const end = Math.min(goal, this.reservedBytes + Math.min(STEP_BYTES, this.freeBytes - SLACK_BYTES));
    if (end <= this.reservedBytes) return;
    this.filling ??= randomBytes(MB);
    try {
      while (this.reservedBytes < end) {
        const length = Math.min(MB, end - this.reservedBytes);
        const { bytesWritten } = await file.write(this.filling, 0, length, this.reservedBytes);
        this.reservedBytes += bytesWritten;
        this.freeBytes -= bytesWritten;
      }
      // Many unsynced bytes would later hold up the syncs of the log.
      if (end > 2 * STEP_BYTES) await file.datasync();
      this.checkAtMs = -Infinity;
    } catch (error) {
      if (!lacksSpace(error as Error)) throw error;
      this.setLow(true);
      await this.shrink(file, this.reservedBytes - SLACK_BYTES);
    }
  }

  private async shrink(file: FileHandle, toBytes: number): Promise<void> {
    const bytes = Math.max(0, toBytes);
    if (bytes >= this.reservedBytes) return;
    await file.truncate(bytes);
    this.freeBytes += this.reservedBytes - bytes;
    this.reservedBytes = bytes;
  }

  /** Runs `change` on the open file after all earlier steps. An error is logged, and a later check tries again. */
  private step(change: (file: FileHandle) => Promise<void>): Promise<void> {
    const run = async (): Promise<void> => {
      const path = `${this.deps.directory}/${RESERVE_FILE}`;
      const file = await open(path, constants.O_RDWR | constants.O_CREAT, dataPermissions(path));
      try {
        this.reservedBytes = (await file.stat()).size;
        await change(file);
      } finally {
        await file.close();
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
    if (isLow) this.deps.warn('The disk is full. This node goes on with its reserve. Delete keys, or free space');
    else this.deps.log('The disk has space again');
  }
}
