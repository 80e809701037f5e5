/**
 * The directory of a data set (`<dir>/<appenddirname>`): a manifest with the number of shards
 * (rule "shards belong to the data set"), and a directory for each shard, which a stock redis-server can load.
 *
 *   skein.manifest                        format, number of shards, id                            replaced as a whole
 *   shard-0/appendonly.aof.manifest       names the files in order (aof-manifest.ts)              replaced as a whole
 *   shard-0/appendonly.aof.1.base.aof     state at some position; optional                        never changed
 *   shard-0/appendonly.aof.1.incr.aof     every record since                                      appended, cut by recovery
 *   skein.commits                         copies of the newest bytes of the increments (commit-log-file.ts)     overwritten in place
 *   skein.taken-over                      if there are files of a Redis server: which (redis-files.ts)
 *   appendonly.aof.manifest               stops a Redis server from starting here (redis-fence.ts)
 *   .gitignore                            keeps Git and source scanners out
 *
 * Invariant 1: a manifest names a file only after the file's content and name are on stable storage.
 * Invariant 2: a data set appears as a whole. It is made under a working name and synced. Then it is renamed or, if the
 *              directory has other files, moved into it piece by piece, skein.manifest last. A start completes an
 *              interrupted move. Remains of an interrupted creation are removed by the next one.
 */
import { crc32 } from 'node:zlib';
import { type Files, GITIGNORE, readWhole, removeQuietly, replaceFile, writeSynced } from '../../env/files.ts';
import { randomHex } from '../../env/random.ts';
import {
  formatManifest,
  isJournalFile,
  type ManifestFile,
  manifestFileName,
  readManifest,
  type ShardManifest,
} from './aof-manifest.ts';
import { DamageError } from './damage.ts';
import { directoryRightsOf, fileRightsIn, TOP_MANIFEST } from './data-set-rights.ts';
import { BaseWriter, createBaseMemory, createIncrement } from './journal-file.ts';
import { fenceOffRedis } from './redis-fence.ts';
import { describeRedisFiles, TAKEN_OVER } from './redis-files.ts';
import type { ShardFile } from './scan.ts';

/** Where a data set is. */
export interface DataSetLocation {
  files: Files;
  /** The existing parent directory (`dir`). */
  parent: string;
  directory: string;
  /** The prefix of the file names (setting `appendfilename`). */
  prefix: string;
}

/** How keys are divided among the journals. */
export interface Sharding {
  shards: number;
  /** See createSlotMap. */
  isStriped?: boolean;
}

export interface DataSet extends Sharding {
  /** 32 random hexadecimal digits. */
  id: string;
}

/** Thrown if the directory cannot be used. The text says why. */
export class DataSetError extends Error {}

export { TOP_MANIFEST };
export const COMMIT_LOG = 'skein.commits';
/** The format of a manifest with a striped map. Versions that know only ranges refuse it. */
const STRIPED_FORMAT = 2;
/** The format of a data set whose shards have ranges of slots. */
const RANGES_FORMAT = 1;
/** Directory names of replaced data sets: one to keep, and one to remove. */
const ASIDE = 'skein-old-';
const GOING = 'skein-gone-';

/** Returns the path of a shard's directory. */
export function shardDirectory(location: DataSetLocation, shard: number): string {
  return `${location.directory}/${shardDirectoryName(shard)}`;
}

/** Returns the name of a shard's directory within the data set. */
export function shardDirectoryName(shard: number): string {
  return `shard-${shard}`;
}

/** Returns the content of skein.manifest, whose last line is the CRC-32 of the others. */
export function formatTopManifest({ shards, isStriped, id }: DataSet): Buffer {
  const text = `skein-data ${isStriped ? STRIPED_FORMAT : RANGES_FORMAT}\nshards ${shards}\nid ${id}\n`;
  return Buffer.from(`${text}crc32 ${crc32(text).toString(16).padStart(8, '0')}\n`, 'latin1');
}

