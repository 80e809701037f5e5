/**
 * The core's view of the log. The newest log entries are kept in memory; for older log entries, only the indexes at
 * which the term or the membership changes are kept.
 */
import { decodeMembers, NO_MEMBERS } from './members.ts';
import type { LogEntry, LogPosition, Members, SnapshotHead } from './raft-types.ts';

export interface StoredEntries {
  read(first: number, last: number, maxBytes: number): LogEntry[];
}

export const NO_TERM = -1;
export const NO_BYTES = new Uint8Array(0);
/** A fixed overhead added to each log entry's size, so that byte limits also bound the number of log entries. */
const ENTRY_OVERHEAD = 64;

/** Returns the size of a log entry for the purpose of limits: its payload plus a fixed overhead. */
export function sizeOfEntry(entry: LogEntry): number {
  return entry.bytes.length + ENTRY_OVERHEAD;
}

/**
 * Tracks the indexes, terms and memberships of a log. Caches the newest log entries and reads older ones from
 * `storage`, but never writes to `storage`.
 */
export class RaftLog {
  lastIndex = 0;
  /** Log entries up to here are on stable storage. */
  stored = 0;
  committed = 0;
  recentBytes = 0;
  private readonly storage: StoredEntries;
  /** The first index of each term. Element 0 is the base: the position just before the oldest log entry. */
  private terms: LogPosition[] = [{ index: 0, term: 0 }];
  private memberships = [{ index: 0, members: NO_MEMBERS }];
  /** The in-memory tail of the log. It includes all log entries that are not persisted yet. */
  private recent: LogEntry[] = [];

  constructor(storage: StoredEntries) {
    this.storage = storage;
  }

  get baseIndex(): number {
    return this.terms[0].index;
  }

  get lastTerm(): number {
    return this.terms[this.terms.length - 1].term;
  }

  /** The latest membership. A membership change takes effect as soon as it is appended, before it commits. */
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

  /**
   * Returns log entries from `first` to at most `last`. Returns at least one log entry, and stops once their total size
   * reaches `maxBytes`.
   */
  read(first: number, last: number, maxBytes: number): LogEntry[] {
    const firstRecent = this.lastIndex - this.recent.length + 1;
    if (first < firstRecent) return this.storage.read(first, Math.min(last, firstRecent - 1), maxBytes);
    let end = first;
    for (let bytes = 0; end <= last && bytes < maxBytes; end++) bytes += sizeOfEntry(this.recent[end - firstRecent]);
    return this.recent.slice(first - firstRecent, end - firstRecent);
  }

  append(entry: LogEntry): void {
    this.extend(entry);
    this.recent.push(entry);
    this.recentBytes += sizeOfEntry(entry);
  }

  /** Registers the next already persisted log entry during startup. */
  restore(entry: LogEntry): void {
    this.extend(entry);
    this.stored = entry.index;
  }

  commit(index: number): void {
    if (index > this.committed) this.committed = index;
  }

  dropAfter(index: number): void {
    if (index < this.committed) throw new Error(`The committed log entry ${index + 1} differs from the leader's`);
    const kept = Math.max(0, this.recent.length - (this.lastIndex - index));
    for (const entry of this.recent.splice(kept)) this.recentBytes -= sizeOfEntry(entry);
    this.terms = this.terms.filter((start) => start.index <= index);
    this.memberships = this.memberships.filter((change) => change.index <= index);
    this.lastIndex = index;
    this.stored = Math.min(this.stored, index);
  }

  /**
   * Resets the log to a snapshot. At startup, `base` may precede the snapshot if the storage has kept older log
   * entries.
   */
  reset(head: SnapshotHead, base: LogPosition = head): void {
    this.terms = [{ index: base.index, term: base.term }];
    this.memberships = [{ index: head.index, members: head.members }];
    this.recent = [];
    this.recentBytes = 0;
    this.lastIndex = this.stored = base.index;
    this.committed = head.index;
  }

  /** Records that log compaction has discarded the log entries up to `index`. */
  compact(index: number): void {
    if (index <= this.baseIndex) return;
    this.terms = [{ index, term: this.termAt(index) }, ...this.terms.filter((start) => start.index > index)];
    while (this.memberships.length > 1 && this.memberships[1].index <= index) this.memberships.shift();
  }

  /**
   * Evicts persisted log entries from the cache: all up to `usedIndex`, and later ones while the cache exceeds
   * `maxBytes`.
   */
  release(usedIndex: number, maxBytes: number): void {
    let count = 0;
    for (const entry of this.recent) {
      if (entry.index > this.stored || (entry.index > usedIndex && this.recentBytes <= maxBytes)) break;
      this.recentBytes -= sizeOfEntry(entry);
      count++;
    }
    if (count > 0) this.recent.splice(0, count);
  }

  private extend({ index, term, kind, bytes }: LogEntry): void {
    if (index !== this.lastIndex + 1) throw new Error(`Log entry ${index} cannot follow log entry ${this.lastIndex}`);
    if (term !== this.lastTerm) this.terms.push({ index, term });
    if (kind === 'members' && index > this.membersIndex)
      this.memberships.push({ index, members: decodeMembers(bytes) });
    this.lastIndex = index;
  }
}
