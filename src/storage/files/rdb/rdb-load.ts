/**
 * Loads an RDB file into the shards assigned to one thread, in steps. Each thread reads the whole file, stores the keys
 * of its own shards and skips all other keys. A step runs under the latches of those shards, and yields instead of
 * waiting if one is busy, because clients may be using other databases during the load.
 */

import { newBuffer } from '../../../../native-free-shm/available-memory.ts';
import { acquireAllOrBusy, type Latch, releaseAll } from '../../../../native-free-shm/sync/latch.ts';
import type { HalfSipHash } from '../../../../native-free-shm/tables/half-siphash.ts';
import type { Files } from '../../../env/files.ts';
import { THRESHOLDS } from '../../../thresholds.ts';
import { skipRdbValue } from '../../keyspace/data-type-table.ts';
import { MAX_EXPIRY_MS, NO_EXPIRY, TYPE_STREAM, TYPE_STRING } from '../../keyspace/entry.ts';
import { setUsage } from '../../keyspace/key-usage.ts';
import type { Keyspace } from '../../keyspace/keyspace.ts';
import { readActiveTimes } from '../../keyspace/rdb/active-times.ts';
import { skipModuleParts } from '../../keyspace/rdb/rdb-foreign-values.ts';
import { isNewerRdbVersion, RDB_OPCODE, RDB_TYPE, rdbVersionName } from '../../keyspace/rdb/rdb-types.ts';
import { ADVICE_FOR_STRICT_CHECK, ForeignValueError, UnknownRdbError } from '../../keyspace/rdb/rdb-unknown.ts';
import { RdbValueReader, READ } from '../../keyspace/rdb/rdb-value-reader.ts';
import { slotOf } from '../../keyspace/slot.ts';
import { DamagedRdbError } from '../../types/encodings/rdb-reader.ts';
import { MAX_EXPANDED_BYTES, PUT, StringBatch } from '../string-batch.ts';
import { TablePlan } from '../table-plan.ts';
import { RdbFileReader } from './rdb-file-reader.ts';
import { NOT_YET, type RdbInput, type ShareSum, type SumShare } from './rdb-input.ts';
import { MAX_SKIPPED_KEY_BYTES, RdbWalk, type SkippedKey } from './rdb-walk.ts';

const COST_OF_OTHERS = 8;
/** A step also ends after this many bytes. */
const BYTES_PER_STEP = 1 << 20;
/**
 * In the RDB length encoding, a first byte below the first limit is a 6-bit length, and one below the second limit
 * starts a 14-bit length.
 */
const ONE_BYTE_LENGTHS = 64;
const TWO_BYTE_LENGTHS = 128;
/** The range of first bytes that mark a string encoded as an integer of 1, 2 or 4 bytes. */
const INT_8 = 0xc0;
const INT_32 = 0xc2;
/** The first byte of a compressed string. Its compressed length and its original length follow. */
const LZF = 0xc3;
/**
 * The longest entry header that the fast path reads: the expiry opcode with its 8 bytes, the value type, and two
 * lengths.
 */
const MAX_HEAD_BYTES = 14;
const TWO_32 = 4294967296;
/** The maximum number of empty keys that are logged by name. */
const EMPTY_KEYS_NAMED = 20;
/** The memory reserved for an entry, its string value, and hash table growth. */
const ENTRY_CAPACITY_BYTES = 1 << 20;

export interface RdbLoadDeps {
  files: Files;
  /**
   * The blocks that this thread checksums, if several threads load the file. The caller must then pass the results of
   * all threads to `checkShares`.
   */
  sumShare?: SumShare;
  spaces: readonly Keyspace[];
  /** The shard of each hash slot. */
  shardOfSlot: Uint8Array;
  latches: readonly Latch[];
  hasher: HalfSipHash;
  /** Returns true if this thread loads the shard. */
  owns: (shard: number) => boolean;
  /**
   * Keys that expire at or before this Unix time in ms are skipped. Pass 0 to load all keys, for example if later
   * records may extend their TTL.
   */
  nowMs: number;
  /** The database into which database 0 of the file is loaded. The other databases are shifted accordingly. */
  firstDb?: number;
  /** The monotonic time in ms with which the LRU and LFU clocks of the keys are initialized. */
  clockMs: number;
  /**
   * Receives the source code of each function library as a latin1 string. Called only on the thread that loads shard 0.
   */
  library: (code: string) => void;
  /**
   * If given, keys of types that Skein does not support are skipped, and one of the threads calls this for each such
   * key, without holding latches. Otherwise the first such key fails the load.
   */
  skipKey?: (skipped: SkippedKey) => void;
  /** If true, a file of a newer RDB version is rejected regardless of its contents (rdb-version-check strict). */
  refusesNewerVersions?: boolean;
  /** Called with the number of bytes and entries since the last call, including those of other threads' shards. */
  progress: (bytes: number, entries: number) => void;
}

