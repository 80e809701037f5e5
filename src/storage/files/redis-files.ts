/**
 * Finds the data files of a Redis server, and checks whether they are still those that were taken over. They are only
 * read, except that the manifest gets a first line (redis-fence.ts).
 *
 *   <dir>/<appenddirname>/<appendfilename>.manifest     Redis 7: a base (RDB, records, or both) and increments
 *   <dir>/<appendfilename>                              before Redis 7: records, perhaps after an RDB preamble
 *   <dir>/<dbfilename>                                  a snapshot, if there is no append-only file
 *
 * Invariant 1: a data set beside Redis files has a file `skein.taken-over`, which describes them as they were when it
 *              was created.
 */
import { crc32 } from 'node:zlib';
import { type Files, OPEN, readFully, readWhole } from '../../env/files.ts';
import { manifestFileName, readManifest } from './aof-manifest.ts';
import { DamageError } from './damage.ts';
import type { DataSetLocation } from './data-set.ts';
import { withoutFence } from './redis-fence.ts';

/** File in the data set's directory. */
export const TAKEN_OVER = 'skein.taken-over';

/** The size of the part at the end of a file whose checksum shows changes. */
const TAIL_BYTES = 64 * 1024;

export interface RedisFile {
  path: string;
  /** Only the last file that Redis appended to may be torn. */
  mayBeTorn: boolean;
  /** Records may follow RDB data. Expired keys are loaded, because later records may prolong their lives. */
  inJournal: boolean;
}

export interface RedisData {
  /** The path for the log. */
  what: string;
  /** The files in loading order. */
  files: RedisFile[];
}

/** Returns the append-only files of a Redis server, or null if there are none. Throws DamageError. */
export function findRedisJournal(location: DataSetLocation): RedisData | null {
  const path = `${location.directory}/${manifestFileName(location.prefix)}`;
  if (linesOfRedis(location.files, path) !== null) return { what: path, files: filesOf(location, path) };
  const single = `${location.parent}/${location.prefix}`;
  if (!location.files.exists(single)) return null;
  return { what: single, files: [{ path: single, mayBeTorn: true, inJournal: true }] };
}

/** Returns the snapshot at `path`, or null if there is none. */
export function findRedisSnapshot(files: Files, path: string): RedisData | null {
  return files.exists(path) ? { what: path, files: [{ path, mayBeTorn: false, inJournal: false }] } : null;
}

/** Returns what Redis has written into the manifest at `path`, or null if there is none, or only the fence. */
export function linesOfRedis(files: Files, path: string): Buffer | null {
  if (!files.exists(path)) return null;
  const content = readWhole(files, path);
  const lines = withoutFence(content);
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
 * Returns the path of a file. An interrupted upgrade of Redis may have named the old single file in the manifest before
 * moving it.
 */
function locate({ files, directory, parent, prefix }: DataSetLocation, name: string): string {
  const inside = `${directory}/${name}`;
  const outside = `${parent}/${prefix}`;
  return name === prefix && !files.exists(inside) && files.exists(outside) ? outside : inside;
}

/**
 * Returns the contents of `skein.taken-over` for the Redis files in the data set's directory: size, checksum of the end
 * and name of each. Empty if there are none. Moving or copying the files does not change it.
 */
export function describeRedisFiles(location: DataSetLocation): Buffer {
  const { files, directory, prefix } = location;
  const manifest = `${directory}/${manifestFileName(prefix)}`;
  const content = linesOfRedis(files, manifest);
  if (content === null) return Buffer.alloc(0);
  const line = (facts: string, path: string): string => `${facts} ${path.slice(path.lastIndexOf('/') + 1)}\n`;
  const lines = [
    line(`${content.length} ${hex(crc32(content.subarray(-TAIL_BYTES)))}`, manifest),
    ...filesOf(location, manifest).map(({ path }) => line(describe(files, path), path)),
  ].join('');
  return Buffer.from(`${lines}crc32 ${hex(crc32(lines))}\n`, 'utf8');
}

function describe(files: Files, path: string): string {
  const fd = files.open(path, OPEN.read);
  try {
    const size = files.size(fd);
    const tail = Buffer.alloc(Math.min(size, TAIL_BYTES));
    return `${size} ${hex(crc32(tail.subarray(0, readFully(files, fd, tail, tail.length, size - tail.length))))}`;
  } finally {
    files.close(fd);
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0');
}

/** Returns true if the Redis files beside the data set, if any, are the ones that `skein.taken-over` describes. */
export function knowsRedisFiles(location: DataSetLocation): boolean {
  const now = describeRedisFiles(location);
  if (now.length === 0) return true;
  const path = `${location.directory}/${TAKEN_OVER}`;
  return location.files.exists(path) && readWhole(location.files, path).equals(now);
}
