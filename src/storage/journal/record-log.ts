/**
 * Writes records as RESP commands into a log in shared memory. Adds SELECT when the database changes, and MULTI … EXEC
 * around the records of an operation with several commands.
 *
 * Invariant 1: only whole records are published; `endRecords` throws if arguments are missing.
 */

import { ChainAppender } from '../../../native-free-shm/memory/block-chain.ts';
import { CR, DOLLAR, LF, STAR, ZERO } from '../../resp/ascii.ts';
import { writeInteger } from '../../resp/numbers.ts';

/** CR and LF as a little-endian 16-bit word. */
const CRLF = CR | (LF << 8);
/** The length of the longest `*<n>\r\n` or `$<n>\r\n`. */
const MARKER_BYTES = 24;
/** The first word of the annotation of `markBeginning`. */
export const BEGAN_WORD = '#SKEIN-BEGAN ';
const MULTI = Buffer.from('*1\r\n$5\r\nMULTI\r\n');
const EXEC = Buffer.from('*1\r\n$4\r\nEXEC\r\n');
const LINE_END = Buffer.from('\r\n');
const digits = Buffer.alloc(16);

/**
 * The base class of logs that store records. A subclass calls `beginRecords` before and `endRecords` after the records
 * of each operation.
 */
export abstract class RecordLog extends ChainAppender {
  /** The database of the last record, or -1 if the next one begins with SELECT. */
  protected db = -1;
  /** True if MULTI has been written but its EXEC has not. */
  private open = false;
  private missingArgs = 0;
  private readonly scratch = Buffer.alloc(64);

  /** Starts the records of an operation. `db` is the database of the last record. */
  protected beginRecords(db: number): void {
    this.db = db;
    this.open = false;
    this.missingArgs = 0;
  }

  protected endRecords(): void {
    if (this.open) this.transactionClose();
    if (this.missingArgs !== 0) throw new Error(`a record lacks ${this.missingArgs} arguments`);
  }

  /** Appends a client's complete RESP frame unchanged, as a record for database `db`. */
  verbatim(db: number, buf: Buffer, start: number, end: number): void {
    if (db !== this.db) this.select(db);
    this.append(buf, start, end);
  }

  /** Starts a record for database `db`. The caller must then call the `arg…` methods exactly `argc` times. */
  command(db: number, argc: number): void {
    if (this.missingArgs !== 0) throw new Error(`a record lacks ${this.missingArgs} arguments`);
    if (db !== this.db) this.select(db);
    this.missingArgs = argc;
    this.marker(STAR, argc);
  }

  arg(buf: Buffer, start: number, end: number): void {
    this.missingArgs--;
    this.marker(DOLLAR, end - start);
    this.append(buf, start, end);
    this.lineEnd();
  }

  /** Appends `count` arguments that buf[start, end) contains as RESP bulk strings. */
  encodedArgs(buf: Buffer, start: number, end: number, count: number): void {
    this.missingArgs -= count;
    this.append(buf, start, end);
  }

  argText(latin1: string): void {
    const length = latin1.length;
    this.missingArgs--;
    this.marker(DOLLAR, length);
    if (length <= this.limit - this.offset) {
      const bytes = this.bytes;
      const at = this.offset;
      for (let i = 0; i < length; i++) bytes[at + i] = latin1.charCodeAt(i);
      this.offset = at + length;
    } else {
      this.append(Buffer.from(latin1, 'latin1'), 0, length);
    }
    this.lineEnd();
  }

  /** Appends an integer in the range ±2^53 as an argument. */
  argNumber(n: number): void {
    if (n >= 0 && Number.isSafeInteger(n)) this.arg(digits, 0, writeInteger(digits, 0, n));
    else this.argText(String(n));
  }

  argBig(n: bigint): void {
    this.argText(n.toString());
  }

  /** Writes MULTI, before the first record of the operation. */
  transactionOpen(): void {
    if (this.open) throw new Error('a transaction is open already');
    this.append(MULTI, 0, MULTI.length);
    this.open = true;
  }

  /** Writes an annotation which says that the running operation began `bytes` before it. */
  markBeginning(bytes: number): void {
    const line = Buffer.from(`${BEGAN_WORD}${bytes}\r\n`, 'latin1');
    this.append(line, 0, line.length);
  }

  private transactionClose(): void {
    this.append(EXEC, 0, EXEC.length);
    this.open = false;
  }

  protected select(db: number): void {
    const missing = this.missingArgs;
    this.marker(STAR, 2);
    this.argText('SELECT');
    this.argNumber(db);
    this.missingArgs = missing;
    this.db = db;
  }

  /** Writes `*<n>` or `$<n>` with its line end. */
  private marker(kind: number, n: number): void {
    const { view, offset } = this;
    if (n >= 100 || this.limit - offset < MARKER_BYTES) this.longMarker(kind, n);
    else if (n < 10) {
      view.setInt32(offset, kind | ((ZERO + n) << 8) | (CRLF << 16), true);
      this.offset = offset + 4;
    } else {
      view.setUint8(offset, kind);
      view.setInt32(offset + 1, (ZERO + ((n / 10) | 0)) | ((ZERO + (n % 10)) << 8) | (CRLF << 16), true);
      this.offset = offset + 5;
    }
  }

  private longMarker(kind: number, n: number): void {
    if (this.limit - this.offset < MARKER_BYTES) {
      const scratch = this.scratch;
      scratch[0] = kind;
      const end = writeInteger(scratch, 1, n);
      scratch[end] = CR;
      scratch[end + 1] = LF;
      this.append(scratch, 0, end + 2);
      return;
    }
    const bytes = this.bytes;
    let at = this.offset;
    bytes[at++] = kind;
    at = writeInteger(bytes, at, n);
    bytes[at] = CR;
    bytes[at + 1] = LF;
    this.offset = at + 2;
  }

  private lineEnd(): void {
    if (this.limit - this.offset < 2) {
      this.append(LINE_END, 0, 2);
      return;
    }
    this.view.setUint16(this.offset, CRLF, true);
    this.offset += 2;
  }
}
