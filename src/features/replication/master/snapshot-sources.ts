/**
 * The two transfer formats of a snapshot: `$<length>` followed by a file, or (diskless) `$EOF:<mark>` followed by the
 * bytes of a pipe and the mark again.
 */
import { BroadcastPipe, PIPE, type PipeMemory } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { closeQuietly, type Files } from '../../../env/files.ts';
import type { Random } from '../../../env/random.ts';

const MARK_BYTES = 20;

export interface SnapshotSource {
  readonly header: string;
  /**
   * True for the EOF-mark format. The replica detects the mark only if no data follows it, so the replication stream
   * must wait for the replica's first ACK.
   */
  readonly endsWithMark: boolean;
  readonly isComplete: boolean;
  /** The reason why the snapshot cannot be completed, or ''. */
  readonly errorText: string;
  /** Copies the next bytes into `to`. Returns their number, which is 0 if there are none now. */
  read(to: Buffer): number;
  close(): void;
}

/**
 * Reads a snapshot file of size `bytes` from its beginning, and owns `fd` until `close`. On a read error, `read` sets
 * `errorText` and returns 0.
 */
export class FileSource implements SnapshotSource {
  readonly header: string;
  readonly endsWithMark = false;
  errorText = '';
  private readonly files: Files;
  private readonly fd: number;
  private readonly bytes: number;
  private position = 0;

  constructor(files: Files, fd: number, bytes: number) {
    this.header = `$${bytes}\r\n`;
    this.files = files;
    this.fd = fd;
    this.bytes = bytes;
  }

  get isComplete(): boolean {
    return this.position === this.bytes;
  }

  read(to: Buffer): number {
    try {
      const bytes = this.files.readAt(this.fd, to, 0, to.length, this.position);
      if (bytes === 0) this.errorText = 'the file of its snapshot is too short';
      this.position += bytes;
      return bytes;
    } catch (error) {
      this.errorText = `its snapshot cannot be read: ${(error as Error).message}`;
      return 0;
    }
  }

  close(): void {
    closeQuietly(this.files, this.fd);
  }
}

/**
 * Reads the pipe as reader number `reader`, and appends the EOF mark. Calling `close` before the end removes this
 * reader from the pipe.
 */
export class PipeSource implements SnapshotSource {
  private readonly mark: string;
  readonly header: string;
  readonly endsWithMark = true;
  isComplete = false;
  private readonly pipe: BroadcastPipe;
  private readonly reader: number;
  private rest: SnapshotSource | null = null;

  constructor(pipe: PipeMemory, reader: number, random: Random) {
    this.mark = random.hex(MARK_BYTES);
    this.header = `$EOF:${this.mark}\r\n`;
    this.pipe = new BroadcastPipe(pipe);
    this.reader = reader;
  }

  get errorText(): string {
    return this.pipe.isGone(this.reader)
      ? 'it reads its snapshot so slowly that writes would be blocked (snapshot-memory)'
      : (this.rest?.errorText ?? '');
  }

  /** Takes ownership of `rest`, whose bytes follow those in the pipe. The pipe's writer must have finished. */
  continueWith(rest: SnapshotSource): void {
    this.rest = rest;
  }

  read(to: Buffer): number {
    const bytes = this.pipe.read(this.reader, to);
    if (bytes === 0 && this.rest !== null) {
      if (!this.rest.isComplete) return this.rest.read(to);
    } else if (bytes !== PIPE.ended) return Math.max(bytes, 0);
    this.isComplete = true;
    return to.write(this.mark, 'latin1');
  }

  close(): void {
    this.rest?.close();
    if (!this.isComplete) this.pipe.remove(this.reader);
  }
}
