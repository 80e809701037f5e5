/** Holds the records of one operation until it publishes them. */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { mustAllocate } from '../../../env/thrown.ts';
import { ReplyWriter } from '../../../resp/reply-writer.ts';
import type { StreamLog } from '../../../storage/backlog/stream-log.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { STARTED_WRITE } from './record-writer.ts';

const LINE_END = Buffer.from('\r\n');
const FIRST_BYTES = 16 * 1024;

/**
 * Buffers the records of the running operation as consecutive RESP frames until they are appended to the replication
 * stream. Records are numbered from 0, and `clear` resets the numbering.
 */
export class StagedRecords {
  readonly out = new ReplyWriter(FIRST_BYTES, (bytes) => mustAllocate(STARTED_WRITE, () => newBuffer(bytes)));
  count = 0;
  /** How many of the records are wrapped (wrapped-records.ts). */
  wrapped = 0;
  /** True if a record is wrapped because the dialect lacks its command or its value. See StreamLog.markWrapped. */
  omitsWrites = false;
  /** True if a newer dialect has such a command or value. See StreamLog.markNewerData. */
  omitsNewerData = false;
  /** The first record of the running operation. The records before it are deferred (stream-sink.ts). */
  first = 0;
  private databases: number[] = [];
  private starts: number[] = [];
  /** Arguments that are referenced instead of copied, each with the offset in `out` at which it belongs. */
  private borrowed: { at: number; bytes: Buffer }[] = [];

  /** Starts a record in database `db`. The caller writes the record's RESP frame to the returned writer. */
  start(db: number): ReplyWriter {
    this.databases[this.count] = db;
    this.starts[this.count++] = this.out.pos;
    return this.out;
  }

  /** Reserves buffer space for `bytes` more bytes. Returns false if the allocation fails. */
  reserve(bytes: number): boolean {
    return this.out.tryReserve(bytes);
  }

  /**
   * Adds an argument by reference, without copying it. The bytes must not change afterwards, and the record can no
   * longer be parsed from `out`.
   */
  borrow(bytes: Buffer): void {
    const { out } = this;
    const header = Buffer.from(`$${bytes.length}\r\n`);
    out.raw(header, 0, header.length);
    this.borrowed.push({ at: out.pos, bytes });
    out.raw(LINE_END, 0, LINE_END.length);
  }

  putInto(log: StreamLog, record: number): void {
    const { out, borrowed } = this;
    const end = this.startOf(record + 1);
    let start = this.startOf(record);
    for (let i = 0; i < borrowed.length; i++) {
      const { at, bytes } = borrowed[i];
      if (at < start || at >= end) continue;
      log.put(out.buf, start, at);
      log.put(bytes, 0, bytes.length);
      start = at;
    }
    log.put(out.buf, start, end);
  }

  databaseOf(record: number): number {
    return this.databases[record];
  }

  /**
   * Returns the offset in `out` at which a record starts. For `record === count`, returns the end of the last record.
   */
  startOf(record: number): number {
    return record < this.count ? this.starts[record] : this.out.pos;
  }

  /** Removes the last record, and returns a copy of its frame. */
  pop(): Buffer {
    const start = this.starts[--this.count];
    const frame = Buffer.from(this.out.buf.subarray(start, this.out.pos));
    this.out.rewind(start);
    return frame;
  }

  clear(): void {
    if (this.count > THRESHOLDS.keptRecords) {
      this.databases = [];
      this.starts = [];
    }
    if (this.borrowed.length > 0) this.borrowed = [];
    this.count = this.wrapped = this.first = 0;
    this.omitsWrites = this.omitsNewerData = false;
    this.out.rewind(0);
  }
}
