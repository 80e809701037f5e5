/** Takes snapshots and compacts the log; sends snapshots to followers, and installs snapshots from the leader. */
import { DamageError } from '../../../storage/files/damage.ts';
import { NO_BYTES } from '../core/raft-log.ts';
import { NOBODY, type SnapshotHead, type SnapshotOffer } from '../core/raft-types.ts';
import { type Done, SAVE_LATER } from '../region-ports.ts';
import type { DataDriver } from './data-driver.ts';
import type { DriverContext } from './driver-context.ts';
import type { LogWriter } from './log-writer.ts';

const RETRY_ELECTIONS = 5;
/** A snapshot taken only to free disk space waits for this many times the duration of the previous snapshot. */
const REST_FACTOR = 9;
/** The REST_FACTOR delay ends early when the data has shrunk to this fraction of its peak size. */
const SHRUNK_SHARE = 0.75;
const POSTPONE_MS = 250;
/** An urgent snapshot retries sooner, because the gaps between values that are journalled in parts can be short. */
const URGENT_POSTPONE_MS = 5;
/** A snapshot becomes urgent when the log has grown by this multiple of `snapshotAfterBytes`. */
const URGENT_FACTOR = 2;
const NO_DATA = 'this node has discarded its data';

/** A snapshot that is being written or has not been adopted yet. */
interface Draft {
  readonly path: string;
  readonly storedBytes: number;
  readonly beganAtMs: number;
  readonly waiting: readonly Done[];
  head: SnapshotHead | null;
}

/**
 * Manages the snapshots of one region. `request` and `receive` only enqueue work; `step` performs it during the
 * region's turn.
 */
export class RegionSnapshots {
  private readonly region: DriverContext;
  private readonly writer: LogWriter;
  private readonly driver: DataDriver;
  private readonly waiting: Done[] = [];
  private draft: Draft | null = null;
  private received: { offer: SnapshotOffer; path: string } | null = null;
  /** The writer's `storedBytes` at the newest snapshot. */
  private coveredBytes = 0;
  private retryAtMs = -Infinity;
  /** After a failed save, no new save starts before this time, not even for a repair. */
  private failedUntilMs = -Infinity;
  private postponedUntilMs = -Infinity;
  private restUntilMs = -Infinity;
  private hasFailed = false;
  /** The highest snapshot size estimate since the last snapshot started. */
  private peakBytes = 0;
  private sending = 0;

  constructor(region: DriverContext, writer: LogWriter, driver: DataDriver) {
    this.region = region;
    this.writer = writer;
    this.driver = driver;
  }

  request(done: Done): void {
    this.waiting.push(done);
  }

  receive(offer: SnapshotOffer, path: string): void {
    if (this.received) this.region.store.discard(this.received.path);
    this.received = { offer, path };
  }

  step(nowMs: number): void {
    const { space } = this.region.host;
    if (this.received) this.consider(this.received.offer, this.received.path, nowMs);
    if (this.draft) space.lend();
    this.peakBytes = Math.max(this.peakBytes, space.snapshotBytes);
    if (this.draft) this.adopt(this.draft);
    else if (this.driver.repair.failure) for (const done of this.waiting.splice(0)) done(new Error(NO_DATA));
    else if (!this.diskAllows(this.nextIndex)) for (const done of this.waiting.splice(0)) done(this.diskError());
    else if (this.isDue(nowMs) && this.driver.maySave && this.region.isSettled && space.lend()) this.save(nowMs);
    if (space.isLow) this.dropKeptLog();
    this.send(nowMs);
  }

  /** The last log index that a snapshot started now would cover. */
  private get nextIndex(): number {
    return this.driver.serves ? this.region.core.log.lastIndex : this.driver.applied;
  }

  /**
   * Returns true if the disk state permits a snapshot at `index`. A node whose disk is too full for log entries can
   * still write a snapshot into its reserve, if its persisted log reaches `index`.
   */
  private diskAllows(index: number): boolean {
    const { disk } = this.writer;
    return disk === 'ok' || (disk === 'full' && this.region.host.space.isLow && this.region.core.log.stored >= index);
  }

  private dropKeptLog(): void {
    const { snapshot, firstIndex } = this.region.store;
    if (snapshot !== null && firstIndex <= snapshot.head.index && this.writer.isFree) this.writer.compact(0);
  }

  /** Returns true if this node or a follower needs the space that a snapshot may free. */
  private isSpaceWanted(nowMs: number): boolean {
    const { space } = this.region.host;
    const { leadership } = this.region.core;
    const hasShrunk = space.snapshotBytes < SHRUNK_SHARE * this.peakBytes;
    if (nowMs < this.restUntilMs && !hasShrunk) return space.spentShare > 0.5 && !this.hasFailed;
    if (space.isLow) return true;
    if (leadership) for (const one of leadership.followers) if (leadership.isOutOfSpace(one, nowMs)) return true;
    return false;
  }

