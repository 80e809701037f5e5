/**
 * The commit log lets a group commit wait for the disk once, however many shards have new records. It gets a copy of
 * the newest bytes of their files, and only it is synced. The files follow once a second or when the log is full; then
 * the log begins at offset 0 again. After a loss of power a start completes the files from it
 * (src/storage/files/commit-log-file.ts).
 *
 *   entry   | magic | CRC-32 | shard | length | offset in the shard's file, a double | bytes of that file … |     little-endian
 *
 * The checksum covers everything behind it. It is seeded with the salt of the shard's file, so an entry fits no other
 * file. The log has a fixed size and is overwritten in place, so a sync has no metadata to write.
 *
 * Invariant 1: every valid entry is a true copy, also one of an earlier pass. So a reader needs neither an order nor an
 *              end.
 * Invariant 2: the bytes of a shard's file before `durableBytes` are on stable storage, in the file or in the log.
 * Invariant 3: only the thread that has GLOBAL.round uses the log.
 */
import { crc32 } from 'node:zlib';
import { errnoOf, type Files, readFully, writeAllParts } from '../../env/files.ts';
import { GLOBAL, GLOBAL_F64, type JournalMemory, type JournalWords } from './journal-memory.ts';

export const COMMIT_LOG_BYTES = 2 ** 20;
/** Writing more than this twice takes longer than syncing the files. */
const MAX_COMMIT_BYTES = 256 * 1024;
/** The system may have failed to write older bytes and dropped them, which only a sync of their file reports. */
const MAX_AGE_MS = 2000;
/**
 * Commits of a single shard ask for the log after this many. Its sync writes no metadata, unlike that of a growing
 * file, but a server that seldom syncs would not recover the cost of creating it.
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
   * Copies the files of `shards`, each from its `durableBytes` up to `ends[shard]`, into the log. The caller then syncs
   * `fd`. Returns false if it has to sync the files instead: there is no log yet, the bytes are too many or too old, or
   * the copy has failed.
   */
  append(shards: readonly number[], ends: Float64Array, monotonicMs: number): boolean {
    const { i32, f64, words } = this;
    let bytes = 0;
    for (const shard of shards) {
      const { durableBytes, syncingSince } = words[shard];
      if (f64[syncingSince] !== 0 && monotonicMs - f64[syncingSince] > MAX_AGE_MS) return false;
      bytes += ENTRY.bytes + ends[shard] - f64[durableBytes];
    }
    if (bytes > MAX_COMMIT_BYTES) return false;
    if (this.fd < 0 && (shards.length > 1 || ++this.commitsWithoutLog > COMMITS_WITHOUT_LOG))
      Atomics.store(i32, GLOBAL.commitLogWanted, 1);
    const start = f64[GLOBAL_F64.commitLogEnd];
    if (this.fd < 0 || start + bytes > COMMIT_LOG_BYTES) return false;
    const buf = (this.buf ??= Buffer.allocUnsafeSlow(MAX_COMMIT_BYTES));
    try {
      let at = 0;
      for (const shard of shards) at = this.readEntry(words[shard], ends[shard], buf, at);
      const written = this.files.writeAt(this.fd, buf, 0, bytes, start);
      if (written < bytes) writeAllParts(this.files, this.fd, [buf.subarray(written, bytes)], start + written);
    } catch (error) {
      Atomics.store(i32, GLOBAL.commitLogErrno, errnoOf(error));
      return false;
    }
    f64[GLOBAL_F64.commitLogEnd] = start + bytes;
    return true;
  }

  /** Makes the entry of one shard at buf[at]. Returns its end. */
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

  /** Lets the next entries overwrite the old ones. All files with entries must have been synced. */
  rewind(): void {
    this.f64[GLOBAL_F64.commitLogEnd] = 0;
  }
}
