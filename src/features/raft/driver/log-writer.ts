/** Brings the vote and the log to the store, and knows the state of the disk. One write takes all log entries that came during the one before. */
import { sizeOfEntry } from '../core/raft-log.ts';
import type { LogEntry } from '../core/raft-types.ts';
import { childOfSplit } from '../region-layout.ts';
import type { DiskState } from '../region-ports.ts';
import type { DriverContext } from './driver-context.ts';

const BATCHES_PER_WRITE = 16;
/** A write hangs when it takes longer than this many election timeouts. */
const HANG_ELECTIONS = 10;

/** Writes the core's vote and log entries to the store. It retries a full disk after an election timeout; any other error is final. */
export class LogWriter {
  disk: DiskState = 'ok';
  isWriting = false;
  /** The size of the log entries after the snapshot at the start, and of all that were stored since. */
  storedBytes = 0;
  /** The index of the split that made this region, if it was among those log entries. */
  splitIndex = Infinity;
  private readonly region: DriverContext;
  private retryAtMs = -Infinity;
  private writeBeganAtMs = 0;

  constructor(region: DriverContext) {
    this.region = region;
  }

  /** True if others may change the store now. */
  get isFree(): boolean {
    return !this.isWriting && this.disk === 'ok';
  }

  hangs(nowMs: number): boolean {
    return this.isWriting && nowMs - this.writeBeganAtMs > HANG_ELECTIONS * this.region.host.timing.electionMs;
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
    const { store, core, batchBytes } = this.region;
    const { log } = core;
    if (this.isWriting || !this.mayTry()) return;
    if (this.disk === 'full' && !this.compact(0)) return;
    if (!this.saveVote()) return;
    if (store.lastIndex > log.stored && !this.attempt(() => store.dropAfter(log.stored))) return;
    if (log.stored < log.lastIndex) this.write(log.read(log.stored + 1, log.lastIndex, BATCHES_PER_WRITE * batchBytes));
    else this.recover();
  }

  /** Drops log entries that the snapshot covers. Returns false if the store has failed. */
  compact(keepBytes: number): boolean {
    const { store, core } = this.region;
    const { snapshot } = store;
    const isDone = snapshot === null || this.attempt(() => store.compact(snapshot.head.index, keepBytes));
    core.log.compact(store.firstIndex - 1);
    return isDone;
  }

  /** Runs a change of the store. If it throws, this marks the disk as full or failed, and returns false. */
  attempt(change: () => void): boolean {
    try {
      change();
      return true;
    } catch (error) {
      this.onError(error as Error);
      return false;
    }
  }

  /** Marks the disk as failed until the next start. Rule "a failed fsync is final" gives the reason. */
  giveUp(reason: string): void {
    this.setDisk('failed', `the disk has failed (${reason}). This node takes no part until it is restarted`);
  }

  private mayTry(): boolean {
    return this.disk === 'ok' || (this.disk === 'full' && this.region.host.nowMs() >= this.retryAtMs);
  }

  private write(entries: readonly LogEntry[]): void {
    let isInline = true;
    this.isWriting = true;
    this.writeBeganAtMs = this.region.host.nowMs();
    this.region.store.append(entries, (error) => {
      const { core } = this.region;
      this.isWriting = false;
      if (error) return this.onError(error);
      for (const entry of entries) this.count(entry);
      this.recover();
      core.stored(entries[entries.length - 1]);
      if (!isInline || core.log.stored < core.log.lastIndex) this.region.wake();
    });
    isInline = false;
  }

  private onError(error: NodeJS.ErrnoException): void {
    if (error.code !== 'ENOSPC' && error.code !== 'EDQUOT') return this.giveUp(error.message);
    const { host } = this.region;
    this.retryAtMs = host.nowMs() + host.timing.electionMs;
    this.setDisk('full', 'the disk is full. This node takes no part until there is space');
  }

  private recover(): void {
    this.setDisk('ok', 'the disk takes writes again');
  }

  private setDisk(disk: DiskState, text: string): void {
    if (this.disk === disk || this.disk === 'failed') return;
    this.disk = disk;
    this.region.core.canStore = disk === 'ok';
    this.region.report(text);
    this.region.wake();
  }
}
