/**
 * The directory of a data set (`<dir>/<appenddirname>`). It contains a manifest with the number of shards
 * (rule "shards belong to the data set"), and one directory per shard, which an unmodified redis-server can load.
 *
 *   skein.manifest                      format, number of shards, id; replaced atomically
 *   shard-0/appendonly.aof.manifest     lists the files in order (aof-manifest.ts); replaced atomically
 *   shard-0/appendonly.aof.1.base.rdb   the state at some position; optional, never modified
 *   shard-0/appendonly.aof.1.incr.aof   all later records; appended to, truncated by recovery
 *   skein.commits                       the commit log (commit-log-file.ts); overwritten in place
 *   skein.taken-over                    describes imported Redis files, if there are any (redis-files.ts)
 *   appendonly.aof.manifest             prevents a Redis server from starting here (redis-guard.ts)
 *   .gitignore                          makes Git and source scanners ignore the directory
 *
 * Invariant 1: a manifest lists a file only after the file's content and directory entry are on stable storage.
 * Invariant 2: a data set appears atomically. It is created in a temporary directory and synced. That directory is then
 *              renamed or, if the target contains other files, its entries are moved one by one, skein.manifest last.
 *              The next creation or startup completes an interrupted move, and removes the leftovers of an
 *              interrupted creation.
 */
import {
  type Files,
  GITIGNORE,
  OPEN,
  readWhole,
  removeQuietly,
  replaceFile,
  withFile,
  writeSynced,
} from '../../env/files.ts';
import type { Random } from '../../env/random.ts';
import { THRESHOLDS } from '../../thresholds.ts';
import {
  FIRST_SEQUENCE,
  formatManifest,
  incrementFileName,
  isJournalFile,
  type ManifestFile,
  manifestFileName,
  readManifest,
  type ShardManifest,
} from './aof-manifest.ts';
import { withChecksumLine } from './checksum-text.ts';
import { DamageError } from './damage.ts';
import { directoryRightsOf, fileRightsIn, TOP_MANIFEST } from './data-set-rights.ts';
import { type BegunIncrement, createIncrement } from './journal-file.ts';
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

/** Creates an empty data set. Throws DataSetError if the directory already contains shard directories. */
export function createDataSet(location: DataSetLocation, shards: number, isStriped = false): DataSet {
  refuseShards(location);
  try {
    beginCreation(location, shards);
    sealCreation(location, { shards, isStriped }, null, []);
    moveCreation(location, false);
    return peekDataSet(location)!;
  } finally {
    sweepCreation(location);
  }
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

/** Returns true if a complete data set exists but its move to the final path was interrupted. */
function isHalfMoved(location: DataSetLocation): boolean {
  return findUnmoved(location) !== undefined && !location.files.exists(`${location.directory}/${TOP_MANIFEST}`);
}

/** Returns true if a replaced data set still waits for its removal. */
export function hasReplaced({ files, directory }: DataSetLocation): boolean {
  return files.list(directory).some((name) => name.startsWith(DISCARDED_PREFIX));
}

/** Removes the leftovers of replaced data sets. Call it only when a complete data set is in place. */
function sweepReplaced({ files, directory, keepsHistory }: DataSetLocation): void {
  if (keepsHistory?.()) return;
  for (const name of files.list(directory))
    if (name.startsWith(DISCARDED_PREFIX)) removeDirectoryQuietly(files, `${directory}/${name}`);
}

/**
 * Removes a data set whose creation was interrupted before its move began. No data set may be half moved. The stale
 * copy would otherwise occupy the disk, and be loaded once the operator removes the data set.
 */
export function sweepUnmoved({ files, directory }: DataSetLocation): void {
  for (const making of makingDirectories(directory).filter((path) => files.exists(path))) {
    // A move may have ended without its last sync, and a power loss must no longer undo it.
    const wasMoved = files.exists(directory) && !files.exists(`${making}/${shardDirectoryName(0)}`);
    if (wasMoved) files.syncDirectory(directory);
    removeDirectoryQuietly(files, making);
  }
}

/**
 * Ends a creation, successful or not, and never throws. Removes the replaced data set, and the temporary directory of
 * an incomplete one, because a full disk may need the space.
 */
export function sweepCreation(location: DataSetLocation): void {
  const { files, directory } = location;
  try {
    // The data set may have been partly moved. The next creation or startup finishes the move.
    if (isHalfMoved(location)) return;
    sweepUnmoved(location);
    if (!hasReplaced(location)) return;
    // The last sync of the move may have failed.
    files.syncDirectory(directory);
    if (files.exists(`${directory}/${TOP_MANIFEST}`)) sweepReplaced(location);
  } catch {
    // Leftover files are harmless.
  }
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
  completeInterruptedMove(location);
  sweepUnmoved(location);
  const making = makingDirectory(location);
  if (files.exists(making)) files.removeDirectory(making);
  files.makeDirectory(making, directoryRightsOf(directory));
  const directories = Array.from({ length: shards }, (_, shard) => {
    const path = `${making}/${shardDirectoryName(shard)}`;
    files.makeDirectory(path, directoryRightsOf(directory));
    return path;
  });
  writeSynced(files, `${making}/${GITIGNORE.name}`, GITIGNORE.content, fileRightsIn(making));
  return directories;
}

/**
 * Completes the data set started by `beginCreation`. Each shard's directory must contain `base`, on stable storage.
 * `starts` gives the first position of each increment, by default that of a new journal. Returns the increments that it
 * has created. If `starts` is null, the caller has begun them, and may be appending to them.
 */
export function sealCreation(
  location: DataSetLocation,
  { shards, isStriped }: Sharding,
  base: ManifestFile | null,
  starts: readonly number[] | null,
): BegunIncrement[] {
  const { files, random, prefix } = location;
  const making = makingDirectory(location);
  const sequence = FIRST_SEQUENCE;
  const increment = { name: incrementFileName(prefix, sequence), sequence };
  const manifest = formatManifest({ base, increments: [increment] });
  const created: BegunIncrement[] = [];
  for (let shard = 0; shard < shards; shard++) {
    const directory = `${making}/${shardDirectoryName(shard)}`;
    const start = starts?.[shard] ?? THRESHOLDS.firstPosition;
    const order = { files, random, directory, prefix, sequence, shard, shards, start };
    if (starts !== null) created.push(createIncrement(order));
    else withFile(files, `${directory}/${increment.name}`, OPEN.update, (fd) => files.syncData(fd));
    replaceFile(files, directory, manifestFileName(prefix), manifest, fileRightsIn(making));
  }
  const known = describeRedisFiles(location);
  if (known.length > 0) replaceFile(files, making, TAKEN_OVER, known, fileRightsIn(making));
  const dataSet = { shards, ...(isStriped && { isStriped }), id: random.hex(16) };
  // The directory must survive a power loss before the old data set is moved away.
  files.syncDirectory(making);
  files.syncDirectory(making === makingDirectories(location.directory)[0] ? location.parent : location.directory);
  replaceFile(files, making, TOP_MANIFEST, formatTopManifest(dataSet), fileRightsIn(making));
  return created;
}

/**
 * Moves the data set that `sealCreation` has completed to its final path. Returns the directory to which the previous
 * data set was moved, or null. `sweepCreation` removes that directory unless `keepsOld` is set.
 */
export function moveCreation(location: DataSetLocation, keepsOld: boolean): string | null {
  const aside = moveToFinalPath(location, makingDirectory(location), keepsOld ? BACKUP_PREFIX : DISCARDED_PREFIX);
  writeRedisGuard(location);
  return aside;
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
