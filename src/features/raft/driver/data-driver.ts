/**
 * Keeps the state machine consistent with the log. A follower's data lags the commit index; a leader's data runs ahead
 * of it. The state machine performs one operation at a time. Meanwhile the node keeps voting and storing log entries,
 * which requires only the log.
 */

import { FEATURE_THRESHOLDS } from '../../thresholds.ts';
import type { Leadership } from '../core/leadership.ts';
import type { LogPosition } from '../core/raft-types.ts';
import { childOfSplit } from '../region-layout.ts';
import type { ApplyFailure, Done } from '../region-ports.ts';
import { DataRepair } from './data-repair.ts';
import type { DriverContext } from './driver-context.ts';
import type { LogWriter } from './log-writer.ts';

/** While this many log entries are uncommitted, new writes are batched into the next log entry. */
const MAX_OPEN_ENTRIES = 2;

type Operation = 'load' | 'apply' | 'lead' | 'pause' | 'depose' | 'save';

/** Issues the next operation to a region's state machine: load, apply, lead, pause, depose or save. */
export class DataDriver {
  readonly repair: DataRepair;
  /**
   * The applied index: memory reflects the committed log entries up to here. During a repair, only `split` entries are
   * executed.
   */
  applied: number;
  needsLoad: boolean;
  isSaving = false;
  /** The state that the leader's tasks request for the state machine. */
  wanted: 'serving' | 'paused' | 'following' = 'serving';
  private readonly region: DriverContext;
  private readonly writer: LogWriter;
  private operation: Operation | null = null;
  /** The Leadership under which the state machine is leading, or null. That leadership may already have ended. */
  private led: Leadership | null = null;
  private isPaused = false;
  private isCutAfterPause = false;

  constructor(region: DriverContext, writer: LogWriter, applied: number) {
    this.region = region;
    this.writer = writer;
    this.repair = new DataRepair(region);
    this.applied = applied;
    this.needsLoad = applied === 0;
  }

  get serves(): boolean {
    return this.led !== null && this.led === this.region.core.leadership && this.operation !== 'depose';
  }

  /** True if memory reflects the log up to `applied`, plus only changes whose replies still await a commit. */
  get isValid(): boolean {
    return !this.needsLoad && (this.led === null || this.serves);
  }

  get isIdleFollower(): boolean {
    return this.operation === null && this.led === null;
  }

  /** True if writes are paused, and all earlier ones are committed. */
  get isDrained(): boolean {
    return this.serves && this.isCutAfterPause && this.applied === this.region.core.log.lastIndex;
  }

  get maySave(): boolean {
    return this.operation === null && this.isValid && !this.region.isNodeSaving;
  }

  get mayCut(): boolean {
    const { log } = this.region.core;
    if (!this.serves || this.operation === 'save' || this.isCutAfterPause) return false;
    if (log.recentBytes > FEATURE_THRESHOLDS.raftUnstoredBatches * this.region.batchBytes) return false;
    return log.lastIndex - log.committed < MAX_OPEN_ENTRIES;
  }

  /** Proposes a log entry with the writes since the previous cut, if there are any. */
  cut(): void {
    const bytes = this.region.data.cut(this.region.core.log.lastIndex + 1);
    if (bytes !== null) this.led!.propose('data', bytes);
    this.isCutAfterPause = this.isPaused;
  }

  releaseReplies(): void {
    const { log } = this.region.core;
    if (this.led === null || this.operation === 'depose' || this.applied === log.committed) return;
    // Release replies only for a commit in this leader's term: a later leader may have committed different log entries
    // at the same indexes.
    if (log.termAt(log.committed) !== this.led.term) return;
    this.applied = log.committed;
    this.region.data.committed(log.committed);
  }

