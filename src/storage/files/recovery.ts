/**
 * Recovers a data set: scans all shards, computes the greatest consistent cut, truncates the files there and opens them
 * for appending.
 *
 * The order of the steps ensures that, after a crash at any point, the next recovery computes the same cut
 * (rule "consistent cut"):
 *   0 commit log          restores bytes that the files lost in a power failure, and appends the records that are
 *                         only in the flush log (commit-log-file.ts)
 *   1 scan, cut, checks   modifies nothing; if startup is aborted, the files are as after step 0
 *   2 truncate and sync   file by file, each shard's last file first. The removed bytes belong to no kept
 *                         epoch. The previous increment and the shard's directory are synced as well, because an
 *                         interrupted rewrite may not have synced them. Bytes that are not known to be durable are
 *                         written again first, because a failed fsync may have left them only in the page cache
 *   3 replay              by the caller (replay.ts), each shard on any thread
 *   4 append              only after step 2 has finished for all shards
 */
import { errnoOf, type Files, isNoSpace, OPEN, rewriteInPlace, withFile } from '../../env/files.ts';
import type { JournalStart, Policy } from '../journal/journal-memory.ts';
import { applyCommitLog, commitLogPath } from './commit-log-file.ts';
import { DamageError } from './damage.ts';
import { type DataSet, type DataSetLocation, readShardManifest, shardDirectory, shardFiles } from './data-set.ts';
import { type Cut, checkSafe, greatestCut } from './greatest-cut.ts';
import { beginIncrement, upgradeFileLine } from './journal-file.ts';
import { batchesOf, type ScanResult, type ShardFile, scanShard } from './scan.ts';

export interface RecoveryOptions {
  /** The aof-load-truncated setting. If true, a torn tail is truncated; otherwise recovery throws TruncatedError. */
  loadTruncated: boolean;
  /** If true, recovery may set `RecoveredShard.errno` instead of throwing. The caller must then refuse writes. */
  toleratesFullDisk?: boolean;
  /** Logs a warning for the operator. */
  warn: (text: string) => void;
}

/** A shard whose files have been truncated and synced (step 2). Can be posted to another thread. */
export interface RecoveredShard {
  shard: number;
  /** Files to replay in order, each up to byte `end`. */
  files: { path: string; end: number }[];
  position: number;
  /** The descriptor of the last file, open for appending. */
  fd: number;
  fileBytes: number;
  salt: number;
  /**
   * 0, or the error number if there was no space to write the unsynced bytes again, which a copy-on-write file system
   * needs. The files can then be replayed, but are in the state that a failed fsync leaves.
   */
  errno: number;
}

/** Thrown if a file would have to be truncated, but aof-load-truncated is `no`. */
export class TruncatedError extends Error {}

/**
 * Restores missing bytes from the commit log (step 0), and warns if there were any. Throws DamageError and system
 * errors.
 */
export function completeShards(location: DataSetLocation, dataSet: DataSet, warn: (text: string) => void): void {
  const bytes = applyCommitLog(location, dataSet);
  if (bytes > 0) warn(`The AOF was missing ${bytes} bytes, which were restored from ${commitLogPath(location)}`);
}

/**
 * Applies the commit log, then scans, truncates and syncs all shards (steps 0 to 2). Throws DamageError,
 * LostDurableDataError, TruncatedError and system errors.
 */
export function recoverShards(location: DataSetLocation, dataSet: DataSet, options: RecoveryOptions): RecoveredShard[] {
  completeShards(location, dataSet, options.warn);
  return cutShards(location, scanAll(location, dataSet), options);
}

/**
 * Returns, for each shard, the file ranges that startup would replay, without modifying anything (step 1 only). Throws
 * the same errors as recoverShards.
 */
export function filesToReplay(location: DataSetLocation, dataSet: DataSet): RecoveredShard['files'][] {
  const scans = scanAll(location, dataSet);
  const cut = safeCut(location.files, scans);
  return scans.map((scan) => replayRanges(scan, cutPosition(scan, cut)));
}

function safeCut(files: Files, scans: readonly ScanResult[]): Cut {
  const cut = greatestCut(scans, (scan, range) => batchesOf(files, scan, range));
  checkSafe(scans, cut.positions);
  return cut;
}

function scanAll(location: DataSetLocation, dataSet: DataSet): ScanResult[] {
  return scanRequests(location, dataSet).map(({ shard, shards, files }) =>
    scanShard(location.files, files, shard, shards),
  );
}

/** The files of a shard, to be scanned on any thread. */
export interface FileScanRequest {
  shard: number;
  shards: number;
  files: ShardFile[];
}

/** Returns the files to scan for each shard. Throws DamageError. */
export function scanRequests(location: DataSetLocation, { shards }: DataSet): FileScanRequest[] {
  return Array.from({ length: shards }, (_, shard) => ({
    shard,
    shards,
    files: shardFiles(location, shard, readShardManifest(location, shard)),
  }));
}

/**
 * Computes the consistent cut from `scans`, then truncates and syncs the files. The caller must have applied the commit
 * log before scanning.
 */
