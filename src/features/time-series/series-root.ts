/** The root block of a time series, and the options that it stores. */
import type { HandleField } from '../../../native-free-shm/memory/handle.ts';

/** The type id of time series in a key's entry. */
export const TYPE_TIME_SERIES = 5;

/** Byte offsets of the doubles in the root block. `chunkBytes` is the memory of all chunks. */
export const ROOT_AT = { retention: 0, ignoredTime: 8, ignoredValue: 16, samples: 24, chunkBytes: 32 } as const;
/** Word indexes in the root block. */
export const ROOT = {
  /** A tree of the chunks, by their first timestamps. No chunk is empty. */
  chunks: 10 as HandleField,
  lastChunk: 11 as HandleField,
  labels: 12 as HandleField,
  rules: 13 as HandleField,
  source: 14 as HandleField,
  /** Bit 0: uncompressed. Bits 1 to 3: the index of the duplicate policy. From bit 4: the chunk size. */
  format: 15,
} as const;
export const ROOT_BYTES = 64;

/** The duplicate policies. A policy's index plus 1 is its number in Redis's files. */
export const POLICIES = ['block', 'last', 'first', 'min', 'max', 'sum'] as const;
export type DuplicatePolicy = (typeof POLICIES)[number];
export const MIN_CHUNK_SIZE = 48;
export const MAX_CHUNK_SIZE = 2 ** 20;
/** The size of a sample in Redis's uncompressed chunks, in bytes. */
export const UNCOMPRESSED_SAMPLE_BYTES = 16;

/** The options of TS.CREATE, except for the labels. Times are in ms. */
export interface SeriesOptions {
  /** The maximum age of a sample relative to the newest one, or 0 for none. */
  readonly retention: number;
  /** Chooses the format in files and payloads, and the number of samples per chunk. Memory is always compressed. */
  readonly isUncompressed: boolean;
  readonly chunkSize: number;
  readonly policy: DuplicatePolicy;
  /** The two arguments of IGNORE. */
  readonly ignoredTime: number;
  readonly ignoredValue: number;
}

/** Returns true for a valid CHUNK_SIZE. */
export function isChunkSize(bytes: number): boolean {
  return bytes >= MIN_CHUNK_SIZE && bytes <= MAX_CHUNK_SIZE && bytes % 8 === 0;
}

/** Reads the options from the root block at byte `at`. */
export function readOptions(view: DataView, at: number): SeriesOptions {
  const format = view.getInt32(at + 4 * ROOT.format, true);
  return {
    retention: view.getFloat64(at + ROOT_AT.retention, true),
    isUncompressed: (format & 1) !== 0,
    chunkSize: format >> 4,
    policy: POLICIES[(format >> 1) & 7],
    ignoredTime: view.getFloat64(at + ROOT_AT.ignoredTime, true),
    ignoredValue: view.getFloat64(at + ROOT_AT.ignoredValue, true),
  };
}

/** Writes the options to the root block at byte `at`. */
export function writeOptions(view: DataView, at: number, options: SeriesOptions): void {
  const format = Number(options.isUncompressed) | (POLICIES.indexOf(options.policy) << 1) | (options.chunkSize << 4);
  view.setInt32(at + 4 * ROOT.format, format, true);
  view.setFloat64(at + ROOT_AT.retention, options.retention, true);
  view.setFloat64(at + ROOT_AT.ignoredTime, options.ignoredTime, true);
  view.setFloat64(at + ROOT_AT.ignoredValue, options.ignoredValue, true);
}
