/**
 * Verifies data files for `skein check`: Skein's increments and bases, Redis's AOF files and manifests, and RDB files.
 * It never modifies a file.
 */
import { basename, dirname } from 'node:path';
import { type Files, readWhole } from '../../env/files.ts';
import { runToEnd } from '../../env/pauses.ts';
import { isError } from '../../env/thrown.ts';
import { parseManifest } from './aof-manifest.ts';
import { ADVICE_FOR_DIRECTORIES, DamageError } from './damage.ts';
import { parseTopManifest, shardDirectoryName, TOP_MANIFEST } from './data-set.ts';
import { readFileLine } from './journal-file.ts';
import { isRdbFile } from './rdb/rdb-file-reader.ts';
import { surveyRdb, type ValueValidator } from './rdb/rdb-survey.ts';
import { type RecordValidator, sizeOf, surveyRecords } from './record-survey.ts';
import { scanShard } from './scan.ts';

const USUAL_DATABASES = 16;

export interface CheckedFile {
  path: string;
  /** Human-readable lines that describe the type and contents of the file. */
  lines: string[];
  /** What is wrong, or '' if the file is valid. */
  errorText: string;
  /** A sentence that tells the operator what to do, or ''. */
  advice: string;
  /** The size to which the file can be truncated to make it valid, or -1 if truncation does not apply. */
  cutTo: number;
}

/** The functions that validate records and values in the same way as startup does. */
export interface RecordValidators {
  record: RecordValidator;
  value: ValueValidator;
}

/**
 * Files whose contents still have to be verified. Tasks are independent of each other, so they can run on any thread.
 */
export interface FileTask {
  /** A single file or, if `chain` is set, all files of one Skein shard. */
  paths: readonly string[];
  chain: { shard: number; shards: number } | null;
  /** True if the last path is the last file of its AOF, so a torn tail is repairable. */
  isLast: boolean;
}

/**
 * Plans the check of `path`. For a data file it returns one task. For a manifest it returns the manifest's own result
 * and tasks for the files that it lists. Throws system errors.
 */
export function planCheck(files: Files, path: string): (CheckedFile | FileTask)[] {
  if (basename(path) === TOP_MANIFEST) return planDataSet(files, path);
  if (path.endsWith('.manifest')) return planManifest(files, path);
  return [{ paths: [path], chain: null, isLast: true }];
}

/** Runs a task. Throws system errors. */
export function checkFiles(files: Files, task: FileTask, validators: RecordValidators): CheckedFile {
  const { paths, chain, isLast } = task;
  return chain === null ? checkOne(files, paths[0], isLast, validators) : checkChain(files, paths, chain);
}

function whole(path: string, lines: string[]): CheckedFile {
  return { path, lines, errorText: '', advice: '', cutTo: -1 };
}

function incomplete(path: string, lines: string[], errorText: string): CheckedFile {
  return { path, lines, errorText, advice: ADVICE_FOR_DIRECTORIES, cutTo: -1 };
}

function torn(path: string, lines: string[], offset: number, bytes: number, mayBeCut: boolean): CheckedFile {
  const errorText = `byte ${offset}: ${bytes} bytes are a torn write`;
  const advice = mayBeCut
    ? ''
    : `Only the last file of an AOF may end in a torn write. To discard these bytes, run: skein check --fix ${path}`;
  return { path, lines, errorText, advice, cutTo: mayBeCut ? offset : -1 };
}

/** Runs `check`, and converts a DamageError into a failed result. */
function outcome(path: string, lines: string[], check: () => CheckedFile): CheckedFile {
  try {
    return check();
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    return { path, lines, errorText: `byte ${error.offset}: ${error.errorText}`, advice: error.advice, cutTo: -1 };
  }
}

function planDataSet(files: Files, path: string): (CheckedFile | FileTask)[] {
  const lines = ['Skein AOF manifest'];
  let shards = 0;
  const top = outcome(path, lines, () => {
    shards = parseTopManifest(path, readWhole(files, path)).shards;
    return whole(path, [...lines, `shards: ${shards}`]);
  });
  const checked: (CheckedFile | FileTask)[] = [top];
  for (let shard = 0; shard < shards; shard++) {
    const directory = `${dirname(path)}/${shardDirectoryName(shard)}`;
    const manifest = files.list(directory).find((name) => name.endsWith('.manifest') && !name.startsWith('temp-'));
    if (manifest !== undefined) checked.push(...planManifest(files, `${directory}/${manifest}`));
    else checked.push(incomplete(directory, ['the directory of a shard'], 'it has no manifest'));
  }
  return checked;
}

