/**
 * Creates increments, the journal files to which records are appended.
 *
 * Invariant 1: unless a function's comment says otherwise, the content and directory entry of the file that it returns
 *              are on stable storage, so a manifest may list the file.
 */
import { closeQuietly, type Files, OPEN, readFully, withFile, writeAllParts } from '../../env/files.ts';
import type { Random } from '../../env/random.ts';
import { type FileLine, formatFileLine, MAX_FILE_LINE_BYTES, parseFileLine } from './aof-lines.ts';
import { incrementFileName } from './aof-manifest.ts';
import { fileRightsIn } from './data-set-rights.ts';

/** Describes a file to create. `start` is the position of its first record. */
export interface JournalFileSpec {
  files: Files;
  random: Random;
  directory: string;
  prefix: string;
  sequence: number;
  shard: number;
  shards: number;
  start: number;
}

/** The first line of an increment: the salt of the file's checksums, and the length of the line. */
export interface BegunIncrement {
  salt: number;
  fileBytes: number;
}

/** Creates an increment with its first line. An existing file with the same name is replaced. */
export function createIncrement(order: JournalFileSpec): BegunIncrement {
  const { files, directory } = order;
  const fd = prepareIncrement(order);
  try {
    const { salt, fileBytes } = beginIncrement(order, fd, order);
    files.syncData(fd);
    files.syncDirectory(directory);
    return { salt, fileBytes };
  } finally {
    closeQuietly(files, fd);
  }
}

/**
 * Creates the empty file of an increment whose first position is not known yet. Returns its file descriptor. The caller
 * must sync the directory before a manifest lists the file.
 */
export function prepareIncrement({
  files,
  directory,
  prefix,
  sequence,
}: Omit<JournalFileSpec, 'random' | 'start' | 'shard' | 'shards'>): number {
  const path = `${directory}/${incrementFileName(prefix, sequence)}`;
  files.remove(path);
  return files.open(path, OPEN.create, fileRightsIn(directory));
}

/** Writes the first line of a prepared increment. Does not sync. */
export function beginIncrement(
  { files, random }: Pick<JournalFileSpec, 'files' | 'random'>,
  fd: number,
  { shard, shards, start }: Pick<JournalFileSpec, 'shard' | 'shards' | 'start'>,
): BegunIncrement & { fd: number } {
  const salt = random.uint32();
  const line = formatFileLine({ shard, shards, start, salt });
  writeAllParts(files, fd, [line], 0);
  return { fd, salt, fileBytes: line.length };
}

/**
 * Rewrites the first line of an increment with the current format version, before new batches are appended. An older
 * version then rejects the file, instead of truncating the new batches as a torn tail. The length of the line does not
 * change. Does not sync.
 */
export function upgradeFileLine(files: Files, fd: number): void {
  const head = Buffer.alloc(MAX_FILE_LINE_BYTES);
  const parsed = parseFileLine(head.subarray(0, readFully(files, fd, head, head.length, 0)));
  if ('errorText' in parsed) throw new Error(`an AOF file was modified after it was verified: ${parsed.errorText}`);
  const line = formatFileLine(parsed.line);
  if (!line.equals(head.subarray(0, parsed.bytes))) writeAllParts(files, fd, [line], 0);
}

/**
 * Returns the parsed first line of a journal file, or null if the file does not start with such a line. Throws system
 * errors.
 */
export function readFileLine(files: Files, path: string): FileLine | null {
  return withFile(files, path, OPEN.read, (fd) => {
    const head = Buffer.alloc(MAX_FILE_LINE_BYTES);
    const parsed = parseFileLine(head.subarray(0, readFully(files, fd, head, head.length, 0)));
    return 'line' in parsed ? parsed.line : null;
  });
}
