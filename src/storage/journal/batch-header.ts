/**
 * The header line that precedes every batch of records in a journal file (docs/internals/formats.md). Redis ignores
 * lines that begin with #.
 *
 *   #SKEIN <shard> <end> <bytes> <safe> <links|-> <crc>\r\n
 *
 *   end     the position after the batch
 *   bytes   the number of record bytes that follow the line
 *   safe    the shard's durable position when the batch was written
 *   links   `<shard>:<end>` of one or two batches that this batch depends on (joint-flush.ts), separated by a comma.
 *           Format 1 had a number here, `mark`: the offset of the mark lines of one transaction
 *   crc     CRC-32 as 8 lower-case hex digits, seeded with the file's salt. It covers the line up to and including
 *           the space before this field, then the record bytes
 */

import { crc32 } from 'node:zlib';
import { COLON, COMMA, CR, LF, MINUS, SPACE } from '../../resp/ascii.ts';
import { writeInteger } from '../../resp/numbers.ts';

export const HEADER_WORD = '#SKEIN ';
const WORD_BYTES = Buffer.from(HEADER_WORD, 'latin1');
/**
 * An upper bound for a header's length: the keyword, 3 shard numbers, 5 numbers of 16 digits, spaces and the checksum.
 */
export const MAX_HEADER_BYTES = 128;
/** The length of the checksum field and the CRLF after it. */
export const CRC_FIELD_BYTES = 10;

/** A position in another shard's journal. A batch with a link is valid only if that journal reaches the position. */
export interface BatchLink {
  readonly shard: number;
  readonly end: number;
}

/** Writes the header up to and including the space before its checksum. Returns the index after that space. */
export function writeHeaderFields(
  bytes: Buffer,
  shard: number,
  end: number,
  length: number,
  safe: number,
  link: BatchLink | null,
  secondLink: BatchLink | null,
): number {
  for (let i = 0; i < WORD_BYTES.length; i++) bytes[i] = WORD_BYTES[i];
  let at = writeInteger(bytes, WORD_BYTES.length, shard);
  bytes[at] = SPACE;
  at = writeInteger(bytes, at + 1, end);
  bytes[at] = SPACE;
  at = writeInteger(bytes, at + 1, length);
  bytes[at] = SPACE;
  at = writeInteger(bytes, at + 1, safe);
  bytes[at++] = SPACE;
  if (link !== null) at = writeLink(bytes, at, link);
  if (link !== null && secondLink !== null) bytes[at++] = COMMA;
  if (secondLink !== null) at = writeLink(bytes, at, secondLink);
  if (link === null && secondLink === null) bytes[at++] = MINUS;
  bytes[at] = SPACE;
  return at + 1;
}

function writeLink(bytes: Buffer, at: number, { shard, end }: BatchLink): number {
  const colon = writeInteger(bytes, at, shard);
  bytes[colon] = COLON;
  return writeInteger(bytes, colon + 1, end);
}

/** Writes a 32-bit number as 8 lower-case hexadecimal digits. Returns the index after the last digit. */
export function writeHex32(bytes: Uint8Array, at: number, value: number): number {
  for (let i = 0; i < 8; i++) {
    const digit = (value >>> (28 - 4 * i)) & 15;
    bytes[at + i] = digit + (digit < 10 ? 48 : 87);
  }
  return at + 8;
}

/** Completes a header whose fields end at `at`. Returns the length of the whole line. */
export function writeHeaderCrc(bytes: Buffer, at: number, crc: number): number {
  at = writeHex32(bytes, at, crc);
  bytes[at] = CR;
  bytes[at + 1] = LF;
  return at + 2;
}

/** Returns the checksum of the header's fields. The caller continues it with the record bytes. */
export function headerCrc(bytes: Buffer, start: number, fieldsEnd: number, salt: number): number {
  return crc32(bytes.subarray(start, fieldsEnd), salt >>> 0);
}

export interface BatchHeader {
  shard: number;
  end: number;
  bytes: number;
  safe: number;
  links: BatchLink[];
  /** The offset of the mark lines of format 1, or -1 if there are none. */
  mark: number;
  crc: number;
  /**
   * `lineBytes` is the length of the line including CRLF, and `fieldsBytes` the length of the prefix that the checksum
   * covers.
   */
  lineBytes: number;
  fieldsBytes: number;
}

const HEADER_SHAPE =
  /^#SKEIN (\d{1,4}) (\d{1,16}) (\d{1,16}) (\d{1,16}) (?:-|(\d{1,16})|(\d{1,4}):(\d{1,16})(?:,(\d{1,4}):(\d{1,16}))?) ([0-9a-f]{8})\r\n/;

/**
 * Parses the header at `start`. Returns null if it is malformed. Unless the file ends earlier, `bytes` must contain
 * MAX_HEADER_BYTES bytes from `start` on.
 */
export function parseHeader(bytes: Buffer, start: number, limit: number): BatchHeader | null {
  const match = HEADER_SHAPE.exec(bytes.toString('latin1', start, Math.min(limit, start + MAX_HEADER_BYTES)));
  if (match === null) return null;
  for (let i = 1; i <= 9; i++) if (match[i]?.length > 1 && match[i][0] === '0') return null;
  const links: BatchLink[] = [];
  for (let i = 6; i < 10 && match[i] !== undefined; i += 2)
    links.push({ shard: Number(match[i]), end: Number(match[i + 1]) });
  const header = {
    shard: Number(match[1]),
    end: Number(match[2]),
    bytes: Number(match[3]),
    safe: Number(match[4]),
    links,
    mark: Number(match[5] ?? -1),
    crc: Number.parseInt(match[10], 16),
    lineBytes: match[0].length,
    fieldsBytes: match[0].length - CRC_FIELD_BYTES,
  };
  return header.bytes <= header.end && header.mark < Math.max(1, header.bytes) ? header : null;
}
