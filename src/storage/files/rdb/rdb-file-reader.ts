/** Reads an RDB file in chunks. */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { type Files, OPEN, readFully, withFile } from '../../../env/files.ts';
import { RdbInput, SIGNATURE_BYTES, type SumShare } from './rdb-input.ts';

const WHOLE: SumShare = { part: 0, of: 1 };

/** An RdbInput that reads synchronously, and whose buffer grows for long strings. The caller must `close` it. */
export class RdbFileReader extends RdbInput {
  private readonly files: Files;
  private readonly fd: number;
  private readonly size: number;

  /** Opens the file and reads its signature. Throws DamageError and system errors. */
  constructor(files: Files, path: string, share: SumShare = WHOLE) {
    super(path, Buffer.allocUnsafeSlow(files.readAheadBytes()), share);
    this.files = files;
    this.fd = files.open(path, OPEN.read);
    try {
      this.size = files.size(this.fd);
      this.readSignature();
    } catch (error) {
      this.close();
      throw error;
    }
  }

  close(): void {
    this.files.close(this.fd);
  }

  override get bytesLeft(): number {
    return this.size - this.offset;
  }

  override need(bytes: number): void {
    if (this.pos + bytes <= this.end) return;
    if (this.offset + bytes > this.size) throw this.damage('unexpected end');
    const isKept = this.beforeMove?.() ?? false;
    const readAheadBytes = this.files.readAheadBytes();
    const capacity = (bytes > readAheadBytes ? bytes : 0) + readAheadBytes;
    const free = isKept ? this.spare : this.buf;
    if (isKept) this.spare = null;
    this.moveTo(free !== null && bytes <= free.length ? free : newBuffer(capacity));
    const { buf, end, offset } = this;
    const want = Math.min(capacity, buf.length, this.size - offset) - end;
    this.end += readFully(this.files, this.fd, buf.subarray(end), want, offset + end);
    if (this.end < bytes) throw this.damage('the file became shorter while it was read');
  }

  /** Skips without growing the buffer, because every loading thread skips the long values of all other threads. */
  override skip(bytes: number): void {
    if (bytes > this.bytesLeft) throw this.damage('unexpected end');
    while (this.pos + bytes > this.end) {
      bytes -= this.end - this.pos;
      this.pos = this.end;
      this.need(1);
    }
    this.pos += bytes;
  }
}

/** Returns true if the file begins like an RDB file. */
export function isRdbFile(files: Files, path: string): boolean {
  return withFile(files, path, OPEN.read, (fd) => {
    const head = Buffer.alloc(SIGNATURE_BYTES);
    const bytes = readFully(files, fd, head, SIGNATURE_BYTES, 0);
    return /^(REDIS|VALKEY)/.test(head.toString('latin1', 0, bytes));
  });
}
