/**
 * The directory of a data set (`<dir>/<appenddirname>`). It contains a manifest with the number of shards
 * (rule "shards belong to the data set"), and one directory per shard, which an unmodified redis-server can load.
 *
 *   skein.manifest                      format, number of shards, id; replaced atomically
 *   shard-0/appendonly.aof.manifest     lists the files in order (aof-manifest.ts); replaced atomically
 *   shard-0/appendonly.aof.1.base.aof   the state at some position; optional, never modified
 *   shard-0/appendonly.aof.1.incr.aof   all later records; appended to, truncated by recovery
 *   skein.commits                       the commit log (commit-log-file.ts); overwritten in place
 *   skein.taken-over                    describes imported Redis files, if there are any (redis-files.ts)
 *   appendonly.aof.manifest             prevents a Redis server from starting here (redis-guard.ts)
 *   .gitignore                          makes Git and source scanners ignore the directory
 *
 * Invariant 1: a manifest lists a file only after the file's content and directory entry are on stable storage.
 * Invariant 2: a data set appears atomically. It is created in a temporary directory and synced. That directory is then
 *              renamed or, if the target contains other files, its entries are moved one by one, skein.manifest last.
 *              Startup completes an interrupted move. Leftovers of an interrupted creation are removed by the next
 *              creation or startup.
 */
import { type Files, GITIGNORE, readWhole, removeQuietly, replaceFile, writeSynced } from '../../env/files.ts';
import type { Random } from '../../env/random.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import {
  formatManifest,
  isJournalFile,
  type ManifestFile,
  manifestFileName,
  readManifest,
  type ShardManifest,
} from './aof-manifest.ts';
import { withChecksumLine } from './checksum-text.ts';
import { DamageError } from './damage.ts';
import { directoryRightsOf, fileRightsIn, TOP_MANIFEST } from './data-set-rights.ts';
import { BaseWriter, createBaseMemory, createIncrement } from './journal-file.ts';
import { describeRedisFiles, TAKEN_OVER } from './redis-files.ts';
import { writeRedisGuard } from './redis-guard.ts';
import type { ShardFile } from './scan.ts';

