/** What a leader knows about one follower, and how much it may send to it. */
import Denque from 'denque';
import { sizeOfEntry } from './raft-log.ts';
import type { LogEntry, NodeId, Space } from './raft-types.ts';

/**
 * Tracks a follower's log position and the log entries in flight. After a rejection it probes backwards for the last
 * common log entry.
 */
export class FollowerProgress {
  readonly id: NodeId;
  isVoter = false;
  /** The index up to which the follower has stored the leader's log. */
  match = 0;
  /**
   * The leader's newest broadcast when `match` last rose. An answer to a later one was made after that acknowledgement.
   */
  matchNumber = 0;
  /** True if it has denied log entries that it had acknowledged. The driver resets it. */
  hasLostEntries = false;
  /** The next log entry to send. */
  next: number;
  /** The newest broadcast that it has answered. */
  number = 0;
  /** The follower refuses votes for this many ms after it has received that broadcast. */
  promiseMs = Infinity;
  heardAtMs = -Infinity;
  /** When it last reached the end that the log had shortly before. */
  caughtUpAtMs = -Infinity;
  removedAtMs = Infinity;
  /** No snapshot goes to it before this time; Infinity while one is on its way. */
  snapshotAtMs = -Infinity;
  /** The number of snapshots that it has received since `match` last moved. */
  unusedSnapshots = 0;
  /** The number of snapshot transfers to it that have failed in a row. */
  failedTransfers = 0;
  /** The index of a log entry that it cannot apply, which keeps it from leading, or 0 while its data is sound. */
  failedIndex = 0;
  /** What its last answer has said of its disk. */
  space: Space = 'ok';
  /** The first and the last of the answers in a row that have said `none`. */
  noSpaceSinceMs = Infinity;
  noSpaceAtMs = -Infinity;
  /** The snapshot that it has got last, or is getting. */
  snapshotIndex = 0;
  needsMessage = false;
  /** The bytes that are sent and not yet acknowledged. */
  bytesInFlight = 0;
  newestTimestamp = 0;
  /** A timestamp that the follower made before a broadcast that a majority has answered. */
  confirmedTimestamp = 0;
  private waitingTimestamp = 0;
  private waitingNumber = 0;
  private readonly inFlight = new Denque<{ lastIndex: number; bytes: number }>();
  /** How far the last probe went back; 0 while log entries flow. */
  private probeStep = 0;
  private goalIndex = 0;
  private goalUntilMs = -Infinity;

  constructor(id: NodeId, next: number) {
    this.id = id;
    this.next = next;
  }

  /** True while the leader searches for the last common log entry, with messages that carry no log entries. */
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
   * Moves `next` back after a rejection, in steps that double. It tries the base of the log before it settles for a
   * snapshot.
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
   * Forgets what the follower has acknowledged, because its disk is an old copy. It has caught up when it reaches
   * `lastIndex`.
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

  /** Advances the timestamps when the broadcast `number` begins. One timestamp at a time waits for its confirmation. */
  advanceTimestamps(number: number, confirmed: number): void {
    if (this.waitingNumber > confirmed) return;
    this.confirmedTimestamp = this.waitingTimestamp;
    this.waitingTimestamp = this.newestTimestamp;
    this.waitingNumber = number;
  }
}
