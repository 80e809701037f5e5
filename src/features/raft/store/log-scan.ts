/**
 * Scans the segments of a log at startup, and distinguishes a torn final write from corruption. Modifies nothing.
 *
 * A crash can tear only the log entries of the last write, whose pages may reach the disk in any order. So an invalid
 * log entry is corruption if it is followed by a later segment, a log entry of a later write, or a seal.
 */

import { closeQuietly, type Files, OPEN, readFully } from '../../../env/files.ts';
import type { LogEntry, LogPosition } from '../core/raft-types.ts';
import { inSlices, type OnSlice } from '../long-work.ts';
import { ALIGNMENT, decodeEntry, decodeHeader, HEADER_BYTES, recordBytes } from './entry-record.ts';
import { damage } from './store-disk.ts';

/**
 * The offsets of the log entries in one segment file, starting with the log entry at index `first`. Does not open the
 * file.
 */
export class Segment {
  readonly first: number;
  readonly name: string;
  /** Where each log entry begins, and where the last one ends. */
  readonly offsets = [0];
  /** The offset of the last write that the scan has found. All writes before it were synced. */
  lastWriteOffset = 0;

  constructor(first: number) {
    this.first = first;
    this.name = `log-${String(first).padStart(15, '0')}`;
  }

  /** The index after the segment's last log entry. */
  get next(): number {
    return this.first + this.offsets.length - 1;
  }

  get bytes(): number {
    return this.offsets[this.offsets.length - 1];
  }

  offsetOf(index: number): number {
    return this.offsets[index - this.first];
  }
}

export interface ScannedLog {
  /** There is at least one segment, and their log entries follow each other without a gap. */
  readonly segments: Segment[];
  /** Segments before a gap, which the snapshot covers. A crash has interrupted their removal. */
  readonly obsolete: Segment[];
}

/** Returns the bytes of a file from `start` up to `end`, or up to its end. */
export function readRange(files: Files, path: string, start: number, end: number, onSlice?: OnSlice): Buffer {
  const fd = files.open(path, OPEN.read);
  try {
    const bytes = Buffer.alloc(Math.max(0, Math.min(end, files.size(fd)) - start));
    inSlices(bytes.length, onSlice, (from, to) =>
      readFully(files, fd, bytes.subarray(from, to), to - from, start + from),
    );
    return bytes;
  } finally {
    closeQuietly(files, fd);
  }
}

/** Finds the segments of a log and the intact log entries in them. Throws DamageError. */
export function scanLog(
  files: Files,
  directory: string,
  salt: number,
  snapshotIndex: number,
  onSlice?: OnSlice,
): ScannedLog {
  const names = files.list(directory).filter((name) => /^log-\d{15}$/.test(name));
  const all = names.sort().map((name) => new Segment(Number(name.slice('log-'.length))));
  if (all.length === 0 || all[0].first > snapshotIndex + 1)
    throw damage(directory, 0, `the segment with log entry ${snapshotIndex + 1} is missing`);
  let start = 0;
  for (const [i, segment] of all.entries()) {
    const path = `${directory}/${segment.name}`;
    const bytes = readRange(files, path, 0, Number.POSITIVE_INFINITY, onSlice);
    findEntries(segment, bytes, salt, onSlice);
    const following = all.at(i + 1);
    if (following === undefined ? !hasLaterWrite(segment, bytes, salt) : following.first === segment.next) continue;
    if (following === undefined || following.first > snapshotIndex + 1)
      throw damage(path, segment.bytes, `log entry ${segment.next} was stored, but is missing or has a wrong checksum`);
    start = i + 1;
  }
  return { segments: all.slice(start), obsolete: all.slice(0, start) };
}

/**
 * Yields the log entries that startup would apply after the snapshot at `snapshot`, each with its file and the offset
 * of its payload. Modifies nothing. Throws DamageError.
 */
export function* entriesAfter(
  files: Files,
  directory: string,
  salt: number,
  snapshot: LogPosition = { index: 0, term: 0 },
): Generator<{ entry: LogEntry; path: string; offset: number }> {
  for (const segment of scanLog(files, directory, salt, snapshot.index).segments) {
    if (segment.next <= snapshot.index) continue;
    const path = `${directory}/${segment.name}`;
    const bytes = readRange(files, path, 0, segment.bytes);
    for (let index = Math.max(segment.first, snapshot.index); index < segment.next; index++) {
      const entry = decodeEntry(bytes, segment.offsetOf(index), index, salt);
      if (entry === null) throw damage(path, segment.offsetOf(index), 'the file has changed while it was read');
      if (index > snapshot.index) yield { entry, path, offset: segment.offsetOf(index) + HEADER_BYTES };
      // The log conflicts with the snapshot: a crash interrupted the snapshot's installation, so startup discards this
      // log.
      else if (entry.term !== snapshot.term) return;
    }
  }
}

function findEntries(segment: Segment, bytes: Buffer, salt: number, onSlice: OnSlice): void {
  for (;;) {
    const entry = decodeEntry(bytes, segment.bytes, segment.next, salt, onSlice);
    if (entry === null) break;
    segment.offsets.push(segment.bytes + recordBytes(entry.bytes.length));
  }
  const last = segment.next - 1;
  if (last < segment.first) return;
  const { indexInBatch } = decodeHeader(bytes, segment.offsetOf(last), last, last, salt)!;
  segment.lastWriteOffset = segment.offsetOf(Math.max(last - indexInBatch, segment.first));
}

/** Returns true if the file contains a header that was written after log entry `next` had been synced. */
function hasLaterWrite({ bytes: end, next }: Segment, bytes: Buffer, salt: number): boolean {
  for (let at = end; at < bytes.length; at += ALIGNMENT) {
    const header = decodeHeader(bytes, at, next + 1, next + (at - end) / HEADER_BYTES, salt);
    if (header !== null && header.index - header.indexInBatch > next) return true;
  }
  return false;
}
