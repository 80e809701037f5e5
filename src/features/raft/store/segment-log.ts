/**
 * The log of a region, stored in segment files.
 *
 * Invariant 1: there is always at least one segment, and only the last segment is written. It is complete and synced
 *              before the next segment is created.
 *
 * Invariant 2: when a write starts, the file contains only zeros or a seal after the last log entry. So a truncated log
 *              entry cannot reappear.
 *
 * Invariant 3: a segment is immutable once a later segment begins with, or directly after, a committed log entry. So
 *              regions can share it through hard links.
 */
import {
  closeQuietly,
  type Files,
  OPEN,
  removeQuietly,
  rewriteInPlace,
  writeAllParts,
  writeSynced,
} from '../../../env/files.ts';
import type { LogEntry } from '../core/raft-types.ts';
import type { OnSlice } from '../long-work.ts';
import type { Done } from '../region-ports.ts';
import { decodeEntry, entryHeader, HEADER_BYTES, recordBytes, sealHeader } from './entry-record.ts';
import { readRange, Segment, scanLog } from './log-scan.ts';
import { damage, errorOf, finalError, lacksSpace, once, type StoreDisk } from './store-disk.ts';

/** Small writes preallocate the file with zeros, because a sync is cheaper if the file size does not change. */
const ZEROS = Buffer.alloc(256 * 1024);
const SMALL_WRITE_BYTES = ZEROS.length / 8;

export interface LogDeps {
  readonly disk: StoreDisk;
  readonly salt: number;
  readonly onSlice?: OnSlice;
  /** A new segment is started once the last segment has reached this size. */
  segmentBytes(): number;
}

/**
 * Converts the error of a failed sync for the driver. NFS and thin-provisioned volumes report a full disk only at the
 * sync. That error can be retried, because no byte of the failed write is trusted: the file is truncated and synced,
 * and the bytes are rewritten from memory. A directory cannot be rewritten in this way, so its sync errors are
 * permanent.
 */
function errorOfSync(error: NodeJS.ErrnoException): Error {
  return error.syscall === 'fdatasync' && lacksSpace(error) ? error : finalError(error);
}

/**
 * Keeps the last segment open until `close`. `append` calls `done` after the sync, and no other modification may run
 * until then.
 */
export class SegmentLog {
  /** The index of the first log entry. The first segment may begin earlier. */
  firstIndex: number;
  private readonly deps: LogDeps;
  private readonly directory: string;
  private readonly segments: Segment[];
  /** The file descriptor of the last segment. */
  private fd: number;
  private fileBytes = 0;
  private isNameDurable = true;
  private needsSeal = true;

  static create(files: Files, directory: string): void {
    writeSynced(files, `${directory}/${new Segment(1).name}`, ZEROS.subarray(0, HEADER_BYTES));
  }

  /** Opens the log, and truncates a torn final write. The directory must have been synced. Throws DamageError. */
  constructor(deps: LogDeps, directory: string, snapshotIndex: number) {
    const { files } = deps.disk;
    const { segments, obsolete } = scanLog(files, directory, deps.salt, snapshotIndex, deps.onSlice);
    this.deps = deps;
    this.directory = directory;
    this.segments = segments;
    this.firstIndex = segments[0].first;
    for (const segment of obsolete) files.remove(this.pathOf(segment));
    this.fd = files.open(this.pathOf(this.last), OPEN.update);
    // The previous process may have ended between a failed sync and the undoing of its write.
    rewriteInPlace(files, this.fd, this.last.lastWriteOffset, this.last.bytes);
    this.truncateTail();
  }

  get lastIndex(): number {
    return this.last.next - 1;
  }

  private get last(): Segment {
    return this.segments[this.segments.length - 1];
  }

  private pathOf(segment: Segment): string {
    return `${this.directory}/${segment.name}`;
  }

  /** Returns the segment that contains the log entry `index`, or to which it will be appended. */
  private segmentOf(index: number): Segment {
    return this.segments.findLast((segment) => segment.first <= index)!;
  }

  /** Returns the file that contains a stored log entry, and the offset of the log entry's payload in that file. */
  locate(index: number): { path: string; offset: number } {
    const segment = this.segmentOf(index);
    return { path: this.pathOf(segment), offset: segment.offsetOf(index) + HEADER_BYTES };
  }