/** Parses skein.manifest; `path` is only for errors. Throws DamageError, or DataSetError for an unknown format. */
export function parseTopManifest(path: string, content: Buffer): DataSet {
  const match = /^(skein-data (\d{1,9})\nshards (\d{1,4})\nid ([0-9a-f]{32})\n)crc32 ([0-9a-f]{8})\n$/.exec(
    content.toString('latin1'),
  );
  if (match === null) throw new DamageError(path, 0, 'it is not a manifest of a data set');
  if (crc32(match[1]).toString(16).padStart(8, '0') !== match[5])
    throw new DamageError(path, 0, 'its checksum is wrong');
  if (Number(match[2]) === STRIPED_FORMAT) return { shards: Number(match[3]), isStriped: true, id: match[4] };
  if (Number(match[2]) !== RANGES_FORMAT)
    throw new DataSetError(`${path}: format ${match[2]} is not known to this version`);
  return { shards: Number(match[3]), id: match[4] };
}

/**
 * Reads the data set's manifest. Returns null if there is no complete data set. Throws DamageError and DataSetError.
 */
export function readDataSet(location: DataSetLocation): DataSet | null {
  const path = `${location.directory}/${TOP_MANIFEST}`;
  adoptFinished(location);
  return location.files.exists(path) ? parseTopManifest(path, readWhole(location.files, path)) : null;
}

/** Writes the state of a shard as records: calls `writer.journal.command…`, then `writer.next()`, for each. */
export type StateSource = (shard: number, writer: BaseWriter) => void;

/** Creates an empty data set. Throws DataSetError if there are directories of another. */
export function createDataSet(location: DataSetLocation, shards: number, isStriped = false): DataSet {
  refuseShards(location);
  return replaceDataSet(location, { shards, isStriped }, null);
}

/**
 * Creates a data set, empty or with the state from `source` as its bases, and replaces an existing one. A crash leaves
 * the old one or the new one. Other files in the directory stay. `starts` has the position of each shard's first record
 * if journals were open before; else 0.
 */
export function replaceDataSet(
  location: DataSetLocation,
  sharding: Sharding,
  source: StateSource | null,
  starts: readonly number[] = [],
): DataSet {
  const { shards } = sharding;
  try {
    beginMaking(location, shards);
    const bases = source === null ? [] : writeBases(location, shards, source);
    return finishReplacing(location, sharding, bases, starts);
  } catch (error) {
    dropUnfinished(location);
    throw error;
  }
}

/** Works like finishMaking, and removes the previous data set. */
export function finishReplacing(
  location: DataSetLocation,
  sharding: Sharding,
  bases: readonly ManifestFile[],
  starts: readonly number[],
): DataSet {
  const { dataSet } = finishMaking(location, sharding, bases, starts, GOING);
  sweepReplaced(location);
  return dataSet;
}

/**
 * Returns true if a complete data set is not moved to its final path yet. Only the next start may complete the move.
 */
export function isHalfMoved({ files, directory }: DataSetLocation): boolean {
  return files.exists(`${directory}.making/${TOP_MANIFEST}`) && !files.exists(`${directory}/${TOP_MANIFEST}`);
}

/** Removes remains of replaced data sets. Called only when a complete one is in place. */
export function sweepReplaced({ files, directory }: DataSetLocation): void {
  for (const name of files.list(directory))
    if (name.startsWith(GOING)) removeDirectoryQuietly(files, `${directory}/${name}`);
}

/** Removes an incomplete data set, because a full disk may need the space. */
export function dropUnfinished({ files, directory }: DataSetLocation): void {
  // A complete one may have been moved in part: the next start goes on with it.
  if (!files.exists(`${directory}.making/${TOP_MANIFEST}`)) removeDirectoryQuietly(files, `${directory}.making`);
}

/** Removes a data set, and a complete one that was not moved to its final path. */
export function removeDataSet({ files, directory }: DataSetLocation): void {
  for (const path of [directory, `${directory}.making`]) removeDirectoryQuietly(files, path);
}

