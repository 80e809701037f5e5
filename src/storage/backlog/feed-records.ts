/** Parses a range of the replication stream into records, and tracks the state that SELECT, MULTI and EXEC set. */

import { newPooledBuffer } from '../../../native-free-shm/available-memory.ts';
import { Args } from '../../resp/args.ts';
import { NEED_MORE, RequestReader } from '../../resp/request-reader.ts';
import type { StreamLog } from './stream-log.ts';
import type { StreamMark } from './stream-marks.ts';

/** How many bytes are copied out of the stream at a time. The window is enlarged for a longer record. */
const WINDOW_BYTES = 64 * 1024;
/** The largest transaction that is read, because a reply cannot be much longer than this. */
const MAX_TRANSACTION_BYTES = 2 ** 30;
const NO_BYTES = Buffer.alloc(0);

/**
 * The result of `next`. A `control` record is SELECT, MULTI or EXEC. `gone` means that the backlog no longer contains
 * the bytes.
 */
export type Found = 'command' | 'control' | 'end' | 'gone' | 'too large';

/** Reads the records of the stream from a mark up to `end`, one per call of `next`, for the change feed. */
export class FeedRecords {
  /**
   * The arguments of the last record read. Their buffer is a private copy that is never reused, so the caller may keep
   * it.
   */
  readonly args = new Args(16);
  /** The replication offset after the last record read. */
  offset: number;
  db: number;
  inTransaction = false;
  private transactionStart = 0;
  private readonly log: StreamLog;
  private readonly end: number;
  private readonly reader = new RequestReader();
  private window: Buffer = NO_BYTES;
  /** The index in `window` that corresponds to `offset`. */
  private at = 0;

  constructor(log: StreamLog, from: StreamMark, end: number) {
    this.log = log;
    this.offset = from.offset;
    this.db = from.db;
    this.end = end;
    // No length limit applies, because the server has already accepted these commands.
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
      // The only protocol error that can occur in the stream is a frame of 2 GiB or more.
      const stop = next === NEED_MORE ? this.copyMore() : 'too large';
      if (stop !== null) return stop;
    }
  }

  /**
   * Replaces the window with a longer one that starts at the incomplete record. Returns null on success, or the reason
   * why reading must stop.
   */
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