  private diskError(): Error {
    return new Error(this.writer.disk === 'full' ? 'the disk is full' : 'the disk has failed');
  }

  private get isLogLong(): boolean {
    return this.writer.storedBytes - this.coveredBytes >= this.region.host.limits.snapshotAfterBytes;
  }

  /**
   * Returns true if the next snapshot must not wait for a slow replica: the disk would fill, or memory is the only copy
   * of the data.
   */
  private isUrgent(nowMs: number): boolean {
    const { host, core, store } = this.region;
    const failedIndex = core.leadership?.highestFailedIndex(nowMs) ?? 0;
    if (host.space.isLow || failedIndex > (store.snapshot?.head.index ?? 0)) return true;
    return this.writer.storedBytes - this.coveredBytes >= URGENT_FACTOR * host.limits.snapshotAfterBytes;
  }

  private isDue(nowMs: number): boolean {
    if (nowMs < this.postponedUntilMs) return false;
    const { core } = this.region;
    if (this.waiting.length > 0) return true;
    const snapshotIndex = this.region.store.snapshot?.head.index ?? 0;
    // A follower needs a snapshot for its repair. Until that snapshot exists, this node's memory may be the only copy
    // of the data.
    const failedIndex = core.leadership?.highestFailedIndex(nowMs) ?? 0;
    if (failedIndex > snapshotIndex) return this.driver.applied >= failedIndex && nowMs >= this.failedUntilMs;
    const freesSpace = this.driver.applied > snapshotIndex && this.isSpaceWanted(nowMs);
    if (!freesSpace && (!this.isLogLong || nowMs < this.retryAtMs)) return false;
    // Do not compact during a transfer: the follower that receives the current snapshot will need the log entries after
    // it.
    if (this.sending > 0) return false;
    // Wait while the state machine is catching up, because a snapshot would cover little of the log.
    return this.driver.applied - snapshotIndex > core.log.lastIndex - this.driver.applied;
  }

  private save(beganAtMs: number): void {
    const { store, core, shards } = this.region;
    const { storedBytes } = this.writer;
    const waiting = this.waiting.splice(0);
    const draft: Draft = { path: store.newSnapshotPath(), storedBytes, beganAtMs, waiting, head: null };
    this.draft = draft;
    this.peakBytes = 0;
    this.driver.save(
      draft.path,
      this.isUrgent(beganAtMs),
      (position) => {
        draft.head = position && { ...position, members: core.log.membersAt(position.index), shards };
      },
      (error) => {
        if (error?.message === SAVE_LATER) this.postpone(draft);
        else if (error) this.drop(draft, error);
      },
    );
  }

  /**
   * Makes a saved draft the current snapshot. A leader's file contains writes that were uncommitted when it was taken,
   * so it is adopted only after exactly those log entries have committed.
   */
  private adopt(draft: Draft): void {
    const { store, core, host } = this.region;
    const { head } = draft;
    if (this.driver.isSaving) return;
    if (head && head.index <= (store.snapshot?.head.index ?? 0)) return this.drop(draft, null);
    if (!head || !core.log.has(head)) return this.drop(draft, new Error('the leader has changed'));
    if (!this.diskAllows(head.index)) return this.drop(draft, this.diskError());
    // A leader's file can cover a log entry that later failed to apply during this node's own reload. Such a file is
    // valid if its last log entry is committed; an older file is useless.
    const { failure } = this.driver.repair;
    if (failure && head.index < failure.index) return this.drop(draft, new Error(NO_DATA));
    if (core.log.stored < head.index || this.writer.isBusy) return;
    // Wait for `applied` to reach the snapshot. That implies the commit, and the end of any reload, which reads the old
    // snapshot and the log entries after it.
    if (failure ? core.log.committed < head.index : !this.hasReached(head)) return;
    if (!this.writer.attempt(() => store.adoptSnapshot(draft.path, head)))
      return this.writer.disk === 'ok' ? undefined : this.drop(draft, this.diskError());
    host.space.renew();
    this.driver.repair.onSnapshot(head.index);
    this.writer.compact(host.limits.logKeepBytes);
    this.coveredBytes = draft.storedBytes;
    this.region.report(`saved a snapshot at log entry ${head.index}`);
    this.end(draft, null);
  }

  private hasReached(head: SnapshotHead): boolean {
    return this.driver.isValid && this.driver.applied >= head.index;
  }

