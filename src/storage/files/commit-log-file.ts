/**
 * Creates the file of the commit log and the flush log (src/storage/journal), and during recovery uses both to restore
 * bytes missing from the shards' files.
 */
import { crc32 } from 'node:zlib';
import {
  closeQuietly,
  errnoOf,
  type Files,
  isNoSpace,
  OPEN,
  readFully,
  readWhole,
  removeQuietly,
  withFile,
  writeAllParts,
} from '../../env/files.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import { ENTRY, ENTRY_MAGIC } from '../journal/commit-log.ts';
import { DamageError } from './damage.ts';
import {
  COMMIT_LOG,
  type DataSet,
  DataSetError,
  type DataSetLocation,
  readShardManifest,
  shardFiles,
} from './data-set.ts';
import { fileRightsIn } from './data-set-rights.ts';
import { type MissingTail, missingTails } from './flush-log-file.ts';
import { readFileLine } from './journal-file.ts';

/**
 * The size of each write that fills a new log with zeros. Larger writes would make the kernel cache the file in large
 * chunks, and every later fsync would have to process a whole chunk.
 */
const FILL_BYTES = 4096;
const ADVICE =
  `If an older version of Skein has run here since the crash, or the file was changed on purpose, move ${COMMIT_LOG} out of the directory. ` +
  'Writes that are stored only in that file will be lost.';

/** Bytes from the commit log that belong at `offset` in a journal file. */
interface Copy {
  readonly offset: number;
  readonly bytes: Buffer;
}

interface Increment {
  readonly path: string;
  readonly salt: number;
  readonly copies: Copy[];
}

/** Returns the path of the commit log in the data set's directory, whether or not the file exists. */
export function commitLogPath({ directory }: DataSetLocation): string {
  return `${directory}/${COMMIT_LOG}`;
}

/**
 * Creates a zero-filled log, replacing an existing one, which must no longer be needed. Returns its file descriptor.
 * The caller must sync the file and its directory before using it. Throws system errors.
 */
export function createCommitLog(location: DataSetLocation): number {
  const { files } = location;
  const path = commitLogPath(location);
  files.remove(path);
  const fd = files.open(path, OPEN.create, fileRightsIn(location.directory));
  try {
    const zeros = Buffer.alloc(FILL_BYTES);
    const bytes = THRESHOLDS.flushLogBytes + THRESHOLDS.commitLogBytes;
    for (let at = 0; at < bytes; at += FILL_BYTES) writeAllParts(files, fd, [zeros], at);
    return fd;
  } catch (error) {
    closeQuietly(files, fd);
    removeQuietly(files, path);
    throw error;
  }
}

/**
 * If a commit log exists, writes its entries and then the flush log into the shards' files, and removes it. Returns the
 * number of bytes that those files had lost. It is idempotent, so it can be repeated after a crash. Throws system
 * errors, DataSetError if the disk is full, and DamageError before it changes anything.
 */
export function applyCommitLog(location: DataSetLocation, dataSet: DataSet): number {
  const { files } = location;
  const { copied, missingBytes } = readCommitLog(location, dataSet);
  for (const increment of copied) complete(files, increment);
  const tails = readFlushLog(location, dataSet);
  if (tails.length > 0) appendTails(location, tails);
  // The removal must be durable, even if an earlier start performed it: recovery may truncate the files next, and a log
  // that reappeared would no longer match the bytes appended there.
  if (files.exists(commitLogPath(location))) files.remove(commitLogPath(location));
  files.syncDirectory(location.directory);
  return missingBytes;
}

/** Completes the filing of the flush log. The entries of the commit log must be synced in their files. */
function appendTails(location: DataSetLocation, tails: readonly MissingTail[]): void {
  const { files } = location;
  const path = commitLogPath(location);
  try {
    // On a full disk, the space of the entries is usually enough for the tails.
    withFile(files, path, OPEN.update, (fd) => files.truncate(fd, THRESHOLDS.flushLogBytes));
    for (const tail of tails) complete(files, { path: tail.path, copies: [tail] });
  } catch (error) {
    if (!isNoSpace(errnoOf(error))) throw error;
    const text = `the last writes are only in ${path}, and the disk has no space to add them to the AOF`;
    throw new DataSetError(`${text}. Free 1 MB, but do not delete that file`, { cause: error });
  }
}

