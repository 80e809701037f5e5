/** Recognizes formats that get mistaken for a data file, so that an error names them instead of reporting damage. */
import { UnknownDataError } from './damage.ts';

/** The signature of a tar archive is the last one, at byte 257. */
export const FORMAT_BYTES = 262;

const unpack = (tool: string): string => `Decompress it first, for example with ${tool} -d.`;
const EXTRACT = 'Extract the data files from it first.';

/** Each signature matches the start of a file as a latin1 string. */
const FORMATS: readonly (readonly [signature: string, what: string, advice: string])[] = [
  ['\x1f\x8b', 'compressed with gzip', unpack('gzip')],
  ['\x28\xb5\x2f\xfd', 'compressed with Zstandard', unpack('zstd')],
  ['\xfd7zXZ\0', 'compressed with xz', unpack('xz')],
  ['BZh', 'compressed with bzip2', unpack('bzip2')],
  ['\x04\x22\x4d\x18', 'compressed with LZ4', unpack('lz4')],
  ['PK\x03\x04', 'a ZIP archive', EXTRACT],
  [
    'VCS',
    "in Valkey's compressed envelope (rdbcompression lz4 or zstd)",
    'Set rdbcompression yes on Valkey, and save the file again.',
  ],
];

/** Returns the error for a file that begins with `head` if it is compressed or an archive, otherwise null. */
export function foreignFormatError(path: string, head: Buffer): UnknownDataError | null {
  if (head.toString('latin1', 257, FORMAT_BYTES) === 'ustar')
    return new UnknownDataError(path, 0, 'it is a tar archive', EXTRACT);
  const format = FORMATS.find(([signature]) => head.toString('latin1', 0, signature.length) === signature);
  return format === undefined ? null : new UnknownDataError(path, 0, `it is ${format[1]}`, format[2]);
}

/** Returns true if `head` is the start of an append-only file, which may end anywhere in its first line. */
export function beginsLikeAof(head: Buffer): boolean {
  return /^(\*\d*(\r\n|\r?$)|#TS:|#SKEIN-|#T?S?$)/.test(head.toString('latin1', 0, FORMAT_BYTES));
}
