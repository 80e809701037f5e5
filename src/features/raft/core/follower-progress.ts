/** The leader's replication state and flow control for one follower, like Progress in etcd's raft. */
import Denque from 'denque';
import { sizeOfEntry } from './raft-log.ts';
import type { LogEntry, NodeId, Space } from './raft-types.ts';

/**
 * Tracks a follower's log position and the log entries in flight. After a rejection, probes backwards for the last
 * matching log entry.
 */
export class FollowerProgress {
  readonly id: NodeId;
  isVoter = false;
  /** matchIndex: the index up to which the follower has persisted the leader's log. */
  match = 0;
  /**
   * The number of the leader's newest broadcast when `match` last increased. A response to a later broadcast was
   * created after that acknowledgement.
   */
  matchNumber = 0;
  /** True if the follower has reported missing log entries that it had acknowledged. The driver resets this flag. */
  hasLostEntries = false;
  /** nextIndex: the index of the next log entry to send. */
  next: number;
  /** The number of the newest broadcast that the follower has acknowledged. */
  number = 0;
  /** The follower ignores vote requests for this many ms after receiving the broadcast `number`. */
  promiseMs = Infinity;
  heardAtMs = -Infinity;
  /** The last time at which the follower had caught up with a recent last index of the leader's log. */
  caughtUpAtMs = -Infinity;
  removedAtMs = Infinity;
  /** No snapshot is sent to the follower before this time. Infinity while a transfer is in progress. */
  snapshotAtMs = -Infinity;
  /** The number of snapshots that the follower has received since `match` last increased. */
  unusedSnapshots = 0;
  /** The number of consecutive failed snapshot transfers to the follower. */
  failedTransfers = 0;
  /**
   * The index of a log entry that the follower cannot apply, which prevents it from becoming leader, or 0 if its data
   * is intact.
   */
  failedIndex = 0;
  /** The disk space state from the follower's last response. */
  space: Space = 'ok';
  /** The times of the first and last of the consecutive responses that reported the disk space `none`. */
  noSpaceSinceMs = Infinity;
  noSpaceAtMs = -Infinity;
  /** The last log index covered by the snapshot that was last sent, or is being sent, to the follower. */
  snapshotIndex = 0;
  needsMessage = false;
  /** The bytes that are sent and not yet acknowledged. */
  bytesInFlight = 0;
  newestTimestamp = 0;
  /** A follower timestamp created before a broadcast that a majority has since acknowledged (see freshness.ts). */
  confirmedTimestamp = 0;
  private waitingTimestamp = 0;
  private waitingNumber = 0;
  private readonly inFlight = new Denque<{ lastIndex: number; bytes: number }>();
  /** How many log entries the last probe stepped back. 0 during normal replication. */
  private probeStep = 0;
  private goalIndex = 0;
  private goalUntilMs = -Infinity;

  constructor(id: NodeId, next: number) {
    this.id = id;
    this.next = next;
  }

  /** True while the leader searches for the last matching log entry with empty AppendEntries messages. */
  get isProbing(): boolean {
    return this.probeStep > 0;
  }

  recordSpace(space: Space, nowMs: number): void {
    this.space = space;
    this.noSpaceSinceMs = space === 'none' ? Math.min(this.noSpaceSinceMs, nowMs) : Infinity;
    if (space === 'none') this.noSpaceAtMs = nowMs;
  }

  sent(entries: readonly LogEntry[]): void {
    let bytes = 0;
    for (const entry of entries) bytes += sizeOfEntry(entry);
    this.next += entries.length;
    this.inFlight.push({ lastIndex: this.next - 1, bytes });
    this.bytesInFlight += bytes;
  }

  acknowledged(index: number): void {
    if (index > this.match) this.unusedSnapshots = 0;
    this.match = Math.max(this.match, index);
    while (this.inFlight.length > 0 && this.inFlight.peekFront()!.lastIndex <= index)
      this.bytesInFlight -= this.inFlight.shift()!.bytes;
    if (this.match < this.next - 1) return;
    this.next = this.match + 1;
    this.probeStep = 0;
  }

  /**
   * Decreases `next` after a rejection, doubling the step each time. Probes the log's base index before falling back to
   * a snapshot.
   */
  rejected(index: number, lastPossible: number, baseIndex: number): void {
    const isOutdated = index <= this.match || (this.isProbing && index !== this.next - 1);
    if (isOutdated) return;
    this.probeStep = Math.max(1, this.probeStep * 2);
    const guess = Math.min(lastPossible, Math.max(index - this.probeStep, baseIndex));
    this.next = Math.max(this.match, guess) + 1;
    this.inFlight.clear();
    this.bytesInFlight = 0;
    this.needsMessage = true;
  }

  /**
   * Resets the match index because the follower's disk was restored from an old copy. The follower counts as caught up
   * when it reaches `lastIndex`.
   */
  forgetMatch(lastIndex: number): void {
    this.hasLostEntries = true;
    this.match = this.probeStep = 0;
    this.goalIndex = lastIndex;
    this.caughtUpAtMs = this.goalUntilMs = -Infinity;
  }

  measureLag(lastIndex: number, nowMs: number, allowedMs: number): void {
    if (this.match < this.goalIndex) return;
    if (nowMs <= this.goalUntilMs || this.match === lastIndex) this.caughtUpAtMs = nowMs;
    this.goalIndex = lastIndex;
    this.goalUntilMs = nowMs + allowedMs;
  }

  /**
   * Advances the freshness timestamps at the start of the broadcast `number`. Only one timestamp at a time awaits
   * confirmation by a majority.
   */
  advanceTimestamps(number: number, confirmed: number): void {
    if (this.waitingNumber > confirmed) return;
    this.confirmedTimestamp = this.waitingTimestamp;
    this.waitingTimestamp = this.newestTimestamp;
    this.waitingNumber = number;
  }
}