export function cutShards(
  location: DataSetLocation,
  scans: readonly ScanResult[],
  options: RecoveryOptions,
): RecoveredShard[] {
  const cut = safeCut(location.files, scans);
  const cutPositions = scans.map((scan) => cutPosition(scan, cut));
  scans.forEach((scan, shard) => {
    const bytes = bytesCut(scan, cutPositions[shard]);
    if (bytes === 0) return;
    const text = cutText(scan, cutPositions[shard], cut.positions[shard]);
    if (!options.loadTruncated)
      throw new TruncatedError(
        `${text}: aof-load-truncated is no, so nothing was truncated. Set it to yes to discard these bytes and start`,
      );
    options.warn(text);
  });
  return scans.map((scan, shard) => applyCut(location, scan, cut.positions[shard], cutPositions[shard], options));
}

/** The location of a cut: at byte `end` of the file with index `file`, whose current size is `size`. */
interface CutPosition {
  file: number;
  end: number;
  size: number;
}

function cutPosition(scan: ScanResult, cut: Cut): CutPosition {
  const size = (file: number): number => scan.fileBytes[file];
  const batch = cut.dropped[scan.shard];
  if (batch === null) return { file: scan.endFile, end: scan.endOffset, size: size(scan.endFile) };
  if (batch.file < scan.files.length - 2)
    throw new DamageError(
      lastFile(scan).path,
      0,
      `recovery would have to truncate the shard at position ${batch.start}, which is in an earlier file`,
    );
  return { file: batch.file, end: batch.offset, size: size(batch.file) };
}

/** Returns the number of bytes in a shard's files after the cut. */
function bytesCut(scan: ScanResult, { file, end, size }: CutPosition): number {
  const last = scan.files.length - 1;
  return size - end + (file < last ? scan.fileBytes[last] : 0);
}

function cutText(scan: ScanResult, { file, end, size }: CutPosition, position: number): string {
  const last = scan.files.length - 1;
  const why: string[] = [];
  if (scan.tornBytes > 0) why.push(`${scan.tornBytes} bytes are a torn write`);
  if (file === scan.endFile && end < scan.endOffset)
    why.push(`${scan.endOffset - end} bytes depend on records that are missing in another shard`);
  if (file < last) why.push(`all ${scan.fileBytes[last]} bytes of ${scan.files[last].path} are dropped too`);
  return `${scan.files[file].path}: truncated from ${size} to ${end} bytes, position ${position} (${why.join(', ')})`;
}

function applyCut(
  location: DataSetLocation,
  scan: ScanResult,
  cut: number,
  at: CutPosition,
  { toleratesFullDisk }: RecoveryOptions,
): RecoveredShard {
  const { files } = location;
  const shards = scan.required.length;
  const lastIndex = scan.files.length - 1;
  const fd = files.open(lastFile(scan).path, OPEN.update);
  const emptied = at.file < lastIndex;
  let errno = 0;
  // The file is truncated even if it has that size, because the sync of an earlier truncation may have failed.
  const keep = (file: number, index: number, bytes: number): void => {
    files.truncate(file, bytes);
    try {
      rewriteInPlace(files, file, scan.syncedBytes[index], bytes);
    } catch (error) {
      if (!toleratesFullDisk || !isNoSpace(errnoOf(error))) throw error;
      errno = errnoOf(error);
    }
  };
  keep(fd, lastIndex, emptied ? 0 : at.end);
  if (lastIndex > 0 && !scan.files[lastIndex - 1].isBase) {
    // Otherwise a power loss could restore the previous manifest, which does not list the file that gets new writes.
    files.syncDirectory(shardDirectory(location, scan.shard));
    // The truncation of the last file must be durable before the previous file is truncated. Otherwise a crash could
    // leave a gap between the two.
    if (emptied) files.syncData(fd);
    withFile(files, scan.files[lastIndex - 1].path, OPEN.update, (previous) => {
      keep(previous, lastIndex - 1, emptied ? at.end : scan.fileBytes[lastIndex - 1]);
      files.syncData(previous);
    });
  }
  const begin = scan.unbegun || emptied;
  const begun = begin ? beginIncrement(location, fd, { shard: scan.shard, shards, start: cut }) : null;
  if (!begin) upgradeFileLine(files, fd);
  files.syncData(fd);
  return {
    shard: scan.shard,
    files: replayRanges(scan, at),
    position: cut,
    fd,
    fileBytes: begun?.fileBytes ?? at.end,
    salt: begun?.salt ?? scan.salt,
    errno,
  };
}

function replayRanges({ files }: ScanResult, at: CutPosition): RecoveredShard['files'] {
  return files.map(({ path }, index) => ({ path, end: replayEnd(index, files.length - 1, at) }));
}

function replayEnd(index: number, lastIndex: number, at: CutPosition): number {
  if (index === at.file) return at.end;
  return index === lastIndex ? 0 : Number.POSITIVE_INFINITY;
}

function lastFile(scan: ScanResult): ShardFile {
  return scan.files[scan.files.length - 1];
}

/** Returns the state in which the journal of a recovered shard opens. */
export function startOf(recovered: RecoveredShard, policy: Policy): JournalStart {
  const { position, fd, fileBytes, salt } = recovered;
  return { position, fd, fileBytes, salt, policy };
}
