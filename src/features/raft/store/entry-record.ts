/**
 * The on-disk format of a log entry in a segment: a header, the payload, and zero padding to a multiple of 8 bytes.
 * docs/internals/formats.md describes the layout.
 */

import { crc32 } from 'node:zlib';
import { ENTRY_KINDS, type LogEntry } from '../core/raft-types.ts';
import { inSlices, type OnSlice } from '../long-work.ts';

const AT = { headerSum: 0, bodySum: 4, index: 8, term: 14, length: 20, kind: 26, indexInBatch: 28 } as const;
export const HEADER_BYTES = 32;
export const ALIGNMENT = 8;
/** The kind of a *seal*: a header without a log entry, which marks all preceding log entries as synced. */
const SEAL = 0xffff;

export interface RecordHeader {
  readonly index: number;
  readonly term: number;
  readonly length: number;
  /** A position in ENTRY_KINDS, or SEAL. */
  readonly kind: number;
  /** The number of preceding log entries that were written and synced in the same batch. */
  readonly indexInBatch: number;
  readonly bodySum: number;
}

/** Returns the size in a segment of a log entry with `length` bytes, including its header and padding. */
export function recordBytes(length: number): number {
  return HEADER_BYTES + Math.ceil(length / ALIGNMENT) * ALIGNMENT;
}

/**
 * Returns the CRC-32 of a log entry's payload, without the salt. Large payloads are processed in slices (`inSlices`).
 */
function bodySumOf(bytes: Uint8Array, onSlice: OnSlice): number {
  let sum = 0;
  inSlices(bytes.length, onSlice, (start, end) => (sum = crc32(bytes.subarray(start, end), sum)));
  return sum;
}

function encodeHeader(header: RecordHeader, salt: number): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES);
  bytes.writeUInt32LE(header.bodySum, AT.bodySum);
  bytes.writeUIntLE(header.index, AT.index, 6);
  bytes.writeUIntLE(header.term, AT.term, 6);
  bytes.writeUIntLE(header.length, AT.length, 6);
  bytes.writeUInt16LE(header.kind, AT.kind);
  bytes.writeUInt32LE(header.indexInBatch, AT.indexInBatch);
  bytes.writeUInt32LE(crc32(bytes.subarray(AT.bodySum), salt), AT.headerSum);
  return bytes;
}

/**
 * Returns the header (HEADER_BYTES) of a log entry, including the checksum of its payload. `salt` seeds the header's
 * checksum.
 */
export function entryHeader(
  { index, term, kind, bytes }: LogEntry,
  indexInBatch: number,
  salt: number,
  onSlice: OnSlice,
): Buffer {
  const bodySum = bodySumOf(bytes, onSlice);
  return encodeHeader(
    { index, term, length: bytes.length, kind: ENTRY_KINDS.indexOf(kind), indexInBatch, bodySum },
    salt,
  );
}

/** Returns the header of a seal. `index` is that of the next log entry, which will overwrite the seal. */
export function sealHeader(index: number, salt: number): Buffer {
  return encodeHeader({ index, term: 0, length: 0, kind: SEAL, indexInBatch: 0, bodySum: 0 }, salt);
}

/** Returns the header at `at`, or null if no valid one with an index from `min` to `max` begins there. */
export function decodeHeader(bytes: Buffer, at: number, min: number, max: number, salt: number): RecordHeader | null {
  if (at + HEADER_BYTES > bytes.length) return null;
  const index = bytes.readUIntLE(at + AT.index, 6);
  if (index < min || index > max) return null;
  if (bytes.readUInt32LE(at + AT.headerSum) !== crc32(bytes.subarray(at + AT.bodySum, at + HEADER_BYTES), salt))
    return null;
  return {
    index,
    term: bytes.readUIntLE(at + AT.term, 6),
    length: bytes.readUIntLE(at + AT.length, 6),
    kind: bytes.readUInt16LE(at + AT.kind),
    indexInBatch: bytes.readUInt32LE(at + AT.indexInBatch),
    bodySum: bytes.readUInt32LE(at + AT.bodySum),
  };
}

/**
 * Decodes the log entry `index` at the offset `at`. Returns null if it is missing or corrupt. The payload is a view of
 * `bytes`, not a copy.
 */
export function decodeEntry(
  bytes: Buffer,
  at: number,
  index: number,
  salt: number,
  onSlice?: OnSlice,
): LogEntry | null {
  const header = decodeHeader(bytes, at, index, index, salt);
  if (header === null || header.kind >= ENTRY_KINDS.length || at + recordBytes(header.length) > bytes.length)
    return null;
  const body = bytes.subarray(at + HEADER_BYTES, at + HEADER_BYTES + header.length);
  if (bodySumOf(body, onSlice) !== header.bodySum) return null;
  return { index, term: header.term, kind: ENTRY_KINDS[header.kind], bytes: body };
}
