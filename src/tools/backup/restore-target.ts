/**
 * Replaces the data in a server's directory by an RDB file, which the server imports at its next start in any mode.
 *
 * Invariant: whatever its settings are, a server that starts after an interruption loads the old data or the new. So
 *            each kind of old data goes in one rename, and the kinds go in the reverse order of their precedence.
 */
import { chownSync, copyFileSync, linkSync, lstatSync, realpathSync, renameSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { systemFileSystem } from '../../env/file-system.ts';
import {
  changeRights,
  hasCode,
  makeServerDirectory,
  OPEN,
  removeQuietly,
  systemFiles,
  withFile,
} from '../../env/files.ts';
import { IS_WINDOWS } from '../../env/windows-files.ts';
import { raftDirectory } from '../../features/raft/node/raft-directory.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { manifestFileName } from '../../storage/files/aof-manifest.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { BackupError } from '../transfer/sync-link.ts';
import type { DataFiles } from './restore-options.ts';
import { findRunningServer } from './running-servers.ts';

const NEW_FILE = 'temp-restore.rdb';
const ADVICE_IF_IN_USE = 'Stop it first, choose a new directory, or restore keys into it with --match and --into.';
const SET_GROUP_ID = 0o2000;

const hasEntry = (path: string): boolean => lstatSync(path, { throwIfNoEntry: false }) !== undefined;

/** A directory that this user cannot enter, such as `lost+found`, cannot have the data of this user's server. */
function hasReadableDataSet(path: string): boolean {
  try {
    return systemFiles.exists(join(path, TOP_MANIFEST));
  } catch (error) {
    if (hasCode(error, 'EACCES')) return false;
    throw error;
  }
}

/** A data directory that no server can use until `close`. Throws BackupError and system errors. */
export class RestoreTarget {
  /** The real path of the directory. */
  readonly directory: string;
  readonly journals: string;
  readonly snapshot: string;
  /** The caller writes the new data to this path, and then calls `install`. */
  readonly newFile: string;
  private readonly singleAof: string;
  private readonly hasNames: boolean;
  private readonly claims = new Claims(systemFileSystem);

  constructor({ dir, appenddirname, appendfilename, dbfilename, hasNames }: DataFiles, source: string | null) {
    makeServerDirectory(dir);
    this.directory = realpathSync(dir);
    [this.journals, this.snapshot, this.singleAof, this.newFile] = [
      appenddirname,
      dbfilename,
      appendfilename,
      NEW_FILE,
    ].map((name) => join(this.directory, name));
    this.checkOwner();
    if (!hasNames) this.checkNames(source);
    this.hasNames = hasNames;
    try {
      for (const path of [this.journals, this.snapshot, raftDirectory(this.directory)]) this.lock(path);
      this.refuseUnlockedServer();
    } catch (error) {
      this.claims.releaseAll();
      throw error;
    }
    this.removeNewFile();
  }

  /** Keeps servers away from a file or a directory. Throws if one uses it. */
  private lock(path: string): void {
    const errorText = this.claims.takePath(path, path, `${path} is in use by a server. ${ADVICE_IF_IN_USE}`);
    if (errorText !== null) throw new BackupError(errorText);
  }

  close(): void {
    this.removeNewFile();
    this.claims.releaseAll();
  }

  get isRaftMember(): boolean {
    return systemFiles.exists(raftDirectory(this.directory));
  }

  /** Replaces the data by `newFile`. Returns the directory with the old files, or null if there were none. */
  install(): string | null {
    const { directory, journals, snapshot, singleAof, newFile } = this;
    // A supervisor may have restarted the server during the replay.
    this.refuseUnlockedServer();
    this.giveToOwner(newFile);
    withFile(systemFiles, newFile, OPEN.update, systemFiles.syncData);
    const caches = [`${snapshot}.hnsw`, `${snapshot}.apply-error`];
    // Without a manifest in `journals`, a complete data set that has not been moved there yet is the current one.
    const sets = [`${journals}.making`, journals];
    const hasDataSet = systemFiles.exists(join(journals, TOP_MANIFEST));
    if (!hasDataSet) sets.reverse();
    // With `appendonly yes`, Redis ignores the RDB file and would start empty. It loads the same file as a single AOF.
    const redisAofs = [singleAof, join(journals, manifestFileName(basename(singleAof)))];
    const needsAof = !hasDataSet && !this.isRaftMember && redisAofs.some(hasEntry);
    const replacements = new Map([[snapshot, newFile]]);
    if (needsAof) {
      // Not `keep`, whose copy would follow a symbolic link that the directory's owner has placed there.
      linkSync(newFile, `${newFile}.part`);
      replacements.set(singleAof, `${newFile}.part`);
    }
    const old = [...(needsAof ? [] : [singleAof]), ...sets, raftDirectory(directory), ...caches].filter(hasEntry);
    const replaced = [...replacements.keys()].filter(hasEntry);
    const aside = old.length + replaced.length > 0 ? this.makeAside() : null;
    for (const path of replaced) this.keep(path, join(aside!, basename(path)));
    if (aside !== null) systemFiles.syncDirectory(aside);
    for (const [path, file] of replacements) {
      renameSync(file, path);
      systemFiles.syncDirectory(directory);
    }
    for (const path of old) {
      renameSync(path, join(aside!, basename(path)));
      for (const changed of [aside!, directory]) systemFiles.syncDirectory(changed);
    }
    // Until now, the owner could not place a link in that directory.
    if (aside !== null) this.giveToOwner(aside);
    return aside;
  }

  private refuseUnlockedServer(): void {
    // Servers with other names for their files can share the directory. If they are Skein, their locks tell them apart.
    const server = findRunningServer(this.directory, !this.hasNames);
    if (server !== null) throw new BackupError(`${this.directory} is in use by ${server}. ${ADVICE_IF_IN_USE}`);
  }

  /** Throws if the server seems to have other names for its files, so that it would ignore the restored data. */
  private checkNames(source: string | null): void {
    const { directory, journals, snapshot } = this;
    const paths = systemFiles.list(directory).map((name) => join(directory, name));
    const others = paths.filter((path) => ![journals, `${journals}.making`, snapshot, this.newFile].includes(path));
    const aof = others.find(hasReadableDataSet);
    const isSource = (path: string): boolean =>
      source !== null && systemFiles.exists(path) && realpathSync(path) === realpathSync(source);
    const rdb = hasEntry(snapshot) ? undefined : others.find((path) => path.endsWith('.rdb') && !isSource(path));
    const found = aof ?? rdb;
    if (found !== undefined)
      throw new BackupError(
        `${found} may be the server's data. Specify the server's settings with --appenddirname and --dbfilename.`,
      );
  }

  /** Throws if the directory's owner could not read a file of this process. */
  private checkOwner(): void {
    const [{ uid, mode }, own] = [statSync(this.directory), process.geteuid?.()];
    if (IS_WINDOWS || own === 0 || own === uid || uid === 0 || (mode & SET_GROUP_ID) !== 0) return;
    throw new BackupError(`${this.directory} belongs to user ${uid}. Run skein restore as that user, or as root.`);
  }

  private giveToOwner(path: string): void {
    const { uid, gid } = statSync(this.directory);
    if (process.geteuid?.() === 0) changeRights(path, (file) => chownSync(file, uid, gid));
  }

  private makeAside(): string {
    const aside = join(this.directory, `before-restore-${new Date().toISOString().replace(/[-:.]/g, '')}`);
    systemFiles.makeDirectory(aside);
    return aside;
  }

  /** Gives a file a second name, so that the file can then be replaced in one rename. */
  private keep(path: string, copy: string): void {
    try {
      linkSync(path, copy);
    } catch {
      // Not every file system has hard links.
      copyFileSync(path, copy);
      withFile(systemFiles, copy, OPEN.update, systemFiles.syncData);
    }
  }

  private removeNewFile(): void {
    for (const path of [this.newFile, `${this.newFile}.part`]) removeQuietly(systemFiles, path);
  }
}
