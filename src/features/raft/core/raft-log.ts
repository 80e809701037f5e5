/** The log as the core sees it. Memory holds the newest rounds, and of the others only where terms and members change. */
import { decodeMembers, NO_MEMBERS } from './members.ts';
import type { LogPosition, Members, Round, SnapshotHead } from './raft-types.ts';

export interface StoredRounds {
  read(first: number, last: number, maxBytes: number): Round[];
}

export const NO_TERM = -1;
export const NO_BYTES = new Uint8Array(0);
/** What a round costs besides its bytes, so that limits in bytes also bound the number of rounds. */
const ROUND_OVERHEAD = 64;

/** Returns the size that a round counts for in limits: its bytes and a fixed overhead. */
export function sizeOfRound(round: Round): number {
  return round.bytes.length + ROUND_OVERHEAD;
}

/** Tracks the indexes, terms and members of a log. It caches the newest rounds, reads older ones from `storage`, and never writes there. */
export class RaftLog {
  lastIndex = 0;
  /** Rounds up to here are on stable storage. */
  stored = 0;
  committed = 0;
  recentBytes = 0;
  private readonly storage: StoredRounds;
  /** Where each term begins. The first entry is the base: the position before the oldest round. */
  private terms: LogPosition[] = [{ index: 0, term: 0 }];
  private memberships = [{ index: 0, members: NO_MEMBERS }];
  /** The end of the log, with all rounds that are not stored. */
  private recent: Round[] = [];

  constructor(storage: StoredRounds) {
    this.storage = storage;
  }

  get baseIndex(): number {
    return this.terms[0].index;
  }

  get lastTerm(): number {
    return this.terms[this.terms.length - 1].term;
  }

  /** The newest members. A change of the members counts as soon as it is in the log. */
  get members(): Members {
    return this.memberships[this.memberships.length - 1].members;
  }

  get membersIndex(): number {
    return this.memberships[this.memberships.length - 1].index;
  }

  membersAt(index: number): Members {
    return (this.memberships.findLast((change) => change.index <= index) ?? this.memberships[0]).members;
  }

  termAt(index: number): number {
    if (index > this.lastIndex) return NO_TERM;
    for (let i = this.terms.length - 1; i >= 0; i--) if (this.terms[i].index <= index) return this.terms[i].term;
    return NO_TERM;
  }

  has(position: LogPosition): boolean {
    return this.termAt(position.index) === position.term;
  }

  /** Returns rounds from `first` to at most `last`: at least one, and no further one once they have `maxBytes`. */
  read(first: number, last: number, maxBytes: number): Round[] {
    const firstRecent = this.lastIndex - this.recent.length + 1;
    if (first < firstRecent) return this.storage.read(first, Math.min(last, firstRecent - 1), maxBytes);
    let end = first;
    for (let bytes = 0; end <= last && bytes < maxBytes; end++) bytes += sizeOfRound(this.recent[end - firstRecent]);
    return this.recent.slice(first - firstRecent, end - firstRecent);
  }

  append(round: Round): void {
    this.extend(round);
    this.recent.push(round);
    this.recentBytes += sizeOfRound(round);
  }

  /** Adds the next round that the storage has, at the start. */
  restore(round: Round): void {
    this.extend(round);
    this.stored = round.index;
  }

  commit(index: number): void {
    if (index > this.committed) this.committed = index;
  }

  dropAfter(index: number): void {
    if (index < this.committed) throw new Error(`The committed round ${index + 1} differs from the leader's`);
    const kept = Math.max(0, this.recent.length - (this.lastIndex - index));
    for (const round of this.recent.splice(kept)) this.recentBytes -= sizeOfRound(round);
    this.terms = this.terms.filter((start) => start.index <= index);
    this.memberships = this.memberships.filter((change) => change.index <= index);
    this.lastIndex = index;
    this.stored = Math.min(this.stored, index);
  }

  /** Restarts the log from a snapshot. At the start `base` may lie before it, if the storage has kept older rounds. */
  reset(head: SnapshotHead, base: LogPosition = head): void {
    this.terms = [{ index: base.index, term: base.term }];
    this.memberships = [{ index: head.index, members: head.members }];
    this.recent = [];
    this.recentBytes = 0;
    this.lastIndex = this.stored = base.index;
    this.committed = head.index;
  }

  /** Notes that the storage has dropped the rounds up to `index`. */
  compact(index: number): void {
    if (index <= this.baseIndex) return;
    this.terms = [{ index, term: this.termAt(index) }, ...this.terms.filter((start) => start.index > index)];
    while (this.memberships.length > 1 && this.memberships[1].index <= index) this.memberships.shift();
  }

  /** Frees stored rounds: those up to `usedIndex`, and others while memory holds more than `maxBytes`. */
  release(usedIndex: number, maxBytes: number): void {
    let count = 0;
    for (const round of this.recent) {
      if (round.index > this.stored || (round.index > usedIndex && this.recentBytes <= maxBytes)) break;
      this.recentBytes -= sizeOfRound(round);
      count++;
    }
    if (count > 0) this.recent.splice(0, count);
  }

  private extend({ index, term, kind, bytes }: Round): void {
    if (index !== this.lastIndex + 1) throw new Error(`Round ${index} cannot follow round ${this.lastIndex}`);
    if (term !== this.lastTerm) this.terms.push({ index, term });
    if (kind === 'members' && index > this.membersIndex)
      this.memberships.push({ index, members: decodeMembers(bytes) });
    this.lastIndex = index;
  }
}
