/**
 * A *segment* is a part of the replication stream, as an append-only file that Redis can load. Annotations divide it
 * into batches of whole transactions. docs/internals/formats.md specifies the format.
 *
 *   #SKEIN-ARCHIVE 1 <id> <offset> <db> <Redis version> <crc>    SELECT <db>
 *   #TS:<seconds>   #SKEIN-AT <received> <complete> <bytes> <db> <flush> <crc>    records …
 *
 * Invariant: the records of a batch have exactly as many bytes as their part of the stream, so that each record has a
 *            known replication offset (stream-batches.ts).
 */
import { crc32 } from 'node:zlib';
import { newBuffer } from '../../../native-free-shm/available-memory.ts';
import { type Files, OPEN, readFully, writeAllParts } from '../../env/files.ts';
import type { StreamPoint } from '../../features/replication/psync-client.ts';
import { frameText } from '../../resp/request-frame.ts';
import { ByteWindow } from '../../storage/files/byte-window.ts';
import { hex32 } from '../../storage/files/checksum-text.ts';
import { DamageError, UnknownDataError } from '../../storage/files/damage.ts';

const FORMAT = 1;
const MAX_HEADER_BYTES = 160;
const FILE_LINE = /^#SKEIN-ARCHIVE (\d{1,3}) (\w{40}) (\d{1,15}) (\d{1,10}) (\d{1,3}) /;
const BATCH_HEADER = /^(#TS:\d+\r\n#SKEIN-AT (\d+) (\d+) (\d+) (\d+) ([\w:-]+) )([0-9a-f]{8})\r\n/;

/** The state of the stream at the beginning of a segment. */
export interface SegmentStart extends StreamPoint {
  /** The selected database. */
  readonly db: number;
  /** See Origin.redisVersion. */
  readonly redisVersion: number;
}

/** Whole transactions of the stream. */
export interface Records {
  readonly bytes: Buffer;
  /** The database that is selected after the records. */
  readonly endDb: number;
  /** `FLUSHALL` or `FLUSHDB:<db>` if the records are one transaction with that command, otherwise null. */
  readonly flush: string | null;
}

/** The times of a batch, in Unix ms on the archiver's clock. Neither decreases within an archive. */
export interface BatchTimes {
  /** The source had made all writes of the batch by this time. */
  readonly receivedMs: number;
  /** The source made no write of this batch or of a later one before this time. */
  readonly completeMs: number;
}

export interface Batch extends Records, BatchTimes {
  /** The state of the stream before the records. */
  readonly start: SegmentStart;
  readonly path: string;
  /** The offset of the records in the file. */
  readonly fileOffset: number;
}

function formatStart({ id, offset, db, redisVersion }: SegmentStart): Buffer {
  const fields = `#SKEIN-ARCHIVE ${FORMAT} ${id} ${offset} ${db} ${redisVersion} `;
  return Buffer.from(`${fields}${hex32(crc32(fields))}\r\n${frameText(['SELECT', db])}`, 'latin1');
}

function checksumOf(fields: string, records: Buffer): string {
  return hex32(records.length === 0 ? crc32(fields) : crc32(records, crc32(fields)));
}

/** Appends to a new segment. All methods throw system errors. */
export class SegmentWriter {
  /** The size of the file. */
  size = 0;
  private readonly files: Files;
  private readonly fd: number;

  constructor(files: Files, path: string, start: SegmentStart) {
    this.files = files;
    this.fd = files.open(path, OPEN.create);
    this.write([formatStart(start)]);
  }

  append({ bytes, endDb, flush }: Records, { receivedMs, completeMs }: BatchTimes): void {
    const seconds = Math.floor(receivedMs / 1000);
    const fields = `#TS:${seconds}\r\n#SKEIN-AT ${receivedMs} ${completeMs} ${bytes.length} ${endDb} ${flush ?? '-'} `;
    const header = Buffer.from(`${fields}${checksumOf(fields, bytes)}\r\n`, 'latin1');
    this.write(bytes.length === 0 ? [header] : [header, bytes]);
  }

  sync(): void {
    this.files.syncData(this.fd);
  }

  close(): void {
    this.files.close(this.fd);
  }

  private write(parts: Buffer[]): void {
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    writeAllParts(this.files, this.fd, parts, this.size);
    this.size += bytes;
  }
}

/**
 * Yields the verified batches of the segment `path` that is open as `fd`. Throws DamageError at the first byte that is
 * not part of one, and system errors.
 */
export function* readSegment(files: Files, path: string, fd: number): Generator<Batch, void, void> {
  const window = new ByteWindow(files, fd);
  let start = readStart(path, window);
  for (let at = formatStart(start).length; at < window.size;) {
    const header = BATCH_HEADER.exec(window.view(at, MAX_HEADER_BYTES).toString('latin1'));
    if (header === null) throw new DamageError(path, at, 'expected the header of a batch', '');
    const [receivedMs, completeMs, length, endDb] = header.slice(2, 6).map(Number);
    const fileOffset = at + header[0].length;
    if (fileOffset + length > window.size) throw new DamageError(path, at, 'the file ends within a batch', '');
    let bytes = window.view(fileOffset, length);
    if (bytes.length < length) readFully(files, fd, (bytes = newBuffer(length)), length, fileOffset);
    if (checksumOf(header[1], bytes) !== header[7])
      throw new DamageError(path, at, 'the checksum of a batch is wrong', '');
    const flush = header[6] === '-' ? null : header[6];
    yield { start, path, fileOffset, bytes, endDb, flush, receivedMs, completeMs };
    start = { ...start, offset: start.offset + length, db: endDb };
    at = fileOffset + length;
  }
}

function readStart(path: string, window: ByteWindow): SegmentStart {
  const bytes = window.view(0, MAX_HEADER_BYTES);
  const [, format, id, ...numbers] = FILE_LINE.exec(bytes.toString('latin1')) ?? [];
  if (Number(format) > FORMAT) throw new UnknownDataError(path, 0, `it has format ${format}`, 'Use a newer Skein.');
  const [offset, db, redisVersion] = numbers.map(Number);
  const start = { id, offset, db, redisVersion };
  const expected = formatStart(start);
  if (!expected.equals(bytes.subarray(0, expected.length)))
    throw new DamageError(path, 0, 'its first line is wrong', '');
  return start;
}
