/**
 * Writes a snapshot as one RESTORE command per key. While the latch is held it only records where RDB entries begin;
 * `flushIfLarge` converts them to commands afterwards.
 */

import { joinBuffers } from '../../../native-free-shm/available-memory.ts';
import { ReplyWriter } from '../../resp/reply-writer.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { OWN_DIALECT } from '../keyspace/rdb/dialects.ts';
import { RDB_OPCODE, RDB_VERSION } from '../keyspace/rdb/rdb-types.ts';
import { RdbReader } from '../types/encodings/rdb-reader.ts';
import { RdbWriter } from '../types/encodings/rdb-writer.ts';
import type { RdbSink } from './rdb/rdb-output.ts';
import type { SnapshotOutput } from './snapshot-writer.ts';

/** The largest entry that is converted. A command must stay well below the 2 GiB that a server can parse. */
const MAX_ENTRY_BYTES = 2 ** 30;

/** Thrown if an entry is too large for one RESTORE command (1 GiB). */
export class EntryTooLarge extends Error {}

/** A SnapshotOutput that turns RDB entries into RESTORE … REPLACE ABSTTL commands, and writes them to a sink. */
export class RestoreOutput implements SnapshotOutput {
  readonly out = new RdbWriter();
  readonly dialect = OWN_DIALECT;
  private readonly sink: RdbSink;
  private readonly payload = new RdbWriter();
  private readonly frames = new ReplyWriter();
  /** Positions in `out` at which an entry ends. */
  private ends: number[] = [];
  /** Chunks of the unfinished entry that have already been moved out of `out`. */
  private pieces: Buffer[] = [];
  private pieceBytes = 0;

  constructor(sink: RdbSink, packs: boolean) {
    this.sink = sink;
    this.out.packs = packs;
  }

  /** Does nothing, because in cluster mode all keys are in database 0. */
  selectDb(): void {}

  beginEntry(): void {
    this.ends.push(this.out.pos);
  }

  flushIfLarge(): void {
    if (this.out.pos >= THRESHOLDS.restoreChunkBytes) this.flush();
  }

  longString(bytes: Buffer): void {
    this.out.length(bytes.length);
    this.flush();
    this.keep(bytes);
  }

  end(): void {
    this.ends.push(this.out.pos);
    this.flush();
  }

  private flush(): void {
    const { out, frames } = this;
    let start = 0;
    for (const end of this.ends) {
      if (this.pieceBytes > 0) {
        const entry = joinBuffers([...this.pieces, out.buf.subarray(start, end)]);
        this.pieces = [];
        this.pieceBytes = 0;
        this.writeCommand(entry, 0, entry.length);
      } else if (end > start) this.writeCommand(out.buf, start, end);
      start = end;
    }
    this.keep(out.buf.subarray(start, out.pos));
    this.ends = [];
    out.clear();
    this.sink.write(frames.buf.subarray(0, frames.pos));
    frames.rewind(0);
  }

  private keep(bytes: Buffer): void {
    this.pieceBytes += bytes.length;
    if (this.pieceBytes > MAX_ENTRY_BYTES) throw new EntryTooLarge('a value is larger than 1 GiB');
    this.pieces.push(Buffer.from(bytes));
  }

  /** Writes the RESTORE for buf[start, end), an entry of an RDB file: [expiry time] [usage] type key value. */
  private writeCommand(buf: Buffer, start: number, end: number): void {
    const { payload, frames } = this;
    const reader = new RdbReader(buf, start, end);
    const options = ['REPLACE', 'ABSTTL'];
    let expiry = 0;
    let type = reader.byte();
    for (; ; type = reader.byte()) {
      // The time is at least 1, because RESTORE interprets 0 as "no expiry".
      if (type === RDB_OPCODE.expireTimeMs) expiry = Math.max(reader.millis(), 1);
      else if (type === RDB_OPCODE.idle) options.push('IDLETIME', String(reader.length()));
      else if (type === RDB_OPCODE.freq) options.push('FREQ', String(reader.byte()));
      else break;
    }
    reader.string();
    payload.clear();
    payload.byte(type);
    payload.raw(buf, reader.pos, end);
    payload.sealPayload(0, RDB_VERSION);
    frames.array(4 + options.length);
    frames.bulkText('RESTORE');
    frames.bulk(reader.sBuf, reader.sStart, reader.sEnd);
    frames.bulkNumber(expiry);
    frames.bulk(payload.buf, 0, payload.pos);
    for (const option of options) frames.bulkText(option);
  }
}
