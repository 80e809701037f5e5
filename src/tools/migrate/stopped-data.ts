/** Loads the data in the directory of a stopped server as a start does, without changing a file. */
import { basename, dirname, join, resolve } from 'node:path';
import { realDirectory, systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { raftDirectory } from '../../features/raft/node/raft-directory.ts';
import { IDENTITY_FILE } from '../../features/raft/store/node-identity.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { checkCommitLog, refuseForeignFiles, replayDataSet } from '../check/data-set-replay.ts';
import { replayMember } from '../check/member-replay.ts';
import { OfflineData } from '../check/offline-data.ts';
import { type Replayed, ReplayRefusedError } from '../check/trial-replay.ts';

const DEFAULT_DATABASES = 16;

/** The settings of the server that say where its data is. Null stands for one that the operator has not given. */
export interface DataSettings {
  readonly dir: string;
  readonly appenddirname: string;
  readonly dbfilename: string;
  readonly appendonly: boolean | null;
  readonly databases: number | null;
}

export interface StoppedData {
  readonly data: OfflineData;
  /** The file or directory that was read. */
  readonly path: string;
  readonly kind: 'raft' | 'journals' | 'snapshot';
}

/**
 * Returns true if a server with these settings keeps data at the absolute path `file`, also by way of a link to a
 * directory.
 */
export function isDataPath(file: string, { dir, appenddirname, dbfilename }: DataSettings): boolean {
  const real = (path: string): string =>
    realDirectory(path) ?? join(realDirectory(dirname(path)) ?? dirname(path), basename(path));
  const places = [raftDirectory(dir), resolve(dir, appenddirname), resolve(dir, dbfilename)];
  return places.some((place) => `${real(file)}/`.startsWith(`${real(place)}/`));
}

/** Throws ReplayRefusedError, and the errors of a start. */
export function loadStoppedData(settings: DataSettings): StoppedData {
  const { dir } = settings;
  if (realDirectory(dir) === null)
    throw new ReplayRefusedError(`${resolve(dir)} is no directory. Name that of the server with --dir.`);
  const claims = new Claims();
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
    // The data is only read, so it may be on a disk that takes no files. A server that runs there is found before the
    // lock is written.
    if (!isSystemError(error) || !['EROFS', 'EACCES', 'ENOSPC'].includes(error.code ?? '')) throw error;
  }
}

function loadClaimed(settings: DataSettings): StoppedData {
  const { dir, databases } = settings;
  const raft = raftDirectory(dir);
  const [journals, snapshot] = [resolve(dir, settings.appenddirname), resolve(dir, settings.dbfilename)];
  if (systemFiles.exists(`${raft}/${IDENTITY_FILE}`))
    return { data: wholeData(raft, replayMember(raft)), path: raft, kind: 'raft' };
  if (choosesJournals(journals, snapshot, settings.appendonly))
    return { data: loadJournals(journals, databases), path: journals, kind: 'journals' };
  const data = new OfflineData({ shards: 1 }, databases ?? DEFAULT_DATABASES);
  data.loadRdb(snapshot, { first: 0, end: 1 });
  return { data, path: snapshot, kind: 'snapshot' };
}

/** Either kind of files may be left from an earlier time, and only the setting tells which is current. */
function choosesJournals(journals: string, snapshot: string, appendonly: boolean | null): boolean {
  const [hasJournals, hasSnapshot] = [`${journals}/${TOP_MANIFEST}`, snapshot].map(systemFiles.exists);
  if (appendonly === null && hasJournals && hasSnapshot)
    throw new ReplayRefusedError(
      `There are ${journals} and ${snapshot}. Give the setting of the server: --appendonly yes or no.`,
    );
  const isChosen = appendonly ?? hasJournals;
  if (isChosen ? hasJournals : hasSnapshot) return isChosen;
  throw new ReplayRefusedError(`There is no data of Skein in ${isChosen ? journals : dirname(snapshot)}.`);
}

function loadJournals(directory: string, databases: number | null): OfflineData {
  refuseForeignFiles(directory);
  if (checkCommitLog(directory, false) > 0)
    throw new ReplayRefusedError(
      `After a crash the newest writes are only in the commit log. First run: skein check --fix ${directory}`,
    );
  return wholeData(directory, replayDataSet(directory, databases));
}

function wholeData(directory: string, { data, skipped, gap }: Replayed): OfflineData {
  if (gap !== undefined) throw new ReplayRefusedError(`${directory}: ${gap}. Export another one.`);
  if (skipped.length === 0) return data;
  throw new ReplayRefusedError(`${skipped.length} records cannot be applied. See: skein check --replay ${directory}`);
}
