/** Reads an RDB file piece by piece. */

import { newBuffer } from '../../../../native-free-shm/system-room.ts';
import { type Files, OPEN, readFully } from '../../../env/files.ts';
import { RdbInput, SIGNATURE_BYTES, type SumShare } from './rdb-input.ts';

const READ_BYTES = 1024 * 1024;
const WHOLE: SumShare = { part: 0, of: 1 };

/** An RdbInput that reads synchronously, and whose buffer grows for long strings. The caller must `close` it. */
export class RdbFileReader extends RdbInput {
  private readonly files: Files;
  private readonly fd: number;
  private readonly size: number;

  /** Opens the file and reads its signature. Throws DamageError and system errors. */
  constructor(files: Files, path: string, share: SumShare = WHOLE) {
    super(path, Buffer.alloc(READ_BYTES), share);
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
    if (!isKept && bytes <= this.buf.length) this.moveTo(this.buf);
    else this.moveTo(newBuffer((bytes > READ_BYTES ? bytes : 0) + READ_BYTES));
    const { buf, end, offset } = this;
    const want = Math.min(buf.length, this.size - offset) - end;
    this.end += readFully(this.files, this.fd, buf.subarray(end), want, offset + end);
    if (this.end < bytes) throw this.damage('the file became shorter while it was read');
  }
}

/** Returns true if the file begins like an RDB file. */
export function isRdbFile(files: Files, path: string): boolean {
  const fd = files.open(path, OPEN.read);
  try {
    const head = Buffer.alloc(SIGNATURE_BYTES);
    const bytes = readFully(files, fd, head, SIGNATURE_BYTES, 0);
    return /^(REDIS|VALKEY)/.test(head.toString('latin1', 0, bytes));
  } finally {
    files.close(fd);
  }
}
