/**
 * The commit log lets a group commit use a single fsync, however many shards have new records. The newest bytes of the
 * shards' files are copied into the log, and only the log is synced. The shards' files are synced once a second or when
 * the log is full; the log then restarts. After a power loss, recovery restores the missing bytes from the log
 * (src/storage/files/commit-log-file.ts).
 *
 *   entry (little-endian)   magic │ CRC-32 │ shard │ length │ offset in the shard's file, as a double │ copied bytes
 *
 * The checksum covers the rest of the entry. It is seeded with the salt of the shard's file, so an entry cannot match
 * any other file. The log has a fixed size and is overwritten in place, so an fsync has no metadata to write. In its
 * file, it follows the flush log (flush-log.ts).
 *
 * Invariant 1: every valid entry is a correct copy, even one from an earlier pass over the log. A reader therefore
 *              needs neither an order of entries nor an end marker.
 * Invariant 2: the bytes of a shard's file before `durableBytes` are on stable storage, in the file or in the log.
 * Invariant 3: only the thread that holds GLOBAL.round uses the log.
 */
import { crc32 } from 'node:zlib';
import { errnoOf, type Files, readFully } from '../../env/files.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { GLOBAL, GLOBAL_F64, type JournalMemory, type JournalWords } from './journal-memory.ts';
import { logBuffer, writeToLog } from './log-blocks.ts';

/**
 * Bytes older than this are not committed through the log. The kernel may have failed to write them back and discarded
 * them, which only an fsync of their own file reports.
 */
const MAX_AGE_MS = 2000;
/**
 * The number of single-shard commits after which a log is requested. Syncing the log is faster than syncing a growing
 * file because it writes no metadata, but a server that seldom syncs would not recoup the cost of creating it.
 */
const COMMITS_WITHOUT_LOG = 256;

export const ENTRY_MAGIC = Buffer.from('SKC1', 'latin1');
/** The offsets of the fields in an entry. */
export const ENTRY = { crc: 4, shard: 8, length: 12, offset: 16, bytes: 24 } as const;

/** Writes the commit log, on whichever thread runs a group commit. */
export class CommitLog {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly words: readonly JournalWords[];
  private readonly files: Files;
  private buf: Buffer | null = null;
  private commitsWithoutLog = 0;

  constructor(memory: JournalMemory, words: readonly JournalWords[], files: Files) {
    this.i32 = new Int32Array(memory.control);
    this.f64 = new Float64Array(memory.control);
    this.words = words;
    this.files = files;
  }

  /** The file descriptor, or a negative number if there is no log. */
  get fd(): number {
    return this.i32[GLOBAL.commitLog] - 1;
  }

  /**
   * Copies the new bytes of each shard in `shards`, from its `durableBytes` up to `ends[shard]`, from its file into the
   * log. The caller then syncs `fd`. Returns false if the caller must sync the shards' files instead: there is no log
   * yet, the bytes are too many or too old, or the copy failed.
   */
  append(shards: readonly number[], ends: Float64Array, monotonicMs: number): boolean {
    const { i32, f64, words } = this;
    let bytes = 0;
    for (const shard of shards) {
      const { durableBytes, syncingSince } = words[shard];
      if (f64[syncingSince] !== 0 && monotonicMs - f64[syncingSince] > MAX_AGE_MS) return false;
      bytes += ENTRY.bytes + ends[shard] - f64[durableBytes];
    }
    if (bytes > THRESHOLDS.loggedCommitBytes) return false;
    if (this.fd < 0 && (shards.length > 1 || ++this.commitsWithoutLog > COMMITS_WITHOUT_LOG))
      Atomics.store(i32, GLOBAL.commitLogWanted, 1);
    const start = f64[GLOBAL_F64.commitLogEnd];
    if (this.fd < 0 || start + bytes > THRESHOLDS.commitLogBytes) return false;
    const buf = (this.buf ??= logBuffer(THRESHOLDS.loggedCommitBytes));
    try {
      let at = 0;
      for (const shard of shards) at = this.readEntry(words[shard], ends[shard], buf, at);
      writeToLog(this.files, this.fd, buf, bytes, THRESHOLDS.flushLogBytes + start);
    } catch (error) {
      Atomics.store(i32, GLOBAL.commitLogErrno, errnoOf(error));
      return false;
    }
    f64[GLOBAL_F64.commitLogEnd] = start + bytes;
    return true;
  }

  /**
   * Builds the log entry of one shard at buf[at], reading the bytes from the shard's file. Returns the index after the
   * entry.
   */
  private readEntry(words: JournalWords, end: number, buf: Buffer, at: number): number {
    const { i32, f64 } = words;
    const offset = f64[words.durableBytes];
    const length = end - offset;
    const entry = buf.subarray(at + ENTRY.shard, at + ENTRY.bytes + length);
    buf.set(ENTRY_MAGIC, at);
    buf.writeUInt32LE(words.shard, at + ENTRY.shard);
    buf.writeUInt32LE(length, at + ENTRY.length);
    buf.writeDoubleLE(offset, at + ENTRY.offset);
    const fd = i32[words.fd];
    const got = this.files.readAt(fd, buf, at + ENTRY.bytes, length, offset);
    const rest = length - got;
    if (rest > 0 && readFully(this.files, fd, entry.subarray(-rest), rest, offset + got) < rest)
      throw new Error('a journal file is shorter than what was written to it');
    buf.writeUInt32LE(crc32(entry, i32[words.salt] >>> 0), at + ENTRY.crc);
    return at + ENTRY.bytes + length;
  }

  /**
   * Restarts the log, so that new entries overwrite the old ones. All files that have entries in the log must have been
   * synced.
   */
  rewind(): void {
    this.f64[GLOBAL_F64.commitLogEnd] = 0;
  }
}
