/** `skein check <file …>`: verifies files of a data set, and cuts off a torn end on request. */

import { readSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join, resolve } from 'node:path';
import { raftFolder } from '../admin/settings-raft.ts';
import { DamagedRdbError } from '../datatypes/rdb-reader.ts';
import { OPEN, realDirectory, systemFiles } from '../env/files.ts';
import { RdbValueReader, READ } from '../keyspace/rdb-value-reader.ts';
import { type CheckedFile, checkFile, type RecordValidators } from '../persistence/file-check.ts';
import type { ValueValidator } from '../persistence/rdb-survey.ts';
import { checkNodeFolder } from '../raft/store/folder-check.ts';
import { IDENTITY_FILE } from '../raft/store/node-identity.ts';
import { ShardAccess } from '../shard/shard-access.ts';
import { arenaRoom, createSharedMemory } from '../shard/shared-memory.ts';
import { loadableCommand } from './redis-records.ts';

/** Thread number in the temporary memory that values are read into. */
const THREAD = 1;
const BLOCKS_PER_STEP = 4096;

const USAGE = `Usage: skein check [--fix] [--yes] <file> ...

Verifies append-only files (of Skein and of Redis), RDB files, and manifests with all files that they name. For a folder it
verifies the manifests in it, or else its RDB files and its appendonlydir or raft. Exit status 0: all files are valid.
  --fix   cut off the torn end of a last file, after asking
  --yes   do not ask
Stop the server first. Two faults are found only when a server starts: a key that occurs twice in an RDB file, and a record with
an unknown option.
`;

interface Options {
  paths: string[];
  fix: boolean;
  yes: boolean;
}

/** Returns the exit status. */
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
  const validators = { record: loadableCommand, value: valueValidator() };
  let allValid = true;
  for (const path of options.paths) {
    try {
      const files = filesOf(resolve(path));
      if (files.length === 0) {
        process.stdout.write(`${path}: this folder has no manifest and no RDB file\n`);
        allValid = false;
      }
      for (const file of files)
        for (const checked of check(file, validators)) allValid = report(checked, options) && allValid;
    } catch (error) {
      if (!(error instanceof Error && 'syscall' in error)) throw error;
      process.stdout.write(`${path}: ${error.message}\n`);
      allValid = false;
    }
  }
  process.stdout.write(allValid ? 'All files are valid\n' : 'Not all files are valid\n');
  return allValid ? 0 : 1;
}

function check(path: string, validators: RecordValidators): Iterable<CheckedFile> {
  const checkOne = (file: string) => checkFile(systemFiles, file, validators);
  return isNodeFolder(path) ? checkNodeFolder(systemFiles, path, checkOne) : checkOne(path);
}

function isNodeFolder(path: string): boolean {
  return systemFiles.exists(join(path, IDENTITY_FILE));
}

/** Reads a value like a start does, into temporary memory, and frees it. */
function valueValidator(): ValueValidator {
  const arenaBytes = arenaRoom(totalmem());
  const shared = createSharedMemory({ shards: 1, workers: 1, databases: 1, arenaBytes, hashKey: [1, 2] });
  const [space] = new ShardAccess(shared, THREAD, THREAD).spaces;
  const { values } = space;
  const reader = new RdbValueReader(space);
  return (rdbType, from) => {
    const outcome = reader.read(rdbType, from);
    const { type, root, encoding } = reader;
    if (outcome === READ.ok && root !== 0) values.drop(type, root, encoding);
    while (values.freeStep(BLOCKS_PER_STEP));
    if (outcome === READ.damaged) throw reader.damage!;
    if (outcome === READ.noRoom) throw new DamagedRdbError('a value that is larger than the memory of a shard');
  };
}

/** The files to check for `path`: of a folder of append-only files its manifests; of a server's `dir` those, and its RDB files. */
function filesOf(path: string): string[] {
  if (realDirectory(path) === null || isNodeFolder(path)) return [path];
  if (isNodeFolder(raftFolder(path))) return [raftFolder(path), ...pathsIn(path, '.rdb')];
  const manifests = pathsIn(path, '.manifest');
  if (manifests.length > 0) return manifests;
  const journals = join(path, 'appendonlydir');
  return [...pathsIn(path, '.rdb'), ...(realDirectory(journals) === null ? [] : pathsIn(journals, '.manifest'))];
}

function pathsIn(folder: string, ending: string): string[] {
  const names = systemFiles.list(folder).filter((name) => name.endsWith(ending));
  return names.map((name) => join(folder, name));
}

function parse(args: readonly string[]): Options | null {
  const options: Options = { paths: [], fix: false, yes: false };
  for (const arg of args) {
    if (arg === '--fix') options.fix = true;
    else if (arg === '--yes') options.yes = true;
    else if (arg.startsWith('-')) return null;
    else options.paths.push(arg);
  }
  return options.paths.length === 0 ? null : options;
}

/** Prints the result and, if requested, cuts the file. Returns true if the file is now valid. */
function report({ path, lines, problem, advice, cutTo }: CheckedFile, { fix, yes }: Options): boolean {
  process.stdout.write(`${path}\n${lines.map((line) => `  ${line}\n`).join('')}`);
  process.stdout.write(problem === '' ? '  valid\n' : `  NOT VALID: ${problem}\n`);
  if (problem === '') return true;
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