/** Where a data set is. */
export interface DataSetLocation {
  files: Files;
  /** The source of the data set's id and of the salts of new files. */
  random: Random;
  /** The existing parent directory (`dir`). */
  parent: string;
  directory: string;
  /** The prefix of the file names (setting `appendfilename`). */
  prefix: string;
  /** Reads aof-disable-auto-gc, which can change during a rewrite. If true, replaced journal files are not removed. */
  keepsHistory?: () => boolean;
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

/** Thrown if the data directory cannot be used. The message gives the reason. */
export class DataSetError extends Error {}

export { TOP_MANIFEST };
export const COMMIT_LOG = 'skein.commits';
/**
 * The manifest format of a data set whose slots are assigned to shards round-robin. Versions that support only slot
 * ranges reject it.
 */
const STRIPED_FORMAT = 2;
/** The manifest format of a data set in which each shard has a contiguous range of slots. */
const RANGES_FORMAT = 1;
/**
 * Prefixes of the directories to which a replaced data set is moved: the first if it is kept as a backup, the second if
 * it is to be removed.
 */
const BACKUP_PREFIX = 'skein-old-';
const DISCARDED_PREFIX = 'skein-gone-';

/** Returns the path of a shard's directory. */
export function shardDirectory(location: DataSetLocation, shard: number): string {
  return `${location.directory}/${shardDirectoryName(shard)}`;
}

/** Returns the name of a shard's directory within the data set. */
export function shardDirectoryName(shard: number): string {
  return `shard-${shard}`;
}

/** Returns the content of skein.manifest. Its last line is the CRC-32 of the preceding lines. */
export function formatTopManifest({ shards, isStriped, id }: DataSet): Buffer {
  return withChecksumLine(`skein-data ${isStriped ? STRIPED_FORMAT : RANGES_FORMAT}\nshards ${shards}\nid ${id}\n`);
}

/** Parses skein.manifest; `path` is only for errors. Throws DamageError, or DataSetError for an unknown format. */
export function parseTopManifest(path: string, content: Buffer): DataSet {
  const match = /^(skein-data (\d{1,9})\nshards (\d{1,4})\nid ([0-9a-f]{32})\n)crc32 [0-9a-f]{8}\n$/.exec(
    content.toString('latin1'),
  );
  if (match === null) throw new DamageError(path, 0, 'it is not a manifest of a Skein data set');
  if (!withChecksumLine(match[1]).equals(content)) throw new DamageError(path, 0, 'its checksum is wrong');
  if (Number(match[2]) === STRIPED_FORMAT) return { shards: Number(match[3]), isStriped: true, id: match[4] };
  if (Number(match[2]) !== RANGES_FORMAT)
    throw new DataSetError(`${path}: format ${match[2]} is not known to this version`);
  return { shards: Number(match[3]), id: match[4] };
}

/**
 * Reads the data set's manifest, after completing any interrupted move. Returns null if there is no complete data set.
 * Throws DamageError and DataSetError.
 */
export function readDataSet(location: DataSetLocation): DataSet | null {
  completeInterruptedMove(location);
  return peekDataSet(location);
}

/** Works like `readDataSet`, but changes no file, so the caller need not have locked the directory. */
export function peekDataSet(location: DataSetLocation): DataSet | null {
  const path = `${location.directory}/${TOP_MANIFEST}`;
  return location.files.exists(path) ? parseTopManifest(path, readWhole(location.files, path)) : null;
}

/**
 * A callback that writes the state of a shard as records. For each record it calls `writer.journal.command` and the
 * `arg…` methods, then `writer.next()`.
 */
export type StateSource = (shard: number, writer: BaseWriter) => void;

/** Creates an empty data set. Throws DataSetError if the directory already contains shard directories. */
export function createDataSet(location: DataSetLocation, shards: number, isStriped = false): DataSet {
  refuseShards(location);
  return replaceDataSet(location, { shards, isStriped }, null);
}

/**
 * Creates a data set and replaces any existing one. Its bases contain the state from `source`, or it is empty if
 * `source` is null. A crash leaves either the old or the new data set. Unrelated files in the directory are kept.
 * `starts` gives the position of each shard's first record if the journals were open before; the default is 0.
 */
export function replaceDataSet(
  location: DataSetLocation,
  sharding: Sharding,
  source: StateSource | null,
  starts: readonly number[] = [],
): DataSet {
  const { shards } = sharding;
  try {
    beginCreation(location, shards);
    const bases = source === null ? [] : writeBases(location, shards, source);
    return finishReplacing(location, sharding, bases, starts);
  } catch (error) {
    dropUnfinished(location);
    throw error;
  }
}

/** Works like finishCreation, but removes the previous data set instead of keeping it. */
export function finishReplacing(
  location: DataSetLocation,
  sharding: Sharding,
  bases: readonly ManifestFile[],
  starts: readonly number[],
): DataSet {
  const { dataSet } = finishCreation(location, sharding, bases, starts, DISCARDED_PREFIX);
  sweepReplaced(location);
  return dataSet;
}

/** Returns the two places in which a data set can be created before it is moved to `directory`. */
export function makingDirectories(directory: string): [beside: string, inside: string] {
  return [`${directory}.making`, `${directory}/.making`];
}

/** Returns the temporary directory that contains a complete data set, if there is one. */
function findUnmoved({ files, directory }: DataSetLocation): string | undefined {
  return makingDirectories(directory).find((path) => files.exists(`${path}/${TOP_MANIFEST}`));
}

/**
 * Returns the temporary directory for a new data set. It is inside a target that may be on another file system than its
 * parent, because a rename cannot cross file systems.
 */
function makingDirectory({ files, directory }: DataSetLocation): string {
  const [beside, inside] = makingDirectories(directory);
  return files.isLinkOrMount(directory) ? inside : beside;
}

/**
 * Returns true if a complete data set exists but its move to the final path was interrupted. Only the next startup may
 * complete the move.
 */
export function isHalfMoved(location: DataSetLocation): boolean {
  return findUnmoved(location) !== undefined && !location.files.exists(`${location.directory}/${TOP_MANIFEST}`);
}

/** Removes the leftovers of replaced data sets. Call it only when a complete data set is in place. */
function sweepReplaced({ files, directory, keepsHistory }: DataSetLocation): void {
  if (keepsHistory?.()) return;
  for (const name of files.list(directory))
    if (name.startsWith(DISCARDED_PREFIX)) removeDirectoryQuietly(files, `${directory}/${name}`);
}

/**
 * Removes a data set whose creation was interrupted before its move began. Call it only when a complete data set is in
 * place. The stale copy would otherwise occupy the disk, and be loaded once the operator removes the data set.
 */
export function sweepUnmoved({ files, directory }: DataSetLocation): void {
  for (const making of makingDirectories(directory).filter((path) => files.exists(path))) {
    // An earlier process may have been killed just after a move, which a power loss must no longer undo.
    files.syncDirectory(directory);
    removeDirectoryQuietly(files, making);
  }
}

/** Removes the temporary directory of an incomplete data set, because a full disk may need the space. */
export function dropUnfinished(location: DataSetLocation): void {
  try {
    // A complete data set is kept: it may have been partly moved, and the next startup finishes the move.
    if (findUnmoved(location) === undefined) location.files.removeDirectory(makingDirectory(location));
  } catch {
    // The directory may be complete if the lookup has failed. Leftover files are harmless.
  }
}

/** Removes a data set and its temporary directory, even if that contains a complete data set. */
export function removeDataSet({ files, directory }: DataSetLocation): void {
  for (const path of [directory, `${directory}.making`]) removeDirectoryQuietly(files, path);
}

/** Removes an unused directory, and ignores errors. */
function removeDirectoryQuietly(files: Files, path: string): void {
  try {
    files.removeDirectory(path);
  } catch {
    // Leftover files are harmless.
  }
}

/**
 * Creates the empty directories of a new data set in its temporary directory. Returns the path of each shard's
 * directory.
 */
export function beginCreation(location: DataSetLocation, shards: number): string[] {
  const { files, directory } = location;
  const making = makingDirectory(location);
  for (const path of makingDirectories(directory)) if (files.exists(path)) files.removeDirectory(path);
  files.makeDirectory(making, directoryRightsOf(directory));
  writeSynced(files, `${making}/${GITIGNORE.name}`, GITIGNORE.content, fileRightsIn(making));
  return Array.from({ length: shards }, (_, shard) => {
    const path = `${making}/${shardDirectoryName(shard)}`;
    files.makeDirectory(path, directoryRightsOf(directory));
    return path;
  });
}

/**
 * Completes the data set started by `beginCreation`, and moves it to its final path. `bases` lists the base file of
 * each shard, which must already be in the shard's directory and on stable storage. In the result, `aside` is the
 * directory to which the previous data set was moved, or null.
 */
export function finishCreation(
  location: DataSetLocation,
  { shards, isStriped }: Sharding,
  bases: readonly ManifestFile[],
  starts: readonly number[] = [],
  asideName = BACKUP_PREFIX,
): { dataSet: DataSet; aside: string | null } {
  const { files, random, prefix } = location;
  const making = makingDirectory(location);
  for (let shard = 0; shard < shards; shard++) {
    const shardPath = `${making}/${shardDirectoryName(shard)}`;
    const order = {
      files,
      random,
      directory: shardPath,
      prefix,
      sequence: 1,
      shard,
      shards,
      start: starts[shard] ?? 0,
    };
    const increment = createIncrement(order);
    files.close(increment.fd);
    const manifest = formatManifest({ base: bases[shard] ?? null, increments: [increment.file] });
    replaceFile(files, shardPath, manifestFileName(prefix), manifest, fileRightsIn(making));
  }
  const known = describeRedisFiles(location);
  if (known.length > 0) replaceFile(files, making, TAKEN_OVER, known, fileRightsIn(making));
  const dataSet = { shards, ...(isStriped && { isStriped }), id: random.hex(16) };
  replaceFile(files, making, TOP_MANIFEST, formatTopManifest(dataSet), fileRightsIn(making));
  const aside = moveToFinalPath(location, making, asideName);
  writeRedisGuard(location);
  return { dataSet, aside };
}

function writeBases(location: DataSetLocation, shards: number, source: StateSource): ManifestFile[] {
  const { files, random, prefix } = location;
  const making = makingDirectory(location);
  const memory = createBaseMemory();
  return Array.from({ length: shards }, (_, shard) => {
    const shardPath = `${making}/${shardDirectoryName(shard)}`;
    const writer = new BaseWriter(
      { files, random, directory: shardPath, prefix, sequence: 1, shard, shards, start: THRESHOLDS.firstPosition },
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
 * Moves a complete data set from its temporary directory to its final path. An existing data set is first moved into a
 * new subdirectory, whose path is returned (otherwise null). After a crash at any step, `completeInterruptedMove` calls
 * this again, and it moves whatever remains.
 */
function moveToFinalPath(location: DataSetLocation, making: string, asideName: string): string | null {
  const { files, directory, parent } = location;
  if (files.list(directory).length === 0) {
    files.rename(making, directory);
    files.syncDirectory(parent);
    return null;
  }
  const { shards } = parseTopManifest(making, readWhole(files, `${making}/${TOP_MANIFEST}`));
  const incoming = new Set(files.list(making));
  const aside = `${directory}/${asideName}${location.random.hex(4)}`;
  const present = files.list(directory);
  const old = present.filter((name) => {
    if (name === TOP_MANIFEST || name === COMMIT_LOG) return true;
    if (name === TAKEN_OVER) return incoming.has(name) || present.includes(TOP_MANIFEST);
    // A shard directory belongs to the old data set if the new one still has a directory of that name to move, or has
    // fewer shards. Otherwise an interrupted earlier attempt already moved it here.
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
function completeInterruptedMove(location: DataSetLocation): void {
  const { files, directory } = location;
  if (!isHalfMoved(location)) return;
  const present = files.list(directory);
  // If a link or a mount point contains only locks, the new data set is beside it, perhaps on another file system. No
  // move has begun, so the creation can start again.
  if (present.every((name) => name.startsWith('.skein-')) && files.isLinkOrMount(directory)) return;
  // If the old data set was being moved away for removal, the rest of it is marked for removal as well.
  const asideName = present.some((name) => name.startsWith(DISCARDED_PREFIX)) ? DISCARDED_PREFIX : BACKUP_PREFIX;
  moveToFinalPath(location, findUnmoved(location)!, asideName);
}

/**
 * Throws if shard directories exist without skein.manifest. Either the manifest was removed, or the directories do not
 * belong to Skein.
 */
function refuseShards({ files, directory }: DataSetLocation): void {
  const found = files.list(directory).find((name) => /^shard-\d+$/.test(name));
  if (found !== undefined)
    throw new DataSetError(
      `${directory}/${found} exists, but ${directory}/${TOP_MANIFEST} is missing; nothing was changed`,
    );
}

/** Returns the paths of a shard's temporary files, and of its journal files that the manifest does not list. */
export function obsoleteFiles(location: DataSetLocation, shard: number): string[] {
  const { files, prefix, keepsHistory } = location;
  const directory = shardDirectory(location, shard);
  const { base, increments } = readShardManifest(location, shard);
  const named = new Set([base, ...increments].map((file) => file?.name));
  const isObsolete = (name: string): boolean =>
    !named.has(name) && ((!keepsHistory?.() && isJournalFile(prefix, name)) || name.startsWith('temp-'));
  return files.list(directory).flatMap((name) => (isObsolete(name) ? `${directory}/${name}` : []));
}

/** Removes a shard's obsolete files. Syncs the directory first, so that a power loss cannot restore an old manifest. */
function sweepShard(location: DataSetLocation, shard: number): void {
  const paths = obsoleteFiles(location, shard);
  if (paths.length > 0) location.files.syncDirectory(shardDirectory(location, shard));
  for (const path of paths) removeQuietly(location.files, path);
}

/** Removes the obsolete files of all shards, and replaced data sets. A complete data set must be in place. */
export function sweepHistory(location: DataSetLocation, shards: number): void {
  for (let shard = 0; shard < shards; shard++) sweepShard(location, shard);
  sweepReplaced(location);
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