/** Thrown if there is not enough memory to load the file. */
export class FileTooLargeError extends Error {
  constructor(
    path: string,
    offset: number,
    advice = 'A shard can use as much memory as the machine has, up to 64 GiB. If that limit was reached, use more shards.',
  ) {
    super(`${path}: out of memory while loading, at byte ${offset}. ${advice}`);
  }
}

export interface RdbLoaded {
  /** The RDB version of the file. */
  version: number;
  /**
   * The number of keys loaded, and the number of keys in this thread's shards that were skipped because they had
   * expired.
   */
  keys: number;
  expired: number;
  /**
   * The number of skipped empty keys, which old Redis versions wrote because of bugs, and the names of the first few.
   */
  empty: number;
  emptyKeys: string[];
  /** The number of keys that this thread has passed to `skipKey`. */
  skipped: number;
  streamDb: number;
  /** The modules whose auxiliary data was skipped. */
  modules: string[];
  /** This thread's partial checksum, or null if the computation was not shared or the file has no checksum. */
  shareSum: ShareSum | null;
  /** The offset at which the RDB data ends. AOF records may follow. */
  endOffset: number;
}

/** The value that a load generator yields when its next step needs bytes that have not arrived yet. */
export const WAITS = Symbol('waits');
export type LoadSteps<Result> = Generator<unknown, Result, void>;

/** Loads the file at `path`, and yields between steps. Throws DamageError, FileTooLargeError and system errors. */
export function* rdbLoadSteps(path: string, deps: RdbLoadDeps): LoadSteps<RdbLoaded> {
  const reader = new RdbFileReader(deps.files, path, deps.sumShare);
  try {
    return yield* loadSteps(reader, deps);
  } finally {
    reader.close();
  }
}

/** Works like `rdbLoadSteps`, for any input. */
export function* loadSteps(reader: RdbInput, deps: RdbLoadDeps): LoadSteps<RdbLoaded> {
  const latches = deps.latches.filter((_, shard) => deps.owns(shard));
  const spaces = deps.spaces.filter((_, shard) => deps.owns(shard));
  try {
    const load = new RdbLoad(reader, deps);
    const { skippedInStep } = load;
    let skipped = 0;
    // Every thread encounters a key of an unknown type, so only the thread that loads shard 0 reports it.
    if (deps.skipKey !== undefined) load.skipKey = (one) => deps.owns(0) && skippedInStep.push(one);
    for (; ; yield) {
      while (!reader.refill()) yield WAITS;
      const isDone = stepLatched(load, latches, spaces);
      skipped += skippedInStep.length;
      for (const one of skippedInStep.splice(0)) deps.skipKey!(one);
      if (isDone) break;
    }
    const { keys, expired, empty, emptyKeys, streamDb } = load;
    const { version, shareSum, offset: endOffset } = reader;
    const modules = [...load.modules];
    return { version, keys, expired, empty, emptyKeys, skipped, streamDb, modules, shareSum, endOffset };
  } catch (error) {
    if (error instanceof DamagedRdbError) throw reader.located(error);
    throw error;
  }
}

/** Runs one step if the latches are free. Returns true at the end of the file. */
function stepLatched(load: RdbLoad, latches: readonly Latch[], spaces: readonly Keyspace[]): boolean {
  if (acquireAllOrBusy(latches, latches.length, true) !== -1) return false;
  try {
    for (const ks of spaces) ks.payForGrowth();
    return load.step();
  } finally {
    releaseAll(latches, latches.length);
  }
}

