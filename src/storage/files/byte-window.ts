/** A buffered sliding window for reading byte ranges of an open file. It reads ahead in large chunks. */
import { type Files, readFully } from '../../env/files.ts';

const WINDOW_BYTES = 1024 * 1024;

/** Reads the file size once, in the constructor, so bytes appended later are not visible. The caller closes `fd`. */
export class ByteWindow {
  readonly size: number;
  private readonly files: Files;
  private readonly fd: number;
  private readonly buf: Buffer;
  private start = 0;
  private end = 0;

  constructor(files: Files, fd: number) {
    this.files = files;
    this.fd = fd;
    this.size = files.size(fd);
    this.buf = Buffer.alloc(Math.min(WINDOW_BYTES, this.size));
  }

  /**
   * Returns up to `length` bytes starting at `offset`. The result is shorter at the end of the file, and at most 1 MiB.
   * It is valid only until the next call.
   */
  view(offset: number, length: number): Buffer {
    length = Math.min(length, this.size - offset, WINDOW_BYTES);
    if (offset < this.start || offset + length > this.end) {
      this.start = offset;
      const bytes = Math.min(Math.max(length, this.files.readAheadBytes()), WINDOW_BYTES, this.size - offset);
      this.end = offset + readFully(this.files, this.fd, this.buf, bytes, offset);
    }
    return this.buf.subarray(offset - this.start, Math.min(offset - this.start + length, this.end - this.start));
  }
}
