/**
 * Persists the vote and the log, and tracks the state of the disk. Each write batches the log entries that were
 * appended during the previous write.
 */

import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import { sizeOfEntry } from '../core/raft-log.ts';
import { type LogEntry, NOBODY } from '../core/raft-types.ts';
import { childOfSplit } from '../region-layout.ts';
import type { DiskState } from '../region-ports.ts';
import { lacksSpace } from '../store/store-disk.ts';
import type { DriverContext } from './driver-context.ts';

/** A write counts as hanging when it takes longer than this many election timeouts. */
const HANG_ELECTIONS = 10;
/**
 * A write is retried this many times with space released from the reserve. If it still fails, another process is
 * consuming the space, or the disk has no free inodes.
 */
const MAX_RELEASES = 3;

const addSize = (sum: number, entry: LogEntry): number => sum + sizeOfEntry(entry);

/**
 * Writes the core's vote and log entries to the store. If a write fails for lack of space, part of the reserve is
 * released. If that does not help, the disk is marked `full` and the write is retried after an election timeout. Any
 * other error is permanent.
 */
export class LogWriter {
  disk: DiskState = 'ok';
  isWriting = false;
  /** The total size of the log entries found after the snapshot at startup, plus all log entries persisted since. */
  storedBytes = 0;
  /**
   * The index of the split entry that created this region, or Infinity if it is not among the log entries counted in
   * `storedBytes`.
   */
  splitIndex = Infinity;
  private readonly region: DriverContext;
  private retryAtMs = -Infinity;
  private writeBeganAtMs = 0;
  private isReleasing = false;
  private releases = 0;
  /** The index of an installed snapshot whose obsolete log has not been discarded from the store yet, or 0. */
  private resetIndex = 0;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** True if the disk is healthy and no write is in progress, so that other components may modify the store. */
  get isFree(): boolean {
    return !this.isBusy && this.disk === 'ok';
  }

  get isBusy(): boolean {
    return this.isWriting || this.isReleasing;
  }

  hangs(nowMs: number): boolean {
    return this.isBusy && nowMs - this.writeBeganAtMs > HANG_ELECTIONS * this.region.host.timing.electionMs;
  }

  count(entry: LogEntry): void {
    this.storedBytes += sizeOfEntry(entry);
    if (entry.kind === 'split' && childOfSplit(entry) === this.region.number) this.splitIndex = entry.index;
  }

  /** Saves the core's vote if it has changed. Returns true if it is on stable storage. */
  saveVote(): boolean {
    const { store, core } = this.region;
    if (store.vote.term === core.vote.term && store.vote.votedFor === core.vote.votedFor) return true;
    return this.mayTry() && this.attempt(() => store.saveVote(core.vote));
  }

  step(): void {
    const { store, core, host } = this.region;
    const { log } = core;
    if (this.isWriting || !this.mayTry()) return;
    if (this.resetIndex > 0 && !this.resetLog(this.resetIndex)) return;
    if (this.disk === 'full' && !this.compact(0)) return;
    if (this.disk === 'full' && core.leader === NOBODY) {
      // Discard unpersisted log entries: the group may need this node for a majority, and a log entry that is too large
      // for the reserve must not block it.
      core.dropUnstored(host.nowMs());
      host.space.renew();
    }
    if (!this.saveVote()) return;
    if (store.lastIndex > log.stored && !this.attempt(() => store.dropAfter(log.stored))) return;
    // Stop writing once the log's share of the reserve is spent. The rest is kept for a snapshot, without which a
    // follower that has fallen behind could never catch up.
    if (host.space.spentShare >= 1 && core.leadership === null) this.markFull();
    else if (log.stored < log.lastIndex) this.write(log.read(log.stored + 1, log.lastIndex, this.maxWriteBytes));
    else this.recover();
  }

  /**
   * Discards the whole log after the snapshot at `index` has been installed. Returns false on failure; `step` then
   * retries before any other write.
   */
  resetLog(index: number): boolean {
    const isDone = this.attempt(() => this.region.store.resetLog(index));
    this.resetIndex = isDone ? 0 : index;
    return isDone;
  }

  /** Compacts the log up to the snapshot, keeping about `keepBytes`. Returns false if the store has failed. */
  compact(keepBytes: number): boolean {
    const { store, core } = this.region;
    const { snapshot } = store;
    const isDone = snapshot === null || this.attempt(() => store.compact(snapshot.head.index, keepBytes));
    core.log.compact(store.firstIndex - 1);
    return isDone;
  }

  /**
   * Runs a store operation and returns true on success. If it throws, releases reserve space or marks the disk as full
   * or failed, and returns false.
   */
  attempt(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      this.onError(error as Error, 0);
      return false;
    }
  }

  /** Marks the disk as failed until the next start. Rule "a failed fsync is final" gives the reason. */
  markFailed(reason: string): void {
    this.setDisk(
      'failed',
      `the disk has failed (${reason}). This node does not participate in the group until it is restarted`,
    );
  }

  private get maxWriteBytes(): number {
    return (this.region.host.space.isLow ? 1 : FEATURE_THRESHOLDS.raftBatchesPerWrite) * this.region.batchBytes;
  }

  private mayTry(): boolean {
    if (this.isReleasing) return false;
    return this.disk === 'ok' || (this.disk === 'full' && this.region.host.nowMs() >= this.retryAtMs);
  }

  private write(entries: readonly LogEntry[]): void {
    let isInline = true;
    this.isWriting = true;
    this.writeBeganAtMs = this.region.host.nowMs();
    this.region.store.append(entries, (error) => {
      const { core, host } = this.region;
      const bytes = entries.reduce(addSize, 0);
      this.isWriting = false;
      if (error) return this.onError(error, bytes);
      for (const entry of entries) this.count(entry);
      host.space.spend(bytes);
      this.releases = 0;
      this.recover();
      core.stored(entries[entries.length - 1]);
      if (!isInline || core.log.stored < core.log.lastIndex) this.region.wake();
    });
    isInline = false;
  }

  private onError(error: Error, bytes: number): void {
    if (!lacksSpace(error)) return this.markFailed(error.message);
    if (this.isReleasing) return;
    if (!this.isWriting) this.writeBeganAtMs = this.region.host.nowMs();
    this.isReleasing = true;
    this.region.host.space.release(bytes, (hasFreed) => {
      this.isReleasing = false;
      if (hasFreed && ++this.releases <= MAX_RELEASES) this.region.wake();
      else this.markFull();
    });
  }

  private markFull(): void {
    const { host } = this.region;
    this.retryAtMs = host.nowMs() + host.timing.electionMs;
    this.setDisk('full', 'the disk is full. This node stores no log entries until there is space');
  }

  private recover(): void {
    this.setDisk('ok', 'the disk accepts writes again');
  }

  private setDisk(disk: DiskState, text: string): void {
    if (this.disk === disk || this.disk === 'failed') return;
    this.disk = disk;
    this.region.core.canStore = disk === 'ok';
    this.region.report(text);
    this.region.wake();
  }
}