/** Returns the 6-bit or 14-bit length at `at`, or -1 for another encoding. */
function shortLengthAt(buf: Buffer, at: number): number {
  const first = buf[at];
  return first < ONE_BYTE_LENGTHS ? first : first < TWO_BYTE_LENGTHS ? ((first & 63) << 8) | buf[at + 1] : -1;
}

class RdbLoad extends RdbWalk {
  keys = 0;
  expired = 0;
  empty = 0;
  readonly emptyKeys: string[] = [];
  readonly skippedInStep: SkippedKey[] = [];
  private readonly deps: RdbLoadDeps;
  private readonly values: RdbValueReader[];
  private readonly shardOfSlot: Uint8Array;
  /** The batch of each shard, or null if another thread loads it. */
  private readonly batches: (StringBatch | null)[];
  /** The destination database of the batched strings, and the buffer that their offsets refer to. */
  private batchDb = 0;
  private batchBuf: Buffer;
  /** True while a value is being built. The batches must not be flushed to the keyspace during that time. */
  private holds = false;
  private readonly plan: TablePlan;
  private readonly clock: number;
  /** Bytes reported to `progress`, and entries not reported yet. */
  private reportedBytes = 0;
  private entries = 0;
  /** The key of the last entry that `entry` has read. */
  private key = Buffer.alloc(256);
  private keyBytes = 0;

  constructor(reader: RdbInput, deps: RdbLoadDeps) {
    super(reader, deps.spaces[0].databases);
    this.deps = deps;
    this.values = deps.spaces.map((space) => new RdbValueReader(space));
    this.shardOfSlot = deps.shardOfSlot;
    const { spaces, hasher, owns } = deps;
    this.batches = spaces.map((ks, shard) => (owns(shard) ? new StringBatch(ks, hasher) : null));
    this.plan = new TablePlan(spaces, owns);
    this.clock = spaces[0].usage.clockAt(Math.floor(deps.clockMs / 1000));
    this.batchBuf = reader.buf;
    this.batchDb = deps.firstDb ?? 0;
    reader.beforeMove = () => this.holds || this.putAll();
    // A file reader has read the signature already, a pipe reader has not.
    this.checkVersion();
  }

  private checkVersion(): void {
    const { version } = this.reader;
    if (this.deps.refusesNewerVersions === true && isNewerRdbVersion(version))
      throw new UnknownRdbError(`${rdbVersionName(version)} is not known`, ADVICE_FOR_STRICT_CHECK);
  }

  /** Reads some entries. Returns true at the end of the file. */
  step(): boolean {
    if (this.plan.step()) return false;
    let done = false;
    const { reader } = this;
    for (let left = THRESHOLDS.loadCostPerStep; left > 0 && !done; left -= COST_OF_OTHERS) {
      if (reader.version !== 0) left -= this.strings(left);
      const outcome = left > 0 && this.nextWhole();
      if (outcome === null) break;
      done = outcome;
      if (reader.offset - this.reportedBytes > BYTES_PER_STEP) break;
    }
    if (done || reader.isArriving) this.putAll();
    this.deps.progress(reader.offset - this.reportedBytes, this.entries);
    this.reportedBytes = reader.offset;
    this.entries = 0;
    return done;
  }

  /** Works like `next`. Returns null if the entry has not arrived completely; the reader then stays before it. */
  private nextWhole(): boolean | null {
    const { reader } = this;
    const { pos } = reader;
    try {
      if (reader.version !== 0) return this.next();
      reader.readSignature();
      this.checkVersion();
      return false;
    } catch (error) {
      if (error !== NOT_YET) throw error;
      reader.pos = pos;
      return null;
    }
  }

