/** Runs `skein check --replay` for the data set of a single server. */

import { dirname } from 'node:path';
import { HalfAppliedError, NO_SUCH_DATABASE } from '../../engine/dispatch/run/record-applier.ts';
import { type Files, readWhole, systemFiles } from '../../env/files.ts';
import { systemRandom } from '../../env/random.ts';
import type { Args } from '../../resp/args.ts';
import { JournalRecords } from '../../server/persistence/loading/journal-records.ts';
import { manifestFileName, rdbBaseFileName } from '../../storage/files/aof-manifest.ts';
import { applyCommitLog, readCommitLog, readFlushLog } from '../../storage/files/commit-log-file.ts';
import { BadRecordError } from '../../storage/files/damage.ts';
import {
  beginCreation,
  type DataSet,
  type DataSetLocation,
  moveCreation,
  parseTopManifest,
  sealCreation,
  shardDirectoryName,
  sweepCreation,
  TOP_MANIFEST,
} from '../../storage/files/data-set.ts';
import { withTails } from '../../storage/files/flush-log-file.ts';
import { isRdbFile } from '../../storage/files/rdb/rdb-file-reader.ts';
import { sizeOf } from '../../storage/files/record-survey.ts';
import { filesToReplay, recoverShards } from '../../storage/files/recovery.ts';
import { areRedisFilesUnchanged } from '../../storage/files/redis-files.ts';
import { type FileRange, replaySteps } from '../../storage/files/replay.ts';
import { OfflineData } from './offline-data.ts';
import { type Replayed, ReplayRefusedError, replayByTrial, type Trial } from './trial-replay.ts';

const DEFAULT_DATABASES = 16;

/** The server's settings that its files do not record. */
export interface ReplaySettings {
  /** Null if the operator has not specified it. */
  readonly databases: number | null;
  readonly compresses: boolean;
}

/** Returns a location for reading, whose files include the records that startup would add from the flush log. */
function asAtStartup(directory: string): DataSetLocation {
  const location = locationOfDirectory(directory);
  return { ...location, files: withTails(location.files, readFlushLog(location, readTopManifest(directory))) };
}

/**
 * Replays the records of the data set in `directory`, as the server does at startup. `shorten` can cut the files of
 * each shard. Throws ReplayRefusedError, and any error that loading can throw at startup.
 */
export function replayDataSet(
  directory: string,
  { databases, compresses }: ReplaySettings,
  shorten = (files: readonly FileRange[]) => files,
): Replayed {
  const location = locationOfDirectory(directory);
  const dataSet = readTopManifest(directory);
  const view = asAtStartup(directory);
  const shardFiles = filesToReplay(view, dataSet).map((files) => shorten(files));
  return replayByTrial((trial) => {
    const data = new OfflineData(dataSet, databases ?? DEFAULT_DATABASES, compresses);
    for (const [shard, files] of shardFiles.entries()) {
      const records = new JournalRecords(data.executor, data.access, shard);
      for (const file of files) replayFile(view.files, data, shard, records, file, trial);
    }
    const beyond = databases === null && trial.skipped.find(({ message }) => message.includes(NO_SUCH_DATABASE));
    if (beyond) throw new ReplayRefusedError(`${beyond.message}. Specify the server's setting with --databases`);
    return {
      data,
      skipped: trial.skipped,
      plan: 'It writes a new data set without them, and keeps the old files.',
      fix: () => replaceFiles(location, dataSet, data),
    };
  });
}

/**
 * Returns the number of bytes that exist only in the commit log of the data set in `directory`. With `applies`, also
 * restores them to the AOF files and removes the log, as the server does at startup.
 */
export function checkCommitLog(directory: string, applies: boolean): number {
  const [location, dataSet] = [locationOfDirectory(directory), readTopManifest(directory)];
  return applies ? applyCommitLog(location, dataSet) : readCommitLog(location, dataSet).missingBytes;
}

