/**
 * Writes an RDB file to a sink: buffers the bytes, passes them on in large chunks, and appends the checksum.
 *
 *   signature | aux fields | (select db | resize | entries …) … | eof | CRC-64
 */

import { THRESHOLDS } from '../../../thresholds.ts';
import { DEFINITION_AUX, isDefinitionText } from '../../keyspace/definitions.ts';
import { type Dialect, OWN_DIALECT } from '../../keyspace/rdb/dialects.ts';
import { RDB_OPCODE } from '../../keyspace/rdb/rdb-types.ts';
import { CompressionBackoff } from '../../types/encodings/compression-backoff.ts';
import { Crc64 } from '../../types/encodings/crc64.ts';
import { RdbWriter } from '../../types/encodings/rdb-writer.ts';

const CHECKSUM_BYTES = 8;

/** Where the bytes of an RDB file go. */
export interface RdbSink {
  /**
   * Consumes the next bytes. The buffer is reused after the call. It may block, because no latch is held. It throws an
   * error with a `syscall` property if the bytes cannot be delivered; the snapshot then fails with that error's
   * message.
   */
  write(bytes: Buffer): void;
}

/** Encodes an RDB file. The constructor writes the signature, and `end` completes the file. */
export class RdbOutput {
  /** The buffer into which the caller encodes entries. Call `flushIfLarge` between entries. */
  readonly out = new RdbWriter();
  readonly dialect: Dialect;
  private readonly sink: RdbSink;
  private readonly crc = new Crc64();
  private readonly withChecksum: boolean;

  /** `packs` is the setting rdbcompression, and `withChecksum` the setting rdbchecksum. */
  constructor(sink: RdbSink, packs: boolean, withChecksum: boolean, dialect = OWN_DIALECT) {
    this.dialect = dialect;
    this.sink = sink;
    this.withChecksum = withChecksum;
    this.out.packs = packs;
    this.out.backoff = new CompressionBackoff();
    this.out.takesAuxFields = dialect === OWN_DIALECT;
    this.out.text(dialect.signature);
  }

  aux(name: string, value: string): void {
    this.out.byte(RDB_OPCODE.aux);
    this.out.stringText(name);
    this.out.stringText(value);
  }

  /** Writes a function library or a feature definition. `code` is a latin1 string. */
  library(code: string): void {
    if (isDefinitionText(code)) return this.aux(DEFINITION_AUX, code);
    this.out.byte(RDB_OPCODE.function2);
    this.out.stringText(code);
  }

  /** Starts the entries of database `db`. `expiries` says how many of its `keys` have an expiry time. */
  selectDb(db: number, keys: number, expiries: number): void {
    this.out.byte(RDB_OPCODE.selectDb);
    this.out.length(db);
    this.out.byte(RDB_OPCODE.resizeDb);
    this.out.length(keys);
    this.out.length(expiries);
  }

  flushIfLarge(minBytes = THRESHOLDS.rdbChunkBytes): void {
    if (this.out.pos >= minBytes) this.flush();
  }

  private flush(): void {
    const { buf, pos } = this.out;
    this.pass(buf.subarray(0, pos));
    this.out.clear();
  }

  /** Writes a long string without copying it. */
  longString(bytes: Buffer): void {
    this.out.length(bytes.length);
    this.flush();
    this.pass(bytes);
  }

  private pass(bytes: Buffer): void {
    if (this.withChecksum) this.crc.update(bytes, 0, bytes.length);
    this.sink.write(bytes);
  }

  /** Writes the EOF opcode and the checksum, which is 0 if checksums are disabled. */
  end(): void {
    this.out.byte(RDB_OPCODE.eof);
    this.flush();
    const sum = Buffer.alloc(CHECKSUM_BYTES);
    if (this.withChecksum) this.crc.writeTo(sum, 0);
    this.sink.write(sum);
  }
}