  /** Returns the size of the log entries after `index`. */
  bytesAfter(index: number): number {
    let bytes = 0;
    for (const segment of this.segments)
      if (segment.next > index) bytes += segment.bytes - segment.offsetOf(Math.max(index + 1, segment.first));
    return bytes;
  }

  append(entries: readonly LogEntry[], done: Done): void {
    const { disk } = this.deps;
    const { next } = this.last;
    if (entries.some((entry, i) => entry.index !== next + i)) throw new Error(`log entries do not continue at ${next}`);
    const error = this.last.bytes < this.deps.segmentBytes() ? null : errorOf(() => this.beginSegment(next));
    if (error !== null) return done(error);
    const { last, fd } = this;
    const { parts, bytes } = this.encode(entries);
    this.needsSeal = false;
    disk.write(fd, parts, bytes, last.bytes, (writeError) => {
      if (writeError !== null) return done(this.undoWrite(writeError));
      disk.sync(fd, this.isNameDurable ? null : this.directory, (syncError) => {
        // Also undo the write after a failed sync. Otherwise the next startup would find the bytes in the page cache
        // and treat them as durable.
        if (syncError !== null) return done(this.undoWrite(errorOfSync(syncError)));
        this.fileBytes = Math.max(this.fileBytes, last.bytes + bytes);
        for (const entry of entries) last.offsets.push(last.bytes + recordBytes(entry.bytes.length));
        this.isNameDurable = this.needsSeal = true;
        done(null);
      });
    });
  }

  private encode(entries: readonly LogEntry[]): { parts: Uint8Array[]; bytes: number } {
    const parts: Uint8Array[] = [];
    let bytes = 0;
    for (let indexInBatch = 0; indexInBatch < entries.length; indexInBatch++) {
      const body = entries[indexInBatch].bytes;
      const padding = recordBytes(body.length) - HEADER_BYTES - body.length;
      parts.push(entryHeader(entries[indexInBatch], indexInBatch, this.deps.salt, this.deps.onSlice));
      if (body.length > 0) parts.push(body);
      if (padding > 0) parts.push(ZEROS.subarray(0, padding));
      bytes += recordBytes(body.length);
    }
    const end = this.last.bytes + bytes;
    const ahead = Math.min(ZEROS.length, this.deps.segmentBytes() - end);
    if (end <= this.fileBytes || bytes > SMALL_WRITE_BYTES || ahead <= 0) return { parts, bytes };
    return { parts: [...parts, ZEROS.subarray(0, ahead)], bytes: bytes + ahead };
  }

  /**
   * Truncates the bytes of a failed write. Returns the error for the driver, which is permanent if the truncation
   * fails.
   */
  private undoWrite(error: Error): Error {
    return errorOf(() => this.truncateTail()) === null ? error : finalError(error);
  }

  /** Removes everything after the last log entry (invariant 2). */
  private truncateTail(): void {
    const { files } = this.deps.disk;
    this.fileBytes = this.last.bytes;
    files.truncate(this.fd, this.fileBytes);
    files.syncData(this.fd);
    this.needsSeal = true;
  }

  private beginSegment(first: number): void {
    const segment = new Segment(first);
    this.useFile(this.deps.disk.files.open(this.pathOf(segment), OPEN.create));
    this.segments.push(segment);
    this.fileBytes = 0;
    this.isNameDurable = false;
  }

  private useFile(fd: number): void {
    closeQuietly(this.deps.disk.files, this.fd);
    this.fd = fd;
  }

  /**
   * Writes a seal that marks the last write as complete, so that later corruption of that write is not mistaken for a
   * torn write. A failure is harmless.
   */
  seal(): void {
    if (!this.needsSeal) return;
    this.needsSeal = false;
    const { disk, salt } = this.deps;
    errorOf(() => writeAllParts(disk.files, this.fd, [sealHeader(this.last.next, salt)], this.last.bytes));
  }

