/**
 * Keeps what an arena held when a snapshot began: copies the old bytes of a block before they change, and keeps
 * released blocks. SnapshotView reads the structures as they were.
 *
 *   store       an arena for copies of blocks and a hash table of notes, by block handle
 *   note        | hash | 4, bit 24 HELD | handle of the copy in the store, 0 = none | block handle (the key) |      16 bytes
 *               a copy: the block has changed since · HELD: the block was released but is still in the arena, unchanged
 *               ·
 *               neither: the block was allocated after the snapshot began
 *   words       Int32: | table of notes | granules reported to the gauge |    Float64 from byte 8: | bytes of held blocks | … |
 *
 * One object per thread and shard; everything runs under the shard's latch.
 *
 * Invariant 1: a block that existed at the beginning and has no note is unchanged, unless the snapshot has given up.
 * Invariant 2: a note with a copy or HELD stays until the end, even if the handle is used again.
 */
import { Arena, ArenaFullError, type ArenaMemory, createArenaIn } from '../memory/arena.ts';
import { OFFSET_MASK, SEGMENT_SHIFT } from '../memory/arena-layout.ts';
import type { PoolMemory } from '../memory/page-pool.ts';
import { HashTable } from '../tables/hash-table.ts';
import { BlockView } from './block-view.ts';
import type { CaptureSink } from './capture.ts';
import { granulesOf, type SnapshotMemoryGauge } from './snapshot-memory-gauge.ts';

const NOTE_BYTES = 16;
const KEY_AT = 12;
const KEY_BYTES = 4;
const HELD = 1 << 24;
const WORDS_BYTES = 56;
/** Float64 words. "Others" are the readers of block-versions.ts. */
const CAPTURING = 1;
const STORED_BY_OTHERS = 2;
const HELD_BY_OTHERS = 3;
const REQUESTED_GRANULES = 4;
const HAS_GIVEN_UP = 5;
/** The space to reserve besides a copy: for its note, and for growth of the table. */
const NOTE_CAPACITY_BYTES = 512 * 1024;

export interface CopyOnWriteMemory {
  store: ArenaMemory;
  words: SharedArrayBuffer;
}

/**
 * Creates the memory for the old bytes of one arena. A change cannot be refused when they are copied, so they may use
 * spare pages.
 */
export function createCopyOnWriteMemory(pool: PoolMemory): CopyOnWriteMemory {
  return { store: createArenaIn(pool, true), words: new SharedArrayBuffer(WORDS_BYTES) };
}

/**
 * Keeps a shard's old blocks for one snapshot at a time. Call `begin`, `end`, then `clear`, under the shard's latch.
 */
export class CopyOnWriteStore implements CaptureSink {
  readonly store: Arena;
  private readonly live: Arena;
  private readonly memory: CopyOnWriteMemory;
  private readonly table: HashTable;
  private readonly words: Int32Array;
  private readonly counts: Float64Array;
  private readonly key = Buffer.alloc(KEY_BYTES);
  private readonly gauge: SnapshotMemoryGauge | null;

  /** Becomes the capture sink of `live` on this thread. `gauge` counts the memory that snapshots use. */
  constructor(memory: CopyOnWriteMemory, live: Arena, gauge: SnapshotMemoryGauge | null = null) {
    this.live = live;
    this.gauge = gauge;
    this.store = new Arena(memory.store);
    this.table = new HashTable(this.store, KEY_AT, KEY_AT);
    this.words = new Int32Array(memory.words, 0, 2);
    this.counts = new Float64Array(memory.words, 8);
    this.memory = memory;
    live.captureSink = this;
  }

  /**
   * Returns an Arena over the store for another user on this thread. Its blocks do not count as those of the snapshot.
   */
  shareStore(): Arena {
    const store = new Arena(this.memory.store);
    store.accounts = this.counts;
    store.account = STORED_BY_OTHERS;
    return store;
  }