  private postpone(draft: Draft): void {
    const { store, host } = this.region;
    store.discard(draft.path);
    this.draft = null;
    this.waiting.push(...draft.waiting);
    this.postponedUntilMs = host.nowMs() + (this.isUrgent(host.nowMs()) ? URGENT_POSTPONE_MS : POSTPONE_MS);
  }

  private drop(draft: Draft, error: Error | null): void {
    const { store, host } = this.region;
    store.discard(draft.path);
    this.retryAtMs = host.nowMs() + RETRY_ELECTIONS * host.timing.electionMs;
    if (error) this.failedUntilMs = host.nowMs() + host.timing.electionMs;
    // Match the error code in the message, because the error arrives from another thread as a string.
    if (error && /^(ENOSPC|EDQUOT):/.test(error.message)) host.space.release(0, () => {});
    if (error) this.region.report(`could not save a snapshot: ${error.message}`);
    this.end(draft, error);
  }

  private end(draft: Draft, error: Error | null): void {
    const { host } = this.region;
    const nowMs = host.nowMs();
    this.restUntilMs =
      nowMs + Math.max(RETRY_ELECTIONS * host.timing.electionMs, REST_FACTOR * (nowMs - draft.beganAtMs));
    this.hasFailed = error !== null;
    this.draft = null;
    this.region.publish();
    for (const done of draft.waiting) done(error);
  }

  private send(nowMs: number): void {
    const { core, store, peers, host } = this.region;
    const { leadership } = core;
    if (!leadership || !store.snapshot) return;
    // Start no further transfer while a snapshot is due: failing, overlapping transfers would postpone it forever.
    if (this.sending > 0 && this.isLogLong) return;
    const to = leadership.takeSnapshotReceiver(store.snapshot.head.index, nowMs);
    if (to === NOBODY) return;
    const { head, path } = store.snapshot;
    this.sending++;
    this.region.report(`sends the snapshot at log entry ${head.index} to node ${to}`);
    peers.sendSnapshot({ from: core.id, to, term: core.term, head }, path, (error) => {
      this.sending--;
      if (error) this.region.report(`could not send the snapshot to node ${to}: ${error.message}`);
      else this.retryAtMs = host.nowMs() + host.timing.electionMs;
      leadership.snapshotEnded(to, error === null, host.nowMs());
      if (error instanceof DamageError && store.snapshot?.path === path) this.replaceDamaged();
    });
  }

  /** Requests a new snapshot to replace a corrupt file. The data is still intact in memory. */
  private replaceDamaged(): void {
    if (this.draft || this.waiting.length > 0) return;
    // Propose a no-op, because a new snapshot is adopted only if it has a higher log index.
    if (this.driver.mayCut) this.region.core.leadership!.propose('noop', NO_BYTES);
    this.request(() => {});
  }

  private consider(offer: SnapshotOffer, path: string, nowMs: number): void {
    const { core, store } = this.region;
    const mustWait = this.writer.isWriting || !this.driver.isIdleFollower || this.driver.isSaving;
    const { head } = offer;
    // If a repair snapshot ends within the local log, keep the log, because later log entries may have been
    // acknowledged. The log must first be persisted up to the snapshot.
    const keepsLog = core.failedIndex > 0 && core.failedIndex <= head.index && core.canStore && core.log.has(head);
    if ((mustWait || (keepsLog && core.log.stored < head.index)) && offer.term >= core.term) return;
    this.received = null;
    const isCurrent = offer.to === core.id && offer.term >= core.term;
    const isNeeded = core.needsSnapshot(offer, nowMs) || (keepsLog && isCurrent);
    if (!isNeeded || !this.install(head, path, keepsLog)) store.discard(path);
  }

  private install(head: SnapshotHead, path: string, keepsLog: boolean): boolean {
    const { core, store } = this.region;
    // This node has missed splits. Create the new regions first, so that a crash cannot leave this region owning shards
    // that its snapshot lacks.
    while (this.region.shards.end > head.shards.end)
      if (!this.writer.attempt(() => this.region.splitOff(0))) return false;
    if (!this.writer.attempt(() => store.adoptSnapshot(path, head))) return false;
    this.driver.repair.onSnapshot(head.index);
    if (keepsLog) this.writer.compact(this.region.host.limits.logKeepBytes);
    else {
      this.writer.resetLog(head.index);
      core.installed(head);
    }
    this.region.host.space.renew();
    this.coveredBytes = this.writer.storedBytes;
    this.driver.needsLoad = true;
    this.region.report(`installed the leader's snapshot at log entry ${head.index}`);
    return true;
  }
}