/**
 * Compares the commit log, if there is one, with the shards' files, without changing anything. Throws the same errors
 * as `applyCommitLog`.
 */
export function readCommitLog(
  location: DataSetLocation,
  { shards }: DataSet,
): { copied: Increment[]; missingBytes: number } {
  const { files } = location;
  if (!files.exists(commitLogPath(location))) return { copied: [], missingBytes: 0 };
  const increments = Array.from({ length: shards }, (_, shard) => incrementsOf(location, shard));
  sortEntries(readWhole(files, commitLogPath(location)), increments);
  const copied = increments.flat().filter(({ copies }) => copies.length > 0);
  return { copied, missingBytes: copied.reduce((sum, increment) => sum + countMissing(files, increment), 0) };
}

/** Returns the bytes of the flush log that the shards' files lack, without changing anything. Throws system errors. */
export function readFlushLog(location: DataSetLocation, { shards }: DataSet): MissingTail[] {
  const { files } = location;
  if (!files.exists(commitLogPath(location))) return [];
  const increments = Array.from({ length: shards }, (_, shard) => incrementsOf(location, shard).at(-1));
  return missingTails(files, readWhole(files, commitLogPath(location)), increments);
}

function incrementsOf(location: DataSetLocation, shard: number): Increment[] {
  return shardFiles(location, shard, readShardManifest(location, shard)).flatMap(({ path, isBase }) => {
    const line = isBase ? null : readFileLine(location.files, path);
    return line === null ? [] : [{ path, salt: line.salt, copies: [] }];
  });
}

/**
 * Assigns each valid log entry to the increment whose salt matches its checksum, and sorts the entries by offset. Other
 * entries are ignored: they are torn, partly overwritten, or belong to files that have been removed.
 */
function sortEntries(log: Buffer, increments: readonly Increment[][]): void {
  let at = log.indexOf(ENTRY_MAGIC);
  while (at >= 0 && at + ENTRY.bytes <= log.length) {
    const end = at + ENTRY.bytes + log.readUInt32LE(at + ENTRY.length);
    const crc = log.readUInt32LE(at + ENTRY.crc);
    const covered = log.subarray(at + ENTRY.shard, end);
    const candidates = end <= log.length ? increments[log.readUInt32LE(at + ENTRY.shard)] : undefined;
    const owner = candidates?.find(({ salt }) => crc32(covered, salt >>> 0) === crc);
    const bytes = log.subarray(at + ENTRY.bytes, end);
    // An entry is empty if the previous entry already covered all bytes of its commit.
    if (bytes.length > 0) owner?.copies.push({ offset: log.readDoubleLE(at + ENTRY.offset), bytes });
    at = log.indexOf(ENTRY_MAGIC, owner === undefined ? at + 1 : end);
  }
  for (const { copies } of increments.flat()) copies.sort((a, b) => a.offset - b.offset);
}

/**
 * Counts the bytes that are in the commit log but missing from the file. After a power loss such bytes are absent or
 * zero, so any other difference throws DamageError.
 */
function countMissing(files: Files, { path, copies }: Increment): number {
  return withFile(files, path, OPEN.read, (fd) => {
    let size = files.size(fd);
    let missingBytes = 0;
    for (const { offset, bytes } of copies) {
      if (offset > size)
        throw new DamageError(
          path,
          size,
          `it ends here, but the data for it in ${COMMIT_LOG} starts at byte ${offset}`,
          ADVICE,
        );
      const present = Buffer.alloc(bytes.length);
      readFully(files, fd, present, present.length, offset);
      for (let i = 0; i < bytes.length; i++) {
        if (present[i] === bytes[i]) continue;
        if (present[i] !== 0)
          throw new DamageError(path, offset + i, `it differs from its copy in ${COMMIT_LOG}`, ADVICE);
        missingBytes++;
      }
      size = Math.max(size, offset + bytes.length);
    }
    return missingBytes;
  });
}

/**
 * Writes all log entries into the file and syncs it. This includes bytes that the file appears to contain, because
 * after a failed fsync they may exist only in the page cache.
 */
function complete(files: Files, { path, copies }: Omit<Increment, 'salt'>): void {
  withFile(files, path, OPEN.update, (fd) => {
    for (const { offset, bytes } of copies) writeAllParts(files, fd, [bytes], offset);
    files.syncData(fd);
  });
}
