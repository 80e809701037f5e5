/** Estimates what `string-compression yes` would save, by running the server's own compressor on a sample of keys. */
import { blockBytesFor } from '../../../native-free-shm/memory/size-classes.ts';
import { headerBytesOf, MAX_EMBEDDED_BYTES, NO_EXPIRY, stringMeta } from '../../storage/keyspace/entry.ts';
import { createDictionaryMemory } from '../../storage/types/compression/dictionary-store.ts';
import { NO_SCOPE } from '../../storage/types/compression/dictionary-trainer.ts';
import { StringCompressor } from '../../storage/types/compression/string-compressor.ts';
import { MAX_COMPRESSED_STRING_BYTES } from '../../storage/types/compression/string-frames.ts';
import { adviseCompression, type CompressionAdvice, type CompressionEstimate } from '../compression-advice.ts';
import { numberOf, type ServerSample } from '../interval.ts';
import { databasesOf, RandomKeys, type RunCommands, type SampledKey } from './random-keys.ts';

/** The memory of the longest string that is compressed, with a margin for its key and for rounding. */
export const MAX_STRING_BYTES = MAX_COMPRESSED_STRING_BYTES + (128 << 10);
const HANDLE_BYTES = 4;

/** A sampled key, and the memory that it would use with compression. */
interface KeySaving extends Pick<SampledKey, 'db' | 'name' | 'bytes'> {
  /** True for a string that is not too long to be compressed. */
  readonly isOffered: boolean;
  readonly compressedBytes: number;
}

/** Returns the memory of a key whose value is stored in `storedBytes`, or as it is if that is 0. */
function compressedBytesOf({ name, bytes, mayExpire }: SampledKey, storedBytes: number): number {
  if (storedBytes === 0) return bytes;
  const header = headerBytesOf(stringMeta(name.length, storedBytes, mayExpire ? 0 : NO_EXPIRY));
  const entry = header + name.length;
  if (storedBytes <= MAX_EMBEDDED_BYTES) return blockBytesFor(entry + storedBytes);
  return blockBytesFor(entry + HANDLE_BYTES) + blockBytesFor(storedBytes);
}

/**
 * Returns a saving for each key, in the order of `keys`. The compressor learns as it does in a server, so each value
 * is compressed with a dictionary of earlier values, and never with one that contains the value itself. If `info` says
 * that the server uses no dictionaries, each value is compressed by itself.
 */
export async function savingsOf(keys: AsyncIterable<SampledKey>, info: ServerSample['info']): Promise<KeySaving[]> {
  const hasDictionaries = info.get('compression_dictionary_scope') !== 'none';
  const compressor = new StringCompressor(createDictionaryMemory());
  const savings: KeySaving[] = [];
  for await (const key of keys) {
    const { db, name, bytes, value } = key;
    const storedBytes =
      value === null ? 0 : compressor.compress(value, 0, value.length, hasDictionaries ? 0 : NO_SCOPE);
    savings.push({ db, name, bytes, isOffered: value !== null, compressedBytes: compressedBytesOf(key, storedBytes) });
  }
  return savings;
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

/**
 * Estimates the memory of all strings that the compressor would be offered, from their share of the sample. A few large
 * keys, such as one queue, can take most of the memory, and that share is wrong whether the sample has them or not. So
 * the result is kept within two standard errors of the number of keys times the sample's mean.
 */
function offeredBytesOf(savings: readonly KeySaving[], info: ServerSample['info']): number {
  const offered = savings.map(({ isOffered, bytes }) => (isOffered ? bytes : 0));
  const mean = sum(offered) / offered.length;
  const margin = (2 * Math.sqrt(sum(offered.map((bytes) => (bytes - mean) ** 2)))) / offered.length;
  const keys = sum(databasesOf(info).map((db) => db.keys));
  const dataset = numberOf({ info }, 'used_memory_dataset');
  const byShare = (dataset * sum(offered)) / sum(savings.map(({ bytes }) => bytes));
  return Math.min(Math.max(byShare, keys * (mean - margin)), keys * (mean + margin), dataset);
}

/**
 * Extrapolates the savings of a sample, which must not be empty, to all data. The first half of its strings only trains
 * the compressor, whose dictionaries a server has long had.
 */
function extrapolate(savings: readonly KeySaving[], info: ServerSample['info']): CompressionEstimate {
  const offered = savings.filter(({ isOffered }) => isOffered);
  const measured = offered.slice(offered.length >> 1);
  const plainBytes = sum(measured.map(({ bytes }) => bytes));
  const saved = Math.max(0, plainBytes - sum(measured.map(({ compressedBytes }) => compressedBytes)));
  const savedBytes = saved === 0 ? 0 : Math.floor((saved / plainBytes) * offeredBytesOf(savings, info));
  // This includes the hash tables, which compression does not shrink.
  const dataBytes = numberOf({ info }, 'allocator_allocated');
  return { ratio: dataBytes / (dataBytes - savedBytes), savedBytes, sampledKeys: savings.length };
}

/**
 * Samples a server on which compression is off. `info` has the fields of INFO all. Returns null if it has no
 * keys, and throws SampleRefusedError. The connection must not be used for anything else afterwards.
 */
export async function estimateCompression(
  run: RunCommands,
  info: ServerSample['info'],
): Promise<CompressionAdvice | null> {
  const keys = new RandomKeys(run, info, MAX_STRING_BYTES).draw();
  const savings = await savingsOf(keys, info);
  return savings.length === 0 ? null : adviseCompression(info, extrapolate(savings, info));
}
