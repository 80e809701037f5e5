/**
 * Finds the data files of a Redis server, and checks whether they have changed since they were imported. Skein never
 * modifies them, except that it adds the guard line to the manifest (redis-guard.ts).
 *
 *   <dir>/<appenddirname>/<appendfilename>.manifest     Redis 7: a base (RDB, records, or both) and increments
 *   <dir>/<appendfilename>                              before Redis 7: records, optionally after an RDB preamble
 *   <dir>/<dbfilename>                                  an RDB file, used if there is no AOF
 *
 * Invariant 1: a data set that shares its directory with Redis files contains a file `skein.taken-over`, which
 *              describes those files as they were when the data set was created.
 */
import { crc32 } from 'node:zlib';
import { type Files, OPEN, readFully, readWhole, withFile } from '../../env/files.ts';
import { manifestFileName, readManifest } from './aof-manifest.ts';
import { hex32, withChecksumLine } from './checksum-text.ts';
import { DamageError } from './damage.ts';
import type { DataSetLocation } from './data-set.ts';
import { withoutGuardLine } from './redis-guard.ts';

/** The name of the file, in the data set's directory, that describes the imported Redis files. */
export const TAKEN_OVER = 'skein.taken-over';

/** How many bytes at the end of each Redis file are checksummed to detect changes. */
const TAIL_BYTES = 64 * 1024;

export interface RedisFile {
  path: string;
  /** True for the last file that Redis appended to, which is the only one that may end in a torn write. */
  mayBeTorn: boolean;
  /**
   * True if the file is part of an AOF. Records may then follow its RDB data, and expired keys are loaded, because
   * later records may extend their TTL.
   */
  inJournal: boolean;
}

export interface RedisData {
  /** The path that identifies this data in log messages. */
  what: string;
  /** The files in loading order. */
  files: RedisFile[];
}

/** Returns the append-only files of a Redis server, or null if there are none. Throws DamageError. */
export function findRedisJournal(location: DataSetLocation): RedisData | null {
  const path = `${location.directory}/${manifestFileName(location.prefix)}`;
  if (readRedisManifestLines(location.files, path) !== null) return { what: path, files: filesOf(location, path) };
  const single = `${location.parent}/${location.prefix}`;
  if (!location.files.exists(single)) return null;
  return { what: single, files: [{ path: single, mayBeTorn: true, inJournal: true }] };
}

/** Returns the snapshot at `path`, or null if there is none. */
export function findRedisSnapshot(files: Files, path: string): RedisData | null {
  return files.exists(path) ? { what: path, files: [{ path, mayBeTorn: false, inJournal: false }] } : null;
}

/**
 * Returns the content of the manifest at `path` without the guard line. Returns null if the manifest does not exist or
 * contains only the guard.
 */
export function readRedisManifestLines(files: Files, path: string): Buffer | null {
  if (!files.exists(path)) return null;
  const content = readWhole(files, path);
  const lines = withoutGuardLine(content);
  return lines.length === 0 && content.length > 0 ? null : lines;
}

function filesOf(location: DataSetLocation, path: string): RedisFile[] {
  const manifest = readManifest(location.files, path, true);
  const named = [...(manifest.base === null ? [] : [manifest.base]), ...manifest.increments];
  if (named.length === 0) throw new DamageError(path, 0, 'it names no file');
  return named.map(({ name }, i) => {
    const file = locate(location, name);
    if (!location.files.exists(file))
      throw new DamageError(file, 0, 'the manifest names it, but there is No such file or directory');
    return { path: file, mayBeTorn: i === named.length - 1, inJournal: true };
  });
}

/**
 * Returns the path of a file that the manifest lists. After an interrupted upgrade to Redis 7, the manifest may list
 * the old single-file AOF while that file is still in the parent directory.
 */
function locate({ files, directory, parent, prefix }: DataSetLocation, name: string): string {
  const inside = `${directory}/${name}`;
  const outside = `${parent}/${prefix}`;
  return name === prefix && !files.exists(inside) && files.exists(outside) ? outside : inside;
}

/**
 * Returns the contents of `skein.taken-over` for the Redis files in the data set's directory: the size, tail checksum
 * and name of each file. The result is empty if there are no such files. Moving or copying the files does not change
 * it.
 */
export function describeRedisFiles(location: DataSetLocation): Buffer {
  const { files, directory, prefix } = location;
  const manifest = `${directory}/${manifestFileName(prefix)}`;
  const content = readRedisManifestLines(files, manifest);
  if (content === null) return Buffer.alloc(0);
  const line = (facts: string, path: string): string => `${facts} ${path.slice(path.lastIndexOf('/') + 1)}\n`;
  const lines = [
    line(`${content.length} ${hex32(crc32(content.subarray(-TAIL_BYTES)))}`, manifest),
    ...filesOf(location, manifest).map(({ path }) => line(describe(files, path), path)),
  ].join('');
  return withChecksumLine(lines);
}

function describe(files: Files, path: string): string {
  return withFile(files, path, OPEN.read, (fd) => {
    const size = files.size(fd);
    const tail = Buffer.alloc(Math.min(size, TAIL_BYTES));
    return `${size} ${hex32(crc32(tail.subarray(0, readFully(files, fd, tail, tail.length, size - tail.length))))}`;
  });
}

/**
 * Returns true if the data set's directory contains no Redis files, or exactly those that `skein.taken-over` describes.
 */
export function areRedisFilesUnchanged(location: DataSetLocation): boolean {
  const now = describeRedisFiles(location);
  if (now.length === 0) return true;
  const path = `${location.directory}/${TAKEN_OVER}`;
  return location.files.exists(path) && readWhole(location.files, path).equals(now);
}