function planManifest(files: Files, path: string): (CheckedFile | FileTask)[] {
  const lines = ['a manifest of append-only files'];
  let names: string[] = [];
  try {
    const { base, increments } = parseManifest(readWhole(files, path), true);
    names = [...(base === null ? [] : [base.name]), ...increments.map(({ name }) => name)];
  } catch (error) {
    return [incomplete(path, lines, isError(error) ? error.message : String(error))];
  }
  const paths = names.map((name) => `${dirname(path)}/${name}`);
  const missing = paths.find((file) => !files.exists(file));
  if (missing !== undefined) return [incomplete(path, lines, `it names ${missing}, which is missing`)];
  const chain = ownChain(files, paths);
  if (chain !== null) return [whole(path, lines), { paths, chain, isLast: true }];
  return [whole(path, lines), ...paths.map((file, i) => ({ paths: [file], chain, isLast: i === paths.length - 1 }))];
}

/**
 * Returns the shard number and shard count from the files' header line, or null if they are not Skein journal files.
 */
function ownChain(files: Files, paths: readonly string[]): { shard: number; shards: number } | null {
  for (const path of paths) {
    const line = readFileLine(files, path);
    if (line !== null) return line;
  }
  return null;
}

/** Verifies the files of one Skein shard in the same way as startup does. */
function checkChain(
  files: Files,
  paths: readonly string[],
  { shard, shards }: { shard: number; shards: number },
): CheckedFile {
  const isBase = (path: string): boolean => /\.base\.(rdb|aof)$/.test(path);
  const last = paths[paths.length - 1];
  const lines = [`files of shard ${shard} of ${shards}: ${paths.map((path) => basename(path)).join(', ')}`];
  return outcome(last, lines, () => {
    const chain = paths.map((path) => ({ path, isBase: isBase(path) }));
    const { end, endOffset, tornBytes, safe } = scanShard(files, chain, shard, shards);
    if (end >= 0) lines.push(`position ${end}, last recorded fsync at ${safe}, last good offset ${endOffset}`);
    if (tornBytes === 0) return whole(last, lines);
    return torn(last, lines, endOffset, tornBytes, true);
  });
}

/** Verifies a single file. With `isLast`, a torn tail is reported as repairable. */
function checkOne(files: Files, path: string, isLast: boolean, validators: RecordValidators): CheckedFile {
  const own = readFileLine(files, path);
  if (own !== null) return checkChain(files, [path], own);
  const lines: string[] = [];
  return outcome(path, lines, () => {
    const from = isRdbFile(files, path) ? checkRdb(files, path, lines, validators.value) : 0;
    if (from === sizeOf(files, path) && from > 0) return whole(path, lines);
    const { records, databases, wholeTo, size, damage } = runToEnd(surveyRecords(files, path, from, validators.record));
    lines.push(
      from > 0 ? 'records after it' : 'an append-only file of Redis',
      `records: ${records}, last good offset ${wholeTo}`,
    );
    markDatabases(lines, databases);
    if (damage !== null) throw damage;
    return wholeTo === size ? whole(path, lines) : torn(path, lines, wholeTo, size - wholeTo, isLast);
  });
}

/** Verifies the RDB data at the beginning of a file. Returns the offset at which that data ends. */
function checkRdb(files: Files, path: string, lines: string[], validator: ValueValidator): number {
  lines.push('RDB data');
  const { version, keys, expiries, databases, databasesNeeded, libraries, endOffset } = runToEnd(
    surveyRdb(files, path, validator),
  );
  lines.push(
    `version ${version}, ${endOffset} bytes, checksum valid or absent`,
    `keys: ${keys}, with an expiry time: ${expiries}, databases: ${databases}, function libraries: ${libraries}`,
  );
  markDatabases(lines, databasesNeeded);
  return endOffset;
}

/** Adds a line about the `databases` setting if the file needs more databases than the default. */
function markDatabases(lines: string[], needed: number): void {
  if (needed > USUAL_DATABASES) lines.push(`the setting databases must be at least ${needed}`);
}
