/**
 * Formats and parses the annotation lines of a journal file: the file line (its first line), and the mark lines that
 * format 1 used for cross-shard transactions. Batch headers are in src/storage/journal/batch-header.ts. See
 * docs/internals/formats.md.
 */
import { crc32 } from 'node:zlib';
import type { BatchLink } from '../journal/batch-header.ts';
import { hex32 } from './checksum-text.ts';

/** The version of the file format. Increment it whenever the meaning of any byte changes. */
const FORMAT_VERSION = 3;
export const MAX_FILE_LINE_BYTES = 128;

/** The first line of a journal file. */
export interface FileLine {
  shard: number;
  shards: number;
  /** The position of the first record byte in the file. */
  start: number;
  /** The seed of the checksums in the file. */
  salt: number;
}

/** Returns the first line of a journal file, with its checksum and CRLF. */
export function formatFileLine({ shard, shards, start, salt }: FileLine): Buffer {
  const fields = `#SKEIN-AOF ${FORMAT_VERSION} ${shard} ${shards} ${start} ${hex32(salt)} `;
  return Buffer.from(`${fields}${hex32(crc32(fields))}\r\n`, 'latin1');
}

export type FileLineOutcome = { line: FileLine; bytes: number } | { errorText: string };

/** Parses the line at the start of `bytes`. Returns it with its length, or an `errorText`; it does not throw. */
export function parseFileLine(bytes: Buffer): FileLineOutcome {
  const text = bytes.toString('latin1', 0, MAX_FILE_LINE_BYTES);
  const match = /^(#SKEIN-AOF (\d{1,9}) (\d{1,4}) (\d{1,4}) (\d{1,16}) ([0-9a-f]{8}) )([0-9a-f]{8})\r\n/.exec(text);
  if (match === null) return { errorText: 'it does not begin with a #SKEIN-AOF header line' };
  if (hex32(crc32(match[1])) !== match[7]) return { errorText: 'the checksum of its first line is wrong' };
  if (Number(match[2]) < 1 || Number(match[2]) > FORMAT_VERSION)
    return { errorText: `its format ${match[2]} is not known to this version` };
  const line = {
    shard: Number(match[3]),
    shards: Number(match[4]),
    start: Number(match[5]),
    salt: Number.parseInt(match[6], 16),
  };
  return { line, bytes: match[0].length };
}

const MARK_WORD = '#SKEIN-TX ';

/**
 * Parses the mark lines at the start of `bytes`: one or more lines `#SKEIN-TX <start> <shard>:<end> …` with the same
 * `start`. Returns their links, or null if the lines are malformed.
 */
export function parseMarks(bytes: Buffer, start: number): BatchLink[] | null {
  const links: BatchLink[] = [];
  let at = 0;
  while (bytes.toString('latin1', at, at + MARK_WORD.length) === MARK_WORD) {
    const end = bytes.indexOf('\r\n', at, 'latin1');
    if (end < 0) return null;
    const fields = bytes.toString('latin1', at + MARK_WORD.length, end).split(' ');
    if (fields.length < 2 || fields[0] !== String(start)) return null;
    for (const field of fields.slice(1)) {
      const match = /^(\d{1,4}):(\d{1,16})$/.exec(field);
      if (match === null) return null;
      links.push({ shard: Number(match[1]), end: Number(match[2]) });
    }
    at = end + 2;
  }
  return links.length === 0 ? null : links;
}
