/**
 * The *flush log* lets a small joint flush use a single write, however many shards it has. The records of each epoch
 * are appended to this log, which survives a kill, and stay in memory. When the log is full, or a thread needs the
 * files, all its records are *filed*: a joint flush writes them to the shards' files, as if they were one epoch. The
 * next *pass* then overwrites the log. It lies at the start of the commit log's file, and needs no sync.
 *
 *   pass     magic │ origin │ entry │ entry │ …                                              (little-endian)
 *   origin   a section with the previous anchor, and for each shard its file's salt and size, its position and `safe`
 *   entry    a section with the records of one epoch: for each member its shard, their length, and their bytes
 *   section  length │ bytes │ CRC-32 of both, which continues that of the previous section
 *
 * Invariant 1: while the log has records, only their filing writes to the shards' files.
 * Invariant 2: the filing writes exactly the batches that the log describes. Recovery therefore only completes them,
 *              and a pass that has been filed changes nothing (src/storage/files/flush-log-file.ts).
 * Invariant 3: only the thread that holds GLOBAL.flush uses the log.
 */
import { crc32 } from 'node:zlib';
import { errnoOf, type Files } from '../../env/files.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import type { BatchWriter } from './batch-writer.ts';
import { GLOBAL, GLOBAL_F64 } from './journal-memory.ts';
import { logBuffer, writeToLog } from './log-blocks.ts';

export const PASS_MAGIC = Buffer.from('SKF1', 'latin1');
/** The size of a section's length, and that of its checksum. */
export const FIELD_BYTES = 4;
/** The offsets of the fields of an origin, of each shard's part of it, and of each member's part of an entry. */
export const ORIGIN = { anchorShard: 0, anchorEnd: 4, shards: 12 } as const;
export const SHARD_ORIGIN = { salt: 0, fileBytes: 4, position: 12, safe: 20, bytes: 28 } as const;
export const MEMBER = { shard: 0, length: 1, bytes: 5 } as const;

/** Appends epochs to the flush log, on whichever thread runs a joint flush. */
export class FlushLog {
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly writers: readonly BatchWriter[];
  /** The space for the fields of an origin and an entry. */
  private readonly fieldBytes: number;
  private buf: Buffer | null = null;
  private flushesWithoutLog = 0;

  constructor(control: SharedArrayBuffer, writers: readonly BatchWriter[]) {
    this.i32 = new Int32Array(control);
    this.f64 = new Float64Array(control);
    this.writers = writers;
    const fixedBytes = PASS_MAGIC.length + ORIGIN.shards + 4 * FIELD_BYTES;
    this.fieldBytes = fixedBytes + writers.length * (SHARD_ORIGIN.bytes + MEMBER.bytes);
  }

  get isEmpty(): boolean {
    return this.i32[GLOBAL.flushLogEnd] === 0;
  }

  /** Ends the pass. Its records must have been filed. */
  clear(): void {
    this.i32[GLOBAL.flushLogEnd] = 0;
  }

  /**
   * Returns true if the log can take an epoch of `bytes` record bytes in `count` shards, and saves time with that. Asks
   * for the log's file once enough flushes could have used it.
   */
  accepts(count: number, bytes: number): boolean {
    const { i32 } = this;
    // Unless it is empty, the log also saves the filing that would have to come first.
    const savedWrites = this.isEmpty ? count - 1 : count;
    if (bytes > Math.min(savedWrites * THRESHOLDS.loggedBytesPerWrite, THRESHOLDS.loggedFlushBytes)) return false;
    if (i32[GLOBAL.commitLog] > 0) return i32[GLOBAL.flushLogEnd] + this.fieldBytes + bytes <= THRESHOLDS.flushLogBytes;
    if (++this.flushesWithoutLog % THRESHOLDS.flushesWithoutLog === 0) Atomics.store(i32, GLOBAL.commitLogWanted, 1);
    return false;
  }

  /**
   * Appends the unwritten records of the first `count` of `members`, each up to its writer's `end`. The log must accept
   * them. Returns false if the write has failed, and the caller must write to the shards' files instead.
   */
  append(files: Files, members: Uint8Array, count: number): boolean {
    const { i32 } = this;
    const buf = (this.buf ??= logBuffer(this.fieldBytes + THRESHOLDS.loggedFlushBytes));
    const offset = i32[GLOBAL.flushLogEnd];
    const start = offset === 0 ? this.writeOrigin(buf) : 0;
    let at = start + FIELD_BYTES;
    for (let i = 0; i < count; i++) {
      const writer = this.writers[members[i]];
      const length = writer.copyUnwritten(buf, at + MEMBER.bytes);
      buf[at + MEMBER.shard] = writer.shard;
      buf.writeUInt32LE(length, at + MEMBER.length);
      at += MEMBER.bytes + length;
    }
    const bytes = this.endSection(buf, start, at);
    try {
      writeToLog(files, i32[GLOBAL.commitLog] - 1, buf, bytes, offset);
    } catch (error) {
      Atomics.store(i32, GLOBAL.commitLogErrno, errnoOf(error));
      return false;
    }
    i32[GLOBAL.flushLogEnd] = offset + bytes;
    return true;
  }

  /** Writes the beginning of a pass to `buf`, and returns its length. */
  private writeOrigin(buf: Buffer): number {
    const { i32, f64 } = this;
    const start = PASS_MAGIC.copy(buf);
    const origin = start + FIELD_BYTES;
    buf.writeInt32LE(i32[GLOBAL.anchorShard], origin + ORIGIN.anchorShard);
    buf.writeDoubleLE(f64[GLOBAL_F64.anchorEnd], origin + ORIGIN.anchorEnd);
    let at = origin + ORIGIN.shards;
    for (const { words } of this.writers) {
      f64[words.loggedSafe] = words.loadPosition(words.synced);
      buf.writeInt32LE(i32[words.salt], at + SHARD_ORIGIN.salt);
      buf.writeDoubleLE(f64[words.fileBytes], at + SHARD_ORIGIN.fileBytes);
      buf.writeDoubleLE(words.loadPosition(words.filed), at + SHARD_ORIGIN.position);
      buf.writeDoubleLE(f64[words.loggedSafe], at + SHARD_ORIGIN.safe);
      at += SHARD_ORIGIN.bytes;
    }
    i32[GLOBAL.flushLogCrc] = 0;
    return this.endSection(buf, start, at);
  }

  /** Completes the section buf[start, end) with its length and checksum. Returns its new end. */
  private endSection(buf: Buffer, start: number, end: number): number {
    const { i32 } = this;
    buf.writeUInt32LE(end - start - FIELD_BYTES, start);
    i32[GLOBAL.flushLogCrc] = crc32(buf.subarray(start, end), i32[GLOBAL.flushLogCrc] >>> 0);
    return buf.writeInt32LE(i32[GLOBAL.flushLogCrc], end);
  }
}