  /** Reads from one segment. Throws DamageError. */
  read(first: number, last: number, maxBytes: number): LogEntry[] {
    if (first < this.firstIndex || first > this.lastIndex) throw new Error(`log entry ${first} is not in the log`);
    const segment = this.segmentOf(first);
    const start = segment.offsetOf(first);
    let next = first + 1;
    while (next <= last && next < segment.next && segment.offsetOf(next) - start < maxBytes) next++;
    const path = this.pathOf(segment);
    const bytes = readRange(this.deps.disk.files, path, start, segment.offsetOf(next), this.deps.onSlice);
    return Array.from({ length: next - first }, (_, i) => {
      const offset = segment.offsetOf(first + i);
      const entry = decodeEntry(bytes, offset - start, first + i, this.deps.salt, this.deps.onSlice);
      if (entry === null) throw damage(path, offset, `log entry ${first + i} has a wrong checksum`);
      return entry;
    });
  }

  dropAfter(index: number): void {
    if (index >= this.lastIndex) return;
    const { files } = this.deps.disk;
    const kept = this.segmentOf(index + 1);
    this.useFile(files.open(this.pathOf(kept), OPEN.update));
    // Remove segments one at a time from the end, so that a crash cannot leave a gap.
    while (this.last !== kept) {
      files.remove(this.pathOf(this.segments.pop()!));
      files.syncDirectory(this.directory);
    }
    kept.offsets.length = index + 2 - kept.first;
    this.truncateTail();
  }

  /**
   * Discards all log entries, so that the next log entry is `index + 1`. The snapshot must cover `index`. The call may
   * be retried if there was no space for the new segment.
   */
  reset(index: number): void {
    const { files } = this.deps.disk;
    once(() => this.dropAfter(index));
    if (this.last.first !== index + 1) this.beginSegment(index + 1);
    once(() => {
      files.syncDirectory(this.directory);
      for (const segment of this.segments.splice(0, this.segments.length - 1)) files.remove(this.pathOf(segment));
      files.syncDirectory(this.directory);
    });
    this.firstIndex = index + 1;
  }

  /** Drops log entries up to `index`, but keeps about `keepBytes` of them. The snapshot must cover `index`. */
  compact(index: number, keepBytes: number): void {
    const { files } = this.deps.disk;
    const { segments } = this;
    this.firstIndex = Math.max(this.firstIndex, this.indexBefore(Math.min(index, this.lastIndex) + 1, keepBytes));
    if (this.firstIndex === this.last.next && this.last.bytes > 0) this.leaveLastSegment();
    if (!this.isNameDurable) files.syncDirectory(this.directory);
    while (segments.length > 1 && segments[1].first <= this.firstIndex)
      removeQuietly(files, this.pathOf(segments.shift()!));
  }

  /**
   * Starts an empty segment, so that the current last segment can be removed. If the disk has no space even for that,
   * the last segment is kept.
   */
  private leaveLastSegment(): void {
    const error = errorOf(() => this.beginSegment(this.last.next));
    if (error !== null && !lacksSpace(error)) throw error;
  }

  /** Returns the earliest log entry that begins at most `bytes` before log entry `index`. */
  private indexBefore(index: number, bytes: number): number {
    for (const segment of this.segments.filter(({ first }) => first <= index).reverse()) {
      const end = segment.offsetOf(Math.min(index, segment.next));
      if (end >= bytes) return segment.first + segment.offsets.findIndex((offset) => end - offset <= bytes);
      bytes -= end;
    }
    return this.firstIndex;
  }

  /**
   * Copies the log up to the committed log entry `index` into another directory, hard-linking the immutable segments
   * (invariant 3).
   */
  copyTo(directory: string, index: number): void {
    const { disk, salt } = this.deps;
    const open = this.segmentOf(index + 1);
    if (!this.isNameDurable) disk.files.syncDirectory(this.directory);
    for (const segment of this.segments)
      if (segment.first < open.first) disk.link(this.pathOf(segment), `${directory}/${segment.name}`);
    const entries = readRange(disk.files, this.pathOf(open), 0, open.offsetOf(index + 1), this.deps.onSlice);
    writeSynced(disk.files, `${directory}/${open.name}`, Buffer.concat([entries, sealHeader(index + 1, salt)]));
  }

  close(): void {
    this.seal();
    closeQuietly(this.deps.disk.files, this.fd);
  }
}
