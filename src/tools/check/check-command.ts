/** `skein check <file …>`: verifies files of a data set. On request it runs their records, cuts off a torn end, and skips bad records. */

import { readSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { addressLimits } from '../../env/address-space.ts';
import { OPEN, realDirectory, systemFiles } from '../../env/files.ts';
import { isSystemError } from '../../env/thrown.ts';
import { COMMANDS } from '../../features/list.ts';
import { raftDirectory } from '../../features/raft/node/raft-directory.ts';
import { checkNodeDirectory } from '../../features/raft/store/directory-check.ts';
import { IDENTITY_FILE } from '../../features/raft/store/node-identity.ts';
import type { Args } from '../../resp/args.ts';
import { Claims } from '../../server/persistence/directory-claim.ts';
import { loadableCommand } from '../../server/persistence/redis-records.ts';
import { DamageError } from '../../storage/files/damage.ts';
import { COMMIT_LOG, DataSetError, TOP_MANIFEST } from '../../storage/files/data-set.ts';
import { type CheckedFile, checkFile, type RecordValidators } from '../../storage/files/file-check.ts';
import type { ValueValidator } from '../../storage/files/rdb-survey.ts';
import { linesOfRedis } from '../../storage/files/redis-files.ts';
import { RdbValueReader, READ } from '../../storage/keyspace/rdb-value-reader.ts';
import { poolCapacity } from '../../storage/shard/pool-capacity.ts';
import { ShardAccess } from '../../storage/shard/shard-access.ts';
import { createSharedMemory } from '../../storage/shard/shared-memory.ts';
import { DamagedRdbError } from '../../storage/types/rdb-reader.ts';
import { checkCommitLog, replayDataSet } from './data-set-replay.ts';
import { replayMember } from './member-replay.ts';
import { countedItems, OTHER_STATE } from './other-state.ts';
import { isReplayError, type Replayed, ReplayRefusedError } from './trial-replay.ts';

/** The thread number in the temporary memory that values are read into. */
const THREAD = 1;
const BLOCKS_PER_STEP = 4096;

const USAGE = `Usage: skein check [--replay] [--fix] [--yes] [--databases <number>] <file> ...

Verifies append-only files (of Skein and of Redis), RDB files, and manifests with all files that they name. For a directory it
verifies the manifests in it, or else its RDB files and its appendonlydir or raft. Exit status 0: all files are valid.
  --replay      also run the records of a data set of Skein or of a Raft member, and list those that cannot be applied.
                This needs as much memory as the server
  --fix         cut off the torn end of a last file, and skip the records that --replay finds, after asking.
                The files with skipped records are kept. A Raft member that skips records becomes a new group.
                First, and without asking, it completes the files from skein.commits, as a start does
  --yes         do not ask
  --databases   the setting of a single server, if it is not 16
Stop the server first. Without --replay, two faults are found only when a server starts: a key that occurs twice in an RDB file,
and a record that cannot be applied.
`;

interface Options {
  paths: string[];
  replay: boolean;
  fix: boolean;
  yes: boolean;
  databases: number | null;
}

/** Runs `skein check`, and returns the exit status. */
export function runCheck(args: readonly string[]): number {
  if (args.includes('--help') || args.includes('-h')) {
    process.stdout.write(USAGE);
    return 0;
  }
  const options = parse(args);
  if (options === null) {
    process.stderr.write(USAGE);
    return 1;
  }
  const validators = {
    record: (path: string, offset: number, args: Args) => loadableCommand(path, offset, args, COMMANDS),
    value: valueValidator(),
  };
  let allValid = true;
  for (const path of options.paths) {
    const claims = new Claims();
    try {
      allValid = checkPath(path, validators, options, claims) && allValid;
    } catch (error) {
      if (!isSystemError(error)) throw error;
      process.stdout.write(`${path}: ${error.message}\n`);
      allValid = false;
    } finally {
      claims.releaseAll();
    }
  }
  process.stdout.write(allValid ? 'All files are valid\n' : 'Not all files are valid\n');
  return allValid ? 0 : 1;
}

/** Checks what an argument names, and prints the results. Returns true if all of it is valid now. Throws system errors. */
function checkPath(path: string, validators: RecordValidators, options: Options, claims: Claims): boolean {
  const files = filesOf(resolve(path));
  if (files.length === 0) return complain(`${path}: this directory has no manifest and no RDB file`);
  const directories = files.map(replayableDirectory).filter((directory) => directory !== null);
  for (const directory of options.fix ? files.flatMap(enclosingData) : []) {
    const errorText = claims.takePath(directory, directory, `${directory} is in use by a server. Stop it first.`);
    if (errorText !== null) return complain(errorText);
  }
  for (const directory of directories) if (!settleCommitLog(directory, options)) return false;
  let isValid = true;
  for (const file of files)
    for (const checked of check(file, validators)) isValid = report(checked, options) && isValid;
  if (options.replay && directories.length === 0 && !files.every((file) => file.endsWith('.rdb')))
    return complain(`${path}: --replay needs the whole directory of a data set of Skein, or of a Raft member`);
  for (const directory of directories) {
    if (options.replay || options.fix) isValid = checkRecords(directory, options) && isValid;
    else process.stdout.write(`${directory}\n  its records were not run: --replay does that\n`);
  }
  return isValid;
}

/** Checks a commit log, and applies it with --fix. Returns false if it does not fit, or if the other files are incomplete without it. */
function settleCommitLog(directory: string, { fix }: Options): boolean {
  const path = join(directory, COMMIT_LOG);
  if (!systemFiles.exists(path)) return true;
  try {
    const bytes = checkCommitLog(directory, fix);
    if (bytes > 0 && !fix)
      return complain(`${path}\n  it has ${bytes} bytes that the other files lack. A start or --fix puts them there`);
    const outcome = fix
      ? `${bytes} missing bytes were restored from it, and it was removed`
      : 'the other files have all of it';
    process.stdout.write(`${path}\n  ${outcome}\n`);
    return true;
  } catch (error) {
    if (![DamageError, DataSetError, ReplayRefusedError].some((kind) => error instanceof kind)) throw error;
    return complain(`${path}\n  NOT VALID: ${(error as Error).message}`);
  }
}

function complain(line: string): false {
  process.stdout.write(`${line}\n`);
  return false;
}

/** Returns the directory of the data set or Raft member for which `file` stands, or null. */
function replayableDirectory(file: string): string | null {
  if (isNodeDirectory(file)) return file;
  return basename(file) === TOP_MANIFEST ? dirname(file) : null;
}

/** Returns the directory of the data set or Raft member that `file` is, or belongs to. A file of a shard or region lies two levels below it. */
function enclosingData(file: string): string[] {
  const hasData = (path: string): boolean => isNodeDirectory(path) || systemFiles.exists(join(path, TOP_MANIFEST));
  return [file, dirname(file), dirname(dirname(file))].filter(hasData).slice(0, 1);
}

/** Runs the records in `directory`, prints those that fail and, if requested, skips them for good. Returns true if none fails now. */
function checkRecords(directory: string, options: Options): boolean {
  process.stdout.write(`${directory}\n`);
  try {
    const replayed = isNodeDirectory(directory) ? replayMember(directory) : replayDataSet(directory, options.databases);
    return reportReplay(replayed, options);
  } catch (error) {
    if (!isReplayError(error)) throw error;
    return complain(`  NOT VALID: ${error.message}`);
  }
}

function reportReplay({ data, skipped, plan, fix }: Replayed, options: Options): boolean {
  const held = OTHER_STATE.map((kind) => countedItems(kind, kind.stored(data).length));
  process.stdout.write(`  beside the keys: ${held.join(', ')}\n`);
  if (skipped.length === 0) {
    process.stdout.write('  all records can be applied\n');
    return true;
  }
  process.stdout.write(`  NOT VALID: records that cannot be applied: ${skipped.length}\n`);
  for (const { path, offset, message } of skipped) process.stdout.write(`    ${path}, byte ${offset}: ${message}\n`);
  process.stdout.write(
    '  --fix skips them. Their changes are lost, so their keys may differ from what clients have seen. All other records count, also\n' +
      `  those of the same transactions. ${plan}\n`,
  );
  if (!options.fix || (!options.yes && !isConfirmed('  Skip these records? [y/N]: '))) return false;
  process.stdout.write(`  Successfully skipped records: ${skipped.length}. ${fix()}\n`);
  return true;
}

function check(path: string, validators: RecordValidators): Iterable<CheckedFile> {
  const checkOne = (file: string) => checkFile(systemFiles, file, validators);
  return isNodeDirectory(path) ? checkNodeDirectory(systemFiles, path, checkOne) : checkOne(path);
}

function isNodeDirectory(path: string): boolean {
  return systemFiles.exists(join(path, IDENTITY_FILE));
}

/** Reads a value like a start does, into temporary memory, and frees it. */
function valueValidator(): ValueValidator {
  const capacity = poolCapacity(addressLimits(), 1);
  const shared = createSharedMemory({ shards: 1, workers: 1, databases: 1, ...capacity, hashKey: [1, 2] });
  const [space] = new ShardAccess(shared, THREAD, THREAD).spaces;
  const { values } = space;
  const reader = new RdbValueReader(space);
  return (rdbType, from) => {
    const outcome = reader.read(rdbType, from);
    const { type, root, encoding } = reader;
    if (outcome === READ.ok && root !== 0) values.drop(type, root, encoding);
    while (values.freeStep(BLOCKS_PER_STEP));
    if (outcome === READ.damaged) throw reader.damage!;
    if (outcome === READ.outOfMemory) throw new DamagedRdbError('a value that is larger than the memory of a shard');
  };
}

/** Returns the files to check: the manifests in a directory of append-only files, and in a server's `dir` also its RDB files. */
function filesOf(path: string): string[] {
  if (realDirectory(path) === null || isNodeDirectory(path)) return [path];
  if (isNodeDirectory(raftDirectory(path))) return [raftDirectory(path), ...pathsIn(path, '.rdb')];
  const manifests = manifestsIn(path);
  if (manifests.length > 0) return manifests;
  const journals = join(path, 'appendonlydir');
  return [...pathsIn(path, '.rdb'), ...(realDirectory(journals) === null ? [] : manifestsIn(journals))];
}

/** Leaves out a manifest that is only there to stop Redis. */
function manifestsIn(directory: string): string[] {
  return pathsIn(directory, '.manifest').filter((path) => linesOfRedis(systemFiles, path) !== null);
}

function pathsIn(directory: string, ending: string): string[] {
  const names = systemFiles.list(directory).filter((name) => name.endsWith(ending));
  return names.map((name) => join(directory, name));
}

function parse(args: readonly string[]): Options | null {
  const options: Options = { paths: [], replay: false, fix: false, yes: false, databases: null };
  for (let i = 0; i < args.length; i++) {
    const arg = args[i];
    if (arg === '--fix') options.fix = true;
    else if (arg === '--replay') options.replay = true;
    else if (arg === '--databases' && /^[1-9]\d{0,8}$/.test(args[i + 1] ?? '')) options.databases = Number(args[++i]);
    else if (arg === '--yes') options.yes = true;
    else if (arg.startsWith('-')) return null;
    else options.paths.push(arg);
  }
  return options.paths.length === 0 ? null : options;
}

/** Prints the result and, if requested, cuts the file. Returns true if the file is now valid. */
function report({ path, lines, errorText, advice, cutTo }: CheckedFile, { fix, yes }: Options): boolean {
  process.stdout.write(`${path}\n${lines.map((line) => `  ${line}\n`).join('')}`);
  process.stdout.write(errorText === '' ? '  valid\n' : `  NOT VALID: ${errorText}\n`);
  if (errorText === '') return true;
  if (advice !== '') process.stdout.write(`  ${advice}\n`);
  if (cutTo < 0 || !fix) {
    if (cutTo >= 0) process.stdout.write(`  --fix cuts it to ${cutTo} bytes\n`);
    return false;
  }
  if (!yes && !isConfirmed(`  Cut ${path} to ${cutTo} bytes? [y/N]: `)) return false;
  cut(path, cutTo);
  process.stdout.write(`  Successfully truncated to ${cutTo} bytes\n`);
  return true;
}

function cut(path: string, bytes: number): void {
  const fd = systemFiles.open(path, OPEN.update);
  try {
    systemFiles.truncate(fd, bytes);
    systemFiles.syncData(fd);
  } finally {
    systemFiles.close(fd);
  }
}

function isConfirmed(question: string): boolean {
  process.stdout.write(question);
  const answer = Buffer.alloc(16);
  return /^y(es)?\s*$/i.test(answer.toString('latin1', 0, readSync(0, answer)));
}
