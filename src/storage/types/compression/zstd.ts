/** Zstandard from node:zlib, for long values. A call costs about 25 µs before its first byte. */

import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';

/** Level 3 saves another 7 % of the bytes, and takes up to twice as long. */
const LEVEL = 1;

/** Returns bytes as one Zstandard frame, which may be longer than they are. */
export function zstdEncode(bytes: Uint8Array): Buffer {
  return zstdCompressSync(bytes, {
    // With the size, Zstandard allocates smaller tables.
    pledgedSrcSize: bytes.length,
    chunkSize: (bytes.length >> 1) + 64,
    params: { [constants.ZSTD_c_compressionLevel]: LEVEL },
  });
}

/** Decompresses a frame into a new buffer. Throws unless the frame is well-formed and contains `length` bytes. */
export function zstdDecode(frame: Uint8Array, length: number): Buffer {
  // A chunk with room to spare is returned without another copy.
  const bytes = zstdDecompressSync(frame, { chunkSize: length + 64, maxOutputLength: length + 1 });
  if (bytes.length !== length) throw new Error('a compressed value is damaged');
  return bytes;
}
