/**
 * Creates journal files: increments, to which records are appended, and bases, which store a shard's state as records.
 *
 * Invariant 1: unless a function's comment says otherwise, the content and directory entry of the file that it returns
 *              are on stable storage, so a manifest may list the file.
 */
import { closeQuietly, type Files, OPEN, readFully, withFile, writeAllParts } from '../../env/files.ts';
import type { Random } from '../../env/random.ts';
import { Journal } from '../journal/journal.ts';
import { createJournalMemory, type JournalMemory, openJournal, POLICY } from '../journal/journal-memory.ts';
import { type FileLine, formatFileLine, MAX_FILE_LINE_BYTES, parseFileLine } from './aof-lines.ts';
import { baseFileName, incrementFileName, type ManifestFile } from './aof-manifest.ts';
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

/** A new file with its first line, open for appending. */
export interface NewFile {
  fd: number;
  salt: number;
  fileBytes: number;
  file: ManifestFile;
}

/** Creates an increment. An existing file with the same name is replaced; no manifest can be listing it. */
export function createIncrement(order: JournalFileSpec): NewFile {
  return createFile(order, incrementFileName(order.prefix, order.sequence));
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
): { fd: number; salt: number; fileBytes: number } {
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

function createFile(order: JournalFileSpec, name: string): NewFile {
  const { files, random, directory, sequence, shard, shards, start } = order;
  const salt = random.uint32();
  const line = formatFileLine({ shard, shards, start, salt });
  const fileBytes = line.length;
  files.remove(`${directory}/${name}`);
  const fd = files.open(`${directory}/${name}`, OPEN.create, fileRightsIn(directory));
  try {
    writeAllParts(files, fd, [line], 0);
    files.syncData(fd);
    files.syncDirectory(directory);
  } catch (error) {
    closeQuietly(files, fd);
    throw error;
  }
  return { fd, salt, fileBytes, file: { name, sequence } };
}

/** Creates the journal memory for writing bases, one at a time. */
export function createBaseMemory(): JournalMemory {
  return createJournalMemory(1, { backlogBytes: 1024 * 1024 });
}

/**
 * Writes a base file: a shard's state as records. The records pass through a private journal, so their batches get the
 * same headers and checksums as in an increment. An empty batch marks the end of the file; a base without it is
 * corrupt.
 */
export class BaseWriter {
  /** The journal to append the records to. Call `next` after each record. */
  readonly journal: Journal;
  private readonly files: Files;
  private readonly made: NewFile;

  /** `order.start` must be 0, because a base has positions of its own. `baseMemory` comes from createBaseMemory. */
  constructor(order: JournalFileSpec, baseMemory: JournalMemory) {
    this.files = order.files;
    this.made = createFile(order, baseFileName(order.prefix, order.sequence));
    const memory = { ...baseMemory, firstShard: order.shard };
    const { fd, salt, fileBytes } = this.made;
    openJournal(memory, 0, { position: order.start, fd, salt, fileBytes, policy: POLICY.no });
    this.journal = new Journal(memory, 0, order.files);
    this.journal.begin(0);
  }

  /** Completes the current record and starts the next. Throws on a disk error. */
  next(): void {
    this.journal.publish();
    if (this.journal.backlogFull()) this.drain();
    this.journal.begin(0);
  }

  /** Completes and syncs the file. */
  finish(): ManifestFile {
    this.journal.publish();
    this.drain();
    if (!this.journal.sealAs(this.journal.head())) throw new Error('the end of a base file could not be written');
    this.files.syncData(this.made.fd);
    this.files.close(this.made.fd);
    return this.made.file;
  }

  /** Closes the incomplete file. */
  abandon(): void {
    closeQuietly(this.files, this.made.fd);
  }

  private drain(): void {
    if (!this.journal.drain()) throw new Error(`the base file could not be written: ${this.journal.writeErrorText()}`);
  }
}
