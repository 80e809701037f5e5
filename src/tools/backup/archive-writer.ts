/**
 * Appends to an archive (archive-files.ts), recovers it after a crash, and deletes what is no longer needed.
 *
 * Invariant 1: a timeline appears atomically, with its first snapshot.
 * Invariant 2: the newest snapshot that is older than the retention period is kept, with everything after it.
 */

import { basename, join } from 'node:path';
import type { Files } from '../../env/files.ts';
import { OPEN, rewriteInPlace, withFile } from '../../env/files.ts';
import type { Platform } from '../../env/host.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';
import { readAuxFields } from '../../storage/files/rdb/rdb-aux.ts';
import { checkRdbFile } from '../../storage/files/rdb/rdb-check.ts';
import { runInSlices, TEMPORARY_PREFIX } from '../transfer/verified-file.ts';
import {
  type ArchiveFile,
  filesOf,
  OPEN_SUFFIX,
  segmentPath,
  snapshotPath,
  type Timeline,
  type TimelineStart,
  timelineOf,
  timelinesOf,
  writeTimelineStart,
} from './archive-files.ts';
import { type Batch, type Records, readSegment, type SegmentStart, SegmentWriter } from './segment-file.ts';

const MAX_SEGMENT_BYTES = 64 << 20;
/** If the clock goes back by more than this, a new timeline begins. */
const MAX_CLOCK_STEP_MS = 2000;
const LEFTOVER = new RegExp(`^${TEMPORARY_PREFIX}(timeline-\\d+|snapshot\\.rdb)$`);

/** All methods throw system errors. The caller must hold the archive's lock. */
export class ArchiveWriter {
  timeline: Timeline | null;
  /** The state of the stream after the last batch, or null if the next synchronization must be a full one. */
  end: SegmentStart | null = null;
  /** The timeline has all writes that the master made before this time, in Unix ms. 0 if there is no such proof. */
  completeMs = 0;
  /** The time of the newest snapshot in Unix ms. */
  snapshotMs = 0;
  private readonly host: Platform;
  private readonly files: Files;
  private readonly directory: string;
  private readonly segmentMs: number;
  private readonly log: (text: string) => void;
  private segment: { writer: SegmentWriter; path: string; ms: number } | null = null;
  private latestMs = 0;
  /** The Unix time minus the monotonic time when this writer was created, in ms. */
  private readonly originMs: number;

  /** Recovers the archive in `directory`. A segment is finished after `segmentMs`. */
  constructor(host: Platform, directory: string, segmentMs: number, log: (text: string) => void) {
    this.host = host;
    this.files = host.files;
    this.originMs = host.realClock.wallMs() - host.realClock.uptimeMs();
    this.directory = directory;
    this.segmentMs = segmentMs;
    this.log = log;
    this.timeline = timelinesOf(this.files, directory).at(-1) ?? null;
    for (const path of [directory, ...(this.timeline === null ? [] : [this.timeline.path])])
      for (const name of this.files.list(path)) if (LEFTOVER.test(name)) this.files.removeDirectory(join(path, name));
    if (this.timeline !== null) this.recover(this.timeline);
  }

  /** Returns the Unix time in ms, but never less than before, so that a step of the clock cannot reorder the files. */
  now(): number {
    return (this.latestMs = Math.max(this.latestMs, this.host.realClock.wallMs()));
  }

  /** True if the archive has times that lie in the future, so that `now` stands still. */
  get isAheadOfClock(): boolean {
    return this.latestMs - this.host.realClock.wallMs() > MAX_CLOCK_STEP_MS;
  }

  /** Accepts the time of the clock, which requires a new timeline. No segment may be open. */
  followClock(): void {
    this.latestMs = this.host.realClock.wallMs();
    this.completeMs = 0;
    this.end = null;
  }

  // ---- recovery

  private recover(timeline: Timeline): void {
    const [snapshots, segments] = [filesOf(timeline, 'snapshot'), filesOf(timeline, 'stream')];
    this.latestMs = this.snapshotMs = snapshots.at(-1)?.ms ?? 0;
    try {
      while (this.end === null && segments.length > 0) this.recoverSegment(segments.pop()!);
    } catch (error) {
      if (!(error instanceof DamageError) || error instanceof UnknownDataError) throw error;
      this.log(`WARNING: ${error.message.trim()} A new timeline begins.`);
      this.end = null;
    }
    // Without a snapshot, more of this timeline would be useless.
    if (snapshots.length === 0) this.end = null;
  }

  /** Reads a segment to its end. If the segment is still open, truncates its torn tail and finishes it. */
  private recoverSegment({ path, ms }: ArchiveFile): void {
    this.latestMs = Math.max(this.latestMs, ms);
    const isOpen = !this.files.exists(path);
    let size = 0;
    withFile(this.files, isOpen ? path + OPEN_SUFFIX : path, isOpen ? OPEN.update : OPEN.read, (fd) => {
      try {
        for (const batch of readSegment(this.files, path, fd)) size = this.recoverBatch(batch);
      } catch (error) {
        if (!(error instanceof DamageError && isOpen) || error instanceof UnknownDataError) throw error;
        this.log(
          `The last ${this.files.size(fd) - size} bytes of ${path}${OPEN_SUFFIX} are incomplete, and are removed.`,
        );
        this.files.truncate(fd, size);
      }
      if (!isOpen) return;
      // The previous archiver may have exited because of a failed fsync.
      rewriteInPlace(this.files, fd, 0, size);
      this.files.syncData(fd);
    });
    if (isOpen && size === 0) this.files.remove(path + OPEN_SUFFIX);
    else if (isOpen) this.markFinished(path);
  }

