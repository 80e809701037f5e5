/**
 * The directory of an archive. Each full synchronization starts a *timeline*, within which replication offsets identify
 * the states of the source.
 *
 *   timeline-000001/timeline.json                          how the timeline began
 *   timeline-000001/snapshot-<offset>-<Unix ms>.rdb        the state at an offset, verified
 *   timeline-000001/stream-<offset>-<Unix ms>.aof          the stream from an offset on (segment-file.ts)
 *   timeline-000001/stream-<offset>-<Unix ms>.aof.open     the last segment, while it grows
 *
 * Invariant: only a file whose name ends with `.open` or begins with `temp-` ever changes.
 */
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type Files, OPEN, readWhole, writeSynced } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';
import { type Batch, readSegment } from './segment-file.ts';

export const OPEN_SUFFIX = '.open';
const TIMELINE_FILE = 'timeline.json';

export interface TimelineStart {
  /** The time of the first snapshot in Unix ms, and its replication offset. */
  readonly ms: number;
  readonly offset: number;
  /** The address of the source. */
  readonly source: string;
  /** The source's setting `databases`, or null if the source does not tell. */
  readonly databases: number | null;
  /** The number of keys in the first snapshot, if it is known. */
  readonly keys?: number;
  /** Where the previous timeline ends, or null if that is unknown. `maxKeys` is an upper bound of its keys there. */
  readonly previous: { readonly offset: number; readonly ms: number; readonly maxKeys?: number } | null;
  /** The offset from which a failover has discarded the writes of the previous timeline, or null. */
  readonly discardedFrom: number | null;
}

export interface Timeline {
  /** The file system that has the archive. */
  readonly files: Files;
  readonly number: number;
  readonly path: string;
}

/** A snapshot or a segment. The path of a segment lacks OPEN_SUFFIX. */
export interface ArchiveFile {
  readonly path: string;
  readonly offset: number;
  readonly ms: number;
}

/** Formats a time as the options of `skein restore` accept it. */
export const timeText = (ms: number): string => new Date(ms).toISOString();

const digits = (value: number, length: number): string => String(value).padStart(length, '0');

/** Returns the timeline with this number, which need not exist. */
export function timelineOf(files: Files, archive: string, number: number): Timeline {
  return { files, number, path: join(archive, `timeline-${digits(number, 6)}`) };
}

/** Returns the path of the snapshot of a replication offset, taken at a Unix time in ms. */
export function snapshotPath(timeline: string, offset: number, ms: number): string {
  return join(timeline, `snapshot-${digits(offset, 15)}-${ms}.rdb`);
}

/** Returns the path of the finished segment that began at a replication offset, and at a Unix time in ms. */
export function segmentPath(timeline: string, offset: number, ms: number): string {
  return join(timeline, `stream-${digits(offset, 15)}-${ms}.aof`);
}

/** Returns the timelines, the oldest first. */
export function timelinesOf(files: Files, archive: string): Timeline[] {
  const numbers = files.list(archive).flatMap((name) => /^timeline-(\d{6,})$/.exec(name)?.[1] ?? []);
  return numbers.map((number) => timelineOf(files, archive, Number(number))).sort((a, b) => a.number - b.number);
}

/** Returns the snapshots or the segments of a timeline, the oldest first. */
export function filesOf({ files, path }: Timeline, kind: 'snapshot' | 'stream'): ArchiveFile[] {
  const pattern = new RegExp(`^(${kind}-(\\d{15})-(\\d+)\\.(?:rdb|aof))(?:\\${OPEN_SUFFIX})?$`);
  const found = new Map<string, ArchiveFile>();
  for (const entry of files.list(path)) {
    const [, name, offset, ms] = pattern.exec(entry) ?? [];
    if (name !== undefined) found.set(name, { path: join(path, name), offset: Number(offset), ms: Number(ms) });
  }
  return [...found.values()].sort((a, b) => a.offset - b.offset || a.ms - b.ms);
}

/** Writes and syncs the TIMELINE_FILE in `directory`. */
export function writeTimelineStart(files: Files, directory: string, start: TimelineStart): void {
  const text = JSON.stringify({ ...start, crc32: crc32(JSON.stringify(start)) }, null, 2);
  writeSynced(files, join(directory, TIMELINE_FILE), Buffer.from(`${text}\n`));
}

/** Throws DamageError if the file is missing or damaged, and other system errors. */
export function readTimelineStart(timeline: Timeline): TimelineStart {
  const { files } = timeline;
  const path = join(timeline.path, TIMELINE_FILE);
  if (!files.exists(path)) throw new DamageError(path, 0, 'it is missing', '');
  try {
    const { crc32: stored, ...start } = JSON.parse(readWhole(files, path).toString());
    if (stored === crc32(JSON.stringify(start))) return start;
  } catch (error) {
    if (isSystemError(error)) throw error;
  }
  throw new DamageError(path, 0, 'its checksum is wrong', '');
}

/** Opens a segment, which a running archiver may finish at any moment. */
function openSegment(files: Files, path: string): { fd: number; isOpen: boolean } {
  try {
    if (!files.exists(path)) return { fd: files.open(path + OPEN_SUFFIX, OPEN.read), isOpen: true };
  } catch (error) {
    if (!files.exists(path)) throw error;
  }
  return { fd: files.open(path, OPEN.read), isOpen: false };
}

/**
 * Yields the batches of a timeline, beginning with the segment that contains the replication offset `from`. Throws
 * DamageError at a damaged or missing segment, and system errors. The last segment may have a torn tail if it is open.
 */
export function* batchesOf(timeline: Timeline, from: number): Generator<Batch, void, void> {
  const { files } = timeline;
  const all = filesOf(timeline, 'stream');
  const segments = all.slice(
    Math.max(
      0,
      all.findLastIndex(({ offset }) => offset < from),
    ),
  );
  let end = from;
  for (const segment of segments) {
    if (segment.offset > end)
      throw new DamageError(segment.path, 0, `the stream before this file, from offset ${end} on, is missing`, '');
    const { fd, isOpen } = openSegment(files, segment.path);
    try {
      for (const batch of readSegment(files, segment.path + (isOpen ? OPEN_SUFFIX : ''), fd)) {
        end = Math.max(end, batch.start.offset + batch.bytes.length);
        yield batch;
      }
    } catch (error) {
      const isTorn = isOpen && segment === segments.at(-1) && !(error instanceof UnknownDataError);
      if (!(error instanceof DamageError && isTorn)) throw error;
    } finally {
      files.close(fd);
    }
  }
}
