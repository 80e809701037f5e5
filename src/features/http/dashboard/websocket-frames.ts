/** The framing of the WebSocket protocol (RFC 6455, section 5), for a server that receives only short messages. */

export const OPCODE = { continuation: 0, text: 1, binary: 2, close: 8, ping: 9, pong: 10 } as const;

const FINAL_BIT = 0x80;
const RESERVED_BITS = 0x70;
const MASK_BIT = 0x80;
const MASK_BYTES = 4;
/** These values of the 7-bit length mean that the length follows in 16 or in 64 bits. */
const LENGTH_16 = 126;
const LENGTH_64 = 127;

export interface Frame {
  readonly opcode: number;
  /** True if the frame is the last fragment of its message. */
  readonly isFinal: boolean;
  readonly payload: Uint8Array;
  /** The size of the frame with its header. */
  readonly bytes: number;
}

/**
 * Returns the client's frame at the start of `input`, unmasked, or null if the frame is incomplete. Returns 'invalid'
 * if the frame is not masked, uses an extension, or has 64 KiB or more.
 */
export function readFrame(input: Buffer): Frame | 'invalid' | null {
  if (input.length < 2) return null;
  const shortLength = input[1] & ~MASK_BIT;
  if ((input[0] & RESERVED_BITS) !== 0 || (input[1] & MASK_BIT) === 0 || shortLength === LENGTH_64) return 'invalid';
  const maskAt = shortLength === LENGTH_16 ? 4 : 2;
  const start = maskAt + MASK_BYTES;
  if (input.length < start) return null;
  const bytes = start + (shortLength === LENGTH_16 ? input.readUInt16BE(2) : shortLength);
  if (input.length < bytes) return null;
  const payload = input.subarray(start, bytes).map((byte, i) => byte ^ input[maskAt + (i % MASK_BYTES)]);
  return { opcode: input[0] & 0x0f, isFinal: (input[0] & FINAL_BIT) !== 0, payload, bytes };
}

/** Returns the header of a server's unfragmented message with a payload of `length` bytes. */
export function frameHeader(opcode: number, length: number): Buffer {
  const first = FINAL_BIT | opcode;
  if (length < LENGTH_16) return Buffer.of(first, length);
  if (length < 2 ** 16) return Buffer.of(first, LENGTH_16, length >> 8, length & 0xff);
  const header = Buffer.alloc(10);
  header.set([first, LENGTH_64]);
  header.writeBigUInt64BE(BigInt(length), 2);
  return header;
}
