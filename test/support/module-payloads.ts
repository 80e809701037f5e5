/** Builds DUMP payloads of module values from raw bytes, and corrupted variants of them. */
import { RdbWriter } from '../../src/storage/types/encodings/rdb-writer.ts';

/** The RDB version of Redis Stack 7.2. */
const VERSION = 11;
/** The length of a payload's version and checksum. */
export const TAIL_BYTES = 10;

/** Concatenates the parts into one buffer. String parts are decoded as hexadecimal, ignoring spaces. */
export function joined(...parts: (string | Buffer)[]): Buffer {
  return Buffer.concat(
    parts.map((part) => (typeof part === 'string' ? Buffer.from(part.replaceAll(' ', ''), 'hex') : part)),
  );
}

/** Returns a DUMP payload: the concatenated parts, followed by the RDB version and the checksum. */
export function sealed(...parts: (string | Buffer)[]): Buffer {
  return sealedAs(VERSION, joined(...parts));
}

/** Returns a DUMP payload: `body`, followed by the given RDB version and the checksum. */
export function sealedAs(version: number, body: Buffer): Buffer {
  const out = new RdbWriter();
  out.raw(body, 0, body.length);
  out.sealPayload(0, version);
  return Buffer.from(out.buf.subarray(0, out.pos));
}

/** Returns `length` in RDB's 32-bit length encoding, as a hexadecimal string. */
export const longLength = (length: number): string => `80${length.toString(16).padStart(8, '0')}`;

/**
 * Yields payloads with a valid checksum in which `body` is truncated, or one of its bytes is replaced by one of
 * `values`.
 */
export function* damagedPayloads(body: Buffer, values: readonly number[]): Iterable<Buffer> {
  for (let at = 1; at < body.length; at++) {
    yield sealed(body.subarray(0, at));
    for (const value of values) yield sealed(Buffer.from(body).fill(value, at, at + 1));
  }
}
