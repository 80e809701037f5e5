/**
 * One FEED READ: checks the client's position, and collects the transactions after it (docs/guide/feed.md).
 *
 * Invariant 1: parsing begins at a mark of the stream, never at a position that a client has sent.
 * Invariant 2: the position moves over whole transactions only.
 */

import { ERR } from '../../../engine/api/errors.ts';
import { replacesPrevious } from '../../../engine/api/records/wrapped-records.ts';
import { isAllocationFailure } from '../../../env/thrown.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import { FeedRecords } from '../../../storage/backlog/feed-records.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import type { KeptHistory } from '../../../storage/backlog/stream-marks.ts';
import type { FeedChanges } from './feed-changes.ts';

/**
 * A call starts no further transaction after reading this many bytes of the replication stream, so that other clients
 * are not starved.
 */
const STEP_BYTES = 512 * 1024;
const FIRST_BYTES = 256;

export const FEED_ERROR = {
  off: 'FEEDOFF the change feed is off: set feed-backlog-size',
  offAtLeader: 'FEEDOFF the change feed is off at the leader: set feed-backlog-size on all members',
  regions: 'FEEDOFF a Raft group with several regions has no change feed',
  standby: 'TRYAGAIN only the leader serves the change feed, and this member is not the leader',
  notBegun: 'FEEDOFF this server has no replication history yet',
  unknown: 'FEEDUNKNOWN the position is not in the history of this server',
  gone: 'FEEDGONE the changes at the position are no longer kept',
  'too large': 'FEEDGONE the transaction at the position is larger than 1 GiB',
  ahead: 'FEEDAHEAD this replica has not reached the position yet',
  invalid: 'FEEDINVALID no transaction begins at the position',
  malformed: 'FEEDINVALID a position is <replication id>-<offset>, $ or -',
} as const;

export interface FeedPosition {
  readonly id: string;
  readonly offset: number;
}

/** Returns a position as clients see and send it: `<replication id>-<offset>`. */
export function positionText(id: string, offset: number): string {
  return `${id}-${offset}`;
}

/** Returns the error reply if the change feed is unavailable, or null. */
export function feedRefusal(log: StreamLog): string | null {
  if (log.marks.feedBytes === 0) return FEED_ERROR.off;
  return log.isOpen ? null : FEED_ERROR.notBegun;
}

/** Call `advance` until it returns true or the client stops waiting, then call `answer`. */
export class FeedRead {
  private readonly log: StreamLog;
  private readonly changes: FeedChanges;
  private readonly maxEntries: number;
  private id: string;
  private offset: number;
  /** The database selected at the current position, or null until the position has been validated. */
  private db: number | null = null;
  private head = 0;
  private error: string | null = null;
  /** The encoded changes of all entries, concatenated. */
  private readonly written = new ReplyWriter(FIRST_BYTES);
  /** Three numbers for each entry: the offset after it, the number of its changes, and their end in `written`. */
  private readonly entries: number[] = [];

  constructor(log: StreamLog, from: FeedPosition, changes: FeedChanges, maxEntries: number) {
    this.log = log;
    this.id = from.id;
    this.offset = from.offset;
    this.changes = changes;
    this.maxEntries = maxEntries;
  }

  /**
   * Reads further transactions. Returns false if it reached the end of the replication stream without a result, so the
   * client may block.
   */
  advance(): boolean {
    const history = this.log.history();
    this.error = this.log.isStandby ? FEED_ERROR.unknown : (feedRefusal(this.log) ?? this.refusal(history));
    if (this.error !== null) return true;
    this.id = history.id;
    this.head = history.head;
    if (this.offset === this.head) return false;
    const error = this.readRecords();
    // Check the history again: a full synchronization may have replaced the backlog during the read.
    this.error = this.isIn(this.log.history()) ? error : FEED_ERROR.unknown;
    return this.error !== null || this.entries.length > 0 || this.offset < this.head;
  }

  /**
   * Returns the error reply, or null. Allocation failures are caught here, because a blocked read runs outside any
   * command and nothing else would catch them.
   */
  private readRecords(): string | null {
    try {
      return this.checkPosition() ?? this.collect();
    } catch (error) {
      if (!isAllocationFailure(error)) throw error;
      return ERR.NO_BUFFER;
    }
  }

  private isIn({ id, secondId, secondOffset }: KeptHistory): boolean {
    return this.id === id || (this.id === secondId && this.offset <= secondOffset);
  }

  private refusal(history: KeptHistory): string | null {
    if (!this.isIn(history)) return FEED_ERROR.unknown;
    if (this.offset > history.head) return this.log.follows ? FEED_ERROR.ahead : FEED_ERROR.invalid;
    return this.offset < history.oldest ? FEED_ERROR.gone : null;
  }

  /**
   * Verifies that the position is a transaction boundary, and finds the database selected there. Returns the error
   * reply, or null.
   */
  private checkPosition(): string | null {
    if (this.db !== null) return null;
    const mark = this.log.markUpTo(this.offset);
    if (mark === null) return FEED_ERROR.gone;
    const records = new FeedRecords(this.log, mark, this.offset);
    let found = records.next();
    while (found === 'command' || found === 'control') found = records.next();
    if (found === 'gone') return FEED_ERROR.gone;
    if (records.offset !== this.offset || records.inTransaction) return FEED_ERROR.invalid;
    this.db = records.db;
    return null;
  }

  /** Collects transactions into `entries`. Returns the error, or null. */
  private collect(): string | null {
    const { entries, written } = this;
    const records = new FeedRecords(this.log, { offset: this.offset, db: this.db! }, this.head);
    const stop = this.offset + STEP_BYTES;
    let changes = 0;
    /** The state of the output before the last record. */
    let [lastPos, lastChanges] = [0, 0];
    while (this.offset < stop && entries.length < 3 * this.maxEntries) {
      const found = records.next();
      if (found === 'end') break;
      // Return the entries collected so far, if any. The client's next call then gets the error.
      if (found === 'gone' || found === 'too large') return entries.length > 0 ? null : FEED_ERROR[found];
      if (found === 'command') {
        if (changes > 0 && replacesPrevious(records.args)) {
          written.rewind(lastPos);
          changes = lastChanges;
        }
        lastPos = written.pos;
        lastChanges = changes;
        if (this.changes.write(records.db, records.args, written)) changes++;
      }
      if (records.inTransaction) continue;
      this.offset = records.offset;
      this.db = records.db;
      if (changes > 0) entries.push(this.offset, changes, written.pos);
      changes = 0;
    }
    return null;
  }

  /** Writes what `advance` has found. */
  answer(reply: ReplyWriter): void {
    if (this.error !== null) return reply.error(this.error);
    const { entries, written, id } = this;
    // Check the history again: after CLIENT UNBLOCK the reply is written later than the read, and a deposed Raft leader
    // may have lost these changes in between.
    if (entries.length > 0 && !this.isIn(this.log.history())) return reply.error(FEED_ERROR.unknown);
    reply.array(3);
    reply.bulkText(positionText(id, this.offset));
    reply.array(entries.length / 3);
    for (let i = 0; i < entries.length; i += 3) {
      reply.array(2);
      reply.bulkText(positionText(id, entries[i]));
      reply.array(entries[i + 1]);
      reply.raw(written.buf, i === 0 ? 0 : entries[i - 1], entries[i + 2]);
    }
    reply.integer(this.head - this.offset);
  }
}
