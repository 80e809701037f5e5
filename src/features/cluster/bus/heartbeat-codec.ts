/** Encodes and decodes the body of PING, PONG and MEET packets: gossip entries, followed by ping extensions. */
import type { Extensions, Gossip } from './packet.ts';
import {
  assertWellFormed,
  ID_BYTES,
  readAddress,
  readId,
  readLong,
  readName,
  writeAddress,
  writeLong,
} from './packet-fields.ts';

export const GOSSIP_BYTES = 104;
const AT = { pingSent: 40, pongReceived: 44, ip: 48, mainPort: 94, busPort: 96, flags: 98, otherPort: 100 };

/**
 * The type numbers of ping extensions. Redis 8 and Valkey assign different meanings to types 4 and above. The decoder
 * skips those types, except for the availability zone, which only Valkey uses.
 */
const EXTENSION = { hostname: 0, humanName: 1, forgotten: 2, groupId: 3, zone: 8 };
const EXTENSION_HEAD = 8;

/** Decodes the entry in the first GOSSIP_BYTES of `bytes`. Throws MalformedPacket if its id is invalid. */
export function decodeGossip(bytes: Buffer, isTls: boolean): Gossip {
  return {
    id: readId(bytes, 0),
    address: readAddress(bytes, AT, isTls),
    flags: bytes.readUInt16BE(AT.flags),
    pingSent: bytes.readUInt32BE(AT.pingSent),
    pongReceived: bytes.readUInt32BE(AT.pongReceived),
  };
}

/**
 * Encodes a gossip entry into a new buffer of GOSSIP_BYTES. With `isTls`, the primary port field contains the TLS port.
 */
export function encodeGossip(gossip: Gossip, isTls: boolean): Buffer {
  const bytes = Buffer.alloc(GOSSIP_BYTES);
  bytes.write(gossip.id, 'latin1');
  writeAddress(bytes, AT, isTls, gossip.address);
  bytes.writeUInt16BE(gossip.flags, AT.flags);
  bytes.writeUInt32BE(gossip.pingSent >>> 0, AT.pingSent);
  bytes.writeUInt32BE(gossip.pongReceived >>> 0, AT.pongReceived);
  return bytes;
}

/** Decodes ping extensions. Throws MalformedPacket unless `bytes` contains exactly `count` extensions. */
export function decodeExtensions(bytes: Buffer, count: number): Extensions {
  const found: Extensions = { hostname: '', humanName: '', zone: '', groupId: '', forgotten: [] };
  let at = 0;
  for (let left = count; left > 0; left--) {
    assertWellFormed(at + EXTENSION_HEAD <= bytes.length);
    const length = bytes.readUInt32BE(at);
    assertWellFormed(length >= EXTENSION_HEAD && length % 8 === 0 && at + length <= bytes.length);
    const type = bytes.readUInt16BE(at + 4);
    const data = bytes.subarray(at + EXTENSION_HEAD, at + length);
    if (type === EXTENSION.hostname) found.hostname = readName(data);
    else if (type === EXTENSION.humanName) found.humanName = readName(data);
    else if (type === EXTENSION.zone) found.zone = readName(data);
    else if (type === EXTENSION.groupId) found.groupId = readId(data, 0);
    else if (type === EXTENSION.forgotten) {
      assertWellFormed(data.length >= ID_BYTES + 8);
      found.forgotten.push({ id: readId(data, 0), seconds: readLong(data, ID_BYTES) });
    }
    at += length;
  }
  assertWellFormed(at === bytes.length);
  return found;
}

/**
 * Returns one buffer for each extension, padded to a multiple of 8 bytes. Extensions whose string is empty are omitted.
 */
export function encodeExtensions({ hostname, humanName, zone, groupId, forgotten }: Extensions): Buffer[] {
  const all: Buffer[] = [];
  if (hostname !== '') all.push(extension(EXTENSION.hostname, hostname, 1));
  if (humanName !== '') all.push(extension(EXTENSION.humanName, humanName, 1));
  if (zone !== '') all.push(extension(EXTENSION.zone, zone, 1));
  for (const { id, seconds } of forgotten) {
    const bytes = extension(EXTENSION.forgotten, id, 8);
    writeLong(bytes, EXTENSION_HEAD + ID_BYTES, seconds);
    all.push(bytes);
  }
  if (groupId !== '') all.push(extension(EXTENSION.groupId, groupId, 0));
  return all;
}

function extension(type: number, text: string, zerosAfter: number): Buffer {
  const bytes = Buffer.alloc(EXTENSION_HEAD + 8 * Math.ceil((text.length + zerosAfter) / 8));
  bytes.writeUInt32BE(bytes.length);
  bytes.writeUInt16BE(type, 4);
  bytes.write(text, EXTENSION_HEAD, 'latin1');
  return bytes;
}