/** Removes a directory that is not used. If that fails, it does no harm. */
function removeDirectoryQuietly(files: Files, path: string): void {
  try {
    files.removeDirectory(path);
  } catch {
    // What is left does no harm.
  }
}

/** Creates the empty directories of a data set under its working name. Returns the directory of each shard. */
export function beginMaking({ files, directory }: DataSetLocation, shards: number): string[] {
  const making = `${directory}.making`;
  files.removeDirectory(making);
  files.makeDirectory(making, directoryRightsOf(directory));
  writeSynced(files, `${making}/${GITIGNORE.name}`, GITIGNORE.content, fileRightsIn(making));
  return Array.from({ length: shards }, (_, shard) => {
    const path = `${making}/${shardDirectoryName(shard)}`;
    files.makeDirectory(path, directoryRightsOf(directory));
    return path;
  });
}

/**
 * Completes the data set of `beginMaking` and moves it to its final path. `bases` has the base of each shard, which
 * must be in its directory and on stable storage. Returns where the previous data set is now (`aside`).
 */
export function finishMaking(
  location: DataSetLocation,
  { shards, isStriped }: Sharding,
  bases: readonly ManifestFile[],
  starts: readonly number[] = [],
  asideName = ASIDE,
): { dataSet: DataSet; aside: string | null } {
  const { files, directory, prefix } = location;
  const making = `${directory}.making`;
  for (let shard = 0; shard < shards; shard++) {
    const shardPath = `${making}/${shardDirectoryName(shard)}`;
    const order = { files, directory: shardPath, prefix, sequence: 1, shard, shards, start: starts[shard] ?? 0 };
    const increment = createIncrement(order);
    files.close(increment.fd);
    const manifest = formatManifest({ base: bases[shard] ?? null, increments: [increment.file] });
    replaceFile(files, shardPath, manifestFileName(prefix), manifest, fileRightsIn(making));
  }
  const known = describeRedisFiles(location);
  if (known.length > 0) replaceFile(files, making, TAKEN_OVER, known, fileRightsIn(making));
  const dataSet = { shards, ...(isStriped && { isStriped }), id: randomHex(16) };
  replaceFile(files, making, TOP_MANIFEST, formatTopManifest(dataSet), fileRightsIn(making));
  const aside = moveToFinalPath(location, asideName);
  fenceOffRedis(location);
  return { dataSet, aside };
}

function writeBases(
  { files, directory, prefix }: DataSetLocation,
  shards: number,
  source: StateSource,
): ManifestFile[] {
  const memory = createBaseMemory();
  return Array.from({ length: shards }, (_, shard) => {
    const shardPath = `${directory}.making/${shardDirectoryName(shard)}`;
    const writer = new BaseWriter(
      { files, directory: shardPath, prefix, sequence: 1, shard, shards, start: 0 },
      memory,
    );
    try {
      source(shard, writer);
      return writer.finish();
    } catch (error) {
      writer.abandon();
      throw error;
    }
  });
}

/**
 * Moves a complete data set from its working name to its final path. Moves an existing one into a directory of its own
 * and returns that. After a crash at any step `adoptFinished` starts again and finds what is left to move.
 */