  /**
   * Fast path for string entries. Reads up to `max` plain, integer-encoded or short compressed strings, as long as
   * they are completely in the reader's buffer, and returns how many it read. It has the same effect as calling `next`
   * for each, but needs no call to skip an entry of another thread's shard.
   */
  private strings(max: number): number {
    if (this.expiry !== NO_EXPIRY || this.idleSeconds >= 0 || this.frequency >= 0) return 0;
    const { reader, deps, batches, shardOfSlot, plan } = this;
    const { buf, end } = reader;
    if (this.batchBuf !== buf) this.putAll();
    this.batchBuf = buf;
    let { pos } = reader;
    let count = 0;
    for (; count < max && pos + MAX_HEAD_BYTES <= end; count++) {
      let at = pos;
      let expiry = NO_EXPIRY;
      if (buf[at] === RDB_OPCODE.expireTimeMs) {
        expiry = Math.min(buf.readInt32LE(at + 5) * TWO_32 + buf.readUInt32LE(at + 1), MAX_EXPIRY_MS);
        at += 9;
      }
      if (buf[at++] !== RDB_TYPE.string) break;
      let length = buf[at++];
      if (length >= ONE_BYTE_LENGTHS) {
        if (length >= TWO_BYTE_LENGTHS) break;
        length = ((length & 63) << 8) | buf[at++];
      }
      const keyStart = at;
      const keyEnd = keyStart + length;
      if (keyEnd + 2 > end) break;
      at = keyEnd;
      const form = buf[at++];
      let expanded = 0;
      length = form;
      if (form === LZF) {
        if (at + 4 > end || (length = shortLengthAt(buf, at)) < 0) break;
        at += buf[at] < ONE_BYTE_LENGTHS ? 1 : 2;
        if ((expanded = shortLengthAt(buf, at)) <= 0 || expanded > MAX_EXPANDED_BYTES) break;
        at += buf[at] < ONE_BYTE_LENGTHS ? 1 : 2;
      } else if (form >= ONE_BYTE_LENGTHS) {
        if (form < TWO_BYTE_LENGTHS) length = ((form & 63) << 8) | buf[at++];
        else if (form >= INT_8 && form <= INT_32) length = 1 << (form - INT_8);
        else break;
      }
      if (at + length > end) break;
      pos = at + length;
      const shard = shardOfSlot[slotOf(buf, keyStart, keyEnd)];
      plan.seenShards[shard] = 1;
      const batch = batches[shard];
      if (batch === null) continue;
      reader.pos = pos;
      if (expiry !== NO_EXPIRY && expiry <= deps.nowMs) this.expired++;
      else if (form === LZF) {
        if (batch.addCompressed(keyStart, keyEnd, buf, at, pos, expanded, expiry)) this.put(batch);
      } else if (form >= INT_8) this.addNumber(batch, keyStart, keyEnd, at, expiry);
      else if (batch.add(keyStart, keyEnd, at, pos, expiry)) this.put(batch);
    }
    reader.pos = pos;
    this.entries += count;
    plan.record(count);
    return count;
  }

  /** Adds a key whose value is an integer of 1, 2 or 4 bytes between `at` and the reader's position. */
  private addNumber(batch: StringBatch, keyStart: number, keyEnd: number, at: number, expiry: number): void {
    const { buf, pos } = this.reader;
    const shift = 32 - ((pos - at) << 3);
    let value = buf[at];
    for (let i = 1; at + i < pos; i++) value |= buf[at + i] << (i << 3);
    if (batch.addNumber(keyStart, keyEnd, (value << shift) >> shift, expiry)) this.put(batch);
  }

  private put(batch: StringBatch): void {
    const count = batch.size;
    const outcome = batch.put(this.batchDb, this.batchBuf, this.clock);
    if (outcome !== PUT.ok) this.refuse(outcome === PUT.twice);
    this.keys += count;
  }

  /**
   * Flushes all batches to the keyspace. Always returns false, which the `beforeMove` callback passes to the reader: no
   * batch refers to the reader's buffer any longer, so the buffer may be overwritten.
   */
  private putAll(): boolean {
    for (const batch of this.batches) if (batch !== null) this.put(batch);
    return false;
  }

  private refuse(twice: boolean): never {
    if (twice) throw new DamagedRdbError('a key occurs twice');
    const { path, offset } = this.reader;
    throw new FileTooLargeError(path, offset);
  }

  protected override selected(): void {
    this.putAll();
    this.batchDb = (this.deps.firstDb ?? 0) + this.db;
  }

  protected override expect(keys: number): void {
    this.plan.expect(this.batchDb, keys, this.reader.bytesLeft);
  }

  protected override library(code: string): void {
    if (this.deps.owns(0)) this.deps.library(code);
  }

