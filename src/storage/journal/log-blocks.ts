/**
 * Writes to the flush log and the commit log, which are overwritten in place. A write that begins a block of the file
 * fills it up with zeros. Otherwise the kernel would first read each block that has left the page cache, and the
 * clients would wait for the disk.
 *
 * Invariant 1: the bytes of a log after its last write are no longer needed.
 * Invariant 2: both logs consist of whole blocks.
 */
import { type Files, writeFully } from '../../env/files.ts';

/** The usual size of a file system's blocks. */
export const BLOCK_BYTES = 4096;

/** Returns a buffer for `writeToLog` with space for `bytes`. */
export function logBuffer(bytes: number): Buffer {
  return Buffer.allocUnsafeSlow(bytes + BLOCK_BYTES);
}

/** Writes the first `bytes` of a `logBuffer` at `position`, and may change the rest of it. Throws system errors. */
export function writeToLog(files: Files, fd: number, buf: Buffer, bytes: number, position: number): void {
  const blockEnd = Math.ceil((position + bytes) / BLOCK_BYTES) * BLOCK_BYTES;
  const length = blockEnd - BLOCK_BYTES < position ? bytes : blockEnd - position;
  if (length > bytes) buf.fill(0, bytes, length);
  writeFully(files, fd, buf, length, position);
}