function moveToFinalPath(location: DataSetLocation, asideName = ASIDE): string | null {
  const { files, directory, parent } = location;
  const making = `${directory}.making`;
  if (!files.exists(directory) || files.list(directory).length === 0) {
    files.rename(making, directory);
    files.syncDirectory(parent);
    return null;
  }
  const { shards } = parseTopManifest(making, readWhole(files, `${making}/${TOP_MANIFEST}`));
  const incoming = new Set(files.list(making));
  const aside = `${directory}/${asideName}${randomHex(4)}`;
  const present = files.list(directory);
  const old = present.filter((name) => {
    if (name === TOP_MANIFEST || name === COMMIT_LOG) return true;
    if (name === TAKEN_OVER) return incoming.has(name) || present.includes(TOP_MANIFEST);
    // A shard directory is old if the new data set still has one of that name to move, or has fewer shards; else it was
    // moved here.
    const index = /^shard-(\d+)$/.exec(name)?.[1];
    return index !== undefined && (incoming.has(name) || Number(index) >= shards);
  });
  if (old.includes(TOP_MANIFEST)) old.unshift(...old.splice(old.indexOf(TOP_MANIFEST), 1));
  if (old.length > 0) files.makeDirectory(aside, directoryRightsOf(directory));
  for (const name of old) files.rename(`${directory}/${name}`, `${aside}/${name}`);
  files.syncDirectory(directory);
  if (present.includes(GITIGNORE.name)) incoming.delete(GITIGNORE.name);
  const names = [...incoming].filter((name) => name !== TOP_MANIFEST && !name.startsWith('temp-'));
  for (const name of names) files.rename(`${making}/${name}`, `${directory}/${name}`);
  files.syncDirectory(directory);
  files.rename(`${making}/${TOP_MANIFEST}`, `${directory}/${TOP_MANIFEST}`);
  files.syncDirectory(directory);
  files.removeDirectory(making);
  files.syncDirectory(parent);
  return old.length > 0 ? aside : null;
}

/** Completes the move of a complete data set that a crash interrupted. */
function adoptFinished(location: DataSetLocation): void {
  const { files, directory } = location;
  if (!isHalfMoved(location)) return;
  // If the old one was being moved away for removal, all of it goes there.
  moveToFinalPath(location, files.list(directory).some((name) => name.startsWith(GOING)) ? GOING : ASIDE);
}

/** Throws if there are shard directories without skein.manifest: it was removed, or they belong to something else. */
function refuseShards({ files, directory }: DataSetLocation): void {
  const found = files.list(directory).find((name) => /^shard-\d+$/.test(name));
  if (found !== undefined)
    throw new DataSetError(
      `${directory}/${found} exists, but ${directory}/${TOP_MANIFEST} is missing; nothing was changed`,
    );
}

/** Returns the paths of a shard's temporary files, and of its journal files that the manifest does not name. */
export function obsoleteFiles(location: DataSetLocation, shard: number): string[] {
  const { files, prefix } = location;
  const directory = shardDirectory(location, shard);
  const { base, increments } = readShardManifest(location, shard);
  const named = new Set([base, ...increments].map((file) => file?.name));
  const isObsolete = (name: string): boolean =>
    !named.has(name) && (isJournalFile(prefix, name) || name.startsWith('temp-'));
  return files.list(directory).flatMap((name) => (isObsolete(name) ? `${directory}/${name}` : []));
}

/** Removes a shard's obsolete files. Syncs the directory first, so that a power loss cannot restore an old manifest. */
export function sweepShard(location: DataSetLocation, shard: number): void {
  const paths = obsoleteFiles(location, shard);
  if (paths.length > 0) location.files.syncDirectory(shardDirectory(location, shard));
  for (const path of paths) removeQuietly(location.files, path);
}

/** Reads the manifest of a shard. Throws DamageError and system errors. */
export function readShardManifest(location: DataSetLocation, shard: number): ShardManifest {
  const path = `${shardDirectory(location, shard)}/${manifestFileName(location.prefix)}`;
  if (!location.files.exists(path)) throw new DamageError(path, 0, 'it is missing');
  return readManifest(location.files, path);
}

/** Returns the files of a shard in loading order. */
export function shardFiles(location: DataSetLocation, shard: number, manifest: ShardManifest): ShardFile[] {
  const directory = shardDirectory(location, shard);
  const files = manifest.increments.map(({ name }) => ({ path: `${directory}/${name}`, isBase: false }));
  if (manifest.base !== null) files.unshift({ path: `${directory}/${manifest.base.name}`, isBase: true });
  for (const { path } of files)
    if (!location.files.exists(path)) throw new DamageError(path, 0, 'the manifest names it, but it is missing');
  return files;
}