  /** Returns the offset in the file after the batch. */
  private recoverBatch({ start, bytes, endDb, receivedMs, completeMs, fileOffset }: Batch): number {
    this.end = { ...start, offset: start.offset + bytes.length, db: endDb };
    this.latestMs = Math.max(this.latestMs, receivedMs);
    this.completeMs = completeMs;
    return fileOffset + bytes.length;
  }

  // ---- appending

  /**
   * Starts a timeline. `receive` must write the verified snapshot of the state `first` to the path that it gets.
   */
  async beginTimeline(start: TimelineStart, first: Omit<SegmentStart, 'db'>, receive: (path: string) => Promise<void>) {
    const timeline = timelineOf(this.files, this.directory, (this.timeline?.number ?? 0) + 1);
    const temporary = join(this.directory, TEMPORARY_PREFIX + basename(timeline.path));
    const snapshot = snapshotPath(temporary, start.offset, start.ms);
    try {
      this.files.makeDirectory(temporary);
      await receive(snapshot);
      const db = Math.max(Number(readAuxFields(this.files, snapshot).get('repl-stream-db') ?? 0), 0);
      writeTimelineStart(this.files, temporary, start);
      this.files.syncDirectory(temporary);
      this.files.rename(temporary, timeline.path);
      this.files.syncDirectory(this.directory);
      this.timeline = timeline;
      this.end = { ...first, db };
      this.completeMs = 0;
      this.snapshotMs = start.ms;
    } finally {
      this.files.removeDirectory(temporary);
    }
  }

  /** Appends a batch, which may be empty. See BatchTimes for `receivedMs`. */
  append(records: Records, receivedMs: number): void {
    const end = this.end!;
    const { writer, ms } = (this.segment ??= this.openSegment(end));
    writer.append(records, { receivedMs, completeMs: this.completeMs });
    this.end = { ...end, offset: end.offset + records.bytes.length, db: records.endDb };
    if (writer.size >= MAX_SEGMENT_BYTES || receivedMs - ms >= this.segmentMs) this.finishSegment();
  }

  private openSegment(start: SegmentStart): NonNullable<ArchiveWriter['segment']> {
    // Two segments can begin at the same offset, so their times must differ.
    const ms = (this.latestMs = this.now() + 1);
    const path = segmentPath(this.timeline!.path, start.offset, ms);
    const writer = new SegmentWriter(this.files, path + OPEN_SUFFIX, start);
    this.files.syncDirectory(this.timeline!.path);
    return { writer, path, ms };
  }

  sync(): void {
    this.segment?.writer.sync();
  }

  /** Makes the open segment durable and immutable, if there is one. */
  finishSegment(): void {
    const { segment } = this;
    if (segment === null) return;
    this.segment = null;
    segment.writer.sync();
    segment.writer.close();
    this.markFinished(segment.path);
  }

  private markFinished(path: string): void {
    this.files.rename(path + OPEN_SUFFIX, path);
    this.files.syncDirectory(this.timeline!.path);
  }

  // ---- retention

  /** Deletes the files that no restore within the last `keepMs` needs. A forward step of the clock deletes nothing. */
  async prune(keepMs: number): Promise<void> {
    const { wallMs, uptimeMs } = this.host.realClock;
    const oldestMs = Math.min(wallMs(), this.originMs + uptimeMs()) - keepMs;
    const timelines = timelinesOf(this.files, this.directory);
    const snapshots = timelines.flatMap((timeline) =>
      filesOf(timeline, 'snapshot').map((file) => ({ timeline, file })),
    );
    const base = snapshots.findLast(({ file }) => file.ms <= oldestMs);
    if (base === undefined) return;
    const older = timelines.filter(({ number }) => number < base.timeline.number);
    const segments = filesOf(base.timeline, 'stream');
    const oldSnapshots = filesOf(base.timeline, 'snapshot').filter(({ ms }) => ms < base.file.ms);
    const firstNeeded = segments.findLastIndex(({ offset }) => offset < base.file.offset);
    const oldSegments = segments.slice(0, Math.max(0, firstNeeded));
    if (older.length + oldSnapshots.length + oldSegments.length === 0 || !(await this.isIntact(base.file.path))) return;
    // Each deletion is durable before the next. Otherwise a power loss could bring back a timeline or a snapshot
    // without what follows it, which a restore reports as damage.
    for (const { path } of older) {
      const temporary = join(this.directory, TEMPORARY_PREFIX + basename(path));
      this.files.rename(path, temporary);
      this.files.syncDirectory(this.directory);
      this.files.removeDirectory(temporary);
    }
    // An earlier process may have ended before that sync.
    this.files.syncDirectory(this.directory);
    for (const { path } of oldSnapshots) {
      this.files.remove(path);
      this.files.syncDirectory(base.timeline.path);
    }
    for (const { path } of oldSegments) this.files.remove(path);
    this.log(`Deleted the files before ${base.file.path}.`);
  }

  private async isIntact(snapshot: string): Promise<boolean> {
    try {
      await runInSlices(this.host, checkRdbFile(this.files, snapshot));
      return true;
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      this.log(`WARNING: ${snapshot} is damaged: ${error.errorText}. The files before it are kept.`);
      return false;
    }
  }
}
