/**
 * Reads a snapshot while it is still being received. It never blocks: if bytes are missing, `need` throws NOT_YET. The
 * caller then rewinds to the start of the entry, and retries when `refill` returns true.
 */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { type BroadcastPipe, PIPE } from '../../../../native-free-shm/sync/broadcast-pipe.ts';
import { DamageError } from '../damage.ts';
import { NOT_YET, RdbInput, type SumShare } from './rdb-input.ts';

const NAME = 'The snapshot of the master';
const BUFFER_BYTES = 256 * 1024;
/**
 * The largest entry that can be loaded directly from the socket, since each thread buffers a whole entry. A snapshot
 * with a larger entry is loaded through a file instead, if the server can write files.
 */
export const MAX_ENTRY_BYTES = { withFiles: 128 * 2 ** 20, withoutFiles: 2 ** 30 };
/**
 * The value reported as `bytesLeft`, since the real length is unknown. It bounds the table size that a corrupt key
 * count can cause.
 */
const ASSUMED_BYTES = 96 * 2 ** 20;

/** Thrown if an entry is too large to be loaded from the socket. The next attempt uses a file. */
export class EntryTooLargeError extends DamageError {
  constructor(offset: number, maxBytes: number) {
    const errorText = `an entry has more than ${maxBytes} bytes`;
    super(NAME, offset, errorText, 'The next attempt uses a file.', 'cannot be loaded from the socket');
  }
}

/** Thrown if the transfer is interrupted before the end of the snapshot. */
export class PipeCutError extends DamageError {
  constructor(offset: number) {
    super(NAME, offset, 'the transfer was interrupted', '', 'ends');
  }
}

/** One thread's reader of the master's snapshot, from a pipe that several threads read. */
export class RdbPipeReader extends RdbInput {
  override readonly isArriving = true;
  private readonly pipe: BroadcastPipe;
  private readonly reader: number;
  private readonly freedCapacity: () => void;
  private readonly maxEntryBytes: number;
  /** True once the last byte of the snapshot has been read from the pipe. */
  private hasAll = false;
  private isStarved = false;
  /** The next attempt needs this many bytes in the buffer. */
  private wanted = 0;

  /**
   * `reader` is this thread's reader number in the pipe. `freedCapacity` is called after each read, to wake the writer.
   */
  constructor(
    pipe: BroadcastPipe,
    reader: number,
    share: SumShare,
    freedCapacity: () => void,
    maxEntryBytes = MAX_ENTRY_BYTES.withFiles,
  ) {
    super(NAME, Buffer.alloc(BUFFER_BYTES), share);
    this.pipe = pipe;
    this.reader = reader;
    this.freedCapacity = freedCapacity;
    this.maxEntryBytes = maxEntryBytes;
  }

  override get bytesLeft(): number {
    return ASSUMED_BYTES;
  }

  override need(bytes: number): void {
    if (this.pos + bytes <= this.end) return;
    if (this.hasAll) throw this.damage('unexpected end');
    this.isStarved = true;
    throw NOT_YET;
  }

  override refill(): boolean {
    if (this.isStarved) this.ensureCapacity();
    while (this.end < this.wanted && !this.hasAll) if (!this.receive()) return false;
    return true;
  }

  /** Reads from the pipe into the buffer. Returns false if no new bytes are available and the pipe has not ended. */
  private receive(): boolean {
    const bytes = this.pipe.read(this.reader, this.buf.subarray(this.end));
    if (bytes === PIPE.gone) throw new PipeCutError(this.offset);
    if (bytes === PIPE.ended) this.hasAll = true;
    if (bytes > 0) {
      this.end += bytes;
      this.freedCapacity();
    }
    return bytes !== 0;
  }

  /**
   * Prepares the buffer for the next attempt. Each attempt waits for twice as many bytes, so a long entry is parsed
   * only a logarithmic number of times.
   */
  private ensureCapacity(): void {
    const left = this.end - this.pos;
    if (left >= this.maxEntryBytes) throw new EntryTooLargeError(this.offset, this.maxEntryBytes);
    this.isStarved = false;
    this.wanted = Math.min(left * 2 + 1, this.maxEntryBytes);
    this.moveTo(this.wanted > this.buf.length ? newBuffer(this.wanted) : this.buf);
  }

  /**
   * Returns true if the transfer ends after the checksum, or false if that is not known yet. Throws DamageError if
   * bytes follow.
   */
  endsHere(): boolean {
    this.moveTo(this.buf);
    if (this.end === 0) this.receive();
    if (this.end > 0) throw this.damage('unexpected bytes follow its end');
    return this.hasAll;
  }
}
