/**
 * Loads the data from the directory of a stopped server, as the server does at startup, but without modifying any data
 * file.
 */

import { basename, dirname, join, resolve } from 'node:path';
import { systemFileSystem } from '../../env/file-system.ts';
import { realDirectory, systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { raftDirectory } from '../../features/raft/node/raft-directory.ts';
import { IDENTITY_FILE } from '../../features/raft/store/node-identity.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { isFinalSnapshot } from '../../storage/files/final-snapshot.ts';
import { checkCommitLog, type ReplaySettings, refuseForeignFiles, replayDataSet } from '../check/data-set-replay.ts';
import { replayMember } from '../check/member-replay.ts';
import { OfflineData } from '../check/offline-data.ts';
import { type Replayed, ReplayRefusedError } from '../check/trial-replay.ts';

const DEFAULT_DATABASES = 16;

/** The server settings that locate its data. Null means that the operator has not specified the setting. */
export interface DataSettings extends ReplaySettings {
  readonly dir: string;
  readonly appenddirname: string;
  readonly dbfilename: string;
  readonly appendonly: boolean | null;
}

export interface StoppedData {
  readonly data: OfflineData;
  /** The file or directory that was read. */
  readonly path: string;
  readonly kind: 'raft' | 'journals' | 'snapshot';
}

/**
 * Returns true if the absolute path `file` is, or is inside, a data location of a server with these settings. Symbolic
 * links to directories are resolved.
 */
export function isDataPath(file: string, { dir, appenddirname, dbfilename }: DataSettings): boolean {
  const real = (path: string): string =>
    realDirectory(path) ?? join(realDirectory(dirname(path)) ?? dirname(path), basename(path));
  const places = [raftDirectory(dir), resolve(dir, appenddirname), resolve(dir, dbfilename)];
  return places.some((place) => `${real(file)}/`.startsWith(`${real(place)}/`));
}

/**
 * Locks the data directories and loads the data. Throws ReplayRefusedError, and any error that loading can throw at
 * startup.
 */
export function loadStoppedData(settings: DataSettings): StoppedData {
  const { dir } = settings;
  if (realDirectory(dir) === null)
    throw new ReplayRefusedError(`${resolve(dir)} is not a directory. Specify the server's directory with --dir.`);
  const claims = new Claims(systemFileSystem);
  try {
    for (const directory of [raftDirectory(dir), resolve(dir, settings.appenddirname)])
      keepServersOut(claims, directory);
    return loadClaimed(settings);
  } finally {
    claims.releaseAll();
  }
}

function keepServersOut(claims: Claims, directory: string): void {
  const inUse = `${directory} is in use by a server. Stop it first, or use skein migrate.`;
  try {
    const errorText = claims.takePath(directory, directory, inUse);
    if (errorText !== null) throw new ReplayRefusedError(errorText);
  } catch (error) {
    // Ignore a failure to write the lock file: the data is only read, so the disk may be read-only or full. A running
    // server is detected before the lock file is written.
    if (!isSystemError(error) || !['EROFS', 'EACCES', 'ENOSPC'].includes(error.code ?? '')) throw error;
  }
}

function loadClaimed(settings: DataSettings): StoppedData {
  const { dir, databases, compresses } = settings;
  const raft = raftDirectory(dir);
  const [journals, snapshot] = [resolve(dir, settings.appenddirname), resolve(dir, settings.dbfilename)];
  if (systemFiles.exists(`${raft}/${IDENTITY_FILE}`))
    return { data: wholeData(raft, replayMember(raft, compresses)), path: raft, kind: 'raft' };
  if (choosesJournals(journals, snapshot, settings.appendonly))
    return { data: loadJournals(journals, settings), path: journals, kind: 'journals' };
  const data = new OfflineData({ shards: 1 }, databases ?? DEFAULT_DATABASES, compresses);
  data.loadRdb(snapshot, { first: 0, end: 1 });
  return { data, path: snapshot, kind: 'snapshot' };
}

/**
 * Returns true to load the AOF, and false to load the RDB file. If both exist and may differ, `appendonly` must be
 * specified.
 */
function choosesJournals(journals: string, snapshot: string, appendonly: boolean | null): boolean {
  const [hasJournals, hasSnapshot] = [`${journals}/${TOP_MANIFEST}`, snapshot].map(systemFiles.exists);
  if (appendonly === null && hasJournals && hasSnapshot && !isFinalSnapshot(systemFiles, journals, snapshot))
    throw new ReplayRefusedError(
      `Both ${journals} and ${snapshot} exist. Specify the server's setting: --appendonly yes or no.`,
    );
  const isChosen = appendonly ?? hasJournals;
  if (isChosen ? hasJournals : hasSnapshot) return isChosen;
  throw new ReplayRefusedError(`There is no Skein data in ${isChosen ? journals : dirname(snapshot)}.`);
}

function loadJournals(directory: string, settings: ReplaySettings): OfflineData {
  refuseForeignFiles(directory);
  if (checkCommitLog(directory, false) > 0)
    throw new ReplayRefusedError(
      `After a crash the newest writes are only in the commit log. First run: skein check --fix ${directory}`,
    );
  return wholeData(directory, replayDataSet(directory, settings));
}

function wholeData(directory: string, { data, skipped, gap }: Replayed): OfflineData {
  if (gap !== undefined) throw new ReplayRefusedError(`${directory}: ${gap}. Export another member.`);
  if (skipped.length === 0) return data;
  throw new ReplayRefusedError(`${skipped.length} records cannot be applied. See: skein check --replay ${directory}`);
}
