/**
 * Records that the RDB file of a shutdown has the same data as the AOF. A directory that has both is otherwise
 * ambiguous, because either can be stale. The record is a checksum of what identifies the two states, so it becomes
 * invalid as soon as one of them changes, and stays valid in a copy of the directory.
 */
import { crc32 } from 'node:zlib';
import { type Files, OPEN, readFully, readWhole, replaceFile, withFile } from '../../env/files.ts';
import { hex32 } from './checksum-text.ts';
import { fileRightsIn, TOP_MANIFEST } from './data-set-rights.ts';

const NAME = 'skein.snapshot';
/** The start of an RDB file has its creation time, and the end has its checksum. */
const SAMPLE_BYTES = 256;

/** Writes the record into the data set `directory`, whose journals must be sealed. Throws system errors. */
export function recordFinalSnapshot(files: Files, directory: string, snapshotPath: string): void {
  replaceFile(files, directory, NAME, stampOf(files, directory, snapshotPath), fileRightsIn(directory));
}

/** Returns true if the RDB file and the data set are as a shutdown has left them. Throws system errors. */
export function isFinalSnapshot(files: Files, directory: string, snapshotPath: string): boolean {
  const path = `${directory}/${NAME}`;
  if (![path, snapshotPath, `${directory}/${TOP_MANIFEST}`].every((one) => files.exists(one))) return false;
  return readWhole(files, path).equals(stampOf(files, directory, snapshotPath));
}

function stampOf(files: Files, directory: string, snapshotPath: string): Buffer {
  const entries = (parent: string, pattern: RegExp): string[] =>
    files.list(parent).flatMap((name) => (pattern.test(name) ? `${parent}/${name}` : []));
  const increments = entries(directory, /^shard-\d+$/).flatMap((shard) => entries(shard, /\.incr\.aof$/));
  const paths = [snapshotPath, `${directory}/${TOP_MANIFEST}`, ...increments.sort()];
  const sum = paths.reduce((crc, path) => addSamples(files, path, crc), 0);
  return Buffer.from(`${hex32(sum)}\n`);
}

/** Adds the size of a file and its first and last bytes to a CRC-32. */
function addSamples(files: Files, path: string, crc: number): number {
  return withFile(files, path, OPEN.read, (fd) => {
    const size = files.size(fd);
    const samples = Buffer.alloc(2 * SAMPLE_BYTES);
    readFully(files, fd, samples, SAMPLE_BYTES, 0);
    readFully(files, fd, samples.subarray(SAMPLE_BYTES), SAMPLE_BYTES, Math.max(size - SAMPLE_BYTES, 0));
    return crc32(samples, crc32(String(size), crc));
  });
}
