/**
 * Writes published records to the file of a shard. Any thread can do it: the one that ends a batch takes the lock
 * `drain` and writes everything that is published (rule "written before the reply"). One object per thread and shard.
 *
 * Invariant 1: only the thread that has the lock uses the writer's words, and calls the system for this file.
 * Invariant 2: the first `fileBytes` bytes of the file are whole batches, and every write begins behind them. After a
 *              failed write the rest is cut off. If that fails too, the next attempt overwrites it.
 * Invariant 3: `written` moves after the write has returned, so everything before it is in the page cache and survives
 *              a kill of the process.
 * Invariant 4: each part of a transaction over several shards begins a new batch, so recovery can cut the file before
 *              it (rule "consistent cut").
 * Invariant 5: after it has released the lock, a thread reads the head again. So it also writes records of threads that
 *              found the lock taken.
 */
import { crc32 } from 'node:zlib';
import { ChainReader } from '../../../native-free-shm/memory/block-chain.ts';
import { Doorbell } from '../../../native-free-shm/sync/doorbell.ts';
import { errnoOf, type Files, writeAllParts } from '../../env/files.ts';
import { headerCrc, MAX_HEADER_BYTES, writeHeaderCrc, writeHeaderFields } from './batch-header.ts';
import type { DiskWaits } from './disk-waits.ts';
import {
  GLOBAL,
  JOURNAL_STATE,
  type JournalMemory,
  type JournalWords,
  PART_RING,
  PART_WORDS,
  releaseWord,
} from './journal-memory.ts';

/** Smaller batches are copied behind their header, which is cheaper than a write of several parts. */
const SMALL_BATCH_BYTES = 16 * 1024;
/** The max number of parts in one system call. The system allows 1024. */
const MAX_PARTS = 512;

/**
 * The buffer for headers and small batches. It is used only during one call, so all journals of the thread share it.
 */
const small = Buffer.alloc(MAX_HEADER_BYTES + SMALL_BATCH_BYTES);

/**
 * Its writes block the thread. A failed one does not throw: it is noted in the journal's words, and `drain` returns
 * false.
 */
export class JournalDrain {
  private readonly words: JournalWords;
  private readonly i32: Int32Array;
  private readonly f64: Float64Array;
  private readonly shard: number;
  private readonly chain: ChainReader;
  private readonly files: Files;
  private readonly bell: Doorbell;
  private readonly waits: DiskWaits | null;

  constructor(memory: JournalMemory, words: JournalWords, shard: number, files: Files, waits: DiskWaits | null) {
    this.waits = waits;
    this.words = words;
    this.i32 = words.i32;
    this.f64 = words.f64;
    this.shard = memory.firstShard + shard;
    this.chain = new ChainReader(memory.pools[shard], memory, words);
    this.files = files;
    this.bell = new Doorbell(words.i32, GLOBAL.bell);
  }

  /** See Journal.drain. With `retry` a failed write is tried again. */
  drain(retry = false): boolean {
    const { i32, words } = this;
    for (;;) {
      const failed = i32[words.writeError] !== 0;
      if (!failed && Atomics.load(i32, words.headLow) === Atomics.load(i32, words.writtenLow)) return true;
      if (failed && !retry) return false;
      if (Atomics.compareExchange(i32, words.drain, 0, 1) !== 0) return false;
      this.waits?.beginWrite(words);
      const done = this.writePublished();
      this.waits?.endWrite(words);
      releaseWord(i32, words.drain);
      if (!done) return false;
    }
  }

  /** Wakes the keeper. It replaces `drain` for journals that feed log entries. */
  requestEntry(): true {
    this.bell.ring();
    return true;
  }

  /** See Journal.seal. */
  seal(safe: number): boolean {
    const { i32, words } = this;
    if (Atomics.compareExchange(i32, words.drain, 0, 1) !== 0) return false;
    const written = words.loadPosition(words.written);
    const done = i32[words.fd] >= 0 && i32[words.writeError] === 0 && this.writeBatch(written, written, -1, safe);
    releaseWord(i32, words.drain);
    return done;
  }

