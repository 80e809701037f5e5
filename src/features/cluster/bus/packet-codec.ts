/**
 * Encodes and decodes cluster bus packets in the format of Redis 7, Redis 8 and Valkey. docs/internals/formats.md
 * describes the layout. `isTls` is the setting tls-cluster.
 */
import { decodeExtensions, decodeGossip, encodeExtensions, encodeGossip, GOSSIP_BYTES } from './heartbeat-codec.ts';
import { FLAG, type Header, type Heartbeat, PACKET_TYPES, type Packet } from './packet.ts';
import {
  assertWellFormed,
  BITMAP_BYTES,
  ID_BYTES,
  MalformedPacket,
  readAddress,
  readId,
  readLong,
  readSlots,
  writeAddress,
  writeLong,
  writeSlots,
} from './packet-fields.ts';

/** The size of the packet prefix: the signature and the total length. */
export const PREFIX_BYTES = 8;
/** The offset at which the sender's id ends. */
export const SENDER_END = 80;
const SIGNATURE = 0x52436d62; // These are the letters "RCmb".
const VERSION = 1;
const HEADER_BYTES = 2256;
/** The maximum packet size: a PUBLISH packet whose channel and message are 512 MiB each. */
const MAX_BYTES = HEADER_BYTES + 8 + 2 ** 30;
const UPDATE_BYTES = 8 + ID_BYTES + BITMAP_BYTES;

const AT = {
  length: 4,
  version: 8,
  mainPort: 10,
  type: 12,
  gossipCount: 14,
  currentEpoch: 16,
  epoch: 24,
  offset: 32,
  sender: 40,
  slots: 80,
  master: 2128,
  ip: 2168,
  extensionCount: 2214,
  otherPort: 2246,
  busPort: 2248,
  flags: 2250,
  isDown: 2252,
  marks: 2253,
};
const MARK = { paused: 1, forced: 2, extensions: 4 };

/**
 * Returns a packet's total length, read from its first PREFIX_BYTES, or -1 if the signature or the length is invalid.
 */
export function packetLength(bytes: Buffer): number {
  const length = bytes.readUInt32BE(AT.length);
  return bytes.readUInt32BE(0) === SIGNATURE && length >= HEADER_BYTES && length <= MAX_BYTES ? length : -1;
}

/** Returns the sender's node ID from the first SENDER_END bytes of a packet. The ID is not validated. */
export function senderOf(bytes: Buffer): string {
  return bytes.toString('latin1', AT.sender, SENDER_END);
}

/**
 * Returns null if the packet is malformed, or of an unknown version or type. The channel and the message of a
 * publication are views of `bytes`.
 */
export function decodePacket(bytes: Buffer, isTls: boolean): Packet | null {
  if (bytes.length < HEADER_BYTES || packetLength(bytes) !== bytes.length) return null;
  const type = PACKET_TYPES.at(bytes.readUInt16BE(AT.type));
  if (type === undefined || bytes.readUInt16BE(AT.version) !== VERSION) return null;
  try {
    return decodeAs(type, bytes, isTls);
  } catch (error) {
    if (error instanceof MalformedPacket) return null;
    throw error;
  }
}

function decodeAs(type: Packet['type'], bytes: Buffer, isTls: boolean): Packet {
  const header = decodeHeader(bytes, isTls);
  const body = bytes.subarray(HEADER_BYTES);
  switch (type) {
    case 'ping':
    case 'pong':
    case 'meet':
      return decodeHeartbeat(type, header, bytes, isTls);
    case 'fail':
      assertWellFormed(body.length === ID_BYTES);
      return { type, header, node: readId(body, 0) };
    case 'publish':
    case 'publishshard': {
      assertWellFormed(body.length >= 8);
      const messageAt = 8 + body.readUInt32BE(0);
      assertWellFormed(body.length === messageAt + body.readUInt32BE(4));
      return { type, header, channel: body.subarray(8, messageAt), message: body.subarray(messageAt) };
    }
    case 'update':
      assertWellFormed(body.length === UPDATE_BYTES);
      return { type, header, epoch: readLong(body, 0), node: readId(body, 8), slots: readSlots(body, 8 + ID_BYTES) };
    case 'auth-req':
      assertWellFormed(body.length === 0);
      return { type, header, isForced: (bytes[AT.marks] & MARK.forced) !== 0 };
    default:
      assertWellFormed(body.length === 0 || type === 'module');
      return { type, header };
  }
}

