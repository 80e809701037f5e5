/**
 * One pass over the keys of a shard that brings its strings into the form that string-compression asks for. Like a
 * move by defragmentation, a conversion produces no record, event or version, and preserves the usage bits.
 *
 * A long string is converted in three parts: a step copies it, `convertLong` works on the copy without the latch, and
 * the next step stores the result if the key still has the same bytes.
 */
import { tryAllocate } from '../../../../native-free-shm/available-memory.ts';
import { copyOf } from '../../../../native-free-shm/bytes.ts';
import { byteIndex, type Handle } from '../../../../native-free-shm/memory/handle.ts';
import { blockBytesFor } from '../../../../native-free-shm/memory/size-classes.ts';
import { BlockMover } from '../../../../native-free-shm/tables/block-mover.ts';
import { STATE } from '../../types/compression/dictionary-store.ts';
import { isLong, mayCompress, type StringCompressor } from '../../types/compression/string-compressor.ts';
import { boundedCopy, DetachedFrame, isLongFrame, slotOfFrame } from '../../types/compression/string-frames.ts';
import { KEEP_EXPIRY, TYPE_STRING } from '../entry.ts';
import type { Keyspace } from '../keyspace.ts';

/** Converting this many bytes takes about as long as visiting one key. */
const BYTES_PER_COST = 128;
/** Covers the header of an entry and the growth of the expiry heap. */
const SLACK_BYTES = 256 * 1024;

/**
 * Returns a number that changes whenever all strings need a visit: when the setting, the scopes or the generation of
 * the dictionaries changes. It is 0 while compression is off.
 */
export function targetOf(compressor: StringCompressor): number {
  return compressor.isOn ? 1 + (compressor.rules().id >>> 0) + 2 ** 32 * (compressor.store.generation & 0xfffff) : 0;
}

/** Decides whether the values of a pass may grow. */
export interface Growth {
  /** Returns true if the value of `key` may take `bytes` more memory. With `mayEvict`, other keys may make room. */
  allows(db: number, key: Buffer, bytes: number, mayEvict: boolean): boolean;
  /** Counts the bytes that a new dictionary has freed for a string, or taken if they are negative. */
  addSaved(bytes: number): void;
}

interface LongString {
  readonly db: number;
  readonly key: Buffer;
  readonly wasCompressed: boolean;
  /** The stored bytes when the step saw them, and what is to replace them. */
  readonly before: Buffer;
  after: Buffer | null;
}

/** Call `step` under the shard's latch, and then `convertLong` without it, until `step` returns false. */
export class ConversionPass {
  readonly target: number;
  private readonly ks: Keyspace;
  private readonly compressor: StringCompressor;
  private readonly growth: Growth;
  /** False if the pass only moves strings away from retired dictionaries. */
  readonly visitsAll: boolean;
  private readonly mover: BlockMover;
  private db = 0;
  private isWalking = true;
  private long: LongString[] = [];

  constructor(ks: Keyspace, visitsAll: boolean, growth: Growth) {
    this.ks = ks;
    this.compressor = ks.compressor!;
    this.target = targetOf(this.compressor);
    this.visitsAll = visitsAll;
    this.growth = growth;
    this.mover = new BlockMover(ks.arena);
  }

  /** Visits about `budget` keys, or fewer long ones. Returns true if there is more to do. */
  step(budget: number): boolean {
    const { ks, mover } = this;
    for (const string of this.long.splice(0)) this.storeLong(string);
    mover.budget = budget;
    this.isWalking &&= mover.repeat((db) => {
      this.db = db;
      return mover.moveChains(ks.table, ks.root(db), (h) => h, this.visit) ? null : (db + 1) % ks.databases;
    });
    return this.isWalking || this.long.length > 0;
  }

  private readonly visit = (h: Handle): boolean => {
    this.mover.budget--;
    if (this.ks.typeOf(h) === TYPE_STRING && this.needsConversion(h)) this.convert(h);
    return false;
  };

  private needsConversion(h: Handle): boolean {
    const { ks, compressor } = this;
    if (!compressor.isOn) return ks.isCompressed(h);
    ks.storedValue(h);
    if (!ks.isCompressed(h)) return this.visitsAll && !ks.isRaw(h) && mayCompress(ks.vBuf, ks.vStart, ks.vEnd);
    const slot = slotOfFrame(ks.vView, ks.vStart);
    if (slot !== 0) return compressor.store.stateOf(slot) === STATE.retired;
    return this.visitsAll && !isLongFrame(ks.vView, ks.vStart);
  }

  private convert(h: Handle): void {
    const { ks, compressor, db } = this;
    const length = ks.valueBytes(h);
    this.mover.budget -= Math.floor(length / BYTES_PER_COST);
    ks.key(h);
    let key = ks.kBuf.subarray(ks.kStart, ks.kEnd);
    if (isLong(length)) {
      if (!tryAllocate(() => (key = copyOf(key, 0, key.length)))) return;
      ks.storedValue(h);
      const before = boundedCopy(ks.vBuf, ks.vStart, ks.vEnd);
      this.long.push({ db, key, wasCompressed: ks.isCompressed(h), before, after: null });
      return;
    }
    ks.value(h);
    const { vBuf, vStart, vEnd } = ks;
    const bytes = ks.compress(db, key, 0, key.length, vBuf, vStart, vEnd);
    if (bytes > 0) this.store(db, key, h, compressor.frame.subarray(0, bytes), true);
    else if (ks.isCompressed(h)) this.store(db, key, h, vBuf.subarray(vStart, vEnd), false);
  }

  /** Compresses or decompresses the long strings that the last step has copied. */
  convertLong(): void {
    const { compressor } = this;
    for (const string of this.long) {
      if (!string.wasCompressed) {
        string.after ??= compressor.longFrame(string.before);
      } else if (string.after === null) {
        const bytes = new DetachedFrame(compressor.decoder, string.before).bytes();
        string.after = boundedCopy(bytes, 0, bytes.length);
      }
    }
  }

  private storeLong({ db, key, wasCompressed, before, after }: LongString): void {
    const { ks } = this;
    const h = ks.find(db, ks.hasher.hash(key, 0, key.length), key, 0, key.length);
    if (after === null || h === 0 || ks.typeOf(h) !== TYPE_STRING || ks.isRaw(h)) return;
    ks.storedValue(h);
    if (ks.isCompressed(h) === wasCompressed && before.compare(ks.vBuf, ks.vStart, ks.vEnd) === 0)
      this.store(db, key, h, after, !wasCompressed);
  }

  private store(db: number, key: Buffer, h: Handle, bytes: Buffer, isFrame: boolean): void {
    const { ks, growth, compressor } = this;
    const wasCompressed = ks.storedValue(h);
    const before = ks.memoryOf(h, 0);
    // An inline value may grow within its block.
    const used = ks.largeBlock(h) === 0 ? ks.vEnd - byteIndex(h) : ks.vEnd - ks.vStart;
    const added = blockBytesFor(used + bytes.length - (ks.vEnd - ks.vStart)) - blockBytesFor(used);
    // A cache is always full, and could never free a retired dictionary if strings had to wait for free memory.
    if (added > 0 && !growth.allows(db, key, added, compressor.isOn)) return;
    if (!ks.reserve(key.length + bytes.length + SLACK_BYTES)) return;
    const stored = ks.setStored(db, ks.hashOf(h), key, 0, key.length, bytes, bytes.length, isFrame, KEEP_EXPIRY, h);
    if (wasCompressed) growth.addSaved(before - ks.memoryOf(stored, 0));
  }
}
