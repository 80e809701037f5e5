/** CRC-32 checksums in text files. */
import { crc32 } from 'node:zlib';

/** Formats a 32-bit value as eight hexadecimal digits. */
export function hex32(value: number): string {
  return (value >>> 0).toString(16).padStart(8, '0');
}

/** Returns the content of a small file: `lines`, which end with a newline, and a last line with their CRC-32. */
export function withChecksumLine(lines: string): Buffer {
  return Buffer.from(`${lines}crc32 ${hex32(crc32(lines))}\n`);
}
