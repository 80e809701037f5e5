/** Finds FLUSHALL and FLUSHDB in the journal files of a shard. Every shard has a record of each flush. */
import type { Files } from '../../env/files.ts';
import { runToEnd } from '../../env/pauses.ts';
import type { Args } from '../../resp/args.ts';
import { BEGAN_WORD } from '../journal/record-log.ts';
import { isRdbFile } from './rdb/rdb-file-reader.ts';
import { type FileRange, replaySteps } from './replay.ts';

/** An operation with one or more flushes. */
export interface RecordedFlush {
  /** The index of the file, and the offset of the operation's first record. */
  readonly file: number;
  readonly offset: number;
  /** The first flush, such as "FLUSHDB of database 3". */
  readonly text: string;
}

/** Returns the flushes in the order of the files. Throws DamageError and system errors. */
export function recordedFlushes(files: Files, ranges: readonly FileRange[]): RecordedFlush[] {
  const flushes: RecordedFlush[] = [];
  for (const [file, range] of ranges.entries()) {
    if (isRdbFile(files, range.path)) continue;
    // With one shard, MULTI marks the beginning of an operation. With several, an annotation before the flush does.
    let [multiAt, beganAt, lastFlushAt] = [-1, -1, -1];
    const bracket = (opens: boolean, offset: number): void => {
      multiAt = opens ? offset : -1;
    };
    const annotation = (line: string, offset: number): void => {
      if (line.startsWith(BEGAN_WORD)) beganAt = offset - Number(line.slice(BEGAN_WORD.length));
    };
    const apply = (db: number, args: Args, at: number): boolean => {
      const offset = multiAt >= 0 ? multiAt : beganAt >= 0 ? beganAt : at;
      beganAt = -1;
      const isAll = args.equalsIgnoreCase(0, 'flushall');
      if (!isAll && !args.equalsIgnoreCase(0, 'flushdb')) return true;
      if (offset > lastFlushAt) flushes.push({ file, offset, text: isAll ? 'FLUSHALL' : `FLUSHDB of database ${db}` });
      lastFlushAt = at;
      return true;
    };
    runToEnd(replaySteps(files, [range], { apply, bracket, annotation, progress() {} }));
  }
  return flushes;
}
