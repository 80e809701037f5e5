/**
 * Parses an AOF file from any Redis version without executing its records, and finds the end of the last complete
 * record.
 */
import { type Files, OPEN, readFully, withFile } from '../../env/files.ts';
import type { Args } from '../../resp/args.ts';
import { DamageError, UnknownDataError } from './damage.ts';
import { beginsLikeAof, FORMAT_BYTES, foreignFormatError } from './foreign-formats.ts';
import { replaySteps, TornRecordError } from './replay.ts';

export interface RecordsSurveyed {
  records: number;
  /** The minimum value of the `databases` setting that the records need. */
  databases: number;
  /** The offset after the last complete record or transaction (MULTI … EXEC). */
  wholeTo: number;
  /** The size of the file. Bytes after `wholeTo` are a torn write. */
  size: number;
  /** The error for corruption other than a torn write, or null if there is none. */
  damage: DamageError | null;
}

/** Throws DamageError if the record cannot be loaded. */
export type RecordValidator = (path: string, offset: number, args: Args) => void;

/** Creates the error for corruption in an AOF file written by Redis. */
export function damagedRecords(path: string, offset: number, errorText: string): DamageError {
  const cut = `, or discard everything from this byte on with: truncate -s ${offset} ${path}`;
  const advice = `Restore a backup${offset === 0 ? '.' : cut}`;
  return new DamageError(path, offset, `Bad file format reading the append only file: ${errorText}`, advice);
}

/** Reads the file from byte `from` on. Throws system errors. */
export function* surveyRecords(
  files: Files,
  path: string,
  from: number,
  validator: RecordValidator | null = null,
): Generator<void, RecordsSurveyed, void> {
  const surveyed: RecordsSurveyed = {
    records: 0,
    databases: 0,
    wholeTo: from,
    size: sizeOf(files, path),
    damage: null,
  };
  let openedAt = -1;
  const handler = {
    apply: (db: number, args: Args, offset: number) => {
      validator?.(path, offset, args);
      surveyed.databases = Math.max(surveyed.databases, db + 1);
      surveyed.records++;
      return true;
    },
    bracket: (opens: boolean, offset: number) => {
      // A nested MULTI or an unmatched EXEC is not corruption: Redis logs it as a failed record and continues.
      if (!opens) openedAt = -1;
      else if (openedAt < 0) openedAt = offset;
    },
    progress() {},
  };
  try {
    yield* replaySteps(files, [{ path, from, end: surveyed.size }], handler);
    surveyed.wholeTo = surveyed.size;
  } catch (error) {
    if (!(error instanceof DamageError)) throw error;
    surveyed.wholeTo = error.offset;
    if (error instanceof UnknownDataError) surveyed.damage = error;
    else if (!(error instanceof TornRecordError)) surveyed.damage = damagedRecords(path, error.offset, error.errorText);
  }
  if (openedAt >= 0) surveyed.wholeTo = openedAt;
  if (from === 0 && surveyed.records === 0 && surveyed.wholeTo < surveyed.size)
    surveyed.damage = otherFormat(files, path) ?? surveyed.damage;
  return surveyed;
}

/** Returns the error for a file that is no AOF at all, or null. Such a file has no torn tail, and must never be cut. */
function otherFormat(files: Files, path: string): DamageError | null {
  const buf = Buffer.alloc(FORMAT_BYTES);
  const head = buf.subarray(
    0,
    withFile(files, path, OPEN.read, (fd) => readFully(files, fd, buf, buf.length, 0)),
  );
  if (beginsLikeAof(head)) return null;
  const errorText = 'Bad file format reading the append only file: it begins neither like an AOF nor like an RDB file';
  const advice = 'Check that it is the right file, or restore a backup.';
  return foreignFormatError(path, head) ?? new UnknownDataError(path, 0, errorText, advice);
}

/** Returns the size of a file in bytes. Throws system errors, also if it is missing. */
export function sizeOf(files: Files, path: string): number {
  return withFile(files, path, OPEN.read, (fd) => files.size(fd));
}
