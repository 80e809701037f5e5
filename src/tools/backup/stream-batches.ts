/** Divides the replication stream into whole transactions. */
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { unwrapRecord } from '../../engine/api/records/wrapped-records.ts';
import { Args } from '../../resp/args.ts';
import { STAR } from '../../resp/ascii.ts';
import { NEED_MORE } from '../../resp/request-reader.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { Records } from './segment-file.ts';
import { isNamed, newReader } from './stream-records.ts';

const KEPT_BYTES = 4 << 20;

/**
 * Buffers the stream, and passes on whole transactions. A transaction with a flush is passed on alone, so that a
 * restore can stop exactly before it.
 *
 *   buf   │ whole transactions │ the open transaction │ an incomplete command │
 *         taken                whole                  parsed                  filled
 */
export class StreamBatches {
  /** Set when the master has sent REPLCONF GETACK. The caller clears it. */
  wantsAck = false;
  private readonly onRecords: (records: Records) => void;
  private readonly inspect: (record: Args) => void;
  private readonly reader = newReader();
  private readonly args = new Args();
  private readonly record = new Args();
  private buf: Buffer = newBuffer(KEPT_BYTES);
  private taken = 0;
  private whole = 0;
  private parsed = 0;
  private filled = 0;
  /** The selected database at `whole`, and at `parsed`. */
  private wholeDb: number;
  private db: number;
  private isInTransaction = false;
  private flush: string | null = null;

  /** `onRecords` must not keep the bytes. `inspect` sees each record as it arrives, except SELECT, MULTI and EXEC. */
  constructor(db: number, onRecords: (records: Records) => void, inspect: (record: Args) => void) {
    this.inspect = inspect;
    this.wholeDb = this.db = db;
    this.onRecords = onRecords;
  }

  /** The number of bytes that `take` would pass on. */
  get pendingBytes(): number {
    return this.whole - this.taken;
  }

  /** Adds the next bytes of the stream. Throws BackupError if they are not commands. */
  push(bytes: Buffer): void {
    if (this.filled + bytes.length > this.buf.length) this.makeRoom(bytes.length);
    this.filled += bytes.copy(this.buf, this.filled);
    while (this.parsed < this.filled) {
      const end = this.reader.read(this.buf, this.parsed, this.filled, this.args);
      if (end === NEED_MORE) return;
      if (end < 0 || this.buf[this.parsed] !== STAR || this.args.count === 0)
        throw new BackupError('The stream of the source contains something that is not a command');
      this.addCommand(end);
    }
  }

  /** Passes on the whole transactions, even if there are none. */
  take(flush: string | null = null): void {
    const bytes = this.buf.subarray(this.taken, this.whole);
    this.taken = this.whole;
    this.onRecords({ bytes, endDb: this.wholeDb, flush });
  }

  private makeRoom(bytes: number): void {
    const { taken, filled } = this;
    const needed = filled - taken + bytes;
    const isRightSize = needed <= this.buf.length && (needed > KEPT_BYTES || this.buf.length === KEPT_BYTES);
    const target = isRightSize ? this.buf : newBuffer(needed > KEPT_BYTES ? 2 * needed : KEPT_BYTES);
    this.buf.copy(target, 0, taken, filled);
    this.buf = target;
    this.taken = 0;
    this.whole -= taken;
    this.parsed -= taken;
    this.filled -= taken;
  }

  private addCommand(end: number): void {
    const { args } = this;
    if (isNamed(args, 'select')) this.db = Number(args.text(1));
    else if (isNamed(args, 'multi')) this.isInTransaction = true;
    else if (isNamed(args, 'exec')) this.isInTransaction = false;
    else if (isNamed(args, 'flushall')) this.flush = 'FLUSHALL';
    else if (isNamed(args, 'flushdb')) this.flush ??= `FLUSHDB:${this.db}`;
    else if (isNamed(args, 'replconf')) this.wantsAck = true;
    else if (unwrapRecord(args, this.record)) this.unwrap(end);
    else this.inspect(args);
    this.parsed = end;
    if (this.isInTransaction) return;
    const { flush } = this;
    if (flush !== null && this.pendingBytes > 0) this.take();
    this.whole = end;
    this.wholeDb = this.db;
    this.flush = null;
    if (flush !== null) this.take(flush);
  }

  /** Replaces a wrapped record by the record, and by an annotation that is as long as the wrapper. */
  private unwrap(end: number): void {
    const { buf, parsed, record } = this;
    this.inspect(record);
    const recordEnd = parsed + buf.copy(buf, parsed, record.frameStart, record.frameEnd);
    buf.write(`${'#UNWRAPPED'.padEnd(end - recordEnd - 2)}\r\n`, recordEnd, 'latin1');
  }
}