  countHeldByOthers(bytes: number): void {
    this.counts[HELD_BY_OTHERS] += bytes;
  }

  /** True from `begin` to `end`. */
  get isCapturing(): boolean {
    return this.counts[CAPTURING] !== 0;
  }

  /** True if there was no memory for old bytes. The snapshot must not be read then, but be ended and cleared. */
  get hasGivenUp(): boolean {
    return this.counts[HAS_GIVEN_UP] !== 0;
  }

  /** Begins the snapshot. */
  begin(): void {
    if (this.words[0] !== 0) throw new Error('snapshot: the last one has not been cleared');
    this.counts[HAS_GIVEN_UP] = 0;
    try {
      // A reservation would set megabytes aside, also in a shard that does not change.
      this.words[0] = this.table.create();
    } catch (error) {
      if (!(error instanceof ArenaFullError)) throw error;
      this.counts[HAS_GIVEN_UP] = 1;
    }
    this.counts[0] = 0;
    this.counts[CAPTURING] = 1;
    this.live.beginCapture();
  }

  /** Stops keeping old bytes; `clear` then frees them. */
  end(): void {
    this.counts[CAPTURING] = 0;
    this.live.endCapture();
    this.withdrawRequest();
  }

  /**
   * Announces a change that would keep `bytes` old bytes. If they exceed the gauge's bound, it is full until they fit
   * or until `end`.
   */
  requestCapacity(bytes: number): void {
    const granules = granulesOf(bytes);
    this.withdrawRequest();
    if (this.gauge?.request(granules) === true) this.counts[REQUESTED_GRANULES] = granules;
  }

  private withdrawRequest(): void {
    this.gauge?.withdraw(this.counts[REQUESTED_GRANULES]);
    this.counts[REQUESTED_GRANULES] = 0;
  }

  /** Frees up to `budget` buckets of notes and what they keep. Returns true if there is more. Call after `end`. */
  clear(budget: number): boolean {
    if (this.words[0] === 0) return false;
    const more = this.table.releaseStep(this.words[0], budget, this.releaseNote);
    if (!more) {
      this.words[0] = 0;
      this.counts[0] = 0;
    }
    this.updateGauge();
    return more;
  }

  private updateGauge(): void {
    if (this.gauge === null) return;
    const granules = granulesOf(this.keptBytes());
    const reported = this.words[1];
    if (granules === reported) return;
    this.words[1] = granules;
    this.gauge.add(granules - reported);
  }

  private readonly releaseNote = (note: number): void => {
    const i32 = this.store.i32[note >>> SEGMENT_SHIFT];
    const w = (note & OFFSET_MASK) << 2;
    if ((i32[w + 1] & HELD) !== 0) {
      this.counts[0] -= this.live.blockBytes(i32[w + 3]);
      this.live.releaseHeld(i32[w + 3]);
    }
    if (i32[w + 2] !== 0) this.store.release(i32[w + 2]);
    this.store.release(note);
  };

  /** Returns the bytes that the snapshot uses: copies, notes, and blocks that would otherwise be free. */
  keptBytes(): number {
    return this.store.liveBytes() - this.counts[STORED_BY_OTHERS] + this.counts[0];
  }

  /** Returns the bytes of blocks that are released but stay in the arena for any snapshot. */
  heldBytes(): number {
    return this.counts[0] + this.counts[HELD_BY_OTHERS];
  }

  /** Returns true from `begin` until `clear` has freed everything. */
  inUse(): boolean {
    return this.words[0] !== 0;
  }

  noteOf(handle: number): number {
    if (this.words[0] === 0) return 0;
    this.key.writeInt32LE(handle, 0);
    return this.table.find(this.words[0], hashOfHandle(handle), this.key, 0, KEY_BYTES);
  }

  /** Returns the handle of the block's copy in the store, or 0 if the arena itself has the old bytes. */
  copyOf(handle: number): number {
    const note = this.noteOf(handle);
    return note === 0 ? 0 : this.store.i32[note >>> SEGMENT_SHIFT][((note & OFFSET_MASK) << 2) + 2];
  }

