/**
 * `skein check <file …>`: verifies the files of a data set. Optionally it replays their records, truncates a torn tail,
 * and skips bad records.
 */

import { readSync, statSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { systemFileSystem } from '../../env/file-system.ts';
import { OPEN, realDirectory, systemFiles, withFile } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { raftDirectory } from '../../features/raft/node/raft-directory.ts';
import { checkNodeDirectory } from '../../features/raft/store/directory-check.ts';
import { IDENTITY_FILE } from '../../features/raft/store/node-identity.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { COMMIT_LOG, DataSetError, TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { type CheckedFile, type FileTask, planCheck } from '../../storage/files/file-check.ts';
import { readRedisManifestLines } from '../../storage/files/redis-files.ts';
import { isYes, UsageError } from '../cli/option-values.ts';
import { applyCuts, checkCommitLog, plannedCuts, replayDataSet, unfiledBytes } from './data-set-replay.ts';
import { type Finding, runFileTask } from './file-tasks.ts';
import { replayMember } from './member-replay.ts';
import { countedItems, OTHER_STATE } from './other-state.ts';
import { ToolPool } from './tool-pool.ts';
import { isReplayError, type Replayed, ReplayRefusedError } from './trial-replay.ts';

/** Below this size, verifying on one thread takes less time than starting more threads. */
const MIN_BYTES_FOR_THREADS = 32 * 2 ** 20;
/**
 * The relative cost of one byte of Skein's AOF, where only checksums are verified. That is so fast that using threads
 * was still slower at 400 MB.
 */
const JOURNAL_BYTE_COST = 1 / 32;

const USAGE = `Usage: skein check [--replay] [--fix] [--yes] [--databases <number>] [--string-compression yes] <file> ...

Verifies append-only files (written by Skein or Redis), RDB files, and manifests together with the files that they list.
Given a directory, it verifies the manifests in it or, if there are none, its RDB files and its appendonlydir or raft
subdirectory. The exit status is 0 if all files are valid.
  --replay      Also replay the records of a Skein data set or Raft member, and list those that cannot be applied.
                This needs as much memory as the server
  --fix         After confirmation, truncate an incomplete write in all files that have a part of it, as the server's
                startup does, and skip the records that cannot be applied. If records are skipped, the original files are
                kept, and a Raft member becomes a new single-member group.
                First, without confirmation, it restores missing writes from the commit log (skein.commits)
  --yes         Do not ask for confirmation
  --databases   The server's "databases" setting, if it is not 16. Not needed for a Raft member
  --string-compression yes|no
                The server's setting. Without it, a replay needs memory for the uncompressed data
Stop the server first. Without --replay, two problems are detected only at server startup: a duplicate key in an RDB
file, and a record that cannot be applied.
`;

const OPTIONS = {
  replay: { type: 'boolean', default: false },
  fix: { type: 'boolean', default: false },
  yes: { type: 'boolean', default: false },
  databases: { type: 'string' },
  'string-compression': { type: 'string', default: 'no' },
} as const;

interface Options {
  paths: string[];
  replay: boolean;
  fix: boolean;
  yes: boolean;
  databases: number | null;
  compresses: boolean;
}

type Pool = ToolPool<FileTask, Finding>;

/** Runs `skein check`, and returns the exit status. */
export async function runCheck(args: readonly string[]): Promise<number> {
  if (args.includes('--help') || args.includes('-h')) {
    process.stdout.write(USAGE);
    return 0;
  }
  const options = parse(args);
  if (options === null) {
    process.stderr.write(USAGE);
    return 1;
  }
  const { paths, fix, replay } = options;
  const pool = new ToolPool('runFileTask', runFileTask);
  // Start verifying all arguments concurrently, except with --fix, which can change the files of a later argument, and
  // with --replay, which needs the memory.
  const begun = fix || replay ? [] : paths.map((path) => verify(path, pool, paths.length > 1));
  let allValid = true;
  for (const [i, path] of paths.entries()) {
    const claims = new Claims(systemFileSystem);
    try {
      allValid = (await checkPath(path, begun[i], pool, options, claims)) && allValid;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      allValid = reportFailure(`${path}: ${error.message}`);
    } finally {
      claims.releaseAll();
    }
  }
  process.stdout.write(allValid ? 'All files are valid\n' : 'Not all files are valid\n');
  return allValid ? 0 : 1;
}

/**
 * Checks one command-line path and prints the results. `begun` is the result of `verify` if verification has already
 * started. Returns true if all its files are valid now (after any fixes). Throws system errors.
 */
async function checkPath(
  path: string,
  begun: Promise<Finding[]> | undefined,
  pool: Pool,
  options: Options,
  claims: Claims,
): Promise<boolean> {
  const files = filesOf(resolve(path));
  if (files.length === 0) return reportFailure(`${path}: this directory has no manifest and no RDB file`);
  const directories = files.map(replayableDirectory).filter((directory) => directory !== null);
  for (const directory of options.fix ? files.flatMap(enclosingData) : []) {
    const errorText = claims.takePath(directory, directory, `${directory} is in use by a server. Stop it first.`);
    if (errorText !== null) return reportFailure(errorText);
  }
  // One file of a data set cannot be truncated by itself, because a write can have parts in every shard.
  const dataSet = (options.fix ? files.flatMap(enclosingData) : directories).find((one) => !isNodeDirectory(one));
  if (dataSet !== undefined && !settleCommitLog(dataSet, options)) return false;
  const findings = await (begun ?? verify(path, pool, false));
  const checked = findings.filter((finding) => typeof finding !== 'string');
  const failure = findings.find((finding) => typeof finding === 'string');
  const isTorn = ({ path, cutTo }: CheckedFile): boolean =>
    cutTo >= 0 && dataSet !== undefined && enclosingData(path)[0] === dataSet;
  let isValid = true;
  for (const finding of checked) if (!isTorn(finding)) isValid = report(finding, options) && isValid;
  if (failure !== undefined) return reportFailure(`${path}: ${failure}`);
  if (dataSet !== undefined) isValid = checkCut(dataSet, checked.filter(isTorn), isValid, options) && isValid;
  if (begun === undefined) await pool.endThreads();
  if (options.replay && directories.length === 0 && !files.every((file) => file.endsWith('.rdb')))
    return reportFailure(`${path}: --replay needs the whole directory of a Skein data set or Raft member`);
  for (const directory of directories) {
    if (options.replay || options.fix) isValid = checkRecords(directory, options) && isValid;
    else process.stdout.write(`${directory}\n  its records were not replayed: use --replay to check them\n`);
  }
  return isValid;
}

/**
 * Verifies the files of one command-line path, in parallel if they are large enough. `isPoolShared` means that other
 * paths are being verified in the same pool.
 */
function verify(path: string, pool: Pool, isPoolShared: boolean): Promise<Finding[]> {
  const parts: (Finding | FileTask)[] = [];
  let bytes = 0;
  try {
    for (const file of filesOf(resolve(path)))
      for (const part of (isNodeDirectory(file) ? checkNodeDirectory : planCheck)(systemFiles, file)) {
        parts.push(part);
        if (!isTask(part)) continue;
        for (const one of part.paths) bytes += statSync(one).size * (part.chain === null ? 1 : JOURNAL_BYTE_COST);
      }
  } catch (error) {
    if (!isSystemError(error)) throw error;
    parts.push(error.message);
  }
  const isWorthThreads = bytes >= MIN_BYTES_FOR_THREADS && (isPoolShared || parts.filter(isTask).length > 1);
  return Promise.all(parts.map((part) => (isTask(part) ? pool.run(part, isWorthThreads) : part)));
}

function isTask(part: Finding | FileTask): part is FileTask {
  return typeof part !== 'string' && 'paths' in part;
}

/**
 * Checks the commit log of a data set, and applies it with --fix. Returns false if the log is damaged or does not match
 * the data set, or if it contains bytes that the other files still lack.
 */
function settleCommitLog(directory: string, { fix }: Options): boolean {
  const path = join(directory, COMMIT_LOG);
  if (!systemFiles.exists(path)) return true;
  try {
    const unfiled = unfiledBytes(directory);
    const bytes = checkCommitLog(directory, fix);
    if (bytes > 0 && !fix)
      return reportFailure(
        `${path}\n  it has ${bytes} bytes that the other files lack. Start the server or use --fix to restore them`,
      );
    const outcome = fix
      ? `${bytes + unfiled} missing bytes were restored from it, and it was removed`
      : unfiled > 0
        ? 'it has the newest writes, which the next start adds to the other files'
        : 'all of its data is already in the other files';
    process.stdout.write(`${path}\n  ${outcome}\n`);
    return true;
  } catch (error) {
    if (![DamageError, DataSetError, ReplayRefusedError].some((kind) => error instanceof kind)) throw error;
    return reportFailure(`${path}\n  NOT VALID: ${(error as Error).message}`);
  }
}

/**
 * Reports the files of a data set that startup would truncate, among which are the `torn` ones, and with --fix
 * truncates them. Returns true if none remains. `isIntact` is false if other damage has been reported.
 */
function checkCut(directory: string, torn: readonly CheckedFile[], isIntact: boolean, options: Options): boolean {
  let cuts: Map<string, number>;
  try {
    cuts = plannedCuts(directory);
  } catch (error) {
    if (!isReplayError(error) && (isIntact || !isSystemError(error))) throw error;
    for (const file of torn) report({ ...file, cutTo: -1 }, options);
    return isIntact && reportFailure(`${directory}\n  NOT VALID: ${error.message}`);
  }
  if (cuts.size === 0) return true;
  for (const [path, cutTo] of cuts) {
    const errorText = `byte ${cutTo}: the writes from here on are incomplete, or follow one that is`;
    const file = torn.find((one) => one.path === path) ?? { path, lines: [], errorText, advice: '' };
    report({ ...file, cutTo }, { ...options, fix: false });
  }
  if (!options.fix || (!options.yes && !isConfirmed(`  Truncate these files of ${directory}? [y/N]: `))) return false;
  applyCuts(directory);
  for (const [path, cutTo] of cuts) process.stdout.write(`${path}\n  Successfully truncated to ${cutTo} bytes\n`);
  return true;
}

function reportFailure(line: string): false {
  process.stdout.write(`${line}\n`);
  return false;
}

/** Returns the directory to replay if `file` is a top manifest or a Raft member's directory, otherwise null. */
function replayableDirectory(file: string): string | null {
  if (isNodeDirectory(file)) return file;
  return basename(file) === TOP_MANIFEST ? dirname(file) : null;
}

/**
 * Returns the data set or Raft member directory that is or contains `file`, as an array of zero or one paths. The files
 * of a shard or region are two levels below that directory.
 */
function enclosingData(file: string): string[] {
  const hasData = (path: string): boolean => isNodeDirectory(path) || systemFiles.exists(join(path, TOP_MANIFEST));
  return [file, dirname(file), dirname(dirname(file))].filter(hasData).slice(0, 1);
}

/**
 * Replays the records in `directory`, prints the failing records and, with --fix, removes them permanently. Returns
 * true if no failing record remains.
 */
function checkRecords(directory: string, options: Options): boolean {
  process.stdout.write(`${directory}\n`);
  try {
    const replayed = isNodeDirectory(directory)
      ? replayMember(directory, options.compresses)
      : replayDataSet(directory, options);
    return reportReplay(replayed, options);
  } catch (error) {
    if (!isReplayError(error)) throw error;
    return reportFailure(`  NOT VALID: ${error.message}`);
  }
}

function reportReplay({ data, skipped, plan, fix }: Replayed, options: Options): boolean {
  const held = OTHER_STATE.map((kind) => countedItems(kind, kind.stored(data).length));
  process.stdout.write(`  besides the keys: ${held.join(', ')}\n`);
  if (skipped.length === 0) {
    process.stdout.write('  all records can be applied\n');
    return true;
  }
  process.stdout.write(`  NOT VALID: records that cannot be applied: ${skipped.length}\n`);
  for (const { path, offset, message } of skipped) process.stdout.write(`    ${path}, byte ${offset}: ${message}\n`);
  process.stdout.write(
    '  --fix skips them. Their changes are lost, so their keys may differ from what clients have seen. All other records are kept, including\n' +
      `  those in the same transactions. ${plan}\n`,
  );
  if (!options.fix || (!options.yes && !isConfirmed('  Skip these records? [y/N]: '))) return false;
  process.stdout.write(`  Successfully skipped records: ${skipped.length}. ${fix()}\n`);
  return true;
}

function isNodeDirectory(path: string): boolean {
  return systemFiles.exists(join(path, IDENTITY_FILE));
}

/**
 * Returns the files to check: the manifests in a directory of append-only files, and in a server's `dir` also its RDB
 * files.
 */
function filesOf(path: string): string[] {
  if (realDirectory(path) === null || isNodeDirectory(path)) return [path];
  if (isNodeDirectory(raftDirectory(path))) return [raftDirectory(path), ...pathsIn(path, '.rdb')];
  const manifests = manifestsIn(path);
  if (manifests.length > 0) return manifests;
  const journals = join(path, 'appendonlydir');
  return [...pathsIn(path, '.rdb'), ...(realDirectory(journals) === null ? [] : manifestsIn(journals))];
}

/** Returns the manifests in `directory`, except a guard manifest whose only purpose is to keep Redis from starting. */
function manifestsIn(directory: string): string[] {
  return pathsIn(directory, '.manifest').filter((path) => readRedisManifestLines(systemFiles, path) !== null);
}

function pathsIn(directory: string, ending: string): string[] {
  const names = systemFiles.list(directory).filter((name) => name.endsWith(ending));
  return names.map((name) => join(directory, name));
}

/** Parses the command line. Returns null if it is invalid. */
function parse(args: readonly string[]): Options | null {
  try {
    const { values, positionals: paths } = parseArgs({ args: [...args], options: OPTIONS, allowPositionals: true });
    if (paths.length === 0 || !/^[1-9]\d{0,8}$/.test(values.databases ?? '1')) return null;
    const compresses = isYes('string-compression', values['string-compression']);
    return {
      ...values,
      paths,
      compresses,
      databases: values.databases === undefined ? null : Number(values.databases),
    };
  } catch (error) {
    if (!(error instanceof UsageError || (error as NodeJS.ErrnoException).code?.startsWith('ERR_PARSE_ARGS')))
      throw error;
    return null;
  }
}

/** Prints the result for one file and, with --fix, truncates the file. Returns true if the file is now valid. */
function report({ path, lines, errorText, advice, cutTo }: CheckedFile, { fix, yes }: Options): boolean {
  process.stdout.write(`${path}\n${lines.map((line) => `  ${line}\n`).join('')}`);
  process.stdout.write(errorText === '' ? '  valid\n' : `  NOT VALID: ${errorText}\n`);
  if (errorText === '') return true;
  if (advice !== '') process.stdout.write(`  ${advice}\n`);
  if (cutTo < 0 || !fix) {
    if (cutTo >= 0) process.stdout.write(`  --fix truncates it to ${cutTo} bytes\n`);
    return false;
  }
  if (!yes && !isConfirmed(`  Truncate ${path} to ${cutTo} bytes? [y/N]: `)) return false;
  truncateFile(path, cutTo);
  process.stdout.write(`  Successfully truncated to ${cutTo} bytes\n`);
  return true;
}

function truncateFile(path: string, bytes: number): void {
  withFile(systemFiles, path, OPEN.update, (fd) => {
    systemFiles.truncate(fd, bytes);
    systemFiles.syncData(fd);
  });
}

function isConfirmed(question: string): boolean {
  process.stdout.write(question);
  const answer = Buffer.alloc(16);
  return /^y(es)?\s*$/i.test(answer.toString('latin1', 0, readSync(0, answer)));
}