/** Returns how many bytes the AOF files of the data set in `directory` lack of its flush log. */
export function unfiledBytes(directory: string): number {
  const tails = readFlushLog(locationOfDirectory(directory), readTopManifest(directory));
  return tails.reduce((sum, { bytes }) => sum + bytes.length, 0);
}

/**
 * Returns the files that startup would truncate in the data set in `directory`, each with its new size. Throws the
 * errors of `filesToReplay`.
 */
export function plannedCuts(directory: string): Map<string, number> {
  const files = filesToReplay(asAtStartup(directory), readTopManifest(directory)).flat();
  return new Map(files.flatMap(({ path, end }) => (end < sizeOf(systemFiles, path) ? [[path, end]] : [])));
}

/** Truncates the files of the data set in `directory`, as the server does at startup. */
export function applyCuts(directory: string): void {
  const options = { loadTruncated: true, warn() {} };
  for (const { fd } of recoverShards(locationOfDirectory(directory), readTopManifest(directory), options))
    systemFiles.close(fd);
}

/**
 * Throws ReplayRefusedError if the directory contains files written by Redis that were not imported. They may be newer
 * than the data set.
 */
export function refuseForeignFiles(directory: string): void {
  if (!areRedisFilesUnchanged(locationOfDirectory(directory)))
    throw new ReplayRefusedError(`${directory} contains Redis files that were not imported. Move them elsewhere first`);
}

function readTopManifest(directory: string): DataSet {
  const path = `${directory}/${TOP_MANIFEST}`;
  return parseTopManifest(path, readWhole(systemFiles, path));
}

/**
 * Returns the location of the data set in `directory`. The `appendfilename` setting is inferred from the name of shard
 * 0's manifest.
 */
function locationOfDirectory(directory: string): DataSetLocation {
  const ending = manifestFileName('');
  const names = systemFiles.list(`${directory}/${shardDirectoryName(0)}`);
  const manifest = names.find((name) => name.endsWith(ending) && !name.startsWith('temp-'));
  if (manifest === undefined) throw new ReplayRefusedError(`${directory}/${shardDirectoryName(0)} has no manifest`);
  return {
    files: systemFiles,
    random: systemRandom,
    parent: dirname(directory),
    directory,
    prefix: manifest.slice(0, -ending.length),
  };
}

function replayFile(
  view: Files,
  data: OfflineData,
  shard: number,
  records: JournalRecords,
  file: FileRange,
  trial: Trial,
): void {
  const { path } = file;
  if (isRdbFile(systemFiles, path)) return void data.loadRdb(path, { first: shard, end: shard + 1 });
  const apply = (db: number, args: Args, offset: number): boolean => {
    try {
      return trial.skipIfHalfApplied(path, offset) || records.apply(db, args, path, offset);
    } catch (error) {
      if (!(error instanceof BadRecordError)) throw error;
      if (error.cause instanceof HalfAppliedError) trial.abandon(path, offset, error.errorText);
      trial.skip(path, offset, error.errorText);
      return true;
    }
  };
  const steps = replaySteps(view, [file], { apply, progress() {} });
  while (!steps.next().done);
}

/**
 * Writes `data` as a new data set, atomically: a crash leaves either the old or the new data set. The new data set has
 * a different ID, so replicas perform a full sync. Returns a message for the operator.
 */
function replaceFiles(location: DataSetLocation, dataSet: DataSet, data: OfflineData): string {
  // A new data set would mark any Redis files as imported, and the server would never report them at startup again.
  refuseForeignFiles(location.directory);
  const base = { name: rdbBaseFileName(location.prefix, 1), sequence: 1 };
  try {
    const directories = beginCreation(location, dataSet.shards);
    for (const [shard, directory] of directories.entries())
      data.saveRdb(`${directory}/${base.name}`, { first: shard, end: shard + 1 });
    sealCreation(location, dataSet, base, []);
    return `The old files are in ${moveCreation(location, true)}.`;
  } catch (error) {
    sweepCreation(location);
    throw error;
  }
}
