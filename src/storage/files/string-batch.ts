/**
 * Collects string keys read from a file and inserts them into a shard as a batch, after prefetching the memory that
 * their lookups need. The caller must hold the shard's latch.
 *
 * Invariant 1: the batch stores only offsets and integers. The bytes of keys and values must stay in the caller's
 *              buffer until `put`.
 */
import type { HalfSipHash } from '../../../native-free-shm/tables/half-siphash.ts';
import { writeInteger } from '../../resp/numbers.ts';
import type { Keyspace } from '../keyspace/keyspace.ts';
import { Prefetcher } from '../keyspace/prefetcher.ts';
import { lzfExpand } from '../types/encodings/lzf.ts';
import { DamagedRdbError } from '../types/encodings/rdb-reader.ts';

const ENTRIES = 64;
const KEY_START = 0;
const KEY_END = 1;
const VALUE_START = 2;
const VALUE_END = 3;
const HASH = 4;
const WORDS = 5;
/** The length of the longest value that `addCompressed` takes. */
export const MAX_EXPANDED_BYTES = 4096;
const DECODED_BYTES = 4 * MAX_EXPANDED_BYTES;
/** Extra memory reserved per batch for entry headers, size-class rounding and hash table growth. */
const SLACK_BYTES = 1 << 20;

export const PUT = { ok: 0, twice: 1, outOfMemory: 2 } as const;

/** A batch of up to ENTRIES strings for one shard. All offsets refer to the buffer that `put` gets. */
export class StringBatch {
  private readonly ks: Keyspace;
  private readonly hasher: HalfSipHash;
  private readonly words = new Int32Array(ENTRIES * WORDS);
  /** The values that the file has as integers or in compressed form, in the first `decodedBytes` bytes. */
  private readonly decoded = Buffer.alloc(DECODED_BYTES);
  private decodedBytes = 0;
  private readonly expiries = new Float64Array(ENTRIES);
  private readonly prefetcher = new Prefetcher(ENTRIES);
  private bytes = 0;
  private count = 0;

  constructor(ks: Keyspace, hasher: HalfSipHash) {
    this.ks = ks;
    this.hasher = hasher;
  }

  /**
   * Adds a string key. Returns true if the batch is now full, in which case the caller must call `put`. `expiry` is in
   * Unix ms, or NO_EXPIRY.
   */
  add(keyStart: number, keyEnd: number, valueStart: number, valueEnd: number, expiry: number): boolean {
    const { words, count } = this;
    const at = count * WORDS;
    words[at + KEY_START] = keyStart;
    words[at + KEY_END] = keyEnd;
    words[at + VALUE_START] = valueStart;
    words[at + VALUE_END] = valueEnd;
    this.expiries[count] = expiry;
    this.bytes += keyEnd - keyStart + valueEnd - valueStart;
    this.count = count + 1;
    return this.count === ENTRIES;
  }

  /** Works like `add`, for an integer value. */
  addNumber(keyStart: number, keyEnd: number, value: number, expiry: number): boolean {
    return this.addDecoded(keyStart, keyEnd, writeInteger(this.decoded, this.decodedBytes, value), expiry);
  }

  /**
   * Works like `add`, for a value of `length` bytes that buf[start, end) contains in LZF. Throws DamagedRdbError if it
   * does not.
   */
  addCompressed(
    keyStart: number,
    keyEnd: number,
    buf: Buffer,
    start: number,
    end: number,
    length: number,
    expiry: number,
  ): boolean {
    if (!lzfExpand(buf, start, end, this.decoded, length, this.decodedBytes))
      throw new DamagedRdbError('an LZF-compressed string is damaged');
    return this.addDecoded(keyStart, keyEnd, this.decodedBytes + length, expiry);
  }

  /** Adds the value that has just been written to `decoded`, up to offset `end`. */
  private addDecoded(keyStart: number, keyEnd: number, end: number, expiry: number): boolean {
    const start = this.decodedBytes;
    this.decodedBytes = end;
    // A negative start is the bitwise complement of an offset in `decoded`.
    return this.add(keyStart, keyEnd, ~start, ~start + end - start, expiry) || end + MAX_EXPANDED_BYTES > DECODED_BYTES;
  }

  get size(): number {
    return this.count;
  }

  /**
   * Stores all strings in database `db`, with `clock` as access clock, and empties the batch. Returns a PUT outcome.
   */
  put(db: number, buf: Buffer, clock: number): number {
    const { ks, count } = this;
    if (count === 0) return PUT.ok;
    this.lookAhead(db, buf);
    const bytes = this.bytes + SLACK_BYTES + (ks.slots?.growthBytes(count) ?? 0);
    const outcome = ks.reserve(bytes) ? this.link(db, buf, clock) : PUT.outOfMemory;
    this.count = 0;
    this.bytes = this.decodedBytes = 0;
    return outcome;
  }

  private lookAhead(db: number, buf: Buffer): void {
    const { ks, words, prefetcher, hasher } = this;
    const end = this.count * WORDS;
    for (let at = 0; at < end; at += WORDS) {
      const hash = hasher.hash(buf, words[at + KEY_START], words[at + KEY_END]);
      words[at + HASH] = hash;
      prefetcher.add(ks, db, hash);
    }
    prefetcher.run();
  }

  private link(db: number, buf: Buffer, clock: number): number {
    const { ks, words, expiries, decoded, count } = this;
    ks.clock = clock;
    for (let i = 0, at = 0; i < count; i++, at += WORDS) {
      const keyStart = words[at + KEY_START];
      const keyEnd = words[at + KEY_END];
      const hash = words[at + HASH];
      if (ks.find(db, hash, buf, keyStart, keyEnd) !== 0) return PUT.twice;
      const start = words[at + VALUE_START];
      const bytes = words[at + VALUE_END] - start;
      const isDecoded = start < 0;
      const from = isDecoded ? decoded : buf;
      const valueStart = isDecoded ? ~start : start;
      ks.setString(db, hash, buf, keyStart, keyEnd, from, valueStart, valueStart + bytes, expiries[i], 0);
    }
    return PUT.ok;
  }
}