function decodeHeader(bytes: Buffer, isTls: boolean): Header {
  return {
    sender: readId(bytes, AT.sender),
    address: readAddress(bytes, AT, isTls),
    flags: bytes.readUInt16BE(AT.flags),
    master: bytes[AT.master] === 0 ? null : readId(bytes, AT.master),
    currentEpoch: readLong(bytes, AT.currentEpoch),
    epoch: readLong(bytes, AT.epoch),
    slots: readSlots(bytes, AT.slots),
    offset: readLong(bytes, AT.offset),
    isUp: bytes[AT.isDown] === 0,
    isPaused: (bytes[AT.marks] & MARK.paused) !== 0,
  };
}

function decodeHeartbeat(type: Heartbeat['type'], header: Header, bytes: Buffer, isTls: boolean): Heartbeat {
  const length = bytes.readUInt16BE(AT.gossipCount);
  const gossipEnd = HEADER_BYTES + length * GOSSIP_BYTES;
  assertWellFormed(gossipEnd <= bytes.length);
  const gossip = Array.from({ length }, (_, i) => decodeGossip(bytes.subarray(HEADER_BYTES + i * GOSSIP_BYTES), isTls));
  const isMarked = (bytes[AT.marks] & MARK.extensions) !== 0;
  const count = isMarked ? bytes.readUInt16BE(AT.extensionCount) : 0;
  const extensions = decodeExtensions(bytes.subarray(gossipEnd), count);
  // Infer FLAG.extensions for Redis, because only Valkey and Skein send that flag. Redis 7.0 sets MARK.extensions only
  // when it sends a hostname; later versions always set it.
  if (isMarked && (count === 0 || extensions.groupId !== '')) header.flags |= FLAG.extensions;
  return { type, header, gossip, extensions };
}

/** Returns the bytes of a packet in a new buffer. */
export function encodePacket(packet: Packet, isTls: boolean): Buffer {
  const head = encodeHeader(packet.header, isTls);
  head.writeUInt16BE(PACKET_TYPES.indexOf(packet.type), AT.type);
  const bytes = Buffer.concat([head, ...encodeBody(packet, head, isTls)]);
  bytes.writeUInt32BE(bytes.length, AT.length);
  return bytes;
}

function encodeHeader(header: Header, isTls: boolean): Buffer {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES).fill(0);
  bytes.writeUInt32BE(SIGNATURE);
  bytes.writeUInt16BE(VERSION, AT.version);
  bytes.write(header.sender, AT.sender, 'latin1');
  writeAddress(bytes, AT, isTls, header.address);
  bytes.writeUInt16BE(header.flags, AT.flags);
  bytes.write(header.master ?? '', AT.master, 'latin1');
  writeLong(bytes, AT.currentEpoch, header.currentEpoch);
  writeLong(bytes, AT.epoch, header.epoch);
  writeSlots(bytes, AT.slots, header.slots);
  writeLong(bytes, AT.offset, header.offset);
  bytes[AT.isDown] = header.isUp ? 0 : 1;
  bytes[AT.marks] = header.isPaused ? MARK.paused : 0;
  return bytes;
}

/** Returns the parts of the body, and fills in the fields of `head` that depend on the type. */
function encodeBody(packet: Packet, head: Buffer, isTls: boolean): Uint8Array[] {
  switch (packet.type) {
    case 'ping':
    case 'pong':
    case 'meet': {
      const extensions = encodeExtensions(packet.extensions);
      head.writeUInt16BE(packet.gossip.length, AT.gossipCount);
      head.writeUInt16BE(extensions.length, AT.extensionCount);
      head[AT.marks] |= MARK.extensions;
      return [...packet.gossip.map((entry) => encodeGossip(entry, isTls)), ...extensions];
    }
    case 'fail':
      return [Buffer.from(packet.node, 'latin1')];
    case 'publish':
    case 'publishshard': {
      const lengths = Buffer.alloc(8);
      lengths.writeUInt32BE(packet.channel.length, 0);
      lengths.writeUInt32BE(packet.message.length, 4);
      return [lengths, packet.channel, packet.message];
    }
    case 'update': {
      const body = Buffer.alloc(UPDATE_BYTES);
      writeLong(body, 0, packet.epoch);
      body.write(packet.node, 8, 'latin1');
      writeSlots(body, 8 + ID_BYTES, packet.slots);
      return [body];
    }
    case 'auth-req':
      if (packet.isForced) head[AT.marks] |= MARK.forced;
      return [];
    default:
      return [];
  }
}
