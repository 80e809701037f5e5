/** Builds the DUMP payloads of modules' values from their bytes, and damages them. */
import { RdbWriter } from '../../src/storage/types/encodings/rdb-writer.ts';

/** The RDB version of Redis Stack 7.2. */
const VERSION = 11;
/** The length of a payload's version and checksum. */
export const TAIL_BYTES = 10;

/** Returns the parts, of which the texts are hexadecimal, in one buffer. */
export function joined(...parts: (string | Buffer)[]): Buffer {
  return Buffer.concat(
    parts.map((part) => (typeof part === 'string' ? Buffer.from(part.replaceAll(' ', ''), 'hex') : part)),
  );
}

/** Returns a payload of these parts, with a version and a checksum. */
export function sealed(...parts: (string | Buffer)[]): Buffer {
  return sealedAs(VERSION, joined(...parts));
}

/** Returns a payload of this RDB version. */
export function sealedAs(version: number, body: Buffer): Buffer {
  const out = new RdbWriter();
  out.raw(body, 0, body.length);
  out.sealPayload(0, version);
  return Buffer.from(out.buf.subarray(0, out.pos));
}

/** Returns a length in the form of RDB files that has 32 bits. */
export const longLength = (length: number): string => `80${length.toString(16).padStart(8, '0')}`;

/** Yields sealed payloads in which `body` ends early, or has one of `values` in the place of a byte. */
export function* damagedPayloads(body: Buffer, values: readonly number[]): Iterable<Buffer> {
  for (let at = 1; at < body.length; at++) {
    yield sealed(body.subarray(0, at));
    for (const value of values) yield sealed(Buffer.from(body).fill(value, at, at + 1));
  }
}
