/** Parses a range of the replication stream into records, and follows its SELECT, MULTI and EXEC. */

import { newPooledBuffer } from '../../../native-free-shm/system-room.ts';
import { Args } from '../../resp/args.ts';
import { NEED_MORE, RequestReader } from '../../resp/request-reader.ts';
import type { StreamLog } from './stream-log.ts';
import type { StreamMark } from './stream-marks.ts';

/** Bytes that are copied out of the stream at once, unless a record is longer. */
const WINDOW_BYTES = 64 * 1024;
/** A reply cannot be much longer. */
const MAX_TRANSACTION_BYTES = 2 ** 30;
const NO_BYTES = Buffer.alloc(0);

/** What `next` has found. A `control` record is SELECT, MULTI or EXEC. */
export type Found = 'command' | 'control' | 'end' | 'gone' | 'too large';

/** Reads the records of the stream from a mark up to `end`, one per call of `next`, for the change feed. */
export class FeedRecords {
  /** The last record. Its buffer is a private copy that is not used again. */
  readonly args = new Args(16);
  /** The stream offset behind the last record. */
  offset: number;
  db: number;
  inTransaction = false;
  private transactionStart = 0;
  private readonly log: StreamLog;
  private readonly end: number;
  private readonly reader = new RequestReader();
  private window: Buffer = NO_BYTES;
  /** The index of `offset` in the window. */
  private at = 0;

  constructor(log: StreamLog, from: StreamMark, end: number) {
    this.log = log;
    this.offset = from.offset;
    this.db = from.db;
    this.end = end;
    // The server has accepted these commands already.
    this.reader.maxBulkBytes = Number.MAX_SAFE_INTEGER;
  }

  /** Reads the next record into `args`. Returns 'end' if no whole record is left in the range. */
  next(): Found {
    const { reader, args } = this;
    if (!this.inTransaction) this.transactionStart = this.offset;
    for (;;) {
      const { window, at } = this;
      const next = at === window.length ? NEED_MORE : reader.read(window, at, window.length, args);
      if (next >= 0) return this.take(next);
      // The stream has no other protocol error than a frame of 2 GiB.
      const stop = next === NEED_MORE ? this.copyMore() : 'too large';
      if (stop !== null) return stop;
    }
  }

  /** Makes a longer window that begins with the incomplete record. */
  private copyMore(): Found | null {
    const copied = this.window.length - this.at;
    const needed = copied === 0 ? 1 : Math.max(this.reader.needBytes, copied + 1);
    const left = this.end - this.offset;
    const allowed = this.transactionStart + MAX_TRANSACTION_BYTES - this.offset;
    if (needed > left) return 'end';
    if (needed > allowed) return 'too large';
    this.reader.forget();
    this.window = newPooledBuffer(Math.min(Math.max(needed + WINDOW_BYTES, 2 * copied), left, allowed));
    this.at = 0;
    return this.log.read(this.offset, this.window) === this.window.length ? null : 'gone';
  }

  private take(next: number): Found {
    const { args } = this;
    this.offset += next - this.at;
    this.at = next;
    if (args.count === 0) return 'control';
    if (args.count === 2 && args.equalsIgnoreCase(0, 'select')) this.db = Number(args.text(1));
    else if (args.equalsIgnoreCase(0, 'multi')) this.inTransaction = true;
    else if (args.equalsIgnoreCase(0, 'exec')) this.inTransaction = false;
    else return 'command';
    return 'control';
  }
}