  step(): void {
    const { log, leadership } = this.region.core;
    this.releaseReplies();
    if (this.operation !== null) return;
    if (this.led !== null) {
      if (!this.serves || this.wanted === 'following') this.depose();
      else if (this.isPaused !== (this.wanted === 'paused')) this.pause(!this.isPaused);
    } else if (this.repair.failure !== null) {
      // Keep processing splits even without data, because the leader takes no snapshot until a majority has created the
      // region of its last split.
      if (this.applied < log.committed) this.applyBatch();
    } else if (this.needsLoad) {
      if (!this.isSaving) this.load();
    } else if (this.applied < log.committed) this.applyBatch();
    else if (leadership && this.applied === log.lastIndex && this.wanted !== 'following') this.lead(leadership);
  }

  /**
   * Saves a snapshot. `begun` receives the log position that the file reflects, or null if the data matches no log
   * position. On a leader that position may not be committed yet.
   */
  save(path: string, isUrgent: boolean, begun: (position: LogPosition | null) => void, done: Done): void {
    this.operation = 'save';
    this.isSaving = true;
    const onBegun = (): void => {
      const { log } = this.region.core;
      if (this.serves) this.cut();
      const index = this.serves ? log.lastIndex : this.applied;
      begun(this.isValid ? { index, term: log.termAt(index) } : null);
      this.finishOperation();
    };
    const onDone: Done = (error) => {
      if (this.operation === 'save') this.operation = null;
      this.isSaving = false;
      done(error);
      this.region.wake();
    };
    this.region.data.save(path, onBegun, onDone, isUrgent);
  }

  private finishOperation(): void {
    this.operation = null;
    this.region.wake();
  }

  private load(): void {
    const { snapshot } = this.region.store;
    this.operation = 'load';
    this.region.core.freshness.forget();
    this.region.publish();
    this.region.data.load(snapshot?.path ?? null, (error) => {
      if (error) return this.region.fail(error);
      this.applied = snapshot?.head.index ?? 0;
      this.needsLoad = false;
      this.finishOperation();
    });
  }

  private applyBatch(): void {
    const { core, data, batchBytes, nextChild } = this.region;
    const batch = core.log.read(this.applied + 1, core.log.committed, batchBytes);
    // Look only for the split that creates `nextChild`; this node has already executed any other split.
    const splitAt = batch.findIndex((entry) => entry.kind === 'split' && childOfSplit(entry) === nextChild);
    if (splitAt === 0) return this.split(batch[0].index);
    const last = this.applied + (splitAt < 0 ? batch.length : splitAt);
    const entries = batch.filter((entry) => entry.kind === 'data' && entry.index <= last);
    const done = (failure: ApplyFailure | null): void => {
      if (failure !== null) {
        this.needsLoad = true;
        this.repair.begin(failure);
      }
      this.applied = last;
      this.finishOperation();
    };
    this.operation = 'apply';
    if (entries.length > 0 && this.repair.failure === null) data.apply(entries, done);
    else done(null);
  }

  private split(index: number): void {
    const { store, core, nextChild } = this.region;
    if (this.isSaving || !this.writer.isFree || core.log.stored < index) return;
    if (!this.writer.attempt(() => store.fork(nextChild, index))) return;
    this.region.splitOff(this.repair.failure === null ? index : 0);
    this.applied = index;
    this.region.wake();
  }

  private lead(leadership: Leadership): void {
    this.operation = 'lead';
    this.region.data.lead(() => {
      this.led = leadership;
      this.finishOperation();
    });
  }

  private pause(isPaused: boolean): void {
    this.operation = 'pause';
    this.isPaused = this.isCutAfterPause = false;
    this.region.data.pauseWrites(isPaused, () => {
      this.isPaused = isPaused;
      this.finishOperation();
    });
  }

  private depose(): void {
    this.operation = 'depose';
    this.region.publish();
    this.region.data.depose((needsRebuild) => {
      if (needsRebuild)
        this.region.report('this node lost leadership with uncommitted writes in memory, so the data is loaded again');
      this.needsLoad = needsRebuild;
      this.led = null;
      this.isPaused = this.isCutAfterPause = false;
      this.finishOperation();
    });
  }
}