  private addNote(handle: number, flags: number, copy: number): void {
    const note = this.store.allocate(NOTE_BYTES);
    const i32 = this.store.i32[note >>> SEGMENT_SHIFT];
    const w = (note & OFFSET_MASK) << 2;
    const hash = hashOfHandle(handle);
    i32[w] = hash;
    i32[w + 1] = KEY_BYTES | flags;
    i32[w + 2] = copy;
    i32[w + 3] = handle;
    this.table.insert(this.words[0], hash, note);
  }

  // ---- CaptureSink

  allocated(handle: number): void {
    if (this.noteOf(handle) !== 0 || !this.reserve(0)) return;
    this.addNote(handle, 0, 0);
    this.countKept();
  }

  changing(handle: number, buf: Buffer, start: number, bytes: number): void {
    if (this.noteOf(handle) !== 0 || !this.reserve(bytes)) return;
    const copy = this.store.allocate(bytes);
    buf.copy(this.store.buf[copy >>> SEGMENT_SHIFT], (copy & OFFSET_MASK) << 4, start, start + bytes);
    this.addNote(handle, 0, copy);
    this.countKept();
  }

  changingPart(handle: number, buf: Buffer, start: number, bytes: number): void {
    this.changing(handle, buf, start, bytes);
  }

  releasing(handle: number, _buf: Buffer, _start: number, bytes: number): boolean {
    const note = this.noteOf(handle);
    if (note === 0) {
      if (!this.reserve(0)) return false;
      this.addNote(handle, HELD, 0);
      this.counts[0] += bytes;
      this.countKept();
      return true;
    }
    const i32 = this.store.i32[note >>> SEGMENT_SHIFT];
    const w = (note & OFFSET_MASK) << 2;
    if ((i32[w + 1] & HELD) !== 0) throw new Error(`snapshot: block ${handle} is released twice`);
    if (i32[w + 2] === 0) {
      this.table.remove(this.words[0], i32[w], note);
      this.store.release(note);
    }
    return false;
  }

  /** Gives up, and returns false, if the store is full. Writes wait long before that, unless one block is too long. */
  private reserve(bytes: number): boolean {
    if (!this.hasGivenUp && !this.store.reserve(bytes + NOTE_CAPACITY_BYTES)) this.counts[HAS_GIVEN_UP] = 1;
    return !this.hasGivenUp;
  }

  private countKept(): void {
    const { pool } = this.store;
    if (pool.isTight) {
      // The spare pages are not enough for a reservation in every shard.
      this.store.returnFreePages();
      this.gauge?.lowerBound(pool.shareBytes);
    }
    this.updateGauge();
  }
}

/** Returns an int32 hash of a handle, for tables whose keys are handles. */
export function hashOfHandle(handle: number): number {
  const mixed = Math.imul(handle ^ (handle >>> 15), 0x2c1b3c6d);
  return Math.imul(mixed ^ (mixed >>> 13), 0x297a2d39) | 0;
}

/** Blocks as they were when the snapshot began. Used under the latch. */
export class SnapshotView extends BlockView {
  private readonly live: Arena;
  private readonly snapshot: CopyOnWriteStore;

  constructor(live: Arena, snapshot: CopyOnWriteStore) {
    super(live);
    this.live = live;
    this.snapshot = snapshot;
  }

  open(handle: number): void {
    const copy = this.snapshot.copyOf(handle);
    const arena = copy === 0 ? this.live : this.snapshot.store;
    const at = copy === 0 ? handle : copy;
    const segment = at >>> SEGMENT_SHIFT;
    this.buf = arena.buf[segment];
    this.view = arena.view[segment];
    this.i32 = arena.i32[segment];
    this.byte = (at & OFFSET_MASK) << 4;
  }

  another(): BlockView {
    return new SnapshotView(this.live, this.snapshot);
  }
}
