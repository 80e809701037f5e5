/** DUMP payloads: RDB type, value, RDB version (2 bytes), CRC-64 (8 bytes). */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import type { Handle } from '../../../../native-free-shm/memory/handle.ts';
import { type BlockView, LiveView } from '../../../../native-free-shm/snapshots/block-view.ts';
import { reused } from '../../../env/module-state.ts';
import { Crc64 } from '../../types/encodings/crc64.ts';
import { RdbWriter } from '../../types/encodings/rdb-writer.ts';
import type { Keyspace } from '../keyspace.ts';
import { type Dialect, OWN_DIALECT } from './dialects.ts';
import { isValidRdbVersion, isValkeyVersion, payloadVersionFor, rdbTypeOf } from './rdb-types.ts';
import { RdbValueWriter } from './rdb-value-writer.ts';

/** The bytes of the version and the checksum. */
export const PAYLOAD_TAIL_BYTES = 10;

const crc = new Crc64();
const out = reused(new RdbWriter(newBuffer));
const writers = new WeakMap<Keyspace, RdbValueWriter>();

function writerAt(ks: Keyspace, h: Handle, dialect: Dialect): RdbValueWriter {
  let writer = writers.get(ks);
  if (writer === undefined) {
    const view: BlockView = new LiveView(ks.arena);
    writer = new RdbValueWriter(view, out, ks.compressor?.decoder);
    writers.set(ks, writer);
  }
  writer.dialect = dialect;
  writer.entry(h);
  return writer;
}

/**
 * Serializes entry `h` as a DUMP payload. Returns a shared writer whose buf[0, pos) is the payload, valid until the
 * next call. `packs` enables the compression of long strings.
 */
export function payloadOf(ks: Keyspace, h: Handle, packs: boolean, dialect: Dialect = OWN_DIALECT): RdbWriter {
  return payloadUpTo(Number.POSITIVE_INFINITY, ks, h, packs, dialect)!;
}

/** Like `payloadOf`, but stops and returns null once the payload is longer than `maxBytes`. */
export function payloadUpTo(
  maxBytes: number,
  ks: Keyspace,
  h: Handle,
  packs: boolean,
  dialect: Dialect = OWN_DIALECT,
): RdbWriter | null {
  const writer = writerAt(ks, h, dialect);
  out.clear();
  out.packs = packs;
  const rdbType = writer.writeType();
  writer.begin();
  while (out.pos <= maxBytes && writer.step(1));
  if (out.pos > maxBytes) {
    out.clear();
    return null;
  }
  out.sealPayload(0, payloadVersionFor(rdbType));
  return out;
}

/** Returns true if serializing entry `h` in this dialect loses data. */
export function isLossyIn(ks: Keyspace, h: Handle, dialect: Dialect): boolean {
  return writerAt(ks, h, dialect).isLossy();
}

/** Returns the RDB_TYPE that the payload of entry `h` has in this dialect. */
export function rdbTypeIn(ks: Keyspace, h: Handle, dialect: Dialect): number {
  return writerAt(ks, h, dialect).rdbType();
}

/** Returns true if bytes[start, end) is a DUMP payload with a valid version and a correct or absent checksum. */
export function isPayload(bytes: Buffer, start: number, end: number, minBodyBytes = 1): boolean {
  return hasPayloadForm(bytes, start, end, minBodyBytes) && hasValidPayloadChecksum(bytes, start, end);
}

/** Returns true if bytes[start, end) is long enough for a payload, and of a valid version. */
export function hasPayloadForm(bytes: Buffer, start: number, end: number, minBodyBytes = 1): boolean {
  if (end - start < PAYLOAD_TAIL_BYTES + minBodyBytes) return false;
  const version = payloadVersion(bytes, end);
  return isValidRdbVersion(version, isValkeyVersion(version));
}

/** Returns the RDB version of the payload that ends at `end`. */
export function payloadVersion(bytes: Buffer, end: number): number {
  return bytes.readUInt16LE(end - PAYLOAD_TAIL_BYTES);
}

/** Returns the RDB_TYPE of the payload's value. */
export function payloadType(bytes: Buffer, start: number, end: number): number {
  return rdbTypeOf(bytes[start], isValkeyVersion(payloadVersion(bytes, end)));
}

/** Returns true if the payload that ends at `end` has the checksum 0, which stands for none since Redis 8. */
export function hasNoChecksum(bytes: Buffer, end: number): boolean {
  return bytes.readInt32LE(end - 8) === 0 && bytes.readInt32LE(end - 4) === 0;
}

/** Returns true if the payload's checksum is correct or absent. */
export function hasValidPayloadChecksum(bytes: Buffer, start: number, end: number): boolean {
  if (hasNoChecksum(bytes, end)) return true;
  crc.reset();
  crc.update(bytes, start, end - 8);
  return crc.equals(bytes, end - 8);
}