  protected override activeTimes(field: Buffer): void {
    const { deps, key, keyBytes } = this;
    const shard = this.shardOfSlot[slotOf(key, 0, keyBytes)];
    const ks = deps.spaces[shard];
    // The stream may belong to another thread, or have expired.
    const h = deps.owns(shard) ? ks.find(this.batchDb, deps.hasher.hash(key, 0, keyBytes), key, 0, keyBytes) : 0;
    if (h !== 0 && ks.typeOf(h) === TYPE_STREAM) readActiveTimes(ks, ks.structure(h), field);
  }

  protected override entry(rdbType: number): void {
    const { reader, deps } = this;
    const length = (this.keyBytes = reader.sEnd - reader.sStart);
    if (this.key.length < length) this.key = newBuffer(length * 2);
    reader.sBuf.copy(this.key, 0, reader.sStart, reader.sEnd);
    const shard = this.shardOfSlot[slotOf(this.key, 0, length)];
    this.plan.seenShards[shard] = 1;
    this.plan.record(1);
    const expired = this.expiry !== NO_EXPIRY && this.expiry <= deps.nowMs;
    if (expired && deps.owns(shard)) this.expired++;
    const { buf } = reader;
    if (!deps.owns(shard) || expired) skipRdbValue(rdbType, reader);
    else this.load(rdbType, shard, length);
    this.entries++;
    if (reader.buf === buf) return;
    // Nearly every buffer ends within a value. Without the reuse, a load would leave garbage of the size of its file.
    this.putAll();
    reader.spare = buf;
  }

  private load(rdbType: number, shard: number, keyBytes: number): void {
    const { reader, deps, key, batchDb: db } = this;
    const ks = deps.spaces[shard];
    const value = this.values[shard];
    const hash = deps.hasher.hash(key, 0, keyBytes);
    if (reader.isArriving) this.needValue(rdbType);
    this.holds = true;
    const outcome = value.read(rdbType, reader);
    const capacity = outcome !== READ.outOfMemory && ks.reserve(keyBytes + ENTRY_CAPACITY_BYTES);
    const twice = ks.find(db, hash, key, 0, keyBytes) !== 0;
    if (outcome === READ.ok && capacity && !twice) this.link(ks, value, hash, keyBytes);
    else value.drop();
    this.holds = false;
    if (outcome === READ.damaged) return this.skipOrRefuse(value.damage!, keyBytes);
    if (outcome === READ.empty) return this.recordEmpty(keyBytes);
    if (twice || !capacity) this.refuse(twice);
  }

  private skipOrRefuse(error: DamagedRdbError, keyBytes: number): void {
    if (!(error instanceof ForeignValueError)) throw error;
    const key = this.key.toString('latin1', 0, Math.min(keyBytes, MAX_SKIPPED_KEY_BYTES));
    // Parses the rest of the module value first: if that is corrupt, the error is corruption rather than an unsupported
    // type.
    skipModuleParts(this.reader);
    if (this.skipKey === null) throw error.withKey(key);
    this.skippedInStep.push({ db: this.db, key, type: error.type });
  }

  /** Throws NOT_YET unless the whole value is in the buffer, so that nothing is built from an incomplete value. */
  private needValue(rdbType: number): void {
    const { pos } = this.reader;
    skipRdbValue(rdbType, this.reader);
    this.reader.pos = pos;
  }

  private recordEmpty(keyBytes: number): void {
    if (this.empty++ < EMPTY_KEYS_NAMED) this.emptyKeys.push(this.key.toString('latin1', 0, keyBytes));
  }

  private link(ks: Keyspace, value: RdbValueReader, hash: number, keyBytes: number): void {
    const { reader, key, batchDb: db, expiry } = this;
    ks.clock = this.clock;
    const h =
      value.type === TYPE_STRING
        ? ks.setString(db, hash, key, 0, keyBytes, reader.sBuf, reader.sStart, reader.sEnd, expiry, 0)
        : ks.createStructure(db, hash, key, 0, keyBytes, value.type, value.root, value.encoding, expiry, 0);
    setUsage(ks, h, this.idleSeconds, this.frequency);
    this.keys++;
  }
}
