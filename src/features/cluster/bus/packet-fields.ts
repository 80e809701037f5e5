/** Reads and writes the fields of a packet. Numbers are big-endian. Writers expect zeroed bytes. */
import { SLOTS } from '../../../storage/keyspace/slot.ts';
import type { SlotRange } from '../../../storage/shard/topology.ts';
import { type Address, isNodeId, isPlainName } from './packet.ts';
import { slotsIn } from './slot-ranges.ts';

export const ID_BYTES = 40;
export const BITMAP_BYTES = SLOTS / 8;
const IP_BYTES = 46;

/** Thrown when a received packet violates the format. It carries no message. */
export class MalformedPacket extends Error {}

/** Throws MalformedPacket unless the condition holds. */
export function assertWellFormed(isWellFormed: boolean): void {
  if (!isWellFormed) throw new MalformedPacket();
}

/** Reads a node ID of ID_BYTES at offset `at`. Throws MalformedPacket if the bytes are not a valid ID. */
export function readId(bytes: Buffer, at: number): string {
  const id = bytes.toString('latin1', at, at + ID_BYTES);
  assertWellFormed(isNodeId(id));
  return id;
}

/**
 * Reads a NUL-terminated string. Returns '' if the terminator is missing, or if the string would corrupt nodes.conf.
 */
export function readName(field: Buffer): string {
  const end = field.subarray(0, 256).indexOf(0);
  const name = end < 0 ? '' : field.toString('latin1', 0, end);
  return isPlainName(name) ? name : '';
}

/** Reads an unsigned number of 64 bits. Throws MalformedPacket if it is 2^53 or more. */
export function readLong(bytes: Buffer, at: number): number {
  const value = bytes.readUInt32BE(at) * 2 ** 32 + bytes.readUInt32BE(at + 4);
  assertWellFormed(Number.isSafeInteger(value));
  return value;
}

/** Writes 8 bytes. `value` must be a safe integer, and not negative. */
export function writeLong(bytes: Buffer, at: number, value: number): void {
  bytes.writeUInt32BE(Math.floor(value / 2 ** 32), at);
  bytes.writeUInt32BE(value >>> 0, at + 4);
}

/** Decodes a slot bitmap of BITMAP_BYTES into ranges. Slot 0 is the lowest bit of the first byte. */
export function readSlots(bytes: Buffer, at: number): SlotRange[] {
  const set: SlotRange[] = [];
  let first = -1;
  for (let index = 0; index < BITMAP_BYTES; index++) {
    const byte = bytes[at + index];
    if (byte === (first < 0 ? 0 : 0xff)) continue;
    for (let bit = 0; bit < 8; bit++) {
      const isSet = (byte & (1 << bit)) !== 0;
      if (isSet && first < 0) first = 8 * index + bit;
      else if (!isSet && first >= 0) {
        set.push([first, 8 * index + bit - 1]);
        first = -1;
      }
    }
  }
  if (first >= 0) set.push([first, SLOTS - 1]);
  return set;
}

/** Caches encoded slot bitmaps, because the header of every pub/sub packet repeats the same slot set. */
const bitmaps = new WeakMap<SlotRange[], Uint8Array>();

/** Writes a bitmap of BITMAP_BYTES. It is cached by the identity of `set`, which must never change afterwards. */
export function writeSlots(bytes: Buffer, at: number, set: SlotRange[]): void {
  let bitmap = bitmaps.get(set);
  if (bitmap === undefined) {
    bitmap = new Uint8Array(BITMAP_BYTES);
    for (const slot of slotsIn(set)) bitmap[slot >> 3] |= 1 << (slot & 7);
    bitmaps.set(set, bitmap);
  }
  bytes.set(bitmap, at);
}

/** The byte offsets of the fields of an address. With tls-cluster, `mainPort` contains the TLS port. */
interface AddressLayout {
  ip: number;
  mainPort: number;
  otherPort: number;
  busPort: number;
}

/** Reads an address. Its `ip` is '' if the field is empty, or is not acceptable to `readName`. */
export function readAddress(bytes: Buffer, at: AddressLayout, isTls: boolean): Address {
  return {
    ip: readName(bytes.subarray(at.ip, at.ip + IP_BYTES)),
    port: bytes.readUInt16BE(isTls ? at.otherPort : at.mainPort),
    tlsPort: bytes.readUInt16BE(isTls ? at.mainPort : at.otherPort),
    busPort: bytes.readUInt16BE(at.busPort),
  };
}

/** Writes an address. The IP address is truncated to 45 bytes, so that it is always NUL-terminated. */
export function writeAddress(bytes: Buffer, at: AddressLayout, isTls: boolean, address: Address): void {
  bytes.write(address.ip, at.ip, IP_BYTES - 1, 'latin1');
  bytes.writeUInt16BE(address.port, isTls ? at.otherPort : at.mainPort);
  bytes.writeUInt16BE(address.tlsPort, isTls ? at.mainPort : at.otherPort);
  bytes.writeUInt16BE(address.busPort, at.busPort);
}
