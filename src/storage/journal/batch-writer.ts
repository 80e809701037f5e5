/**
 * Appends batches of records to the file of one shard. Writing and committing are separate phases, so that a joint
 * flush can append to several files atomically.
 *
 *   set `end` ─► write ─► commit, or rollBack          each step on any thread, while GLOBAL.flush is held
 *
 * Invariant 1: only one thread at a time writes to the file and advances `filed`.
 * Invariant 2: the first `fileBytes` bytes of the file are complete batches, and every write starts right after them.
 */
import { crc32 } from 'node:zlib';
import { ChainReader } from '../../../native-free-shm/memory/block-chain.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { errnoOf, type Files, writeAllParts, writeFully } from '../../env/files.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import {
  type BatchLink,
  CRC_FIELD_BYTES,
  headerCrc,
  MAX_HEADER_BYTES,
  writeHeaderCrc,
  writeHeaderFields,
} from './batch-header.ts';
import { GLOBAL, JOURNAL_STATE, type JournalMemory, type JournalWords } from './journal-memory.ts';

/**
 * The scratch buffer for headers and small batches. It is used only within one call, so all journals of the thread
 * share it.
 */
const small = Buffer.alloc(MAX_HEADER_BYTES + THRESHOLDS.copiedBatchBytes);
const smallMemory = small.buffer;

/** One thread's writer for one shard. Writes block the thread. Failures are recorded in shared memory, not thrown. */
export class BatchWriter implements BatchLink {
  readonly shard: number;
  readonly words: JournalWords;
  private readonly chain: ChainReader;
  private readonly bell: Doorbell;

  constructor(memory: JournalMemory, words: JournalWords) {
    this.shard = words.shard;
    this.words = words;
    this.chain = new ChainReader(memory.pools[words.shard], memory, words);
    this.bell = new Doorbell(words.i32, GLOBAL.bell);
  }

  /** The errno of a failed write, until a retry has written all published records. Otherwise 0. */
  get errno(): number {
    return this.words.i32[this.words.writeError];
  }

  /** The next batch covers the positions [start, end). */
  get start(): number {
    return this.words.f64[this.words.filed];
  }

  get end(): number {
    return this.words.f64[this.words.batchEnd];
  }

  set end(position: number) {
    this.words.f64[this.words.batchEnd] = position;
  }

  /** The length of the records from the written position up to `end`. */
  get unwrittenBytes(): number {
    return ((this.end | 0) - this.words.i32[this.words.writtenLow]) >>> 0;
  }

  /** Copies those records to buf[at], and returns their length. */
  copyUnwritten(buf: Buffer, at: number): number {
    const { end, unwrittenBytes } = this;
    this.chain.copyOut(end - unwrittenBytes, end, buf, at);
    return unwrittenBytes;
  }

  /**
   * Writes the batch; see batch-header.ts for the links and `safe`. Returns 0, or the system's error number if the
   * write failed and was rolled back.
   */
  write(
    files: Files,
    link: BatchLink | null,
    secondLink: BatchLink | null,
    safe = this.words.loadPosition(this.words.synced),
  ): number {
    const { i32, f64, fd, fileBytes, batchBytes } = this.words;
    const { start, end } = this;
    const fieldsEnd = writeHeaderFields(small, this.shard, end, end - start, safe, link, secondLink);
    f64[batchBytes] = fieldsEnd + CRC_FIELD_BYTES + end - start;
    try {
      if (end - start <= THRESHOLDS.copiedBatchBytes) this.writeCopy(files, i32[fd], f64[fileBytes], start, fieldsEnd);
      else this.writeRanges(files, i32[fd], f64[fileBytes], start, fieldsEnd);
      return 0;
    } catch (error) {
      this.rollBack(files);
      Atomics.store(i32, GLOBAL.errno, errnoOf(error));
      Atomics.store(i32, GLOBAL.brokenShard, this.shard);
      this.reportFailure(errnoOf(error));
      return errnoOf(error);
    }
  }

  private writeCopy(files: Files, fd: number, fileBytes: number, start: number, fieldsEnd: number): void {
    const { i32, f64, salt, batchBytes } = this.words;
    const bytes = f64[batchBytes] | 0;
    // Temporarily moves the header fields directly in front of the records, so that one crc32 call covers both.
    small.copyWithin(CRC_FIELD_BYTES, 0, fieldsEnd);
    this.chain.copyOut(start, this.end, small, fieldsEnd + CRC_FIELD_BYTES);
    const crc = crc32(new Uint8Array(smallMemory, CRC_FIELD_BYTES, bytes - CRC_FIELD_BYTES), i32[salt] >>> 0);
    small.copyWithin(0, CRC_FIELD_BYTES, fieldsEnd + CRC_FIELD_BYTES);
    writeHeaderCrc(small, fieldsEnd, crc);
    writeFully(files, fd, small, bytes, fileBytes);
  }

  private writeRanges(files: Files, fd: number, offset: number, start: number, fieldsEnd: number): void {
    const ranges = this.chain.ranges(start, this.end);
    let crc = headerCrc(small, 0, fieldsEnd, this.words.i32[this.words.salt]);
    for (const range of ranges) crc = crc32(range, crc);
    ranges.unshift(small.subarray(0, writeHeaderCrc(small, fieldsEnd, crc)));
    for (let i = 0; i < ranges.length; i += THRESHOLDS.buffersPerWrite) {
      const buffers = ranges.slice(i, i + THRESHOLDS.buffersPerWrite);
      const bytes = buffers.reduce((sum, buffer) => sum + buffer.length, 0);
      writeAllParts(files, fd, buffers, offset);
      offset += bytes;
    }
  }

  /** Advances the written and filed positions past the batch, which allows the replies that wait for it to be sent. */
  commit(): void {
    const { words } = this;
    words.f64[words.fileBytes] += words.f64[words.batchBytes];
    words.f64[words.batches]++;
    words.storeWritten(this.end);
    // The error is cleared only if no later records are waiting. Those need another flush, and until then only the
    // error keeps their replies from being sent (Outbox.mayLeave).
    if (this.errno !== 0 && words.loadHead() === this.end) words.i32[words.writeError] = 0;
  }

  /** Removes the uncommitted batch from the file. Its records stay in memory. */
  rollBack(files: Files): void {
    const { i32, f64, fd, fileBytes } = this.words;
    try {
      files.truncate(i32[fd], f64[fileBytes]);
    } catch {
      // The error can be ignored: recovery truncates the batch, and the next attempt overwrites it with at least as
      // many bytes at the same offset.
    }
  }

  /** Records that the shard's records cannot be written, and wakes the journal thread, which retries. */
  reportFailure(errno: number): void {
    const { i32, writeError } = this.words;
    i32[writeError] = errno;
    Atomics.or(i32, GLOBAL.state, JOURNAL_STATE.writeFailed);
    this.bell.ring();
  }
}
