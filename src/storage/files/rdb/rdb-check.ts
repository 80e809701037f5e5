/** Verifies the EOF opcode and the checksum of an RDB file, without parsing its entries. */

import { type Files, OPEN, readFully } from '../../../env/files.ts';
import { Crc64 } from '../../types/encodings/crc64.ts';
import { DamageError } from '../damage.ts';
import { CHECKSUM_BYTES, CHECKSUM_SINCE, rdbSignature, SIGNATURE_BYTES } from './rdb-input.ts';

const EOF = 255;

/**
 * Verifies the file, yielding after each buffer. Throws DamageError and system errors. A stored checksum of 0 means
 * that checksums were disabled, and is accepted.
 */
export function* checkRdbFile(files: Files, path: string): Generator<void, void, void> {
  const fd = files.open(path, OPEN.read);
  try {
    const size = files.size(fd);
    const buf = Buffer.allocUnsafeSlow(Math.max(files.readAheadBytes(), SIGNATURE_BYTES));
    const signature = rdbSignature(buf.subarray(0, readFully(files, fd, buf, SIGNATURE_BYTES, 0)));
    const tail = signature !== null && signature.version >= CHECKSUM_SINCE ? CHECKSUM_BYTES : 0;
    if (signature === null || size < SIGNATURE_BYTES + 1 + tail)
      throw new DamageError(path, 0, 'it is not a complete RDB file');
    const crc = new Crc64();
    const end = size - tail;
    let last = 0;
    for (let at = 0; at < end; at += buf.length) {
      const want = Math.min(buf.length, end - at);
      if (readFully(files, fd, buf, want, at) < want) throw new DamageError(path, at, 'unexpected end');
      crc.update(buf, 0, want);
      last = buf[want - 1];
      yield;
    }
    if (last !== EOF) throw new DamageError(path, end - 1, 'unexpected end');
    if (tail === 0) return;
    readFully(files, fd, buf, CHECKSUM_BYTES, end);
    if (buf.readBigUInt64LE(0) !== 0n && !crc.equals(buf, 0))
      throw new DamageError(path, end, 'its checksum is wrong (RDB CRC error)');
  } finally {
    files.close(fd);
  }
}