  /** Writes [written, head) as batches. Returns false if a write failed. */
  private writePublished(): boolean {
    const { i32, words } = this;
    const from = words.loadPosition(words.written);
    const to = from + ((Atomics.load(i32, words.headLow) - (from | 0)) >>> 0);
    if (i32[words.fd] < 0) return false;
    const safe = words.loadPosition(words.synced);
    let start = from;
    while (start < to) {
      const mark = this.markOfPartAt(start);
      const end = Math.min(to, this.nextPartAfter(start));
      if (!this.writeBatch(start, end, mark, safe)) return false;
      if (mark >= 0) words.storePosition(words.lastPart, start);
      words.storePosition(words.written, end);
      Atomics.store(i32, words.writtenLow, end | 0);
      if (mark >= 0) Atomics.add(i32, GLOBAL.partsWritten, 1);
      start = end;
    }
    if (i32[words.writeError] !== 0) i32[words.writeError] = 0;
    return true;
  }

  /** Returns the offset of the mark lines, if a transaction part begins at `start`; else -1. */
  private markOfPartAt(start: number): number {
    const { i32, f64, words } = this;
    const tail = i32[words.partTail];
    if (Atomics.load(i32, words.partHead) === tail) return -1;
    const at = words.parts + (tail & (PART_RING - 1)) * PART_WORDS;
    if (f64[at] !== start) return -1;
    return f64[at + 1] - start;
  }

  /** Returns the start of the first transaction part after `start`, or Infinity if there is none. */
  private nextPartAfter(start: number): number {
    const { i32, f64, words } = this;
    const head = Atomics.load(i32, words.partHead);
    for (let part = i32[words.partTail]; part !== head; part = (part + 1) | 0) {
      const at = f64[words.parts + (part & (PART_RING - 1)) * PART_WORDS];
      if (at > start) return at;
    }
    return Number.POSITIVE_INFINITY;
  }

  private writeBatch(start: number, end: number, mark: number, safe: number): boolean {
    const { f64, i32, words, files } = this;
    const fd = i32[words.fd];
    const fileBytes = f64[words.fileBytes];
    const length = end - start;
    let at = writeHeaderFields(small, this.shard, end, length, safe, mark);
    let crc = headerCrc(small, 0, at, i32[words.salt]);
    try {
      let bytes: number;
      if (length <= SMALL_BATCH_BYTES) {
        const dataAt = at + 10;
        this.chain.copyOut(start, end, small, dataAt);
        if (length > 0) crc = crc32(small.subarray(dataAt, dataAt + length), crc);
        at = writeHeaderCrc(small, at, crc);
        bytes = at + length;
        const written = files.writeAt(fd, small, 0, bytes, fileBytes);
        if (written < bytes) writeAllParts(files, fd, [small.subarray(written, bytes)], fileBytes + written);
      } else {
        const ranges = this.chain.ranges(start, end);
        for (const range of ranges) crc = crc32(range, crc);
        at = writeHeaderCrc(small, at, crc);
        bytes = at + length;
        ranges.unshift(small.subarray(0, at));
        this.writeRanges(fd, ranges, fileBytes);
      }
      f64[words.fileBytes] = fileBytes + bytes;
      f64[words.batches]++;
      if (mark >= 0) i32[words.partTail] = (i32[words.partTail] + 1) | 0;
      return true;
    } catch (error) {
      this.undoWrite(fd, fileBytes, errnoOf(error));
      return false;
    }
  }

  private writeRanges(fd: number, ranges: Buffer[], position: number): void {
    for (let i = 0; i < ranges.length; i += MAX_PARTS) {
      const parts = ranges.slice(i, i + MAX_PARTS);
      let bytes = 0;
      for (const part of parts) bytes += part.length;
      writeAllParts(this.files, fd, parts, position);
      position += bytes;
    }
  }

  /** Truncates the file after a failed write (disk full …), and reports the error. The records stay in memory. */
  private undoWrite(fd: number, fileBytes: number, errno: number): void {
    const { i32, words } = this;
    i32[words.writeError] = errno;
    try {
      this.files.truncate(fd, fileBytes);
    } catch {
      // The rest is a torn tail until the next attempt writes the same bytes, or more, at the same offset.
    }
    Atomics.store(i32, GLOBAL.errno, errno);
    Atomics.store(i32, GLOBAL.brokenShard, this.shard);
    Atomics.or(i32, GLOBAL.state, JOURNAL_STATE.writeFailed);
    this.bell.ring();
  }
}
